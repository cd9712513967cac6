import { Link } from '@tanstack/react-router';
import type { Site } from '../../api/types';
import { PartBar } from '../../ui/Bar';
import { ConditionCounts } from '../../ui/Condition';
import { bytes, count } from '../../ui/format';
import { rate } from '../../ui/rates';
import { Status } from '../../ui/Status';
import { Table, type Column, type Order } from '../../ui/Table';
import { caps, concerns, isLow, measured, usedAllowance, usedShare } from './facts';

const byText = new Intl.Collator('en', { numeric: true }).compare;
const byName = (a: Site, b: Site) => byText(a.name, b.name);
const byNumber = (of: (s: Site) => number) => (a: Site, b: Site) => of(a) - of(b);

const orders = new Map([
  ['region', (a: Site, b: Site) => byText(a.region, b.region)],
  ['offline', byNumber((s) => s.machines - s.online)],
  ['rate', byNumber(measured)],
  ['used', byNumber((s) => s.bill.total)],
  ['forecast', byNumber((s) => s.forecast)],
  ['saved', byNumber((s) => s.bill.saved)],
  ['allowance', byNumber(usedShare)],
]);

/** sorted orders sites by the sort key of a column, and then by name. */
export function sorted(sites: Site[], by: string): Site[] {
  const compare = orders.get(by.replace(/^-/, '')) ?? byName;
  return sites.toSorted((a, b) => (by.startsWith('-') ? compare(b, a) : compare(a, b)) || byName(a, b));
}

export function SiteTable({ sites, order }: { sites: Site[]; order: Order }) {
  return <Table label="Sites" rows={sites} rowKey={(s) => s.name} order={order} columns={columns} />;
}

const columns: Column<Site>[] = [
  { name: 'Site', sort: 'name', width: '22%', cell: (s) => <Name site={s} /> },
  { name: 'Region', sort: 'region', wide: true, cell: (s) => <span className="rf-nowrap">{s.region}</span> },
  { name: 'Online', sort: '-offline', right: true, cell: (s) => `${count(s.online)} of ${count(s.machines)}` },
  { name: 'Conditions', wide: true, cell: (s) => <ConditionCounts counts={s.conditions} /> },
  { name: 'Rate limits', extra: true, cell: (s) => caps(s) || <span className="rf-calm">none</span> },
  { name: 'Rate', sort: 'rate', wide: true, right: true, cell: (s) => s.rate && rate(measured(s)) },
  { name: 'Used', sort: '-used', right: true, cell: (s) => <b>{bytes(s.bill.total)}</b> },
  { name: 'Forecast', sort: '-forecast', right: true, cell: (s) => bytes(s.forecast) },
  { name: 'Saved', sort: '-saved', right: true, cell: (s) => bytes(s.bill.saved) },
  { name: 'Data cap', sort: '-allowance', width: 150, cell: (s) => <Allowance site={s} /> },
];

function Name({ site: s }: { site: Site }) {
  const all = concerns(s);
  return (
    <>
      <Link to="/sites/$name" params={{ name: s.name }} className="rf-link rf-break" style={{ marginInlineEnd: 8 }}><b>{s.name}</b></Link>
      {all.length > 0 && <span title={all.join(', ')}><Status state={all[0] === 'silent' ? 'silent' : 'warn'} label={all[0]} /></span>}
    </>
  );
}

function Allowance({ site: s }: { site: Site }) {
  if (!s.monthly_limit) return null;
  return (
    <div className="rf-nowrap">
      {usedAllowance(s.bill.total, s.monthly_limit)}
      <PartBar part={s.bill.total} whole={s.monthly_limit} label="Data cap used" warn={isLow(s)} />
    </div>
  );
}
