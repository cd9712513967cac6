import { Alert, Autocomplete, Button, Group, Stack, Tabs, Text, TextInput } from '@mantine/core';
import { IconSearch, IconStack2 } from '@tabler/icons-react';
import { useQuery } from '@tanstack/react-query';
import { useNavigate, useSearch } from '@tanstack/react-router';
import { useState } from 'react';
import { queries } from '../api/queries';
import type { SettingExplained, Settings as SettingsView, SettingSpec } from '../api/types';
import { useMay, useOperator, useSeesAll } from '../auth/session';
import { Card, Fold } from '../ui/Card';
import { CopyCli } from '../ui/Cli';
import { Empty } from '../ui/Empty';
import { count, plural } from '../ui/format';
import { Page } from '../ui/Page';
import { Settled } from '../ui/Settled';
import { Table } from '../ui/Table';
import { commonSettings } from './settings/common';
import { About, Field, range, written } from './settings/Field';
import { Freezes } from './settings/Freezes';
import { History } from './settings/History';
import { cluster, elsewhere, freeze, holds, reach, valuesOf, widestLayer, windows } from './settings/layers';
import { Pending, type Changes } from './settings/Pending';
import { WindowsButton } from './settings/Windows';
import { Tokens } from './Tokens';

const titles: Record<string, string> = {
  common: 'The settings that people change', general: 'General', events: 'Events', poll: 'Polling', agent: 'Machines', node: 'Nodes', payload: 'Payloads', health: 'Health checks', logs: 'Logs', log: 'Logs',
  audit: 'Audit log', retention: 'Retention', swarm: 'Swarm', retry: 'Retry', rollout: 'Rollouts', metrics: 'Metrics', trust: 'Trust', command: 'Commands', cluster: 'Cluster',
  patches: 'Patches',
  maintenance: 'Maintenance windows', site: 'Sites', pool: 'Pool tasks', enrol: 'Enrolment', history: 'History of commands', publish: 'Publishing', otlp: 'OpenTelemetry', region: 'Regions', mirror: 'Cache of packages and images',
};

const common = Object.keys(commonSettings);

/** groupOf returns the group of a setting: unless it is common, the part of its key before the first dot. */
const groupOf = (key: string) => (common.includes(key) ? 'common' : key.includes('.') ? key.slice(0, key.indexOf('.')) : 'general');

/** commonFirst puts the common settings first, in their order. */
const commonFirst = (specs: SettingSpec[]) => [...common.flatMap((key) => specs.filter((spec) => spec.key === key)), ...specs.filter((spec) => !common.includes(spec.key))];

export function Settings() {
  const seesAll = useSeesAll(); // otherwise the page Trust, which has the tokens, is closed
  const scope = useOperator()?.scope;
  const { tab = 'values', layer = seesAll ? cluster : widestLayer(scope) } = useSearch({ from: '/settings' });
  const navigate = useNavigate({ from: '/settings' });
  return (
    <Page title="Settings" name="Settings" actions={<CopyCli command={tab === 'history' ? 'redflag settings history' : layer === cluster ? 'redflag settings' : 'redflag settings --layers'} />}>
      <Tabs value={tab} onChange={(t) => void navigate({ search: { tab: t === 'values' ? undefined : (t ?? undefined) } })} keepMounted={false}>
        <Tabs.List mb="md" aria-label="Parts of settings">
          <Tabs.Tab value="values">Values</Tabs.Tab>
          <Tabs.Tab value="history">History and undo</Tabs.Tab>
          {!seesAll && <Tabs.Tab value="tokens">Enrolment tokens</Tabs.Tab>}
        </Tabs.List>
        <Tabs.Panel value="values"><Values key={layer} layer={layer} /></Tabs.Panel>
        <Tabs.Panel value="history"><History /></Tabs.Panel>
        {!seesAll && <Tabs.Panel value="tokens"><Tokens /></Tabs.Panel>}
      </Tabs>
    </Page>
  );
}

function Values({ layer }: { layer: string }) {
  const { q = '' } = useSearch({ from: '/settings' });
  const navigate = useNavigate({ from: '/settings' });
  const settings = useQuery(queries.settings());
  const [changes, setChanges] = useState<Changes>({});
  // The version that the changes are based on: the node refuses them if another operator has saved meanwhile.
  const [base, setBase] = useState<number>();
  const change = (key: string, value: string | undefined) => {
    if (Object.keys(changes).length === 0) setBase(settings.data?.version);
    setChanges((all) => {
      const { [key]: _, ...rest } = all;
      return value === undefined ? rest : { ...rest, [key]: value };
    });
  };
  const explained = useExplained(layer);
  const [all, setAll] = useState(false);
  const showsAll = all || q !== '';
  return (
    <Settled query={settings} what="settings">
      {(s) => {
        const specs = commonFirst(s.specs).filter((spec) => holds(spec, layer) && `${spec.key} ${spec.description} ${commonSettings[spec.key]?.name ?? ''}`.toLowerCase().includes(q.toLowerCase()));
        const groups = [...new Set(specs.map((spec) => groupOf(spec.key)))];
        const others = specs.filter((spec) => !common.includes(spec.key));
        const othersSet = others.filter((spec) => valuesOf(s, layer)[spec.key] !== undefined).length;
        return (
          <Stack gap="md">
            <Group gap={8}>
              <TextInput
                data-filter aria-label="Find a setting" placeholder="Find a setting" style={{ flex: '1 1 14rem' }} maw={360} leftSection={<IconSearch size={14} aria-hidden />} value={q}
                onChange={(e) => { const v = e.currentTarget.value; void navigate({ search: (old) => ({ ...old, q: v || undefined }), replace: true }); }}
              />
              {s.layers && <LayerField settings={s} layer={layer} />}
            </Group>
            {layer !== cluster && (
              <Alert color="blue" variant="outline" icon={<IconStack2 size={18} />} title={`Values for ${reach(layer)}`}>
                <Text size="sm">A more specific layer overrides a less specific one: cluster, region, label, then machine or node. Settings without a value here show the value of less specific layers. Only freezes add up.</Text>
              </Alert>
            )}
            <Pending settings={s} layer={layer} changes={changes} base={base} rebase={() => setBase(undefined)} clear={() => setChanges({})} />
            {specs.length === 0 && <Card><Empty title="No setting matches" /></Card>}
            {groups.filter((g) => showsAll || g === 'common').map((g) => (
              <Part key={g} title={titles[g] ?? g} open={q !== '' || g === 'common'} settings={s} layer={layer} specs={specs.filter((spec) => groupOf(spec.key) === g)} explained={explained} changes={changes} change={change} />
            ))}
            {!showsAll && others.length > 0 && (
              <Group gap="sm">
                <Button variant="default" onClick={() => setAll(true)}>Show the other {plural(others.length, 'setting')}</Button>
                {othersSet > 0 && <Text size="sm" c="dimmed">Changed from the default: {count(othersSet)}</Text>}
              </Group>
            )}
          </Stack>
        );
      }}
    </Settled>
  );
}

