import { Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { queries } from '../../api/queries';
import type { SwarmMember, SwarmRate } from '../../api/types';
import { PartBar } from '../../ui/Bar';
import { Fold } from '../../ui/Card';
import { Empty } from '../../ui/Empty';
import { bytes, count, fromNodes, plural } from '../../ui/format';
import { Settled } from '../../ui/Settled';
import { Table } from '../../ui/Table';

/** most is the maximum number of rows; the CLI lists all members. */
const most = 100;

/** Members lists the progress, sources and rates of each member of a swarm. */
export function Members({ rollout }: { rollout: string }) {
  const swarm = useQuery(queries.swarm(rollout));
  return (
    <Fold title="Members" note={swarm.data && count((swarm.data.members ?? []).length)} flush>
      <Settled query={swarm} what="the swarm of this rollout">
        {({ members }) => ((members ?? []).length === 0
          ? <Empty title="No recent reports on this swarm" command={`redflag swarm show ${rollout}`}>Agents report with their polls. Reports are deleted a few minutes after the last transfer.</Empty>
          : (
            <>
              <Table label="Members of the swarm" rows={(members ?? []).slice(0, most)} rowKey={(m) => `${m.id}-${m.info_hash}`} columns={columns} />
              {(members ?? []).length > most && <Text size="xs" c="dimmed" p="sm">{plural((members ?? []).length - most, 'more member')}.</Text>}
            </>
          ))}
      </Settled>
    </Fold>
  );
}

const rate = (r: SwarmRate) => <span className="rf-nowrap">{r.now === 'unlimited' ? '0' : r.now}{' of '}{r.cap}</span>;

const columns = [
  { name: 'Member', cell: (m: SwarmMember) => (m.node ? <Link to="/health" className="rf-link">node {m.id}</Link> : <Link to="/agents/$id" params={{ id: m.id ?? '' }} className="rf-link">{m.id}</Link>) },
  { name: 'Region', cell: (m: SwarmMember) => <span className="rf-nowrap">{m.region}</span> },
  { name: 'Progress', width: '16%', cell: (m: SwarmMember) => <PartBar part={m.transfer.done} whole={m.transfer.total} label={`${bytes(m.transfer.done)} of ${bytes(m.transfer.total)}`} /> },
  { name: 'From peers', right: true, cell: (m: SwarmMember) => bytes(m.transfer.from_peers) },
  { name: 'From nodes', right: true, cell: (m: SwarmMember) => bytes(fromNodes(m.transfer)) },
  { name: 'Uploaded', right: true, cell: (m: SwarmMember) => bytes(m.transfer.to_peers) },
  { name: 'Peers', wide: true, right: true, cell: (m: SwarmMember) => count(m.peers) },
  { name: 'Main sources', wide: true, extra: true, cell: (m: SwarmMember) => (m.sources ?? []).slice(0, 2).map((s) => <div key={s.id} className="rf-nowrap">{s.id}: {bytes(s.bytes)}</div>) },
  { name: 'Download rate and limit', wide: true, right: true, cell: (m: SwarmMember) => rate(m.download) },
  { name: 'Upload rate and limit', wide: true, right: true, cell: (m: SwarmMember) => rate(m.upload) },
];
