import type { Agent, Readiness } from '../api/types';

/** milliseconds parses a duration of the API, such as "1m30s" or "300ms". */
export function milliseconds(text: string): number {
  const sizes: Record<string, number> = { h: 3_600_000, m: 60_000, s: 1000, ms: 1, us: 0.001, 'µs': 0.001, ns: 1e-6 };
  let sum = 0;
  for (const [, n, unit] of text.matchAll(/([\d.]+)(h|ms|m|s|us|µs|ns)/g)) sum += Number(n) * (sizes[unit ?? ''] ?? 0);
  return sum;
}

/** An agent is silent after three missed polls and 10 s. */
export const silentAfter = (pollIdle: string) => 3 * milliseconds(pollIdle) + 10_000;

/** agentState returns the activity of an agent, or that it is silent or all its commands wait. */
export function agentState(a: Agent, now: number, silence: number): string {
  if (a.presence === undefined) return 'unknown';
  if (now - new Date(a.presence.last_poll).getTime() > silence) return 'silent';
  const { activity, progress = [] } = a.presence;
  const busy = activity === 'downloading' || activity === 'installing';
  return busy && progress.length > 0 && progress.every((p) => p.waiting) ? 'waiting' : activity;
}

/** conditions lists what can prevent an update of a machine, by the same rules as the cluster. */
function conditions(r: Readiness): string[] {
  return Object.entries({
    degraded: (r.degraded ?? '') !== '',
    'low disk': r.disk_free !== undefined && r.disk_total !== undefined && r.disk_free < r.disk_total / 20,
    'window closed': r.window_open === false,
    'on battery': r.on_battery,
    metered: r.metered,
    'reboot pending': r.reboot_pending,
    'package manager locked': r.package_lock,
    'high load': (r.load_percent ?? 0) > 100,
  }).filter(([, is]) => is === true).map(([name]) => name);
}

/** obstacles lists the gates that block a machine, and then its conditions. */
export const obstacles = (r: Readiness) => [...(r.blocked ?? []).map((b) => b.gate), ...conditions(r)];
