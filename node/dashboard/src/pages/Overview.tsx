import { SimpleGrid, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { anyFailure, queries } from '../api/queries';
import type { Activity, AgentSummary, Health, Node, Rollout } from '../api/types';
import { useMay, useSeesAll } from '../auth/session';
import { Card, Stat } from '../ui/Card';
import { UpToDate } from '../ui/Condition';
import { Empty } from '../ui/Empty';
import { count } from '../ui/format';
import { Page } from '../ui/Page';
import { goesOn, rolloutName, RolloutTable } from '../ui/RolloutTable';
import { Settled } from '../ui/Settled';
import { Status } from '../ui/Status';
import { Table } from '../ui/Table';
import { Attention, Resolved } from './overview/Attention';
import { FirstSteps } from './overview/FirstSteps';

export function Overview() {
  const seesAll = useSeesAll();
  const health = useQuery({ ...queries.health(), enabled: seesAll });
  const nodes = useQuery({ ...queries.nodes(), enabled: seesAll });
  const agents = useQuery(queries.agentSummary([]));
  const rollouts = useQuery(queries.rollouts());
  const admin = useMay('admin');
  const all = rollouts.data ?? [];
  const running = all.filter(goesOn);
  return (
    <Page title="Overview" name="Overview">
      <Figures nodes={nodes.data} agents={agents.data} active={rollouts.data && running} />
      <Attention />
      {admin && agents.data && rollouts.data && <FirstSteps agents={agents.data.agents} rollouts={rollouts.data} />}
      <Card title="Active rollouts" flush actions={<Link to="/rollouts" className="rf-link"><Text size="xs">All rollouts</Text></Link>}>
        <Settled query={rollouts} what="rollouts">
          {() => (running.length > 0
            ? <RolloutTable label="Active rollouts" rollouts={running} />
            : <Empty title="There are no active rollouts">{all[0] && <>The last one was <Link to="/rollouts/$id" params={{ id: all[0].id }} className="rf-link">{rolloutName(all[0])}</Link>.</>}</Empty>)}
        </Settled>
      </Card>
      <SimpleGrid cols={{ base: 1, lg: seesAll ? 2 : 1 }} spacing="md">
        <Card title="Regions" flush>
          <Settled query={agents} what="the number of agents">{(s) => <Regions summary={s} nodes={nodes.data ?? []} />}</Settled>
        </Card>
        {seesAll && (
          <Card title="Nodes" flush actions={<Link to="/nodes" className="rf-link"><Text size="xs">Health</Text></Link>}>
            <Settled query={nodes} what="nodes">{(list) => <Nodes nodes={list} health={health.data ?? []} />}</Settled>
          </Card>
        )}
      </SimpleGrid>
      <Resolved />
    </Page>
  );
}

function Figures({ nodes, agents, active }: { nodes: Node[] | undefined; agents: AgentSummary | undefined; active: Rollout[] | undefined }) {
  const silent = agents ? agents.agents - agents.online : 0;
  const halted = active?.filter((r) => r.state === 'halted').length ?? 0;
  const leader = nodes?.find((n) => n.leader)?.id;
  const seesAll = useSeesAll();
  return (
    <SimpleGrid cols={{ base: 2, md: seesAll ? 4 : 3 }} spacing="sm">
      <UpToDate select={[]} />
      <Stat
        label="Agents online" value={agents ? `${count(agents.online)} of ${count(agents.agents)}` : '…'}
        note={silent > 0 && <Link to="/agents" search={{ silent: 'true' }} className="rf-link"><Status state="silent" label={`${count(silent)} offline`} /></Link>}
      />
      <Stat
        label="Active rollouts" value={active ? count(active.length) : '…'}
        note={halted > 0 ? <Status state="halted" label={`${count(halted)} halted`} /> : <Link to="/commands" search={{ state: anyFailure, since: '24h' }} className="rf-link">Show recent failures</Link>}
      />
      {seesAll && (
        <Stat
          label="Nodes alive" value={nodes ? `${nodes.filter((n) => n.alive).length} of ${nodes.length}` : '…'}
          note={nodes && (leader ? `leader ${leader}` : <Status state="critical" label="no leader" />)}
        />
      )}
    </SimpleGrid>
  );
}

const activities: Activity[] = ['idle', 'downloading', 'installing', 'failing', 'degraded'];

function Regions({ summary, nodes }: { summary: AgentSummary; nodes: Node[] }) {
  const seesAll = useSeesAll();
  const names = [...new Set([...summary.regions.map((r) => r.region), ...nodes.map((n) => n.region)])].toSorted();
  if (names.length === 0) return <Empty title="There are no regions yet" />;
  return (
    <Table
      label="Regions" rows={names} rowKey={(r) => r}
      columns={[
        { name: 'Region', cell: (r) => <Link to="/agents" search={{ select: `region:${r}` }} className="rf-link"><b>{r}</b></Link> },
        ...(seesAll ? [{ name: 'Nodes', right: true, cell: (r: string) => count(nodes.filter((n) => n.region === r && n.alive).length) }] : []),
        { name: 'Agents', right: true, cell: (r) => count(summary.regions.find((g) => g.region === r)?.agents ?? 0) },
        {
          name: 'Activity', cell: (r) => {
            const g = summary.regions.find((one) => one.region === r);
            if (!g || g.agents === 0) return <span className="rf-calm">no agents</span>;
            const parts = activities.filter((a) => (g.activities?.[a] ?? 0) > 0);
            return (
              <Text span size="sm" style={{ display: 'flex', gap: 12, flexWrap: 'wrap' }}>
                {parts.map((a) => <Status key={a} state={a} label={`${count(g.activities?.[a] ?? 0)} ${a}`} />)}
                {g.agents > g.online && <Status state="silent" label={`${count(g.agents - g.online)} offline`} />}
              </Text>
            );
          },
        },
      ]}
    />
  );
}

/** Verdict names the failing checks, because many of them are about the fleet and not about the node. */
function Verdict({ health }: { health: Health | undefined }) {
  const failing = health?.checks.filter((c) => c.status !== 'ok').map((c) => c.name) ?? [];
  return <><Status state={health?.status ?? 'unknown'} />{failing.length > 0 && `: ${failing.join(', ')}`}</>;
}

function Nodes({ nodes, health }: { nodes: Node[]; health: Health[] }) {
  return (
    <Table
      label="Nodes" rows={nodes} rowKey={(n) => n.id}
      columns={[
        { name: 'Node', cell: (n) => <b>{n.id}</b> },
        { name: 'Health', cell: (n) => (n.alive ? <Verdict health={health.find((h) => h.node === n.id)} /> : <Status state="silent" />) },
        { name: 'Region', cell: (n) => n.region },
        { name: 'Role', cell: (n) => (n.leader ? <b>leader</b> : n.voter ? 'voter' : 'non-voter') },
        { name: 'Version', wide: true, cell: (n) => <span className="rf-mono">{n.version ?? ''}</span> },
      ]}
    />
  );
}
