import { Stack, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import type { ReactNode } from 'react';
import type { FixStep } from '../../api/approvals';
import { queries } from '../../api/queries';
import { Card, Facts } from '../../ui/Card';
import { plain, some } from '../../ui/format';
import { RolloutTable } from '../../ui/RolloutTable';
import { Settled } from '../../ui/Settled';

/** Step shows one rollout of a fix: what it will do, or how far it has come. */
export function Step({ step: s, signed, ended }: { step: FixStep; signed: boolean; ended: boolean }) {
  const rollouts = useQuery(queries.rollouts());
  const rollout = rollouts.data?.find((r) => r.id === s.rollout);
  const title = `${s.kind === 'reboot' ? 'Reboot' : 'Install on'} ${some(s.agents)}`;
  if (rollout) return <Card title={title} flush><RolloutTable label={title} rollouts={[rollout]} /></Card>;
  const packages = [...new Set(s.packages?.map((p) => `${p.name} ${p.version}`))];
  const rows: [string, ReactNode][] = [
    ['Packages', packages.join(', ')], ['Order', s.order], ['Health checks', s.checks], ['Reboot', s.reboot], ['Follows', plain(s.rules)],
    ['Starts', s.after && 'once the canaries above have succeeded'],
  ];
  return (
    <Card title={title}>
      <Stack gap="sm">
        <Facts rows={rows.filter(([, value]) => value)} />
        {signed && <Settled query={rollouts} what="rollouts">{() => <Text size="sm" c="dimmed">{ended ? 'This rollout has not started.' : 'This rollout has not started yet.'}</Text>}</Settled>}
      </Stack>
    </Card>
  );
}
