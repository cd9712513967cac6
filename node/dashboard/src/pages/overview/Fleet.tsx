import { Group, Text } from '@mantine/core';
import { useMediaQuery } from '@mantine/hooks';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { queries } from '../../api/queries';
import type { AgentSummary, Site } from '../../api/types';
import { useSeesAll } from '../../auth/session';
import { Card } from '../../ui/Card';
import { byUrgency, conditionCodes, ConditionIcon, ConditionLink, conditionTone, conditionWords, needsPerson } from '../../ui/Condition';
import { count, plural } from '../../ui/format';
import { Settled } from '../../ui/Settled';

/** Fleet is a picture of the machines by site and condition. Each condition leads to its machines. */
export function Fleet() {
  const summary = useQuery(queries.agentSummary([]));
  const sites = useQuery(queries.sites());
  return (
    <Card title="Machines by site" actions={<Link to="/agents" className="rf-link"><Text size="xs">All machines</Text></Link>}>
      <Settled query={summary} what="the conditions of the machines">{(s) => <Totals summary={s} />}</Settled>
      <Settled query={sites} what="sites">{(all) => <Sites all={all} machines={summary.data?.agents ?? 0} />}</Settled>
    </Card>
  );
}

function Totals({ summary }: { summary: AgentSummary }) {
  const groups = (summary.conditions ?? []).filter((g) => g.code !== 'revoked');
  const good = groups.find((g) => g.code === 'up_to_date')?.agents ?? 0;
  return (
    <Group gap="lg" align="baseline" style={{ rowGap: 4 }}>
      <p className="rf-answer">{count(good)} of {plural(summary.agents, 'machine')} up to date</p>
      <Group gap={12} fz="sm" style={{ rowGap: 2 }}>{groups.map((g) => <ConditionLink key={g.code} group={g} />)}</Group>
    </Group>
  );
}

/** worstFirst compares sites by the number of machines in each condition, beginning with the most urgent. */
function worstFirst(a: Site, b: Site): number {
  const differences = conditionCodes.filter((code) => code !== 'up_to_date').map((code) => (b.conditions?.[code] ?? 0) - (a.conditions?.[code] ?? 0));
  return differences.find((d) => d !== 0) ?? 0;
}

const troublesOf = (s: Site) => byUrgency(s.conditions).filter(([code]) => needsPerson(code));

function Sites({ all, machines }: { all: Site[]; machines: number }) {
  const seesAll = useSeesAll();
  const shared = machines - all.reduce((sum, s) => sum + s.machines, 0);
  const most = useMediaQuery('(max-width: 47.99em)', false, { getInitialValueInEffect: false }) ? 10 : 24;
  const sorted = all.toSorted(worstFirst);
  const others = sorted.slice(most);
  const troubled = others.filter((s) => troublesOf(s).length > 0).length;
  return (
    <>
      <ul className="rf-sites" aria-label="Sites">{sorted.slice(0, most).map((s) => <Tile key={s.name} site={s} />)}</ul>
      {others.length > 0 && (
        <Text size="sm" mt={8}>
          And <Link to="/sites" className="rf-link">{plural(others.length, 'more site')}</Link>.
          {others.every((s) => s.conditions) && ` The worst come first. Of the others, ${troubled === 0 ? 'none has' : plural(troubled, 'has', 'have')} a machine that needs you.`}
        </Text>
      )}
      {!seesAll && shared > 0 && <Text size="sm" mt={8}>{plural(shared, 'machine shares its site', 'machines share their sites')} with machines that you do not see.</Text>}
    </>
  );
}

/** mostCells is the number of machines up to which a site has a cell for each. A larger one has a bar. */
const mostCells = 10;

function Tile({ site: s }: { site: Site }) {
  const many = s.machines > mostCells;
  return (
    <li>
      <Link to="/sites/$name" params={{ name: s.name }} className="rf-link rf-break"><b>{s.name}</b></Link>
      <div className={many ? 'rf-cells rf-many' : 'rf-cells'}>
        {byUrgency(s.conditions).map(([code, n]) => {
          const label = `${s.name}: ${count(n)} ${conditionWords(code)}`;
          const cell = (key: number) => <span key={key} className={`rf-cell rf-cell-${conditionTone(code)}`}><ConditionIcon code={code} />{many && count(n)}</span>;
          return (
            <Link key={code} to="/agents" search={{ site: s.name, condition: code }} aria-label={label} title={label} style={many ? { flex: `${n} 1 0` } : undefined}>
              {Array.from({ length: many ? 1 : n }, (_, i) => cell(i))}
            </Link>
          );
        })}
      </div>
      <span className="rf-calm">{caption(s)}</span>
    </li>
  );
}

/** caption names the conditions of a site that are not green. */
function caption(s: Site): string {
  const others = byUrgency(s.conditions).filter(([code]) => code !== 'up_to_date');
  if (others.length === 0) return s.conditions ? 'all up to date' : plural(s.machines, 'machine');
  return others.map(([code, n]) => `${count(n)}\u00a0${conditionWords(code)}`).join(', ');
}
