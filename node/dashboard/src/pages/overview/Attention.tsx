import { Button, Group, Text } from '@mantine/core';
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query';
import { useState } from 'react';
import { call } from '../../api/client';
import { queries } from '../../api/queries';
import type { Assignment, ConditionGroup, FleetEvent, Health, Rollout } from '../../api/types';
import { useMay, useSeesAll } from '../../auth/session';
import { canRollBack, RollBack } from '../../tasks/RollBack';
import { Ago } from '../../ui/Ago';
import { Card, Fold } from '../../ui/Card';
import { conditionWords, needsPerson, notUpToDate } from '../../ui/Condition';
import { count, plural, sentence, versionName, words } from '../../ui/format';
import type { Place } from '../../ui/places';
import { NextStep, PlaceButton, Prose } from '../../ui/Prose';
import { goesOn } from '../../ui/RolloutTable';
import { ProblemNote } from '../../ui/Settled';
import { Status } from '../../ui/Status';
import { WaitText } from '../../ui/Wait';
import { isAboutFleet } from '../health/subjects';

/** Concern is an event, or something else that an operator should know. */
interface Concern { key: string; severity: string; what: string; place?: Place; advice?: string; event?: FleetEvent; related?: FleetEvent[] }

/** most is the number of concerns that are shown until the user asks for all. */
const most = 8;

/** Attention lists what is wrong now: the worst first, and what somebody has acknowledged last. */
export function Attention() {
  const events = useQuery(queries.unresolved());
  const seesAll = useSeesAll();
  const health = useQuery({ ...queries.health(), enabled: seesAll });
  const rollouts = useQuery(queries.rollouts());
  const desired = useQuery(queries.desired());
  const machines = useQuery(queries.agentSummary([]));
  const groups = machines.data?.conditions ?? [];
  const [all, setAll] = useState(false);
  const known = events.data ?? [];
  const lacking = desired.data && rollouts.data ? ofAssignments(desired.data, rollouts.data, known) : [];
  const list = [...ofIncidents(known), ...ofConditions(groups), ...ofChecks(health.data ?? [], known), ...lacking].toSorted((a, b) => rank(a) - rank(b));
  const unanswered = [events, machines, rollouts, desired, ...(seesAll ? [health] : [])].find((q) => q.data === undefined);
  return (
    <Card title="Needs attention" flush actions={list.length > 0 && <Text size="xs" c="dimmed">{plural(list.length, 'thing')} for you to look at</Text>}>
      <Concerns list={all ? list : list.slice(0, most)} />
      {!all && list.length > most && <Button variant="subtle" m={6} onClick={() => setAll(true)}>Show {count(list.length - most)} more</Button>}
      {unanswered?.isError && <ProblemNote title="This list is not complete" error={unanswered.error} />}
      {unanswered?.isPending && <Text size="sm" p="sm" c="dimmed" aria-busy>Waiting for the nodes…</Text>}
      {!unanswered && list.length === 0 && <Text size="sm" p="sm"><Nothing groups={groups} /></Text>}
    </Card>
  );
}

/** Nothing is green only if every machine is up to date. */
function Nothing({ groups }: { groups: ConditionGroup[] }) {
  const seesAll = useSeesAll();
  if (notUpToDate(groups).length > 0) return <Status state="waiting" label="Nothing, but not every machine is up to date." />;
  return <Status state="ok" label={seesAll ? 'Nothing. All checks pass.' : 'Nothing about your machines.'} />;
}

/** ofConditions returns the conditions that need a person, unless events tell of all their machines. */
function ofConditions(groups: ConditionGroup[]): Concern[] {
  return groups.filter((g) => needsPerson(g.code) && g.without_event > 0).flatMap((g) => g.examples.slice(0, 1).map((first) => ({
    key: g.code, severity: 'warning',
    what: g.without_event === 1
      ? `Machine ${first.agent}, ${conditionWords(g.code)}: ${first.cause}`
      : `${plural(g.without_event, 'machine')}, ${conditionWords(g.code)}; on ${first.agent}, ${first.cause}`,
    place: g.without_event === 1 ? { label: 'Show machine', to: `/agents/${first.agent}` } : { label: 'Show machines', to: '/agents', search: { condition: g.code } },
    advice: first.next,
  })));
}

