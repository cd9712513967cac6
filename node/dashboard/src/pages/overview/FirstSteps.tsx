import { Button, Group, Stack, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import type { ReactNode } from 'react';
import { queries } from '../../api/queries';
import type { Rollout } from '../../api/types';
import { AddMachines } from '../../tasks/NewToken';
import { Card } from '../../ui/Card';
import { Command } from '../../ui/Cli';
import { RollOut } from '../../ui/RollOut';
import { ScanButton } from '../../ui/Scan';
import { Status } from '../../ui/Status';

/** FirstSteps leads an admin to the first patch day. It goes away once the fleet has an install or a policy. */
export function FirstSteps({ agents, rollouts }: { agents: number; rollouts: Rollout[] }) {
  const mayBeNew = agents === 0 || !rollouts.some((r) => r.kind === 'install');
  return mayBeNew && <UnlessBegun agents={agents} />;
}

function UnlessBegun({ agents }: { agents: number }) {
  const policies = useQuery(queries.policies([]));
  const desired = useQuery(queries.desired()); // outlasts the rollouts
  if (!policies.isFetched || !desired.isFetched) return null;
  const begun = Boolean(policies.data?.length) || Boolean(desired.data?.length);
  return (agents === 0 || !begun) && <Steps agents={agents} />;
}

/** A step offers its action while it is the next one, or from then on if it stays. */
interface Step { what: string; done: boolean; action: ReactNode; stays?: boolean }

function Steps({ agents }: { agents: number }) {
  const trust = useQuery({ ...queries.trust(), meta: { every: 30_000, still: true } }).data;
  const scanned = Boolean(useQuery(queries.patches({ select: [] }, '', 1)).data?.scanned);
  const newest = useQuery(queries.patchSets()).data?.toSorted((a, b) => b.approved.localeCompare(a.approved))[0];
  if (!trust) return null;
  const steps: Step[] = [
    { what: 'Create your signing keys, on your own computer', done: trust.versions?.root !== undefined, action: <Command>redflag keys init</Command> },
    // The dialog with the line has to stay open when the first machine enrols.
    { what: 'Add your machines, with one line each', done: agents > 0, stays: true, action: <AddMachines variant={agents > 0 ? 'default' : 'filled'} /> },
    {
      what: 'See which updates are missing', done: scanned, stays: true,
      action: scanned ? <Button variant="default" component={Link} to="/patches">Show missing updates</Button> : <ScanButton of={{ all: true }} machines={agents} />,
    },
    { what: 'Approve the updates that you want', done: newest !== undefined, action: <Button data-changes component={Link} to="/patches/approve">Approve…</Button> },
    {
      what: 'Install them; one machine goes first, or those with the label ring=canary', done: false,
      action: <RollOut variant="filled" select="all" artifact="patches" version={newest?.version}>Install…</RollOut>,
    },
  ];
  const next = steps.findIndex((step) => !step.done);
  return (
    <Card title="First steps">
      <Stack gap="sm">
        {steps.map(({ what, done, action, stays }, i) => (
          <Group key={what} gap="sm" className={i > next ? 'rf-dimmed' : undefined}>
            <Text size="sm" fw={i === next ? 600 : 400}><Status state={done ? 'ok' : 'pending'} label="" /> {what}{done && ' (done)'}</Text>
            {(i === next || (stays && i < next)) && action}
          </Group>
        ))}
        {agents > 0 && (
          <>
            <Text size="sm">To have the fleet patch itself every week instead, run this on your own computer:</Text>
            <Command>redflag patches setup</Command>
          </>
        )}
      </Stack>
    </Card>
  );
}
