import { Group, Text } from '@mantine/core';
import type { Bill, Traffic } from '../../api/types';
import { Card } from '../../ui/Card';
import { Stacked } from '../../ui/Chart';
import { bytes, percent } from '../../ui/format';
import { Table } from '../../ui/Table';

const day = 86_400_000;

type Purpose = keyof Traffic;
const names: Record<Purpose, string> = { payloads: 'Payloads', packages: 'Packages', images: 'Images', polls: 'Polls and logs', cluster: 'Between nodes' };

const spent = (b: Bill, p: Purpose) => b.traffic[p].down + b.traffic[p].up;
const colour = (p: Purpose) => `var(--rf-${p})`;

/** purposesOf leaves out the traffic between nodes for a site that has none. */
const purposesOf = (...bills: Bill[]) => (Object.keys(names) as Purpose[]).filter((p) => p !== 'cluster' || bills.some((b) => spent(b, p) > 0));

export const date = (t: string | number) => new Date(t).toISOString().slice(0, 10);
export const lastDay = (b: Bill) => date(Date.parse(b.until) - day);
export const period = (b: Bill) => `${date(b.from)} to ${lastDay(b)}`;

function Key({ purpose }: { purpose: Purpose }) {
  return <span className="rf-nowrap"><span className="rf-key" style={{ background: colour(purpose) }} />{names[purpose]}</span>;
}

/** Days draws the whole period, so that the days to come are an empty space. */
export function Days({ bill, days }: { bill: Bill; days: Bill[] }) {
  const purposes = purposesOf(bill);
  const from = Date.parse(bill.from);
  const piles = Array.from({ length: (Date.parse(bill.until) - from) / day }, (_, i) => {
    const [at, b] = [from + i * day, days[i]];
    if (!b) return { at, title: date(at), parts: [] };
    const title = [`${date(at)}: ${bytes(b.total)}`, ...purposes.map((p) => `${names[p]} ${bytes(spent(b, p))}`)].join('\n');
    return { at, title, parts: purposes.map((p) => ({ value: spent(b, p), fill: colour(p) })) };
  });
  const summary = days.filter((b) => b.total > 0).map((b) => `${bytes(b.total)} on ${date(b.from)}`).join(', ') || 'none';
  return (
    <Card title="By day" actions={<Text size="xs" c="dimmed">{period(bill)}</Text>}>
      <Stacked piles={piles} step={day} label="Bytes over the link" summary={summary} format={bytes} />
      <Group fz="xs" mt={6} style={{ rowGap: 2 }}>{purposes.map((p) => <Key key={p} purpose={p} />)}</Group>
    </Card>
  );
}

export function Purposes({ bill }: { bill: Bill }) {
  return (
    <Card title="By purpose" flush>
      <Table
        label="Purposes" rows={purposesOf(bill)} rowKey={(p) => p}
        columns={[
          { name: 'Purpose', cell: (p) => <Key purpose={p} /> },
          { name: 'Down', right: true, cell: (p) => bytes(bill.traffic[p].down) },
          { name: 'Up', right: true, cell: (p) => bytes(bill.traffic[p].up) },
          { name: 'Share', right: true, cell: (p) => percent(spent(bill, p), bill.total) },
        ]}
      />
    </Card>
  );
}

export function Earlier({ bills }: { bills: Bill[] }) {
  return bills.length > 0 && (
    <Card title="Earlier months" flush>
      <Table
        label="Earlier periods" rows={bills} rowKey={(b) => b.from} stack={false}
        columns={[
          { name: 'Period', cell: period },
          ...purposesOf(...bills).map((p) => ({ name: names[p], right: true, wide: true, cell: (b: Bill) => bytes(spent(b, p)) })),
          { name: 'Used', right: true, cell: (b) => <b>{bytes(b.total)}</b> },
          { name: 'Saved', right: true, cell: (b) => bytes(b.saved) },
        ]}
      />
    </Card>
  );
}
