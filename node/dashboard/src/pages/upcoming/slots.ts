import type { Upcoming, UpcomingChange } from '../../api/types';
import { csv } from '../../ui/csv';

/** Slot has the changes of all sites that differ in nothing else: a fleet has thousands of sites, but few such slots. */
export interface Slot { key: string; first: UpcomingChange; changes: UpcomingChange[] }

/** slotsOf groups changes by minute, rollout and kind of wait, and keeps their order. */
export function slotsOf(changes: UpcomingChange[]): Slot[] {
  const slots = new Map<string, Slot>();
  for (const c of changes) {
    const key = [c.wait && c.at?.slice(0, 16), c.rollout, c.wait?.code, c.depends_on, c.restarts].join(' ');
    const slot = slots.get(key) ?? { key, first: c, changes: [] };
    slot.changes.push(c);
    slots.set(key, slot);
  }
  return [...slots.values()];
}

export const machinesOf = (changes: UpcomingChange[]) => new Set(changes.flatMap((c) => c.agents)).size;
export const sitesOf = (changes: UpcomingChange[]) => [...new Set(changes.map((c) => c.site))];

export const mayRestart = (c: UpcomingChange) => c.restarts === 'always' || c.restarts === 'if-needed';

/** matching keeps the sites and the machines whose names contain a text. */
export function matching(changes: UpcomingChange[] | null, text: string): UpcomingChange[] {
  const has = (name: string) => name.toLowerCase().includes(text.toLowerCase());
  return (changes ?? []).map((c) => (has(c.site) ? c : { ...c, agents: c.agents.filter(has) })).filter((c) => c.agents.length > 0);
}

/** withOffset renders a time as RFC 3339, in the browser's zone. */
function withOffset(time: string): string {
  const at = new Date(time);
  const ahead = -at.getTimezoneOffset() * 60_000;
  return `${new Date(at.getTime() + ahead).toISOString().slice(0, 19)}${ahead < 0 ? '-' : '+'}${new Date(Math.abs(ahead)).toISOString().slice(11, 16)}`;
}

/** csvOf has a row for each machine and change. It has the columns of "redflag upcoming --csv". */
export function csvOf(u: Pick<Upcoming, 'changes' | 'stopped'>): string {
  const rows = [...u.changes ?? [], ...u.stopped ?? []].flatMap((c) => c.agents.map((agent) => [
    c.at && withOffset(c.at), c.depends_on?.join(' '), c.site, agent, c.rollout, c.kind, c.artifact, c.version, c.restarts, c.wait?.code, c.wait?.ends_by, c.wait?.reason,
  ]));
  return csv([['not_before', 'depends_on', 'site', 'agent', 'rollout', 'kind', 'artifact', 'version', 'restarts', 'wait_code', 'wait_ends_by', 'wait_reason'], ...rows]);
}
