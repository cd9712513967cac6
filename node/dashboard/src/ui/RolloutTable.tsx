import { Link } from '@tanstack/react-router';
import type { Rollout } from '../api/types';
import { Ago } from './Ago';
import { CountsBar, type ShownCounts } from './Bar';
import { count, plain, plural, proposal, versionName, words } from './format';
import { Reach } from './Selectors';
import { Status } from './Status';
import { Table } from './Table';

/** rolloutName names a rollout or a command: "app 1.4.0", "app rollback", or its kind if it has no artifact. */
export function rolloutName(r: Pick<Rollout, 'kind' | 'artifact' | 'version'>): string {
  if (r.artifact === undefined || r.artifact === proposal) return words(r.kind);
  if (r.kind === 'rollback') return `${r.artifact} rollback`;
  const version = versionName(r.artifact, r.version);
  return version.includes(' ') ? `${r.artifact} (${version})` : `${r.artifact} ${version}`.trim();
}

/** onlyReads reports whether a rollout or a command is a scan, a dry run or the like, which changes no machine. */
export const onlyReads = (r: Pick<Rollout, 'kind'>) => ['scan', 'rehearse_patches', 'collect_logs', 'collect_specs'].includes(r.kind);

export const finished = (r: Rollout) =>
  (r.counts.succeeded ?? 0) + (r.counts.kept_back ?? 0) + (r.counts.failed ?? 0) + (r.counts.cancelled ?? 0) + (r.counts.rolled_back ?? 0) + (r.counts.timed_out ?? 0);

/** assigns tells whether the version of a rollout stays assigned. */
export const assigns = (r: Pick<Rollout, 'kind'>) => r.kind === 'install' || r.kind === 'update_agent';

export const regionsOf = (r: Rollout) => (r.regions ?? []).map((g) => g.region).join(', ');

export const installsSet = (r: Rollout) => r.kind === 'install' && r.artifact === 'patches';

export const isStopped = (r: Pick<Rollout, 'state'>) => r.state === 'paused' || r.state === 'halted';

export const unfinished = (r: Pick<Rollout, 'counts'>) => (r.counts.pending ?? 0) + (r.counts.leased ?? 0) + (r.counts.running ?? 0);

const hasWorkLeft = (r: Pick<Rollout, 'counts' | 'soaking'>) => unfinished(r) + (r.soaking ?? 0) > 0;

/** goesOn reports whether a rollout runs, waits for an operator, or is done and still watches machines or has commands for offline ones. */
export const goesOn = (r: Pick<Rollout, 'state' | 'counts' | 'soaking'>) => r.state === 'running' || isStopped(r) || (r.state === 'done' && hasWorkLeft(r));

/** works reports whether a rollout has a command or a soak left. One that is paused or halted may have none. */
export const works = (r: Rollout) => goesOn(r) && hasWorkLeft(r);

/** afterDone says what a rollout that is done still does, or is empty. */
export function afterDone(r: Rollout): string {
  if (r.state !== 'done') return '';
  return [
    r.soaking && `${plural(r.soaking, 'machine is', 'machines are')} still watched`,
    unfinished(r) && plural(unfinished(r), 'offline machine follows when it is back', 'offline machines follow when they are back'),
  ].filter(Boolean).join(', and ');
}

/** failedCommands counts the agents that a retry would be for. */
export const failedCommands = (r: Pick<Rollout, 'counts'>) => (r.counts.failed ?? 0) + (r.counts.timed_out ?? 0) + (r.counts.rolled_back ?? 0);

/** failures also counts the agents that are lost, or have failed their soak, but not those that were merely offline. */
export const failures = (r: Pick<Rollout, 'counts' | 'lost' | 'unwell' | 'absent'>) => failedCommands(r) + (r.lost ?? 0) + (r.unwell ?? 0) - (r.absent ?? 0);

/** judged returns the counts of a rollout with its unwell agents as failed, although their commands have succeeded, and its absent ones as offline. */
export function judged({ counts, unwell = 0, absent = 0 }: Pick<Rollout, 'counts' | 'unwell' | 'absent'>): ShownCounts {
  const { succeeded = 0, failed = 0, timed_out: timedOut = 0 } = counts;
  const moved = Math.min(unwell, succeeded);
  return { ...counts, succeeded: succeeded - moved, failed: failed + moved, timed_out: timedOut - absent, offline: absent };
}

/** changed counts the agents that have installed all or a part. */
export const changed = (r: Pick<Rollout, 'counts'>) => (r.counts.succeeded ?? 0) + (r.counts.kept_back ?? 0);

/** outcome is the state of a rollout, that it waits, or how it failed if it is done. */
export function outcome(r: Pick<Rollout, 'kind' | 'state' | 'counts' | 'lost' | 'unwell' | 'absent' | 'wait'>): string {
  if (r.state === 'running' && r.wait) return 'waiting';
  const isEndedDryRun = r.kind === 'rehearse_patches' && !goesOn(r); // an approval cancels it once enough machines have answered
  if (r.state !== 'done' && !isEndedDryRun) return r.state;
  if (failures(r) === 0) return isEndedDryRun ? 'finished' : r.state;
  return changed(r) === (r.unwell ?? 0) ? 'failed' : 'partly_failed';
}

/** ListedStatus has no spinner: a listing does not say whether the commands of a rollout work or wait. */
export function ListedStatus({ rollout }: { rollout: Rollout }) {
  const state = outcome(rollout);
  return <Status state={state === 'running' ? 'started' : state} label={words(state)} />;
}

/** Outlook says in a listing what a rollout waits for, or still does. */
export function Outlook({ rollout: r }: { rollout: Rollout }) {
  const text = r.state === 'running' && r.waiting ? `waiting for ${plain(r.waiting)}` : afterDone(r);
  return text !== '' && <div className="rf-calm rf-break">{text}</div>;
}

export function RolloutTable({ label, rollouts }: { label: string; rollouts: Rollout[] }) {
  return (
    <Table
      label={label} rows={rollouts} rowKey={(r) => r.id}
      columns={[
        { name: 'Rollout', cell: (r) => <Link to="/rollouts/$id" params={{ id: r.id }} className="rf-link" title={r.id}><b>{rolloutName(r)}</b></Link> },
        { name: 'State', cell: (r) => <ListedStatus rollout={r} /> },
        { name: 'Progress', fill: true, cell: (r) => <><CountsBar counts={judged(r)} total={r.agents} /><Outlook rollout={r} /></> },
        { name: 'Finished', right: true, cell: (r) => <span className="rf-nowrap">{count(finished(r))} of {count(r.agents)}</span> },
        { name: 'Failed', right: true, cell: (r) => (failures(r) > 0 ? <span className="rf-bad">{count(failures(r))}</span> : <span className="rf-calm">0</span>) },
        { name: 'To', wide: true, cell: (r) => <Reach selector={r.selector} /> },
        { name: 'Created', right: true, cell: (r) => <Ago at={r.created_at} /> },
      ]}
    />
  );
}
