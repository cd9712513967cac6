import { Group, Select, SimpleGrid, Stack, Text } from '@mantine/core';
import { useQueries, useQuery } from '@tanstack/react-query';
import { Link, useNavigate, useParams, useSearch } from '@tanstack/react-router';
import type { ReactNode } from 'react';
import { queries } from '../api/queries';
import type { Command, Rollout } from '../api/types';
import { AgentLink } from '../ui/AgentLink';
import { Ago } from '../ui/Ago';
import { countText, CountsBar, PartBar } from '../ui/Bar';
import { Blocks } from '../ui/Blocks';
import { Card, Facts, Stat } from '../ui/Card';
import { CopyCli } from '../ui/Cli';
import { CommandTable } from '../ui/CommandTable';
import { Correlation } from '../ui/Correlation';
import { Empty } from '../ui/Empty';
import { bytes, count, fromNodes, isTime, percent, plain, plural, shortID, words } from '../ui/format';
import { Page } from '../ui/Page';
import { Pager } from '../ui/Pager';
import { gateTerms, WaveTable } from '../ui/Plan';
import { planFacts } from '../ui/PlanFacts';
import { Prose } from '../ui/Prose';
import { afterDone, failedCommands, failures, finished, isStopped, judged, outcome, rolloutName, works } from '../ui/RolloutTable';
import { Savings } from '../ui/Savings';
import { Target } from '../ui/Selectors';
import { ProblemNote, Settled } from '../ui/Settled';
import { Status } from '../ui/Status';
import { Table } from '../ui/Table';
import { windowText } from '../ui/window';
import { Actions } from './rollout/Actions';
import { Concerns } from './rollout/Concerns';
import { Stopped } from './rollout/Stopped';

const states = ['pending', 'leased', 'running', 'succeeded', 'failed', 'timed_out', 'cancelled', 'rolled_back', 'kept_back'];

export function RolloutPage() {
  const { id } = useParams({ from: '/rollouts/$id' });
  const { state, after } = useSearch({ from: '/rollouts/$id' });
  const navigate = useNavigate({ from: '/rollouts/$id' });
  const rollout = useQuery(queries.rollout(id));
  const commands = useQuery(queries.commands({ rollout: id, state, after, limit: 50 }));
  const name = rollout.data ? rolloutName(rollout.data) : id;
  if (rollout.data === undefined && rollout.isError) return <Page title={id} name={id}><ProblemNote error={rollout.error} /></Page>;
  return (
    <Page
      name={name}
      title={<Group gap="sm">{name}{rollout.data && <Text span size="sm"><Status state={outcome(rollout.data)} /></Text>}</Group>}
      actions={<><CopyCli command={`redflag rollout show ${id} --watch`} />{rollout.data && !rollout.data.partial && <Actions key={id} rollout={rollout.data} />}</>}
    >
      <Settled query={rollout} what="this rollout">{(r) => <Progress rollout={r} />}</Settled>
      <Card
        title="Machines" flush
        actions={(
          <Select
            data-filter aria-label="State" placeholder="Every state" clearable w={150} value={state ?? null} clearButtonProps={{ 'aria-label': 'Every state' }}
            data={states.map((s) => ({ value: s, label: words(s) }))}
            onChange={(v) => void navigate({ search: { state: v ?? undefined } })}
          />
        )}
      >
        <Settled query={commands} what="commands">
          {(page) => (
            <>
              {page.items.length === 0
                ? <Empty title={state === undefined ? 'There are no commands on this page' : `No machine is ${words(state)}`} />
                : <CommandTable label="Machines of this rollout" commands={page.items} without={['Command']} />}
              <Pager shown={page.items.length} next={page.next} after={after} go={(a) => void navigate({ search: (s) => ({ ...s, after: a }) })} />
            </>
          )}
        </Settled>
      </Card>
    </Page>
  );
}