/** LayerField selects the layer. */
function LayerField({ settings, layer }: { settings: SettingsView; layer: string }) {
  const navigate = useNavigate({ from: '/settings' });
  const nodes = useQuery({ ...queries.nodes(), enabled: useSeesAll() });
  const known = new Set([cluster, ...(nodes.data ?? []).map((n) => `region:${n.region}`), ...(nodes.data ?? []).map((n) => `node:${n.id}`), ...(settings.layers ?? []).map((v) => v.layer)]);
  const go = (to: string) => void navigate({ search: (old) => ({ ...old, layer: to.trim() === cluster ? undefined : to.trim() || undefined }) });
  return (
    <Autocomplete
      key={layer} aria-label="Layer" placeholder="cluster, region:NAME, label:KEY=VALUE, agent:ID" w={320} leftSection={<IconStack2 size={14} aria-hidden />}
      data={[...known].toSorted()} defaultValue={layer} onOptionSubmit={go} onKeyDown={(e) => e.key === 'Enter' && go(e.currentTarget.value)}
      clearable clearButtonProps={{ 'aria-label': 'Whole cluster' }} onClear={() => go('')}
    />
  );
}

/** useExplained returns, by key, the layers that set a value for an agent or a node. It is empty for other layers. */
function useExplained(layer: string): Map<string, SettingExplained> {
  const kind = layer.slice(0, layer.indexOf(':'));
  const one = kind === 'agent' || kind === 'node';
  const list = useQuery({ ...queries.explain(kind === 'node' ? 'node' : 'agent', layer.slice(kind.length + 1)), enabled: one && !layer.includes(',') });
  return new Map((list.data ?? []).map((e) => [e.key, e]));
}

function Part({ title, open, settings, layer, specs, explained, changes, change }: {
  title: string; open: boolean; settings: SettingsView; layer: string; specs: SettingSpec[]; explained: Map<string, SettingExplained>; changes: Changes; change: (key: string, v: string | undefined) => void;
}) {
  const may = useMay('admin', true);
  const here = valuesOf(settings, layer);
  const set = specs.filter((spec) => here[spec.key] !== undefined).length;
  const wider = (spec: SettingSpec) => {
    if (spec.key === freeze) return ''; // those of other layers apply besides this one's, and are listed below it
    const known = explained.get(spec.key);
    if (known === undefined) return settings.values?.[spec.key] ?? spec.default;
    return known.layers.findLast((l) => l.layer !== layer)?.value ?? spec.default;
  };
  const shown = (spec: SettingSpec) => {
    const changed = changes[spec.key];
    return changed === undefined ? (here[spec.key] ?? wider(spec)) : changed === '' ? (layer === cluster ? spec.default : wider(spec)) : changed;
  };
  return (
    <Fold title={title} flush open={open} note={`${plural(specs.length, 'setting')}${set > 0 ? `, ${count(set)} changed` : ''}`}>
      <Table
        label={title} rows={specs} rowKey={(spec) => spec.key} stack
        columns={[
          { name: 'Setting', width: '42%', cell: (spec) => <About spec={spec} also={elsewhere(settings, spec.key, layer)} /> },
          {
            name: 'Value', width: 290, cell: (spec) => (
              <div>
                <Field spec={spec} now={here[spec.key] ?? (layer === cluster ? spec.default : undefined)} changed={changes[spec.key] !== undefined} shown={shown(spec)} change={(v) => change(spec.key, v)} disabled={!may} />
                {spec.key === windows && <WindowsButton layer={layer} size="compact-xs" mt={4} />}
                {spec.key === freeze && layer !== cluster && <Freezes settings={settings} layer={layer} own={shown(spec)} explained={explained.get(freeze)} />}
              </div>
            ),
          },
          { name: 'Range', wide: true, cell: (spec) => <Text size="xs" c="dimmed">{range(spec)}</Text> },
          {
            name: layer === cluster ? 'Default' : 'This layer', right: true, cell: (spec) => (here[spec.key] === undefined || changes[spec.key] === '' || !may
              ? <Text size="xs" c="dimmed">{here[spec.key] !== undefined ? written(spec, spec.default) : layer === cluster ? 'in use' : 'not set here'}</Text>
              : <Button size="compact-xs" variant="default" onClick={() => change(spec.key, '')}>{layer === cluster && spec.default !== '' ? `Use ${written(spec, spec.default)}` : 'Unset'}</Button>),
          },
        ]}
      />
    </Fold>
  );
}
