import { Group, Stack, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { queries } from '../../api/queries';
import type { Site } from '../../api/types';
import { PartBar } from '../../ui/Bar';
import { Card } from '../../ui/Card';
import { bytes, plural } from '../../ui/format';
import { Settled } from '../../ui/Settled';
import { Status } from '../../ui/Status';
import { capConcern, usedAllowance, usedShare } from '../sites/facts';

/** most is the number of sites that the card names. */
const most = 3;

/** Links says what RedFlag has cost and saved on the links of the sites, and which are nearest to their data caps. */
export function Links() {
  const sites = useQuery(queries.sites());
  return (
    <Card title="Data on the links this month" actions={<Link to="/sites" className="rf-link"><Text size="xs">Sites</Text></Link>}>
      <Settled query={sites} what="data usage">{(all) => (all.length > 0 ? <Usage all={all} /> : <Text size="sm">You see the data usage only of sites whose machines are all yours.</Text>)}</Settled>
    </Card>
  );
}

const isTight = (s: Site) => capConcern(s) !== undefined;

function Usage({ all }: { all: Site[] }) {
  const sum = (of: (s: Site) => number) => all.reduce((total, s) => total + of(s), 0);
  const sorted = all.toSorted((a, b) => Number(isTight(b)) - Number(isTight(a)) || usedShare(b) - usedShare(a) || b.bill.total - a.bill.total);
  const others = sorted.slice(most);
  const tight = others.filter(isTight).length;
  const calm = others.filter((s) => !isTight(s));
  const uncounted = sum((s) => s.uncounted ?? 0);
  return (
    <Stack gap={6}>
      <p className="rf-answer">{bytes(sum((s) => s.bill.total))} used, {bytes(sum((s) => s.bill.saved))} saved</p>
      <Text size="sm">Used by RedFlag in {plural(all.length, 'site')}, and saved by sharing and deltas.{uncounted > 0 && ` Not counted: ${plural(uncounted, 'machine')}.`}</Text>
      <ul className="rf-plain">
        {sorted.slice(0, most).map((s) => <Row key={s.name} site={s} />)}
        {tight > 0 && <li className="rf-line"><Status state="warn" label={`${plural(tight, 'more site has', 'more sites have')} too little data left.`} /></li>}
        {calm.length > 0 && <li className="rf-calm">{summaryOf(calm)}</li>}
      </ul>
    </Stack>
  );
}

/** summaryOf describes the sites that are not named. The first is nearest to its cap. */
function summaryOf(others: Site[]): string {
  const capped = others.filter((s) => s.monthly_limit);
  const [first] = capped;
  const uncapped = others.length - capped.length;
  return [
    first && `${plural(capped.length, 'more site is', 'more sites are')} below ${Math.floor(100 * usedShare(first)) + 1} %.`,
    uncapped > 0 && `${plural(uncapped, first ? 'site has' : 'more site has', first ? 'sites have' : 'more sites have')} no cap.`,
  ].filter(Boolean).join(' ');
}

function Row({ site: s }: { site: Site }) {
  const concern = capConcern(s);
  return (
    <li>
      <Group justify="space-between" gap={8} style={{ rowGap: 0 }}>
        <span><Link to="/sites/$name" params={{ name: s.name }} className="rf-link rf-break"><b>{s.name}</b></Link> {concern && <Status state="warn" label={concern} />}</span>
        <span className="rf-nowrap">{s.monthly_limit ? `${usedAllowance(s.bill.total, s.monthly_limit)} cap` : `${bytes(s.bill.total)}, no cap`}</span>
      </Group>
      {s.monthly_limit && <PartBar part={s.bill.total} whole={s.monthly_limit} label={`Data cap of ${s.name} used`} warn={concern !== undefined} />}
    </li>
  );
}
