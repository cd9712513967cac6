import { SimpleGrid, Stack, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { call } from '../api/client';
import { queries } from '../api/queries';
import type { MirrorNode, OriginUse, Settings } from '../api/types';
import { Ago } from '../ui/Ago';
import { Card, Stat } from '../ui/Card';
import { CopyCli } from '../ui/Cli';
import { ConfirmButton } from '../ui/Confirm';
import { Empty } from '../ui/Empty';
import { bytes, count, percent, plural } from '../ui/format';
import { Page } from '../ui/Page';
import { Savings } from '../ui/Savings';
import { Settled } from '../ui/Settled';
import { Status } from '../ui/Status';
import { Table } from '../ui/Table';

const wan = (n: MirrorNode) => n.from_origins + n.from_regions;
const received = (n: MirrorNode) => n.agents.from_peers + n.agents.from_nodes;
const sum = (nodes: MirrorNode[], of: (n: MirrorNode) => number) => nodes.reduce((all, n) => all + of(n), 0);

/** maxLargest is the number of packages to list. */
const maxLargest = 20;

/** Mirror shows how packages of the operating system reach the machines. */
export function Mirror() {
  const mirror = useQuery(queries.mirror());
  return (
    <Page title="Package cache" name="Package cache" actions={<CopyCli command="redflag mirror" />}>
      <Text size="sm" c="dimmed">
        Nodes fetch packages and images once and pass them on. For what machines have, see <Link to="/patches" search={{ tab: 'installed' }} className="rf-link">installed packages</Link>.
      </Text>
      <Origins />
      <Settled query={mirror} what="the package caches">{(nodes) => <Figures nodes={nodes} />}</Settled>
    </Page>
  );
}

function Figures({ nodes }: { nodes: MirrorNode[] }) {
  const largest = new Map(nodes.flatMap((n) => n.largest).map((c) => [c.sha256, c]));
  const listed = [...largest.values()].toSorted((a, b) => b.bytes - a.bytes).slice(0, maxLargest);
  return (
    <Stack gap="md">
      <SimpleGrid cols={{ base: 2, md: 4 }} spacing="md">
        <Stat label="Over the WAN" value={bytes(sum(nodes, wan))} note="from upstream and other regions" />
        <Stat label="Machines received" value={bytes(sum(nodes, received))} note={`${percent(sum(nodes, (n) => n.agents.from_peers), sum(nodes, received))} of it from peers`} />
        <Stat label="Saved on the WAN" value={bytes(Math.max(0, sum(nodes, received) - sum(nodes, wan)))} note="since the nodes started" />
        <Stat label="Fetched without the mesh" value={plural(sum(nodes, (n) => n.agents.refused), 'file')} note="by the machines themselves" />
      </SimpleGrid>
      <Savings by="Deltas" of={nodes.map((n) => n.agents)} />
      <Card title="Regions" flush>
        <Table
          label="Package caches" rows={nodes} rowKey={(n) => n.node}
          columns={[
            { name: 'Region', cell: (n) => n.region },
            { name: 'Node', cell: (n) => n.node },
            { name: 'Files', right: true, cell: (n) => count(n.contents) },
            { name: 'Disk', cell: (n) => `${bytes(n.bytes)} of ${bytes(n.quota)}`, right: true },
            { name: 'Hits', right: true, cell: (n) => percent(n.hits, n.requests) },
            { name: 'From the WAN', right: true, cell: (n) => bytes(wan(n)) },
            { name: 'Machines from node', right: true, cell: (n) => bytes(n.agents.from_nodes) },
            { name: 'Machines from peers', right: true, cell: (n) => bytes(n.agents.from_peers) },
          ]}
        />
      </Card>
      {listed.length > 0 && (
        <Card title="Largest files" flush>
          <Table
            label="Largest files" rows={listed} rowKey={(c) => c.sha256}
            columns={[
              { name: 'Name', cell: (c) => <span className="rf-break">{(c.name ?? c.sha256).replace(/^([\da-f]{12})[\da-f]{52}$/, '$1…')}</span> },
              { name: 'Size', right: true, cell: (c) => bytes(c.bytes) },
              { name: 'Last use', cell: (c) => <Ago at={c.last_use} /> },
            ]}
          />
        </Card>
      )}
    </Stack>
  );
}

function Origins() {
  const origins = useQuery(queries.origins());
  return (
    <Card title="Hosts of repositories" flush>
      <Settled query={origins} what="the repositories">
        {(list) => (list.length === 0
          ? <Empty title="No scan has found repositories yet">Scan the machines on the page <Link to="/patches" className="rf-link">Patches</Link>.</Empty>
          : (
            <Table
              label="Hosts" rows={list} rowKey={(o) => o.host}
              columns={[
                { name: 'Host', cell: (o) => <span className="rf-mono rf-break">{o.host}</span> },
                { name: 'Machines', right: true, cell: (o) => count(o.agents) },
                { name: 'Nodes may fetch', cell: (o) => (o.allowed ? <Status state="ok" label="yes" /> : <Allow origin={o} />) },
              ]}
            />
          ))}
      </Settled>
    </Card>
  );
}

function Allow({ origin: o }: { origin: OriginUse }) {
  const allow = async () => {
    const settings = await call<Settings>('GET', '/v1/settings');
    const entries = (settings.values?.['mirror.origins'] ?? '').split(/[\s,]+/).filter((e) => e !== '');
    return call('PATCH', '/v1/settings', {
      values: { 'mirror.origins': [...new Set([...entries, o.host])].toSorted().join(',') }, layer: '', if_version: settings.version,
    });
  };
  return (
    <>
      <Status state="pending" label="no" />{' '}
      <ConfirmButton
        needs="admin" size="compact-xs" title={`Allow nodes to fetch from ${o.host}?`} action="Allow 1 host"
        cli={`redflag mirror origins --allow ${o.host}`} onConfirm={allow}
        body={<Text size="sm">It is a repository of {plural(o.agents, 'machine')} in {o.regions.join(', ')}. The nodes of all regions may then fetch from it.</Text>}
      >
        Allow…
      </ConfirmButton>
    </>
  );
}
