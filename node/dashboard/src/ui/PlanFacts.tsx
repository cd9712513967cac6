import { Text, Title } from '@mantine/core';
import type { Plan, Price, Wave } from '../api/types';
import { Facts } from './Card';
import { plural } from './format';
import { successNeeded, waveText } from './Plan';
import { windowText } from './window';

/** shortDuration renders a duration such as 2h0m0s as 2h. */
export const shortDuration = (duration: string) => duration.replace(/(?<=\D)0[ms]/g, '');

/** hasOwnTurns reports whether the operator has limited the machines that change at a time by a number. */
export const hasOwnTurns = (p: Plan) => Boolean(p.per_site) || p.per_label !== undefined;

/** turnTexts describes how many machines of a plan change at a time. */
export function turnTexts(p: Plan): string[] {
  const limits = [...(p.per_site ? [['site', p.per_site]] : []), ...Object.entries(p.per_label ?? {})].map(([key, n]) => `${n} per ${key}`);
  return [...(p.half_site ? ['half of a site'] : []), ...limits].map((limit) => `${limit} at a time`);
}

const stepText = (w: Wave) => (w.agents ? plural(w.agents, 'machine') : waveText(w));

function orderText(p: Plan, waves: number): string {
  if (waves <= 1) return 'all machines in one wave';
  const steps = p.waves?.filter((w) => w.percent !== 100).map(stepText) ?? p.region_order ?? [];
  return `first ${steps.join(', then ')}, then the rest${p.default_waves ? ' (the default)' : ''}`;
}

function nextWaveText(p: Plan, waves: number): string {
  const [first, later] = [successNeeded(p, 1), successNeeded(p, waves - 1)];
  const needed = first === later ? `${first} % of a wave have succeeded` : `${first} % of the canaries have succeeded, and ${later} % of a later wave`;
  return `opens when ${needed}; with fewer, the rollout halts`;
}

function failureText({ max_failure_percent: limit = 100 }: Plan): string {
  if (limit === 0) return 'halts at the first failure';
  return limit === 100 ? 'none' : `halts if more than ${limit} % of a wave fail`;
}

const soakText = ({ soak = '0s' }: Plan) => (soak === '0s' ? 'none, so machines are not watched' : `machines must stay healthy for ${shortDuration(soak)}`);

function turnsText(p: Plan): string {
  return turnTexts(p).join(', ') || (p.no_turns ? 'without the concurrency limits of the install' : 'no limit for a site');
}

/** timingText describes when the machines of a plan fetch and change. */
function timingText(p: Plan): string {
  return [
    p.urgent && 'urgent',
    p.fetch_ahead && (p.fetch_windows ? `fetches ahead within ${p.fetch_windows.map(windowText).join(' or ')}` : 'fetches ahead'),
    p.download_early && !p.fetch_ahead && 'downloads before the window',
    p.keep_earlier && 'keeps earlier versions',
    p.override_holds_after && `overrides holds after ${shortDuration(p.override_holds_after)}`,
  ].filter(Boolean).join('; ');
}

/** planFacts describes a plan that divides its machines into a number of waves. The cluster completes no plan of a scan, so that has fewer rows. */
export function planFacts(p: Plan, waves: number): [string, string][] {
  const rows: [string, string | false | undefined][] = [
    ['Order', orderText(p, waves)],
    ['Next wave', waves > 1 && nextWaveText(p, waves)],
    ['Failure limit', (p.completed || p.max_failure_percent !== undefined) && failureText(p)],
    ['Soak', (p.completed || p.soak) && soakText(p)],
    ['Turns', (p.completed || p.no_turns || hasOwnTurns(p)) && turnsText(p)],
    ['Timing', timingText(p)],
  ];
  return rows.filter((row): row is [string, string] => Boolean(row[1]));
}

/** lacksCanary reports whether a change with this plan would reach several machines at once, because a node is too old for the default plan. */
export function lacksCanary(price: Price | undefined, asked: Plan): boolean {
  return price !== undefined && price.machines > 1 && !price.plan?.completed && !asked.waves?.length && !asked.region_order?.length;
}

/** NoDefaultPlan says what to do if lacksCanary holds. */
export function NoDefaultPlan() {
  return <Text size="sm" role="alert">There is no default plan until all nodes are upgraded, so all machines would change at once. Name the waves in the form New rollout.</Text>;
}

/** ChosenPlan shows the plan that the cluster will give a new rollout. */
export function ChosenPlan({ price: { plan, waves = [] } }: { price: Price }) {
  return plan && <><Title order={3} size="sm">Plan</Title><Facts rows={planFacts(plan, waves.length)} /></>;
}
