import { Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { queries } from '../../api/queries';
import type { SwarmSite } from '../../api/types';
import { Fold } from '../../ui/Card';
import { bytes, count, plural } from '../../ui/format';
import { Prose } from '../../ui/Prose';
import { Status } from '../../ui/Status';
import { Table } from '../../ui/Table';

/** most is the maximum number of rows; the CLI prints all sites as JSON. */
const most = 50;

/** Sites shows how often the payload crossed the link of each site with several machines. */
export function Sites({ rollout }: { rollout: string }) {
  const all = useQuery(queries.swarm(rollout)).data?.sites ?? [];
  const sites = all.filter((s) => s.agents > 1).toSorted((a, b) => b.down_copies - a.down_copies);
  if (sites.length === 0) {
    return null;
  }
  return (
    <Fold title="Sites" note={count(sites.length)} flush>
      <Table label="Sites" rows={sites.slice(0, most)} rowKey={(s) => `${s.region}/${s.site}`} columns={columns} />
      {sites.length > most && <Text size="xs" c="dimmed" p="sm">{plural(sites.length - most, 'more site')}, with fewer copies.</Text>}
    </Fold>
  );
}

const columns = [
  { name: 'Site', cell: (s: SwarmSite) => <b>{s.site}</b> },
  { name: 'Region', cell: (s: SwarmSite) => <span className="rf-nowrap">{s.region}</span> },
  { name: 'Complete', right: true, cell: (s: SwarmSite) => `${count(s.complete)} of ${count(s.agents)}` },
  { name: 'Copies down its link', right: true, cell: (s: SwarmSite) => <span title={bytes(s.down)}>{s.down_copies.toFixed(2)}</span> },
  { name: 'Copies up', right: true, cell: (s: SwarmSite) => <span title={bytes(s.up)}>{s.up_copies.toFixed(2)}</span> },
  { name: 'State', cell: (s: SwarmSite) => (s.warning ? <><Status state="warn" />: <Prose text={s.warning} /></> : <Status state="ok" />) },
];
