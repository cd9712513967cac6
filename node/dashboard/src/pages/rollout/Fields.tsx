import { Checkbox, MultiSelect, NumberInput, SegmentedControl, SimpleGrid, Stack, TagsInput, TextInput } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { queries } from '../../api/queries';
import type { Plan } from '../../api/types';
import { Card } from '../../ui/Card';
import { browserZone as zone } from '../../ui/format';
import { shortDuration } from '../../ui/PlanFacts';
import { badDuration, badSoak, changesMachines, hasThresholds, isOneWave, numberIn, wavesOf, type Fields } from './draft';

/** AgentFields chooses the machines. */
export function AgentFields({ draft, set, regions }: Fields & { regions: string[] }) {
  return (
    <Card title="Machines">
      <Stack gap="sm">
        <SegmentedControl
          aria-label="Which machines" value={draft.everyone ? 'all' : 'some'} onChange={(v) => set({ everyone: v === 'all' })}
          data={[{ value: 'some', label: 'Some machines' }, { value: 'all', label: 'Every machine' }]}
        />
        {!draft.everyone && (
          <>
            <MultiSelect
              label="Regions" placeholder={draft.regions.length > 0 ? '' : 'Any'} data={regions}
              value={draft.regions} onChange={(regions) => set({ regions })} searchable clearable clearButtonProps={{ 'aria-label': 'Clear regions' }}
            />
            <TagsInput
              label="Sites" description="Values of the label site, one of which must match" placeholder={draft.sites.length > 0 ? '' : 'Any'} value={draft.sites}
              onChange={(sites) => set({ sites })} splitChars={[',', ' ']} clearable clearButtonProps={{ 'aria-label': 'Clear sites' }}
            />
            <TagsInput
              label="Labels" description="KEY=VALUE. Every key must match; several values of a key are alternatives." placeholder={draft.labels.length > 0 ? '' : 'role=kiosk'} value={draft.labels}
              onChange={(labels) => set({ labels: labels.filter((l) => l.indexOf('=') > 0) })} splitChars={[' ']} clearable clearButtonProps={{ 'aria-label': 'Clear labels' }}
            />
            <TagsInput
              label="Machines" description="Full IDs" placeholder={draft.agents.length > 0 ? '' : 'kiosk-17'} value={draft.agents}
              onChange={(agents) => set({ agents })} splitChars={[',', ' ']} clearable clearButtonProps={{ 'aria-label': 'Clear machines' }}
            />
          </>
        )}
      </Stack>
    </Card>
  );
}

/** PlanFields chooses the order and the time. chosen is the plan that the cluster has completed, once it is known. */
export function PlanFields({ draft, set, regions, chosen }: Fields & { regions: string[]; chosen: Plan | undefined }) {
  const regionsAreWaves = draft.order.length > 0 && 'One for each region';
  const defaultWaves = changesMachines(draft) ? 'Canaries first' : 'One wave';
  return (
    <Card title="Plan">
      <Stack gap="sm">
        <TextInput
          label="Waves" description="A label, or the total number or share of machines that each wave releases: ring=canary, 10%, 50%" placeholder={regionsAreWaves || defaultWaves} disabled={isOneWave(draft)}
          value={isOneWave(draft) ? '100%' : draft.waves} onChange={(e) => set({ waves: e.currentTarget.value })} error={wavesOf(draft) === undefined && 'Use labels, numbers of machines or percentages, such as ring=canary, 10, 50%'}
        />
        {changesMachines(draft) && (
          <Checkbox label="All machines in one wave" description="No machine tries the change before the others." checked={draft.oneWave} onChange={() => set({ oneWave: !draft.oneWave })} />
        )}
        {hasThresholds(draft) && <Thresholds draft={draft} set={set} chosen={chosen} />}
        <MultiSelect
          label="Order of regions" description="Regions to update first, in this order. Without waves, each region is a wave." placeholder={draft.order.length > 0 ? '' : 'Any order'}
          data={regions} value={draft.order} onChange={(order) => set({ order })}
          searchable clearable clearButtonProps={{ 'aria-label': 'Clear the order' }} comboboxProps={{ keepMounted: false }}
        />
        <TagsInput
          label="Maintenance windows" description="Empty: at any time. If a machine has windows of its own, both must be open." placeholder={draft.windows.length > 0 ? '' : `mon-fri 22:00-04:00 ${zone}`}
          data={[`mon-fri 22:00-04:00 ${zone}`, `sat,sun 00:00-24:00 ${zone}`, `daily 01:00-05:00 ${zone}`, `second tue +3 02:00-05:00 ${zone}`, 'daily 01:00-05:00 local']} value={draft.windows} error={draft.read.windows.error}
          onChange={(windows) => set({ windows })} splitChars={[';']} clearable clearButtonProps={{ 'aria-label': 'Clear windows' }} comboboxProps={{ keepMounted: false }}
        />
        <TextInput
          label="Expires after" placeholder={draft.kind === 'install' ? 'Never' : '14d'}
          description={`Then waves no longer open, and commands that no machine has received time out. Empty: ${draft.kind === 'install' ? 'the install waits as long as its waves, windows and freezes need' : '14 days'}.`}
          value={draft.expiry} onChange={(e) => set({ expiry: e.currentTarget.value.trim() })} error={badDuration(draft.expiry)}
        />
        <Checkbox label="Retry failures automatically" checked={draft.retry} onChange={() => set({ retry: !draft.retry })} />
      </Stack>
    </Card>
  );
}

const soakSetting = 'rollout.soak';

/** Thresholds chooses when the next wave opens, and when the rollout halts. */
function Thresholds({ draft, set, chosen }: Fields & { chosen: Plan | undefined }) {
  const settings = useQuery(queries.settings()).data;
  const soak = settings?.values?.[soakSetting] ?? settings?.specs.find((s) => s.key === soakSetting)?.default;
  const hints = changesMachines(draft)
    ? { soak: shortDuration(soak ?? ''), success: 'Canaries 100 %, later 90 %', halt: `${chosen?.max_failure_percent ?? 10} %` }
    : { soak: 'None', success: '100 %', halt: 'No limit' };
  const percent = { suffix: ' %', max: 100, allowDecimal: false, allowNegative: false, hideControls: true };
  return (
    <>
      <TextInput
        label="Soak" description="How long each machine is watched after its change, before the next wave opens. With 0, machines are not watched." placeholder={hints.soak}
        value={draft.soak} onChange={(e) => set({ soak: e.currentTarget.value.trim() })} error={badSoak(draft.soak)}
      />
      <SimpleGrid cols={{ base: 1, xs: 2 }} spacing="sm">
        <NumberInput
          {...percent} label="Open the next wave at" description="Successes in a wave" placeholder={hints.success} min={1} disabled={isOneWave(draft)}
          value={draft.success ?? ''} onChange={(v) => set({ success: numberIn(v) })}
        />
        <NumberInput
          {...percent} label="Halt if more fail than" description="0: at the first failure. 100: never." placeholder={hints.halt} min={0}
          value={draft.halt ?? ''} onChange={(v) => set({ halt: numberIn(v) })}
        />
      </SimpleGrid>
    </>
  );
}
