import type { Agent, Readiness } from '../api/types';

/** agentState returns the activity of an agent, or that all its commands wait. */
export function agentState(a: Agent): string {
  if (a.presence === undefined) return 'unknown';
  const { activity, progress = [] } = a.presence;
  const busy = activity === 'downloading' || activity === 'installing';
  return busy && progress.length > 0 && progress.every((p) => p.waiting) ? 'waiting' : activity;
}

/** conditions lists what can prevent an update of a machine, by the same rules as the cluster. */
function conditions(r: Readiness): string[] {
  return Object.entries({
    'may not patch': r.may_not_patch,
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