/** Resolved lists the latest events that need nobody any more. */
export function Resolved() {
  const events = useQuery(queries.resolved(most)).data?.items ?? [];
  return events.length > 0 && <Fold title="Latest resolved events" flush open={false}><Concerns list={events.map(ofEvent)} /></Fold>;
}

const rank = (c: Concern) => (c.event?.state === 'acknowledged' ? 3 : 0) + ['critical', 'warning', 'info'].indexOf(c.severity);

/** summaryOf names a rollout by what it does, unless a person has chosen its ID. */
const summaryOf = (e: FleetEvent) => e.summary.replace(/rollout (?:r-[0-9A-Z]{26}|\d{4}-\d\d-\d\d\S+) \((\w+) ?([^)]*)\)/, (_, kind: string, what: string) => {
  const noun = kind === 'install' ? 'rollout' : words(kind);
  return what === '' ? `the ${noun}` : `the ${noun} of ${what}`;
});

const ofEvent = (e: FleetEvent): Concern => ({ key: String(e.id), severity: e.severity, what: summaryOf(e), place: placeOf(e), advice: e.advice, event: e });

/** ofIncidents returns one concern for each incident. The node has said which event stands for the others. */
function ofIncidents(events: FleetEvent[]): Concern[] {
  const leadOf = (e: FleetEvent) => (e.secondary && events.find((other) => !other.secondary && other.incident === e.incident)) || e;
  return events.filter((e) => leadOf(e) === e).map((lead) => ({ ...ofEvent(lead), related: events.filter((e) => e !== lead && leadOf(e) === lead) }));
}

/** placeOf returns the page of what an event is about. */
function placeOf(e: FleetEvent): Place | undefined {
  if (e.kind === 'updates_blocked' && e.state !== 'resolved') return { label: 'Show blocked versions', to: '/patches', search: { tab: 'sets' } };
  if (e.rollout) return { label: 'Show rollout', to: `/rollouts/${e.rollout}` };
  if (e.site) return { label: 'Show site', to: `/sites/${encodeURIComponent(e.site)}` };
  if (e.state === 'resolved') return undefined;
  if (e.kind.startsWith('policy_')) return { label: 'Show policies', to: '/patches', search: { tab: 'policies' } };
  if (e.agents?.length === 1 && (e.count ?? 1) === 1) return { label: 'Show machine', to: `/agents/${e.agents[0]}` };
  const select = e.region && `region:${e.region}`;
  if (e.kind === 'security_overdue') return { label: 'Show machines', to: '/agents', search: { condition: 'overdue', select } };
  if (e.kind === 'agents_silent' || e.kind === 'region_silent') return { label: 'Show machines', to: '/agents', search: { select, silent: 'true' } };
  if (e.agents) {
    const label = e.agents.length < (e.count ?? 0) ? `Show the first ${e.agents.length}` : 'Show machines';
    return { label, to: '/agents', search: { select: `agent:${e.agents.join(',')}` } };
  }
  return e.kind.startsWith('node_') ? toHealth : undefined;
}

const toHealth: Place = { label: 'Go to Health', to: '/health' };

/** ofChecks returns the failing checks of nodes, each once. They work without a leader, which events do not. */
function ofChecks(health: Health[], events: FleetEvent[]): Concern[] {
  const repeats = (name: string, detail: string) => (isAboutFleet(name) && events.some((e) => detail.includes(e.summary)))
    || (detail.startsWith('several processes poll as agent') && events.some((e) => e.kind === 'agents_cloned'))
    || events.some((e) => (['node_lost', 'region_silent'].includes(e.kind) && ['gossip', 'reachable'].includes(name)) || (name === 'queue' && e.rollout !== undefined && detail.includes(e.rollout)));
  const failing = health.flatMap((h) => h.checks.filter((c) => c.status !== 'ok' && !repeats(c.name, c.detail)).map((c) => ({
    key: c.detail, severity: c.status === 'warn' ? 'warning' : c.status, what: `Node ${h.node}, ${c.name}: ${c.detail}`, place: toHealth, advice: c.advice,
  })));
  return failing.filter((c, i) => failing.findIndex((other) => other.key === c.key) === i);
}