function Progress({ rollout: r }: { rollout: Rollout }) {
  const t = r.transfer;
  const counts = judged(r);
  const got = t.from_peers + fromNodes(t);
  const original = r.rollback_of ?? r.follow_up_of ?? r.id;
  return (
    <Stack gap="md">
      {isStopped(r) && <Stopped rollout={r} />}
      {r.concerns && <Concerns concerns={r.concerns} />}
      {failedCommands(r) > (r.absent ?? 0) && <Failures id={r.id} timeouts={(counts.timed_out ?? 0) > 0} />}
      {r.artifact === 'patches' && <Blocks select={[]} only={(b) => b.rollout === original || (b.waiting ?? []).includes(original)} readOnly={r.partial} />}
      <Card label="Progress">
        <Group justify="space-between" mb={6} gap="xs">
          <Text size="sm" fw={600}>{count(finished(r))} of {plural(r.agents, 'machine')} finished</Text>
          <Text size="sm" c="dimmed">{countText(counts)}</Text>
        </Group>
        <CountsBar counts={counts} total={r.agents} />
        {r.waiting && r.state === 'running' && <Text size="sm" mt={6}>Waiting for <Prose text={r.waiting} /></Text>}
        {afterDone(r) !== '' && <Text size="sm" mt={6}>All online machines have finished. {afterDone(r)}.</Text>}
        {r.stand_ins && (
          <Text size="sm" mt={6} className="rf-break">
            Stand-ins, which go first with what the canaries could not prove: {r.stand_ins.map((id, i) => <span key={id}>{i > 0 && ', '}<AgentLink id={id} /></span>)}
          </Text>
        )}
        {r.absent !== undefined && <Text size="sm" mt={6}>{plural(r.absent, 'machine')} stayed offline until the command timed out, which is no failure.</Text>}
      </Card>
      <SimpleGrid cols={{ base: 2, md: 4 }} spacing="sm">
        <Stat label="Succeeded" value={count(counts.succeeded ?? 0)} note={percent(counts.succeeded ?? 0, r.agents)} />
        <Stat label="Failed" value={<span className={failures(r) > 0 ? 'rf-bad' : undefined}>{count(failures(r))}</span>} note={percent(failures(r), r.agents)} />
        <Stat label="Downloaded" value={bytes(got)} note={`${percent(t.from_peers, got)} from peers`} />
        <Stat label="From other regions" value={bytes(t.from_other_regions)} note="by machines" />
      </SimpleGrid>
      <Savings by="Deltas and compression" of={[t]} />
      {r.waves > 1 && <Card title={`Wave ${r.wave} of ${r.waves}`} flush actions={<Text size="xs" c="dimmed">{count(r.released)} of {plural(r.agents, 'machine')} released</Text>}><WaveTable rollout={r} /></Card>}
      <SimpleGrid cols={{ base: 1, md: 2 }} spacing="md">
        <Card title="Regions" flush>
          <Table
            label="Regions" rows={r.regions ?? []} rowKey={(g) => g.region}
            columns={[
              { name: 'Region', cell: (g) => <b>{g.region}</b> },
              { name: 'Commands', width: '30%', cell: (g) => <CountsBar counts={g.counts} total={Object.values(g.counts).reduce((a, b) => a + b, 0)} /> },
              { name: 'Bytes', width: '25%', cell: (g) => <PartBar part={g.transfer.done} whole={g.transfer.total} label={`${bytes(g.transfer.done)} of ${bytes(g.transfer.total)}`} /> },
              { name: 'From peers', right: true, cell: (g) => percent(g.transfer.from_peers, g.transfer.from_peers + fromNodes(g.transfer)) },
            ]}
          />
        </Card>
        <Card title="Details">
          <Facts rows={[
            ['Rollout', <span key="i" className="rf-mono">{r.id}</span>],
            ['Kind', words(r.kind)],
            ['To', <Target key="t" selector={r.selector} />],
            ['Created', <span key="c"><Ago at={r.created_at} />{r.created_by ? ` by ${r.created_by}` : ''}</span>],
            ...(r.created_because ? [['Because', r.created_because] as [string, ReactNode]] : []),
            ...(r.partial ? [['Shown', 'your machines only; the rollout has others too'] as [string, ReactNode]] : []),
            ...(r.rollback_of ? [['Rolls back', <Link key="u" to="/rollouts/$id" params={{ id: r.rollback_of }} className="rf-link">{shortID(r.rollback_of)}</Link>] as [string, ReactNode]] : []),
            ...(r.retry_of ? [['Retry of', <Link key="y" to={r.retry_of.includes(':') ? '/commands/$id' : '/rollouts/$id'} params={{ id: r.retry_of }} className="rf-link rf-mono">{r.retry_of}</Link>] as [string, ReactNode]] : []),
            ...(r.follow_up_of && !r.retry_of ? [['Catch-up for', <Link key="f" to="/rollouts/$id" params={{ id: r.follow_up_of }} className="rf-link">{shortID(r.follow_up_of)}</Link>] as [string, ReactNode]] : []),
            ...(r.no_rollback ? [['Rollback', 'not possible, because this version is a point of no return'] as [string, ReactNode]] : []),
            ...planFacts(r.plan, r.waves),
            ...(r.soaking && r.soak_until ? [['Soak ends', <span key="s"><Ago at={r.soak_until} />, for {plural(r.soaking, 'machine')}</span>] as [string, ReactNode]] : []),
            ...(r.plan.region_order && r.plan.waves ? [['Regions first', `${r.plan.region_order.join(', then ')}, then the rest`] as [string, ReactNode]] : []),
            ...(r.plan.windows?.length ? [['Windows', r.plan.windows.map(windowText).join('; ')] as [string, ReactNode]] : []),
            ...(r.ready ? [['Ready to change', `${count(r.ready)} of ${plural(r.agents, 'machine')}`] as [string, ReactNode]] : []),
            ['Gates', gateTerms(r.plan.gates).join(', ') || 'none'],
            ...(isTime(r.expires_at) && works(r) && !r.renews ? [['Expires', <Ago key="x" at={r.expires_at} />] as [string, ReactNode]] : []),
            ['Correlation', <Correlation short key="o" id={r.correlation_id} />],
          ]}
          />
        </Card>
      </SimpleGrid>
    </Stack>
  );
}

