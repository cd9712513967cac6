import { Group, Stack, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { queries } from '../api/queries';
import type { Condition, ConditionGroup } from '../api/types';
import { AgentLink } from './AgentLink';
import { Stat } from './Card';
import { count, plain, plural } from './format';
import { Prose } from './Prose';
import { Status, toneOf } from './Status';

/** looks has the state of Status for each condition, the most urgent first. The node decides which one a machine has. */
const looks: Record<string, string> = {
  broken: 'critical',
  silent: 'silent',
  overdue: 'timed_out',
  needs_restart: 'warn',
  needs_updates: 'warn',
  unknown: 'needs_a_person',
  scheduled: 'waiting',
  not_managed: 'unknown',
  up_to_date: 'ok',
  revoked: 'revoked',
};

export const conditionCodes = Object.keys(looks);

export const conditionWords = (code: string) => code.replaceAll('_', ' ');

/** needsPerson is true for a code of a later version, too. */
export const needsPerson = (code: string) => !['scheduled', 'not_managed', 'up_to_date', 'revoked'].includes(code);

/** notUpToDate returns the groups of members that are not green. */
export const notUpToDate = (groups: ConditionGroup[]) => groups.filter((g) => g.code !== 'up_to_date' && g.code !== 'revoked');

function Code({ code, machines }: { code: string; machines?: number }) {
  const label = machines === undefined ? conditionWords(code) : `${conditionWords(code)}: ${count(machines)}`;
  return <Status state={looks[code] ?? 'warn'} label={label} />;
}

/** ConditionStatus shows a machine's condition, with the cause as its title. */
export function ConditionStatus({ of }: { of: Condition | undefined }) {
  if (of === undefined) return <span className="rf-calm">not reported</span>;
  return <span title={plain(of.cause)}><Code code={of.code} /></span>;
}

/** ConditionIcon is the icon of a condition, without its words. */
export const ConditionIcon = ({ code }: { code: string }) => <Status state={looks[code] ?? 'warn'} label="" />;

export const conditionTone = (code: string) => toneOf(looks[code] ?? 'warn');

/** byUrgency returns the counts of conditions, the most urgent first. */
export const byUrgency = (counts: Record<string, number> = {}) => Object.entries(counts).toSorted(([a], [b]) => conditionCodes.indexOf(a) - conditionCodes.indexOf(b));

/** ConditionCounts shows how many machines have each condition. With a site, each count leads to its machines. */
export function ConditionCounts({ counts, site }: { counts: Record<string, number> | undefined; site?: string }) {
  return (
    <Group gap={10} style={{ rowGap: 0 }}>
      {byUrgency(counts).map(([code, n]) => (site === undefined
        ? <Code key={code} code={code} machines={n} />
        : <Link key={code} to="/agents" search={{ condition: code, site }} className="rf-link"><Code code={code} machines={n} /></Link>))}
    </Group>
  );
}

/** ConditionLink leads to the selected machines that have the condition of a group. */
export function ConditionLink({ group: g, select = [] }: { group: ConditionGroup; select?: string[] }) {
  return <Link to="/agents" search={{ condition: g.code, select: select.join(' ') || undefined }} className="rf-link"><Code code={g.code} machines={g.agents} /></Link>;
}

/** UpToDate counts the selected machines that are up to date. It is green only if all are. */
export function UpToDate({ select }: { select: string[] }) {
  const label = 'Up to date';
  const summary = useQuery(queries.agentSummary(select)).data;
  if (summary === undefined) return <Stat label={label} value="…" />;
  const groups = summary.conditions ?? [];
  if (groups.length === 0) return <Stat label={label} value={<Status state="unknown" label={summary.agents === 0 ? 'no machines' : 'unknown'} />} />;
  const others = notUpToDate(groups);
  const good = groups.find((g) => g.code === 'up_to_date')?.agents ?? 0;
  const calm = others.length === 0 && good > 0 ? 'ok' : 'waiting';
  const state = others.some((g) => needsPerson(g.code)) ? 'warn' : calm;
  return (
    <Stat
      label={label} value={<Status state={state} label={`${count(good)} of ${count(summary.agents)}`} />}
      note={others.length > 0 ? <Group gap={10} style={{ rowGap: 0 }}>{others.map((g) => <ConditionLink key={g.code} group={g} select={select} />)}</Group> : undefined}
    />
  );
}

/** most is the number of machines that ConditionList names for each condition. */
const most = 5;

/** ConditionList names the first machines of each condition, with their causes. */
export function ConditionList({ groups, select }: { groups: ConditionGroup[]; select: string[] }) {
  return (
    <Stack gap="sm">
      {groups.map((g) => (
        <div key={g.code}>
          <Text size="sm"><ConditionLink group={g} select={select} /></Text>
          {notUpToDate([g]).length > 0 && g.examples.slice(0, most).map((m) => (
            <Text key={m.agent} size="sm" pl="md" className="rf-break"><AgentLink id={m.agent} />: <Prose text={m.cause} /></Text>
          ))}
          {notUpToDate([g]).length > 0 && g.agents > most && <Text size="xs" pl="md" c="dimmed">And {plural(g.agents - most, 'more machine')}.</Text>}
        </div>
      ))}
    </Stack>
  );
}
