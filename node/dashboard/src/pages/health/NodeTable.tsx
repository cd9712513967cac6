import { Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { call } from '../../api/client';
import { queries } from '../../api/queries';
import type { Health, Node } from '../../api/types';
import { Ago } from '../../ui/Ago';
import { ConfirmButton } from '../../ui/Confirm';
import { bytes, isTime, plural } from '../../ui/format';
import { Status } from '../../ui/Status';
import { Table } from '../../ui/Table';
import { isAboutFleet } from './subjects';

const answers = (h: Health) => isTime(h.started_at);

/** NodeTable has a row for each node. */
export function NodeTable({ health }: { health: Health[] }) {
  const nodes = useQuery(queries.nodes()).data;
  const nodeOf = (h: Health) => nodes?.find((n) => n.id === h.node);
  const furthest = Math.max(0, ...health.map((h) => h.commit_index));
  const lagOf = (h: Health) => furthest - h.applied_index;
  return (
    <Table
      label="Nodes" rows={health} rowKey={(h) => h.node}
      columns={[
        { name: 'Node', cell: (h) => <><b>{h.node}</b> <span className="rf-calm">in {h.region}</span><div className="rf-mono rf-calm">{nodeOf(h)?.mesh_addr}</div></> },
        { name: 'Health', cell: (h) => <><Verdict health={h} /> <Remove node={nodeOf(h)} /></> },
        { name: 'Role', cell: (h) => <Role node={nodeOf(h)} /> },
        { name: 'Version', cell: (h) => <><span className="rf-mono rf-break">{answers(h) ? h.version : nodeOf(h)?.version}</span>{answers(h) && <div className="rf-calm">started <Ago at={h.started_at} /></div>}</> },
        { name: 'Configuration', cell: (h) => answers(h) && <Configuration health={h} /> },
        { name: 'Replicated log', cell: (h) => answers(h) && (lagOf(h) > 0 ? `${plural(lagOf(h), 'entry', 'entries')} behind` : 'caught up') },
        { name: 'Free disk', right: true, cell: (h) => answers(h) && `${bytes(h.disk_free)} of ${bytes(h.disk_total)}` },
      ]}
    />
  );
}

function Verdict({ health: h }: { health: Health }) {
  if (!answers(h)) return <Status state="silent" label="does not answer" />;
  const failing = h.checks.filter((c) => c.status !== 'ok').map((c) => c.name);
  if (failing.length === 0) return <Status state="ok" label={`${plural(h.checks.length, 'check')} passed`} />;
  return <><Status state={h.status} />{failing.every(isAboutFleet) && ' about the fleet, not the node'}: {failing.join(', ')}</>;
}

function Role({ node }: { node: Node | undefined }) {
  if (node === undefined) return null;
  if (node.leader) return <b>leader</b>;
  return node.voter ? 'voter' : 'non-voter';
}

function Configuration({ health: h }: { health: Health }) {
  const check = h.checks.find((c) => c.name === 'config');
  const verdict = check?.status === 'ok' ? 'valid' : 'has a problem';
  return (
    <Link to="/settings" search={{ layer: `node:${h.node}` }} className="rf-link" title={check?.detail}>
      <Status state={check?.status ?? 'unknown'} label={check ? verdict : 'not checked'} />
    </Link>
  );
}

function Remove({ node }: { node: Node | undefined }) {
  return node && !node.alive && (
    <ConfirmButton
      needs="admin" size="compact-xs" danger title={`Remove node ${node.id} from the cluster?`} action="Remove 1 node" cli={`redflag nodes remove ${node.id}`}
      onConfirm={() => call('DELETE', `/v1/nodes/${encodeURIComponent(node.id)}`)}
      body={<Text size="sm">{node.id} in {node.region} does not answer. After the removal it cannot use its certificate any more: to join again it needs a new token, and a data directory without the directories cluster and identity. Its machines already poll other nodes.</Text>}
    >
      Remove…
    </ConfirmButton>
  );
}
