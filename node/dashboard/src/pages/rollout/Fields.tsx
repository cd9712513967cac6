import { Checkbox, Group, MultiSelect, NumberInput, SegmentedControl, Stack, TagsInput, TextInput } from '@mantine/core';
import { Card } from '../../ui/Card';
import { browserZone as zone } from '../../ui/format';
import { parseWaves } from '../../ui/Plan';
import { badDuration, failureLimit, inWaves, planOf, type Fields } from './draft';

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

/** PlanFields chooses the order and the time. */
export function PlanFields({ draft, set, regions }: Fields & { regions: string[] }) {
  return (
    <Card title="Plan">
      <Stack gap="sm">
        <TextInput
          label="Waves" description="A label, or the total number or share of machines that each wave releases. Empty: all machines at once." placeholder="ring=canary, 10%, 50%"
          value={draft.waves} onChange={(e) => set({ waves: e.currentTarget.value })} error={parseWaves(draft.waves) === undefined && 'Use labels, numbers of machines or percentages, such as ring=canary, 10, 50%'}
        />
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
        {inWaves(planOf(draft)) && (
          <Group grow align="flex-end">
            <NumberInput label="Open the next wave at" suffix=" %" min={1} max={100} value={draft.success} onChange={(v) => set({ success: Number(v) || 100 })} hideControls />
            <NumberInput label="Halt if more fail than" description="100: no limit" suffix=" %" min={0} max={100} value={failureLimit(draft)} onChange={(v) => set({ halt: v === '' ? '' : Number(v) })} error={draft.halt === '' && 'Enter a number'} hideControls />
          </Group>
        )}
        {inWaves(planOf(draft)) && (
          <TextInput
            label="Soak" description="How long the machines of a wave must stay healthy before the next wave opens. Empty: no wait." placeholder="None; or 30m"
            value={draft.soak} onChange={(e) => set({ soak: e.currentTarget.value.trim() })} error={badDuration(draft.soak)}
          />
        )}
      </Stack>
    </Card>
  );
}
