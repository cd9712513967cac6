import type { Agent } from '../api/types';
import { obstacles } from './agents';
import { Status } from './Status';

/** Ready summarises whether a machine is ready for an update. */
export function Ready({ agent }: { agent: Agent }) {
  const r = agent.presence?.readiness;
  if (r === undefined) return <span className="rf-calm">not reported</span>;
  const all = obstacles(agent);
  if (all.length === 0) return <Status state="ok" label="ready" />;
  const state = r.degraded ? 'critical' : 'warn';
  return <span title={all.join(', ')}><Status state={state} label={all.length > 2 ? `${all.slice(0, 2).join(', ')} and ${all.length - 2} more` : all.join(', ')} /></span>;
}
