import { Checkbox, NumberInput, SimpleGrid, Stack, TagsInput, TextInput } from '@mantine/core';
import { Card } from '../../ui/Card';
import { badDuration, badPerLabel, needsArtifact, numberIn, type Fields } from './draft';

/** TimingFields chooses when machines fetch, and how many change together. */
export function TimingFields({ draft, set }: Fields) {
  return (
    <Card title="Timing">
      <Stack gap="sm">
        {needsArtifact(draft) && (
          <Checkbox
            label="Fetch ahead" description="Machines download now, and change in their window, even if they are offline then."
            checked={draft.fetchAhead} onChange={() => set({ fetchAhead: !draft.fetchAhead })}
          />
        )}
        {needsArtifact(draft) && draft.fetchAhead && (
          <TagsInput
            label="Fetch windows" description="Empty: at any time." placeholder={draft.fetchWindows.length > 0 ? '' : 'daily 00:00-06:00'}
            value={draft.fetchWindows} onChange={(fetchWindows) => set({ fetchWindows })} error={draft.read.fetchWindows.error}
            splitChars={[';']} clearable clearButtonProps={{ 'aria-label': 'Clear fetch windows' }}
          />
        )}
        <Checkbox
          label="Urgent" description="Pauses other downloads, and overrides a freeze and the monthly data cap. Windows and holds still apply."
          checked={draft.urgent} onChange={() => set({ urgent: !draft.urgent })}
        />
        {draft.kind === 'install' && (
          <Checkbox
            label="Keep earlier versions" description="Machines first install the versions that they still wait for, instead of skipping them."
            checked={draft.keepEarlier} onChange={() => set({ keepEarlier: !draft.keepEarlier })}
          />
        )}
        <SimpleGrid cols={{ base: 1, xs: 2 }} spacing="sm">
          <NumberInput
            label="Machines per site" description="At a time. 0: no limit." placeholder={needsArtifact(draft) && draft.fetchAhead ? 'All' : 'Half of the site'}
            min={0} allowDecimal={false} allowNegative={false} hideControls
            value={draft.perSite ?? ''} onChange={(v) => set({ perSite: numberIn(v) })}
          />
          <TagsInput
            label="Machines per label" description="At a time, for each value of a label." placeholder={draft.perLabel.length > 0 ? '' : 'pair=1'}
            value={draft.perLabel} onChange={(perLabel) => set({ perLabel })} error={badPerLabel(draft.perLabel)} splitChars={[',', ' ']}
          />
        </SimpleGrid>
        <TextInput
          label="Override holds after" description="From this age of the rollout on, machines change although their application holds them. Empty: never." placeholder="72h"
          value={draft.overrideHolds} onChange={(e) => set({ overrideHolds: e.currentTarget.value.trim() })} error={badDuration(draft.overrideHolds)}
        />
      </Stack>
    </Card>
  );
}
