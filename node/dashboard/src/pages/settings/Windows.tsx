import { ActionIcon, Alert, Autocomplete, Button, Fieldset, Group, Loader, Modal, Stack, Text, TextInput, type ButtonProps } from '@mantine/core';
import { useDisclosure } from '@mantine/hooks';
import { IconCircleCheck, IconTrash } from '@tabler/icons-react';
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query';
import { useState } from 'react';
import { exchange } from '../../api/client';
import { asProblem } from '../../api/problem';
import { queries } from '../../api/queries';
import type { Settings, WindowExplained } from '../../api/types';
import { useMay, useOperator } from '../../auth/session';
import { Command } from '../../ui/Cli';
import { browserZone, localTime, sentence } from '../../ui/format';
import { ProblemNote, Settled } from '../../ui/Settled';
import { ownZone, windowText, withZone } from '../../ui/window';
import { cluster, freeze, reach, valuesOf, widestLayer, windows } from './layers';
import { commands } from './Pending';

/** Row is a window as it is typed. */
interface Row { id: number; days: string; hours: string; zone: string }

/** rowsOf splits the value of the setting into fields. A window that the node has not read stays whole, in the first field. */
function rowsOf(value: string, read: WindowExplained[] | undefined): Row[] {
  return value.split(';').filter((text) => text.trim() !== '').map((text, id) => {
    const known = read?.[id]?.window;
    const [, days = text, hours = '', zone = ''] = /^(.*) (\S+) (\S+)$/.exec(known ? windowText(known) : '') ?? [];
    return { id, days, hours, zone };
  });
}

const valueOf = (rows: Row[]) => rows.map((r) => `${r.days} ${r.hours} ${r.zone}`.trim()).join('; ');

/** nextOf says when a window next opens, in the browser's zone. */
function nextOf({ window: w, open, opens }: WindowExplained): string {
  const next = opens ? `next opens on ${localTime(opens)}` : 'does not open again';
  return `window ${windowText(w)} ${open ? 'is open now' : next}${w.zone === ownZone ? `, on a machine in ${browserZone}` : ''}`;
}

const keyOf = (term: string) => term.slice(0, term.indexOf('='));

/** layerOf spells a layer as the node does: labels have their prefix, and are sorted by key. */
function layerOf(text: string): string {
  const labels = /^(?:label:)?([^:]*=.*)$/.exec(text.trim())?.[1];
  if (labels === undefined) return text.trim();
  const terms = new Set(labels.split(',').map((term) => term.trim()));
  return `label:${[...terms].toSorted((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1)).join(',')}`;
}

const zones = [...new Set([browserZone, ownZone, 'UTC', ...Intl.supportedValuesOf('timeZone')])];

/** WindowsButton opens a form for the maintenance windows and the freezes of a layer. */
export function WindowsButton({ layer, ...button }: { layer: string } & ButtonProps) {
  const [opened, { open, close }] = useDisclosure(false);
  if (!useMay('admin', true)) return null;
  return (
    <>
      <Button variant="default" {...button} data-changes onClick={open}>Windows…</Button>
      <Modal opened={opened} onClose={close} title="When may machines change?" size="lg"><Dialog layer={layer} close={close} /></Modal>
    </>
  );
}

function Dialog({ layer, close }: { layer: string; close: () => void }) {
  const settings = useQuery(queries.settings());
  const scope = useOperator()?.scope;
  const [typed, setTyped] = useState(layer === cluster ? widestLayer(scope) : layer);
  return (
    <Settled query={settings} what="settings">
      {(s) => (
        <Stack gap="sm">
          <Autocomplete
            label="Machines" description="cluster, region:NAME, site=NAME or another label, or agent:ID" value={typed} onChange={setTyped} spellCheck={false} autoCapitalize="none"
            data={[...new Set([cluster, ...(s.layers ?? []).filter((v) => v.key === windows || v.key === freeze).map((v) => v.layer)])]} filter={({ options }) => options} limit={20} openOnFocus={false}
          />
          {layerOf(typed) !== '' && <Form key={layerOf(typed)} loaded={s} layer={layerOf(typed)} close={close} />}
        </Stack>
      )}
    </Settled>
  );
}