/** useFailed lists the commands of a rollout that failed, timed out or were rolled back. */
function useFailed(rollout: string): Command[] {
  return useQueries({
    queries: ['failed', 'timed_out', 'rolled_back'].map((state) => queries.ended(rollout, state)),
    combine: (all) => all.flatMap((q) => q.data ?? []),
  });
}

/** Failures groups the failed commands by error class, most frequent first. It leaves out the timeouts if none of them is a failure. */
function Failures({ id, timeouts }: { id: string; timeouts: boolean }) {
  const failed = useFailed(id).filter((c) => timeouts || c.state !== 'timed_out');
  const groups = new Map<string, Command[]>();
  for (const c of failed) {
    const key = c.failure?.class ?? 'unknown';
    groups.set(key, [...(groups.get(key) ?? []), c]);
  }
  const rows = [...groups].toSorted((a, b) => b[1].length - a[1].length);
  if (rows.length === 0) return null;
  return (
    <Card title="Why machines failed" flush>
      <Table
        label="Failures by class" stack rows={rows} rowKey={([k]) => k}
        columns={[
          { name: 'Class', cell: ([k]) => <b className="rf-nowrap">{words(k)}</b> },
          { name: 'Machines', right: true, cell: ([k, list]) => <Link to="/commands" search={{ rollout: id, class: k }} className="rf-link">{count(list.length)}</Link> },
          { name: 'Example', cell: ([, list]) => list[0] && <Link to="/commands/$id" params={{ id: list[0].id }} className="rf-link rf-break">{plain(list[0].failure?.message ?? list[0].id)}</Link> },
        ]}
      />
    </Card>
  );
}
