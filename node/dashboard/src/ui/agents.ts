import type { Agent } from '../api/types';

/** agentState returns the activity of an agent, or that all its commands wait. */
export function agentState(a: Agent): string {
  if (a.revoked_at !== undefined) return 'revoked';
  if (a.presence === undefined) return 'unknown';
  const { activity, progress = [] } = a.presence;
  const busy = activity === 'downloading' || activity === 'installing';
  return busy && progress.length > 0 && progress.every((p) => p.waiting) ? 'waiting' : activity;
}

/** wording has the conditions whose names need more than spaces for underscores. */
const wording: Record<string, string> = { window_shut: 'window closed', package_locked: 'package manager locked', busy: 'high load' };

/** obstacles lists the gates that block a machine, and then the conditions that the node names, except those to skip. */
export function obstacles(a: Agent, skip: string[] = []): string[] {
  const readiness = a.presence?.readiness;
  if (readiness === undefined) return [];
  const gravestFirst = (a.conditions ?? []).filter((c) => c !== 'reporting' && !skip.includes(c)).toReversed();
  return [...(readiness.blocked ?? []).map((b) => b.gate), ...gravestFirst.map((c) => wording[c] ?? c.replaceAll('_', ' '))];
}