/** ofAssignments returns versions that agents lack although no rollout is under way, and no event says why. */
function ofAssignments(desired: Assignment[], rollouts: Rollout[], events: FleetEvent[]): Concern[] {
  const explained = (a: Assignment) => rollouts.some((r) => r.artifact === a.artifact && r.version === a.version && (goesOn(r) || events.some((e) => e.rollout === r.id)));
  return desired.filter((a) => a.differing > 0 && !explained(a)).map((a) => ({
    key: a.rollout, severity: 'info', what: `Version ${versionName(a.artifact, a.version)} of ${a.artifact} is missing on ${count(a.differing)} of ${plural(a.agents, 'machine')}`,
    place: { label: 'Show machines', to: '/agents', search: { differing: 'true' } },
  }));
}

/** asSentence leaves the name of a machine as it is, if a text begins with one. */
function asSentence(what: string, e: FleetEvent | undefined): string {
  return e?.agents?.some((id) => what.startsWith(id)) ? `${what}.` : sentence(what);
}

function Concerns({ list }: { list: Concern[] }) {
  return <ul className="rf-concerns rf-attention">{list.map((c) => <Row key={c.key} concern={c} />)}</ul>;
}

function Row({ concern: { severity, what, place, advice, event: e, related = [] } }: { concern: Concern }) {
  const [advised, setAdvised] = useState(false);
  const acknowledged = e?.state === 'acknowledged';
  const halted = useQuery(queries.rollouts()).data?.find((r) => r.id === e?.rollout && r.state === 'halted' && e.kind === 'rollout_halted');
  const further = related.filter((other) => other.kind === 'updates_blocked').flatMap((other) => placeOf(other) ?? []);
  return (
    <li className={acknowledged ? 'rf-dimmed' : undefined}>
      <div className="rf-break">
        {e?.state !== 'resolved' && <Status state={acknowledged ? 'acknowledged' : severity} label={`${severity}:`} />} <Prose text={asSentence(what, e)} />
        {e && <span className="rf-calm"> <Ago at={e.resolved_at ?? e.opened_at} />{acknowledged && `, acknowledged by ${e.acknowledged_by}`}</span>}
        {e?.wait && <div className="rf-calm">Now: <WaitText wait={e.wait} /></div>}
        {related.map((other) => <div key={other.id} className="rf-calm">Also: <Prose text={summaryOf(other)} /></div>)}
        {advised && advice && <div className="rf-advice"><NextStep advice={advice} /></div>}
      </div>
      <Group gap={6}>
        {[...place ? [place] : [], ...further.slice(0, 1)].map((p) => <PlaceButton key={p.label} place={p} />)}
        {halted && e?.state !== 'resolved' && canRollBack(halted) && <RollBack rollout={halted} size="compact-xs" />}
        {advice && <Button variant="default" size="compact-xs" aria-expanded={advised} onClick={() => setAdvised(!advised)}>What to do</Button>}
        {e && <Answer event={e} related={related} />}
      </Group>
    </li>
  );
}

/** The kinds that an operator can resolve. Other events end with their cause. */
const resolvable = new Set<string>(['rollout_failed', 'rollout_harmed', 'cluster_restored', 'notifier_silent', 'services_ended']);

/** Answer acknowledges the events of an incident, and can then resolve the first. */
function Answer({ event: e, related }: { event: FleetEvent; related: FleetEvent[] }) {
  const client = useQueryClient();
  const open = e.state === 'open';
  const answer = async () => {
    for (const { id } of open ? [e, ...related.filter((other) => other.state === 'open')] : [e]) await call('POST', `/v1/events/${id}/${open ? 'acknowledge' : 'resolve'}`);
  };
  const run = useMutation({ mutationFn: answer, onSettled: () => client.invalidateQueries({ queryKey: ['events'] }) });
  if (!useMay('operator', true) || e.state === 'resolved' || (!open && !resolvable.has(e.kind))) return null;
  return (
    <>
      <Button variant="default" size="compact-xs" data-changes loading={run.isPending} onClick={() => run.mutate()}>{open ? 'Acknowledge' : 'Resolve'}</Button>
      {run.isError && <ProblemNote error={run.error} />}
    </>
  );
}
