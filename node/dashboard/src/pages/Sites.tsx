import { Checkbox, Group, Select, SimpleGrid, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { useNavigate, useSearch } from '@tanstack/react-router';
import { queries } from '../api/queries';
import type { Site } from '../api/types';
import { Card, Stat } from '../ui/Card';
import { CopyCli } from '../ui/Cli';
import { Empty } from '../ui/Empty';
import { Filter } from '../ui/Filter';
import { bytes, count, plural } from '../ui/format';
import { Page } from '../ui/Page';
import { Pager } from '../ui/Pager';
import { Settled } from '../ui/Settled';
import { concerns, notCounted } from './sites/facts';
import { SiteTable, sorted } from './sites/SiteTable';

const pageSize = 50;

/** phoneOrders replace the headings of the table, which a phone does not show. */
const phoneOrders = [{ value: 'name', label: 'By name' }, { value: '-used', label: 'By bytes used' }, { value: '-allowance', label: 'By data cap' }];

export function Sites() {
  const sites = useQuery(queries.sites());
  return (
    <Page title="Sites" name="Sites" actions={<CopyCli command="redflag sites" />}>
      <Settled query={sites} what="sites">
        {(all) => (all.length > 0
          ? <Listing all={all} />
          : <Card flush><Empty title="There is no site yet" command="redflag token create --seats 10 --label site=harbour">A site is the machines behind one link. Enrol some:</Empty></Card>)}
      </Settled>
    </Page>
  );
}

function Listing({ all }: { all: Site[] }) {
  const given = useSearch({ from: '/sites' });
  const { q = '', region, attention, sort = 'name', after } = given;
  const navigate = useNavigate({ from: '/sites' });
  const change = (to: typeof given) => void navigate({ search: (s) => ({ ...s, after: undefined, ...to }) });
  const matches = (s: Site) => s.name.toLowerCase().includes(q.toLowerCase()) && (!region || s.region === region) && (!attention || concerns(s).length > 0);
  const sites = sorted(all.filter(matches), sort);
  const first = sites.findIndex((s) => s.name === after) + 1;
  const shown = sites.slice(first, first + pageSize);
  return (
    <>
      <Totals sites={sites} of={all.length} />
      <Group gap={8}>
        <Filter aria-label="Filter sites" placeholder="Name" value={q} apply={(v) => change({ q: v })} />
        <Select
          aria-label="Region" placeholder="Every region" clearable w={140} clearButtonProps={{ 'aria-label': 'Every region' }}
          data={[...new Set(all.map((s) => s.region))].toSorted()} value={region ?? null} onChange={(v) => change({ region: v ?? undefined })}
        />
        <Select aria-label="Order" placeholder="Order" hiddenFrom="sm" w={150} data={phoneOrders} value={sort} onChange={(v) => change({ sort: v ?? undefined })} />
        <Checkbox label="Needs attention" checked={attention !== undefined} onChange={() => change({ attention: attention ? undefined : 'true' })} />
      </Group>
      <Card flush>
        {shown.length === 0 ? <Empty title="No site matches this filter" /> : <SiteTable sites={shown} order={{ by: sort, set: (by) => change({ sort: by }) }} />}
        <Pager shown={shown.length} next={first + pageSize < sites.length ? shown.at(-1)?.name : undefined} after={after} go={(a) => change({ after: a })} />
      </Card>
      <Text size="xs" c="dimmed">{notCounted}</Text>
    </>
  );
}

/** Totals adds up the sites that match the filter. */
function Totals({ sites, of }: { sites: Site[]; of: number }) {
  const sum = (part: (s: Site) => number) => sites.reduce((total, s) => total + part(s), 0);
  return (
    <SimpleGrid cols={{ base: 2, md: 4 }} spacing="md">
      <Stat
        label="Sites" value={sites.length === of ? count(of) : `${count(sites.length)} of ${count(of)}`}
        note={`${count(sum((s) => s.online))} of ${plural(sum((s) => s.machines), 'machine')} online`}
      />
      <Stat label="Used in this period" value={bytes(sum((s) => s.bill.total))} note={`forecast ${bytes(sum((s) => s.forecast))}`} />
      <Stat label="Saved" value={bytes(sum((s) => s.bill.saved))} note="by sharing and deltas" />
      <Stat label="Need attention" value={count(sites.filter((s) => concerns(s).length > 0).length)} note={`${plural(sum((s) => s.waiting ?? 0), 'machine')} waiting`} />
    </SimpleGrid>
  );
}
