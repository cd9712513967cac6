import { Group, Select, SimpleGrid, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { useNavigate, useSearch } from '@tanstack/react-router';
import { queries } from '../api/queries';
import type { Artifact, Health, Rollout } from '../api/types';
import { Card, Fold, Stat } from '../ui/Card';
import { CopyCli } from '../ui/Cli';
import { Empty } from '../ui/Empty';
import { bytes, count, fromNodes, percent, some, localTime, words } from '../ui/format';
import { Page } from '../ui/Page';
import { outcome, rolloutName } from '../ui/RolloutTable';
import { Settled } from '../ui/Settled';
import { Status } from '../ui/Status';
import { Table } from '../ui/Table';
import { Members } from './swarm/Members';
import { SwarmPicture } from './swarm/Picture';
import { Rates } from './swarm/Rates';
import { Sites } from './swarm/Sites';

/** Flow has the bytes that one region of a rollout received, by source. */
export interface Flow { region: string; agents: number; peers: number; nodes: number; other: number; wan: number; whole: boolean; origin: boolean; excess: boolean }

/** One copy has to reach each region. tolerated allows for pieces that are sent twice, as api.MaxSiteCopies does. */
const tolerated = 1.3;

export function flowsOf(r: Rollout, artifact: Artifact | undefined, health: Health[]): Flow[] {
  const fetched = (h: Health) => (artifact ? (h.wan_bytes?.[artifact.info_hash] ?? 0) : 0);
  // The packages of a patch set are not part of its artifact, so the size of a copy is not known.
  const copy = artifact && artifact.name !== 'patches' ? (artifact.deltas ?? []).reduce((sum, d) => sum + d.length + (d.compact?.length ?? 0), artifact.length) : Infinity;
  // A region without agents in the rollout takes part if its node is the origin or has fetched a copy.
  const taking = health.filter((h) => fetched(h) > 0 || h.node === artifact?.origin_node).map((h) => h.region);
  return [...new Set([...(r.regions ?? []).map((g) => g.region), ...taking])].toSorted().map((region) => {
    const g = r.regions?.find((one) => one.region === region);
    const here = health.filter((h) => h.region === region);
    const wan = here.reduce((sum, h) => sum + fetched(h), 0);
    const other = g?.transfer.from_other_regions ?? 0;
    return {
      region, agents: Object.values(g?.counts ?? {}).reduce((a, b) => a + b, 0),
      peers: g?.transfer.from_peers ?? 0, nodes: g ? fromNodes(g.transfer) : 0, other, wan, excess: wan + other > tolerated * copy,
      whole: artifact !== undefined && here.some((h) => h.seeding?.includes(artifact.info_hash)),
      origin: here.some((h) => h.node === artifact?.origin_node),
    };
  });
}

export function Swarm() {
  const { rollout: wanted } = useSearch({ from: '/swarm' });
  const navigate = useNavigate({ from: '/swarm' });
  const rollouts = useQuery(queries.rollouts());
  const installs = (rollouts.data ?? []).filter((r) => r.kind === 'install');
  const id = wanted ?? installs[0]?.id;
  return (
    <Page title="Swarm" name="Swarm" actions={id && <CopyCli command={`redflag swarm show ${id} --watch`} />}>
      <Settled query={rollouts} what="rollouts">
        {() => (id === undefined
          ? <Card><Empty title="There are no transfers yet" command="redflag rollout create app --version 1.0.0 --to all">They appear with the first rollout:</Empty></Card>
          : (
            <>
              <Group>
                <Select
                  data-filter label="Rollout" w={420} maw="100%" value={id} allowDeselect={false} searchable onChange={(v) => void navigate({ search: { rollout: v ?? undefined } })}
                  data={installs.map((r) => ({ value: r.id, label: `${rolloutName(r)}, ${words(outcome(r))}, ${localTime(r.created_at)}` }))}
                />
              </Group>
              <One id={id} />
            </>
          ))}
      </Settled>
    </Page>
  );
}

function One({ id }: { id: string }) {
  const rollout = useQuery(queries.rollout(id));
  const health = useQuery(queries.health());
  const artifacts = useQuery(queries.artifacts());
  return (
    <Settled query={rollout} what="this rollout">
      {(r) => {
        const artifact = (artifacts.data ?? []).find((a) => a.name === r.artifact && a.version === r.version);
        return <Flows rollout={r} artifact={artifact} flows={flowsOf(r, artifact, health.data ?? [])} />;
      }}
    </Settled>
  );
}

function Flows({ rollout: r, artifact, flows }: { rollout: Rollout; artifact: Artifact | undefined; flows: Flow[] }) {
  const t = r.transfer;
  const got = t.from_peers + fromNodes(t);
  const excess = flows.filter((f) => f.excess).map((f) => f.region);
  const wan = flows.reduce((sum, f) => sum + f.wan, 0);
  return (
    <>
      <SimpleGrid cols={{ base: 2, md: 4 }} spacing="sm">
        <Stat label="From peers" value={percent(t.from_peers, got)} note={`${bytes(t.from_peers)} of ${bytes(got)}`} />
        <Stat label="From nodes" value={bytes(fromNodes(t))} note={artifact && artifact.name !== 'patches' && `${(fromNodes(t) / artifact.length).toFixed(1)} copies of ${bytes(artifact.length)}`} />
        <Stat label="Between nodes" value={bytes(wan)} note={excess.length > 0 ? <span className="rf-warn">more than one copy for {some(excess)}</span> : 'each region’s node keeps a full copy'} />
        <Stat label="From other regions" value={bytes(t.from_other_regions)} note="by machines" />
      </SimpleGrid>
      <Sites rollout={r.id} />
      <Card title="Transfers between regions, nodes and machines"><SwarmPicture flows={flows} /></Card>
      <Fold title="Regions" flush>
        <Table
          label="Regions" rows={flows} rowKey={(f) => f.region}
          columns={[
            { name: 'Region', cell: (f) => <b>{f.region}</b> },
            { name: 'Node', cell: (f) => <Status state={f.whole ? 'ok' : 'pending'} label={f.origin ? 'origin' : f.whole ? 'complete' : 'no complete copy'} /> },
            { name: 'Over the WAN', right: true, cell: (f) => (f.excess ? <Status state="warn" label={`${bytes(f.wan + f.other)}, more than one copy`} /> : bytes(f.wan + f.other)) },
            { name: 'Machines', right: true, cell: (f) => count(f.agents) },
            { name: 'From nodes', right: true, cell: (f) => bytes(f.nodes) },
            { name: 'From peers', right: true, cell: (f) => bytes(f.peers) },
            { name: 'Share of peers', right: true, cell: (f) => percent(f.peers, f.peers + f.nodes) },
          ]}
        />
      </Fold>
      <Forecast rollout={r.id} />
      <Rates rollout={r.id} />
      <Members rollout={r.id} />
    </>
  );
}

/** Forecast says when the agents that download now will have the payload, and what limits them. */
function Forecast({ rollout }: { rollout: string }) {
  const forecast = useQuery(queries.swarm(rollout)).data?.forecast;
  return forecast && <Card title="Forecast"><Text size="sm">{forecast.summary}</Text></Card>;
}
