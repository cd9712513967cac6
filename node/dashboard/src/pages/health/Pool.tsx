import { Group, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { queries } from '../../api/queries';
import type { Pool, PoolMember, PoolTask } from '../../api/types';
import { AgentLink } from '../../ui/AgentLink';
import { Ago } from '../../ui/Ago';
import { PartBar } from '../../ui/Bar';
import { Card } from '../../ui/Card';
import { Empty } from '../../ui/Empty';
import { count, plural } from '../../ui/format';
import { rolloutName } from '../../ui/RolloutTable';
import { Settled } from '../../ui/Settled';
import { Status } from '../../ui/Status';
import { Table } from '../../ui/Table';
import { ChoiceSelect } from './SettingControls';

/** most is the number of members, and of tasks, that the card shows. */
const most = 10;

/** PoolCard shows the machines that run tasks for the cluster, their load, and their latest tasks. */
export function PoolCard() {
  const pool = useQuery(queries.pool());
  const tasks = useQuery(queries.poolTasks(most)).data?.items ?? [];
  const pins = pool.data?.members?.slice(0, most).map((m) => m.agent);
  return (
    <Card title="Agent pool and load balancing" flush actions={<ChoiceSelect setting="pool.policy" label="Agent selection" pins={pins} />}>
      <Settled query={pool} what="the pool">{(p) => <Members pool={p} />}</Settled>
      {tasks.length > 0 && <Tasks tasks={tasks} />}
    </Card>
  );
}

function Members({ pool }: { pool: Pool }) {
  const members = pool.members ?? [];
  const about = (
    <>
      The pool has the machines that match <Link to="/settings" search={{ q: 'pool.' }} className="rf-link">{pool.selector}</Link>.
      {' '}A task for the cluster goes to the first that is ready, and to the next if that falls silent.
    </>
  );
  if (members.length === 0) return <Empty title="The pool is empty">{about}</Empty>;
  return (
    <>
      <Text size="sm" c="dimmed" px="sm" pt="xs">{about}</Text>
      <Table
        label="Members of the pool" rows={members.slice(0, most)} rowKey={(m) => m.agent}
        columns={[
          { name: 'Machine', cell: (m) => <AgentLink id={m.agent} /> },
          { name: 'Region', cell: (m) => m.region },
          { name: 'Load', width: '25%', cell: (m) => <Load member={m} /> },
          { name: 'State', cell: (m) => (m.unfit ? <><Status state="warn" label="not chosen" />: {m.unfit}</> : <Status state="ok" label="ready" />) },
          { name: 'Last poll', right: true, cell: (m) => <Ago at={m.last_poll} /> },
        ]}
      />
      {members.length > most && <Text size="xs" c="dimmed" p="sm">And {plural(members.length - most, 'more machine')}.</Text>}
    </>
  );
}

function Load({ member: m }: { member: PoolMember }) {
  if (m.load_percent === undefined) return <span className="rf-calm">not reported</span>;
  return (
    <Group gap={8} wrap="nowrap">
      <span className="rf-nowrap">{count(m.load_percent)} %</span>
      <div style={{ flex: 1, minWidth: 60 }}><PartBar part={m.load_percent} whole={100} label={`Load of ${m.agent}`} warn={m.load_percent >= 100} /></div>
    </Group>
  );
}

function Tasks({ tasks }: { tasks: PoolTask[] }) {
  return (
    <Table
      label="Latest tasks of the pool" rows={tasks} rowKey={(t) => t.id}
      columns={[
        { name: 'Latest tasks', cell: (t) => <Link to="/rollouts/$id" params={{ id: t.rollout }} className="rf-link">{rolloutName(t)}</Link> },
        { name: 'Machine', cell: (t) => <AgentLink id={t.agent} /> },
        { name: 'State', cell: (t) => <Status state={t.outcome} /> },
        { name: 'Machines tried', right: true, cell: (t) => count(t.attempts) },
        { name: 'Created', right: true, cell: (t) => <Ago at={t.created_at} /> },
      ]}
    />
  );
}
