import { Checkbox, NumberInput, SimpleGrid, Stack, Text } from '@mantine/core';
import { Card } from '../../ui/Card';
import { GB } from '../../ui/Plan';
import type { Fields } from './draft';

/** GateFields chooses the conditions that a machine must meet. */
export function GateFields({ draft: { gates }, set }: Fields) {
  const box = (name: 'power' | 'package_lock' | 'unmetered', label: string) => (
    <Checkbox label={label} checked={gates[name] === true} onChange={() => set({ gates: { ...gates, [name]: !gates[name] } })} />
  );
  const number = (name: 'disk_free' | 'load_percent' | 'battery', label: string, max: number, unit = 1) => (
    <NumberInput
      label={label} placeholder="Any" min={0} max={max} allowDecimal={false} allowNegative={false} hideControls
      value={(gates[name] ?? 0) / unit || ''} onChange={(v) => set({ gates: { ...gates, [name]: Number(v) * unit } })}
    />
  );
  return (
    <Card title="Gates" actions={<Text size="xs" c="dimmed">A machine waits until it meets all</Text>}>
      <Stack gap="sm">
        {box('package_lock', 'The package manager is not locked')}
        {box('unmetered', 'The link is not metered')}
        {box('power', 'On mains power')}
        <SimpleGrid cols={{ base: 1, xs: 3 }} spacing="sm">
          {gates.power && number('battery', 'Or charged to, %', 100)}
          {number('disk_free', 'Spare disk space, GB', 100_000, GB)}
          {number('load_percent', 'Highest load, % per CPU', 100_000)}
        </SimpleGrid>
      </Stack>
    </Card>
  );
}
