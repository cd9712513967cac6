import { Group, SimpleGrid, Stack, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link, useSearch } from '@tanstack/react-router';
import type { ReactNode } from 'react';
import { queries } from '../api/queries';
import { useMay } from '../auth/session';
import { Exclude } from '../tasks/Exclude';
import { FixButton } from '../tasks/FixButton';
import { useMatching } from '../tasks/MachinesField';
import { AddMachines } from '../tasks/NewToken';
import { PausePolicy } from '../tasks/PausePolicy';
import { Reboot } from '../tasks/Reboot';
import { RemoveMachine } from '../tasks/RemoveMachine';
import { ReplaceMachine } from '../tasks/ReplaceMachine';
import { canRollBack, RollBack } from '../tasks/RollBack';
import { Ago } from '../ui/Ago';
import { Card } from '../ui/Card';
import { Denied } from '../ui/Denied';
import { Page } from '../ui/Page';
import { outcome, rolloutName } from '../ui/RolloutTable';
import { ScanButton } from '../ui/Scan';
import { parseSelector, parseTerms, Reach } from '../ui/Selectors';
import { Settled } from '../ui/Settled';
import { Status } from '../ui/Status';

/** Tasks has a form for each everyday task. A link can open one, for some machines. */
export function Tasks() {
  const { task, select } = useSearch({ from: '/tasks' });
  const signs = useMay('operator');
  const admin = useMay('admin', true);
  if (!useMay('operator', true)) return <Denied what="Tasks" needs="operator" />;
  return (
    <Page title="Tasks" name="Tasks">
      <SimpleGrid key={`${task} ${select}`} cols={{ base: 1, sm: 2, lg: 3 }} spacing="md">
        {signs && <Task title="Fix a CVE" about="Install the fix for a flaw, or the update of one package, without waiting for patch day. The canary goes first."><FixButton /></Task>}
        <Task title="Exclude a package" about="Keep a package, or one version of it, away from some machines or all."><Exclude asked={task === 'exclude'} select={select} /></Task>
        <Task title="Look for updates" about="Have machines check now which updates they are missing. This installs nothing."><Scan asked={task === 'scan'} select={task === 'scan' ? select : undefined} /></Task>
        <Task title="Pause a policy" about="Stop the scheduled patching, for example during a holiday, and resume it later."><PolicyList /></Task>
        <Task title="Roll back" about="Return the machines of a rollout to the version before."><RolloutList /></Task>
        <Task title="Reboot" about="Reboot one machine, or many: canaries first, and half of a site at a time."><Reboot asked={task === 'reboot'} select={select} /></Task>
        {admin && <Task title="Add a machine" about="Get the line that you paste on a new machine."><AddMachines variant="default" /></Task>}
        {admin && <Task title="Replace a machine" about="Let new hardware take the place of a machine, with its name, labels and settings."><ReplaceMachine /></Task>}
        {admin && <Task title="Remove a machine" about="Take a machine out of the fleet, because it is retired or stolen."><RemoveMachine /></Task>}
      </SimpleGrid>
    </Page>
  );
}

function Task({ title, about, children }: { title: string; about: string; children: ReactNode }) {
  return <Card title={title}><Stack gap="sm" align="flex-start"><Text size="sm">{about}</Text>{children}</Stack></Card>;
}

function Scan({ asked, select = 'all' }: { asked: boolean; select?: string }) {
  const { matching, problem } = useMatching(select);
  if (problem !== undefined) return <Status state="warn" label={problem} />;
  return matching !== undefined && <ScanButton asked={asked} of={parseSelector(parseTerms(select))} machines={matching} />;
}

function Line({ children, action }: { children: ReactNode; action: ReactNode }) {
  return <Group w="100%" gap="sm" justify="space-between" wrap="nowrap"><Text size="sm" className="rf-break">{children}</Text><div>{action}</div></Group>;
}

function PolicyList() {
  const policies = useQuery(queries.policies([]));
  return (
    <Settled query={policies} what="policies">
      {(all) => (all.length === 0
        ? <Text size="sm" c="dimmed">There is no policy yet.</Text>
        : all.map((p) => <Line key={p.name} action={<PausePolicy policy={p} />}><b>{p.name}</b>{p.pause && ' is paused'}</Line>))}
    </Settled>
  );
}

/** latest is the number of rollouts that the page offers to roll back. Each earlier one has the button on its own page. */
const latest = 3;

function RolloutList() {
  const rollouts = useQuery(queries.rollouts());
  return (
    <Settled query={rollouts} what="rollouts">
      {(all) => {
        const undone = new Set(all.filter((r) => !['failed', 'partly_failed', 'cancelled'].includes(outcome(r)))
          .filter((r) => all.some((of) => of.id === r.rollback_of && JSON.stringify(of.selector) === JSON.stringify(r.selector))).map((r) => r.rollback_of));
        const undoable = all.filter((r) => canRollBack(r) && !undone.has(r.id)).slice(0, latest);
        if (undoable.length === 0) return <Text size="sm" c="dimmed">No rollout has anything to undo.</Text>;
        return undoable.map((r) => (
          <Line key={r.id} action={<RollBack rollout={r} />}>
            <Link to="/rollouts/$id" params={{ id: r.id }} className="rf-link">{rolloutName(r)}</Link> to <Reach selector={r.selector} />, <Ago at={r.created_at} />
          </Line>
        ));
      }}
    </Settled>
  );
}
