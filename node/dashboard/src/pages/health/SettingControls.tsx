import { Select, Switch } from '@mantine/core';
import { notifications } from '@mantine/notifications';
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query';
import { call } from '../../api/client';
import { queries } from '../../api/queries';
import { useMay } from '../../auth/session';
import { sentence } from '../../ui/format';

/** useSetting returns the cluster's value of a setting, and a function that changes it at once. The default value unsets it. */
function useSetting(key: string, lasts?: string) {
  const settings = useQuery(queries.settings()).data;
  const client = useQueryClient();
  const usual = settings?.specs.find((spec) => spec.key === key)?.default;
  const save = useMutation({
    mutationFn: (value: string) => call('PATCH', '/v1/settings', value === usual ? { values: { [key]: '' } } : { values: { [key]: value }, for: lasts }),
    onSuccess: () => client.invalidateQueries(),
    onError: (err) => notifications.show({ color: 'red', title: `${key} was not changed`, message: sentence(err.message), autoClose: false }),
  });
  return { value: save.isPending ? save.variables : settings?.values?.[key] ?? usual, set: save.mutate, may: useMay('admin') };
}

/** SettingSwitch switches a setting of the whole cluster. With lasts, a value other than the default ends by itself. */
export function SettingSwitch({ setting, label, name = label, lasts }: { setting: string; label?: string; name?: string; lasts?: string }) {
  const { value, set, may } = useSetting(setting, lasts);
  if (value === undefined) return null;
  const state = value === 'true' ? 'on' : 'off';
  if (!may) return <span style={{ fontSize: '0.8125rem' }}>{label === undefined ? state : `${label}: ${state}`}</span>;
  return <Switch aria-label={name} label={label ?? state} checked={value === 'true'} onChange={(e) => set(String(e.currentTarget.checked))} />;
}

/** choiceWords renders a rule that chooses a node or a machine. */
export const choiceWords = (rule: string) => rule.replace(/^pinned:/, 'always ').replace('least_loaded', 'the least loaded').replace(/^nearest/, 'the nearest');

/** ChoiceSelect sets the rule by which the cluster chooses a node or a machine. pins has those that it may be fixed to. */
export function ChoiceSelect({ setting, label, pins = [] }: { setting: string; label: string; pins?: string[] }) {
  const { value, set, may } = useSetting(setting);
  if (value === undefined) return null;
  if (!may) return <span style={{ fontSize: '0.75rem' }}>{label}: {choiceWords(value)}</span>;
  const rules = [...new Set(['nearest', 'least_loaded', ...pins.map((id) => `pinned:${id}`), value])];
  return (
    <Select
      data-changes aria-label={label} w={230} allowDeselect={false} comboboxProps={{ keepMounted: false }} value={value} onChange={(rule) => rule && set(rule)}
      data={rules.map((rule) => ({ value: rule, label: `Choose ${choiceWords(rule)}` }))}
    />
  );
}
