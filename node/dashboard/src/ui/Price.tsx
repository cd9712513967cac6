import { Alert, Stack, Text, TextInput } from '@mantine/core';
import { IconAlertTriangle } from '@tabler/icons-react';
import { useState } from 'react';
import type { Price, SitePrice } from '../api/types';
import { bytes, plain, plural, sentence, span } from './format';
import { NextStep, Prose } from './Prose';
import { Status } from './Status';
import { Table } from './Table';

/** most is the number of sites in the table. */
const most = 8;

/** PriceSummary shows the total of a price, and its warnings. */
export function PriceSummary({ price }: { price: Price }) {
  return (
    <>
      <Text size="sm">{sentence(plain(price.summary))}</Text>
      <Warnings price={price} />
    </>
  );
}

/** Warnings shows which sites cannot afford a rollout, and what cannot work in its plan. */
export function Warnings({ price }: { price: Price }) {
  return price.warnings && (
    <Alert color="yellow" variant="outline" icon={<IconAlertTriangle size={18} />}>
      <Stack gap={6}>{price.warnings.map((w) => <NextStep key={w} advice={w} />)}</Stack>
    </Alert>
  );
}

/** SitePrices shows what a rollout will cost the sites that it hits hardest, or those that the user looks for. */
export function SitePrices({ price }: { price: Price }) {
  const [search, setSearch] = useState('');
  const many = price.sites.length > most;
  const found = price.sites.filter((s) => !many || s.site.toLowerCase().includes(search.trim().toLowerCase()));
  return (
    <Stack gap="sm">
      <PriceSummary price={price} />
      {many && <TextInput aria-label="Find a site" placeholder="Find a site" value={search} onChange={(e) => setSearch(e.currentTarget.value)} />}
      <Table
        stack label="Download by site" rows={found.slice(0, most)} rowKey={(s) => s.site}
        columns={[
          { name: 'Site', cell: (s) => <b className="rf-break">{s.site}</b> },
          { name: 'Download', right: true, cell: (s) => `${s.incomplete ? 'over ' : ''}${bytes(s.bytes)}` },
          { name: 'Time', right: true, cell: timeOf },
          { name: 'Data cap', cell: (s) => <Allowance of={s} /> },
        ]}
      />
      {found.length === 0 && <Text size="sm" c="dimmed">No site matches.</Text>}
      {found.length > most && <Text size="sm" c="dimmed">And {plural(found.length - most, 'more site')}.</Text>}
      {price.notes?.map((n) => <Text key={n} size="sm" c="dimmed"><Prose text={sentence(n)} /></Text>)}
    </Stack>
  );
}

function timeOf(s: SitePrice): string {
  if (s.bytes === 0 && !s.incomplete) return 'none';
  if (!s.seconds) return 'unknown';
  return s.measured && !s.incomplete ? `about ${span(s.seconds * 1000, Math.round)}` : `at least ${span(s.seconds * 1000)}`;
}

function Allowance({ of: s }: { of: SitePrice }) {
  if (!s.allowance) return <span className="rf-calm">no limit</span>;
  const looks: Record<string, [string, string]> = {
    fits: ['ok', 'fits'], waits: ['paused', `waits until ${s.until?.slice(0, 10)}`], never: ['critical', 'never fits'], passes: ['warn', 'exceeded (urgent)'],
  };
  const [state, label] = looks[s.allowance] ?? ['unknown', s.allowance];
  return <div><Status state={state} label={label} /><div className="rf-calm">{bytes(s.left ?? 0)} left</div></div>;
}
