import type { Command, Wait } from '../api/types';
import { isTime, localTime } from './format';
import { Prose } from './Prose';
import { Status } from './Status';

/** waitOf returns why a command waits. */
export function waitOf(c: Command): Wait | undefined {
  return isTime(c.ended_at) ? undefined : c.wait;
}

/** At shows a time in the browser's zone. */
export function At({ time }: { time: string }) {
  return <time className="rf-nowrap" dateTime={time}>{localTime(time)}</time>;
}

/** WaitText shows the reason of a wait, and the earliest time if that is known. */
export function WaitText({ wait }: { wait: Pick<Wait, 'reason' | 'not_before'> }) {
  return <span className="rf-break"><Prose text={wait.reason} />{isTime(wait.not_before) && <>; not before <b><At time={wait.not_before} /></b></>}</span>;
}

/** CommandStatus shows the state of a command. For the cluster, a command that waits on its machine is running. */
export function CommandStatus({ command: c }: { command: Command }) {
  if (waitOf(c)) return <Status state={c.wait?.ends_by === 'person' ? 'needs_a_person' : 'waiting'} />;
  if (c.kind === 'rehearse_patches' && c.state === 'cancelled') return <Status state="cancelled" label="not needed" />;
  return <Status state={c.state} label={c.state === 'running' && c.phase ? c.phase : undefined} />;
}
