import { Group, Stack, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { queries } from '../../api/queries';
import type { ComplianceDay } from '../../api/types';
import { Card } from '../../ui/Card';
import { Stacked } from '../../ui/Chart';
import { count, dayText, plural } from '../../ui/format';
import { NextStep } from '../../ui/Prose';
import { Settled } from '../../ui/Settled';

export const trendDays = 30;

const parts: { name: string; fill: string; of: (d: ComplianceDay) => number }[] = [
  { name: 'overdue', fill: 'var(--rf-chart-bad)', of: (d) => d.overdue },
  { name: 'not yet overdue', fill: 'var(--rf-packages)', of: (d) => d.lacking - d.overdue },
  { name: 'unknown', fill: 'var(--rf-polls)', of: (d) => d.unknown },
];

/** Trend shows how many machines have lacked a security fix on each day. */
export function Trend() {
  const trend = useQuery(queries.trend(trendDays));
  return (
    <Card title="Missing security fixes" actions={<Link to="/patches" search={{ security: 'true' }} className="rf-link"><Text size="xs">Patches</Text></Link>}>
      <Settled query={trend} what="the missing security fixes">
        {({ days, warning }) => <Stack gap={6}><Days days={days} />{warning && <div className="rf-calm"><NextStep advice={warning} /></div>}</Stack>}
      </Settled>
    </Card>
  );
}

function headline({ lacking, unknown, agents }: ComplianceDay): string {
  if (lacking > 0) return `${plural(lacking, 'machine lacks', 'machines lack')} a security fix`;
  if (unknown === agents) return 'No scan shows what is missing';
  return unknown > 0 ? 'No machine is known to lack a fix' : 'No machine lacks a security fix';
}

/** comparison compares today with a week ago, or with the first day if that is later. */
function comparison(days: ComplianceDay[], today: ComplianceDay): string {
  const ago = Math.min(7, days.length - 1);
  const then = days.at(-1 - ago);
  if (then === undefined || ago === 0) return 'The history begins today.';
  const when = ago === 1 ? 'yesterday' : `${ago} days ago`;
  if (then.lacking === today.lacking) return `The same as ${when}.`;
  return `${then.lacking > today.lacking ? 'Down' : 'Up'} from ${count(then.lacking)} ${ago === 1 ? when : `machines ${when}`}.`;
}

function Days({ days }: { days: ComplianceDay[] }) {
  const today = days.at(-1);
  if (today === undefined) return <p className="rf-answer">No machine has been scanned</p>;
  const said = (d: ComplianceDay) => `${dayText(d.day)}: ${parts.map((p) => `${count(p.of(d))} ${p.name}`).join(', ')}`;
  const piles = days.map((d) => ({ at: Date.parse(d.day), title: said(d), parts: parts.map((p) => ({ value: p.of(d), fill: p.fill })) }));
  return (
    <>
      <p className="rf-answer">{headline(today)}</p>
      <Text size="sm">{comparison(days, today)}</Text>
      <Stacked piles={piles} step={86_400_000} height={104} left={14 + 7 * count(today.agents).length} label="Machines without a security fix, by day" summary={said(today)} format={count} />
      <Group gap={10} fz="xs" style={{ rowGap: 0 }}>
        <span>Today:</span>
        {parts.map((p) => <span key={p.name} className="rf-nowrap"><span className="rf-key" style={{ background: p.fill }} />{count(p.of(today))} {p.name}</span>)}
      </Group>
    </>
  );
}