function Form({ loaded, layer, close }: { loaded: Settings; layer: string; close: () => void }) {
  const client = useQueryClient();
  // The dialog hears of new settings later than a save ends. With its copy, the form would show the old windows as saved.
  const { data: settings = loaded } = useQuery({ ...queries.settings(), refetchOnMount: false });
  const now = valuesOf(settings, layer);
  const [rows, setRows] = useState<Row[]>(); // undefined until they are edited, as is frozen
  const [frozen, setFrozen] = useState<string>();
  const read = useQuery(queries.windows(now[windows] ?? '', browserZone));
  const shown = rows ?? rowsOf(now[windows] ?? '', read.data);
  const values = { ...(rows && { [windows]: withZone(valueOf(rows), browserZone) }), ...(frozen !== undefined && { [freeze]: withZone(frozen.trim(), browserZone) }) };
  const edited = Object.keys(values).length > 0;
  // The version that the edits are based on: the node refuses them if another operator has saved meanwhile. A change
  // of other settings is no conflict, so the base follows it.
  const stored = JSON.stringify([now[windows], now[freeze]]);
  const [base, setBase] = useState({ version: settings.version, stored });
  if (base.version !== settings.version && (!edited || base.stored === stored)) setBase({ version: settings.version, stored });
  const replaced = (settings.layers ?? []).filter((v) => v.layer === layer && v.key in values);
  const dropEdits = () => {
    setRows(undefined);
    setFrozen(undefined);
  };
  // A save lasts until the node has read the stored windows too, so that no loader takes the place of the fields after it.
  const reload = async () => {
    await client.invalidateQueries();
    const value = valuesOf(client.getQueryData(queries.settings().queryKey) ?? settings, layer)[windows];
    if (value) await client.prefetchQuery(queries.windows(value, browserZone));
  };
  const save = useMutation({
    mutationFn: () => exchange('PATCH', '/v1/settings', { values, layer, if_version: base.version }),
    onSuccess: () => reload().then(dropEdits),
    onError: reload,
  });
  if (save.isError && asProblem(save.error).status === 412 && edited && base.stored !== stored) dropEdits();
  const add = () => setRows([...shown, { id: (shown.at(-1)?.id ?? -1) + 1, days: 'daily', hours: '02:00-05:00', zone: browserZone }]);
  if (read.isPending && !read.isFetched && !edited) return <Loader size="sm" />;
  return (
    <>
      <Fieldset variant="unstyled" m={0} p={0} miw={0} disabled={save.isPending}>
        <Stack gap="sm">
          {shown.map((row) => <Fields key={row.id} row={row} set={(to) => setRows(shown.flatMap((r) => (r === row ? to ?? [] : r)))} />)}
          <Text size="xs" c="dimmed">
            {shown.length > 0
              ? 'Days can be mon-fri, a date, or second tuesday +3 for three days after it. The zone local is that of each machine.'
              : layer === cluster ? 'Without a window, machines may change at any time.' : 'Without a window here, those of less specific layers apply.'}
          </Text>
          <Group><Button variant="default" onClick={add}>Add a window</Button></Group>
          <TextInput
            label="Freezes" description="Days on which only rollbacks and urgent rollouts change machines. A semicolon separates them." placeholder={`None; or 2026-12-15..2027-01-06 ${browserZone}`}
            value={frozen ?? withZone(now[freeze] ?? '', 'UTC')} onChange={(e) => setFrozen(e.currentTarget.value)} spellCheck={false}
          />
        </Stack>
      </Fieldset>
      {replaced.map((v) => v.expires && <Text key={v.key} size="sm">The present value of {v.key} ends on {localTime(v.expires)}. The one that you save here does not end.</Text>)}
      {edited && <Command>{commands(values, layer, '')}</Command>}
      {save.isError && <ProblemNote error={save.error} />}
      {save.isSuccess && !edited && (
        <Alert color="blue" variant="outline" icon={<IconCircleCheck size={18} />} title={`Saved for ${layer === cluster ? 'all machines' : reach(layer)}`} role="status">
          {[...new Set(read.data?.map(nextOf))].map((text) => <Text key={text} size="sm">{sentence(text)}</Text>)}
          {save.data.warning && <Text size="sm" className="rf-break">{sentence(save.data.warning)}</Text>}
        </Alert>
      )}
      <Group justify="flex-end" gap="xs">
        <Button variant="default" onClick={close}>Close</Button>
        <Button disabled={!edited} loading={save.isPending} onClick={() => save.mutate()}>Save</Button>
      </Group>
    </>
  );
}

/** Fields edits one window. set(undefined) removes it. */
function Fields({ row, set }: { row: Row; set: (to: Row | undefined) => void }) {
  return (
    <Group gap="xs" align="flex-end">
      <TextInput label="Days" style={{ flex: '1 1 10rem' }} value={row.days} onChange={(e) => set({ ...row, days: e.currentTarget.value })} spellCheck={false} autoCapitalize="none" />
      <TextInput label="Hours" w={120} value={row.hours} onChange={(e) => set({ ...row, hours: e.currentTarget.value })} spellCheck={false} autoCapitalize="none" />
      <Autocomplete label="Time zone" style={{ flex: '1 1 10rem' }} placeholder={browserZone} data={zones} limit={8} value={row.zone} onChange={(zone) => set({ ...row, zone })} spellCheck={false} />
      <ActionIcon variant="default" size="input-xs" aria-label="Remove this window" onClick={() => set(undefined)}><IconTrash size={15} /></ActionIcon>
    </Group>
  );
}
