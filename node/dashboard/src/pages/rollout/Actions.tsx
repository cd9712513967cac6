import { Stack, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { useState, type ReactNode } from 'react';
import { call } from '../../api/client';
import { queries } from '../../api/queries';
import type { Rollout } from '../../api/types';
import { abortsOthers, canRollBack, RollBack, useFollow } from '../../tasks/RollBack';
import { WillBlock } from '../../ui/Blocks';
import { ConfirmButton } from '../../ui/Confirm';
import { plural } from '../../ui/format';
import { hasOwnTurns } from '../../ui/PlanFacts';
import { Anyway } from '../../ui/Retry';
import { assigns, failedCommands, failures, finished, goesOn, installsSet, isStopped, regionsOf, rolloutName, unfinished, works } from '../../ui/RolloutTable';
import { SeeWhy } from './Stopped';

/** reachOf says what a pause and a resume change. A retry for fewer machines than its original has stands alone. */
function reachOf(r: Rollout, original: Rollout | undefined): { pause: string; resume: string; blocks?: boolean } {
  if (!assigns(r)) return { pause: 'No further machine begins until you resume.', resume: 'The rollout goes on.' };
  const name = rolloutName(r);
  const first = r.follow_up_of;
  const blocks = installsSet(r);
  const together = first === undefined ? 'its catch-ups and retries' : `rollout ${first} and its other catch-ups`;
  const pause = `No further machine begins to install ${name} until you resume, and new machines get the version before. This also pauses ${together}.`;
  if (first === undefined || r.retry_of === undefined) {
    const releases = blocks ? ' It unblocks the package versions that the stop has blocked, for all sets and policies.' : '';
    const newMachines = blocks && r.no_rollback ? 'new machines, unless it is a release upgrade' : 'new machines';
    return { pause, blocks, resume: `Once all waves have opened, machines that were off get ${name}, and so do ${newMachines}. This also resumes ${together}.${releases}` };
  }
  if (JSON.stringify(r.selector) !== JSON.stringify(original?.selector)) {
    return {
      pause: `No machine of this retry begins until you resume. To stop ${name} for all machines, pause rollout ${first}.`,
      resume: `The retry goes on. To release ${name} to all machines, resume rollout ${first}.`,
    };
  }
  return { pause, blocks, resume: `The retry goes on. So does rollout ${first} if it was paused after the retry, but not if it was paused before or has halted.` };
}

/** Actions steers a rollout. An install can be steered for as long as its version is assigned, also after it has finished. */
export function Actions({ rollout: r }: { rollout: Rollout }) {
  const installs = assigns(r);
  const desired = useQuery({ ...queries.desired(), enabled: installs && r.state === 'done' });
  const assigned = r.state === 'done' && (desired.data ?? []).some((a) => a.rollout === r.id);
  const handsOut = r.state === 'running' || (r.state === 'done' && unfinished(r) > 0);
  const live = handsOut || assigned;
  const original = installs && r.follow_up_of === undefined;
  const name = rolloutName(r);
  const open = r.counts.pending ?? 0;
  const busy = (r.counts.leased ?? 0) + (r.counts.running ?? 0);
  const change = (action: string) => call('POST', `/v1/rollouts/${r.id}/${action}`, action === 'cancel' ? undefined : {});
  const repeated = useQuery({ ...queries.rollout(r.follow_up_of ?? r.id), enabled: goesOn(r) && r.follow_up_of !== undefined && r.retry_of !== undefined });
  const reach = reachOf(r, repeated.data);
  const halted = r.state === 'halted';
  const heldBack = installs && handsOut && r.wait?.code === 'stopped'; // by the rollback of another rollout
  return (
    <>
      {halted && <SeeWhy rollout={r} />}
      {canRollBack(r, assigned) && <RollBack rollout={r} />}
      {live && (
        <ConfirmButton
          bounded title={`Pause ${name}?`} action="Pause" cli={`redflag rollout pause ${r.id}`} onConfirm={() => change('pause')}
          body={(
            <Fates blocks={reach.blocks} fates={[[open, 'waiting: no command'], [busy, 'with a command: only a change that has begun goes on'], [finished(r), 'finished: not affected']]}>
              {reach.pause}
            </Fates>
          )}
        >
          Pause…
        </ConfirmButton>
      )}
      {isStopped(r) && (
        <ConfirmButton
          bounded variant={halted ? 'default' : 'filled'} danger={halted} title={`Resume ${name}?`} action="Resume" cli={`redflag rollout resume ${r.id}`} onConfirm={() => change('resume')}
          body={(
            <Fates fates={[[open, `waiting in ${regionsOf(r)}: get their commands, wave by wave`], [busy, 'with a command: may begin'], [failures(r), 'failed: not retried']]}>
              {halted && 'You accept the open wave as it is, and the count of failures restarts. '}
              {reach.resume}
            </Fates>
          )}
        >
          Resume…
        </ConfirmButton>
      )}
      {heldBack && (
        <ConfirmButton
          bounded danger title={`Resume ${name}?`} action="Resume" cli={`redflag rollout resume ${r.id}`} onConfirm={() => change('resume')}
          body={<Text size="sm">The machines of this rollout get {name}, also those for which it was rolled back.</Text>}
        >
          Resume…
        </ConfirmButton>
      )}
      {live && !heldBack && (hasOwnTurns(r.plan) || r.wait?.code === 'broken') && (
        <ConfirmButton
          bounded title={`Resume the stopped sites of ${name}?`} action="Resume sites" cli={`redflag rollout resume ${r.id}`} onConfirm={() => change('resume')}
          body={<Text size="sm">A machine that fails or falls silent during its update can hold up its site, or the machines with its label. If you resume, the others change although that machine may still be broken.</Text>}
        >
          Resume sites…
        </ConfirmButton>
      )}
      {(live || isStopped(r)) && (
        <ConfirmButton
          bounded title={`Abort ${name}?`} action={open + busy > 0 ? `Abort for ${plural(open + busy, 'machine')}` : 'Abort'} danger cli={`redflag rollout abort ${r.id}`} onConfirm={() => change('cancel')}
          body={(
            <Fates blocks={original && installsSet(r)} fates={[[open, `waiting in ${regionsOf(r)}: commands are cancelled`], [busy, 'with a command: requested to stop, but can still finish'], [finished(r), 'finished: keep what they have']]}>
              {original && `No further machine gets ${name} from this rollout, its catch-ups or its retries, and new machines get the version before. `}
              {original && !installsSet(r) && `${abortsOthers} `}
              {installs && !original && `This only ends the commands on this page. To stop ${name} for all machines, abort rollout ${r.follow_up_of}. `}
              An aborted rollout cannot go on later.
            </Fates>
          )}
        >
          Abort…
        </ConfirmButton>
      )}
      {failedCommands(r) > 0 && (r.state !== 'running' || !works(r)) && <RetryFailed rollout={r} />}
    </>
  );
}

/** Fates says what happens, and lists what that means for the agents in each state. */
function Fates({ fates, blocks = false, children }: { fates: [number, string][]; blocks?: boolean; children: ReactNode }) {
  return (
    <Stack gap="xs">
      <Text size="sm">{children}</Text>
      {blocks && <WillBlock />}
      <Text size="sm" component="ul" my={0} pl="md">
        {fates.filter(([n]) => n > 0).map(([n, what]) => <li key={what}>{plural(n, 'machine')} {what}</li>)}
      </Text>
    </Stack>
  );
}

/** RetryFailed creates a new rollout for the agents that failed. */
function RetryFailed({ rollout: r }: { rollout: Rollout }) {
  const retry = useFollow(r, 'retry');
  const stopped = r.state !== 'done' || r.wave < r.waves;
  const [anyway, setAnyway] = useState(false);
  return (
    <ConfirmButton
      bounded title="Retry the machines that failed?" action={`Retry ${plural(failedCommands(r), 'machine')}`} onOpen={() => setAnyway(false)}
      onConfirm={(id) => retry({ id, ...(anyway && { anyway }) })} cli={`redflag rollout retry ${r.id}${anyway ? ' --anyway' : ''}`}
      body={(
        <Stack gap="sm">
          <Fates fates={[[failedCommands(r), 'failed: get the same command again, in a new rollout'], [r.counts.succeeded ?? 0, 'succeeded: not affected']]}>
            The retry keeps the windows, gates, soak and concurrency limits, and has no waves.
            {stopped && ' It leaves out the machines that timed out before they began.'}
          </Fates>
          {r.kind !== 'rollback' && <Anyway checked={anyway} set={setAnyway} />}
        </Stack>
      )}
    >
      Retry failed…
    </ConfirmButton>
  );
}
