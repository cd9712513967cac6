import { Checkbox, Stack, Text, type ButtonProps } from '@mantine/core';
import { useNavigate } from '@tanstack/react-router';
import { useState } from 'react';
import { call } from '../api/client';
import { asProblem, Problem } from '../api/problem';
import type { Rollout } from '../api/types';
import { useMay } from '../auth/session';
import { WillBlock } from '../ui/Blocks';
import { ConfirmButton } from '../ui/Confirm';
import { plural, sentence } from '../ui/format';
import { turnTexts } from '../ui/PlanFacts';
import { assigns, changed, installsSet, isStopped, regionsOf, rolloutName } from '../ui/RolloutTable';
import { Reach } from '../ui/Selectors';

/** abortsOthers says what an abort does to the other rollouts of a version that is no patch set. */
export const abortsOthers = 'Other rollouts of this version are aborted too, except earlier ones that have finished.';

/** canRollBack reports whether a rollback of a rollout has something to undo or to prevent. */
export function canRollBack(r: Rollout, assigned = false): boolean {
  if (!assigns(r) || r.follow_up_of !== undefined || r.no_rollback || r.partial) return false;
  return changed(r) > 0 || assigned || isStopped(r) || r.state === 'cancelled';
}

/** useFollow returns a function that posts a request for a new rollout, and opens its page. */
export function useFollow(r: Rollout, action: string) {
  const navigate = useNavigate();
  return async (request: { id: string; plan?: Rollout['plan']; anyway?: boolean; uninstall?: boolean }) => {
    await call('POST', `/v1/rollouts/${r.id}/${action}`, request);
    await navigate({ to: '/rollouts/$id', params: { id: request.id }, search: {} });
  };
}

/** RollBack creates a rollout that undoes an install, with its follow-ups and retries. */
export function RollBack({ rollout: r, ...button }: { rollout: Rollout } & ButtonProps) {
  const rollBack = useFollow(r, 'rollback');
  const [noTurns, setNoTurns] = useState(false);
  const [now, setNow] = useState(false);
  // The node refuses a rollback that runs an uninstaller, and names the machines. Only then does the dialog offer to allow it.
  const [question, setQuestion] = useState('');
  const [uninstall, setUninstall] = useState(false);
  const ask = (err: unknown) => {
    const problem = asProblem(err);
    if (problem.reason !== 'uninstalls') throw err;
    setQuestion(problem.message);
    throw new Problem(problem.code, 'Nothing was rolled back yet.', 'Back that data up, and allow the uninstaller above.', problem.status, problem.correlation);
  };
  const mayHurry = useMay('admin', true);
  // A rollback inherits the limits that the operator has given, and otherwise gets the default, even if the install had none.
  const turns = turnTexts({ ...r.plan, half_site: r.plan.per_site === undefined });
  return (
    <ConfirmButton
      {...button} bounded title={`Roll ${rolloutName(r)} back?`} action={changed(r) > 0 ? `Roll back ${plural(changed(r), 'machine')}` : 'Roll back'} danger
      cli={`redflag rollout rollback ${r.id}${noTurns ? ' --per-site 0' : ''}${now ? ' --now' : ''}${uninstall ? ' --yes' : ''}`}
      onConfirm={(id) => rollBack({ id, plan: { ...(noTurns && { no_turns: true }), ...(now && { at_once: true }) }, ...(uninstall && { uninstall }) }).catch(ask)}
      onOpen={() => { setQuestion(''); setUninstall(false); }} ready={question === '' || uninstall}
      body={(
        <Stack gap="sm">
          <Text size="sm">
            The target of this rollout is <Reach selector={r.selector} />. No further machine gets {rolloutName(r)} from it.{!installsSet(r) && ` ${abortsOthers}`}{' '}
            {changed(r) > 0
              ? <><b>{plural(changed(r), 'machine')}</b> in {regionsOf(r)} {changed(r) === 1 ? 'returns' : 'return'} to the version before, and so does each that got it later.</>
              : 'Each machine that got it later returns to the version before.'}
            {' '}{installsSet(r) ? 'A machine keeps the set if another one has followed it.' : 'A machine without a previous version keeps this one.'}
            {' '}If none can go back, the rollback is refused, and changes nothing.
            {r.plan.windows && ' The rollback does not wait for the windows of this rollout.'}
          </Text>
          {installsSet(r) && <WillBlock />}
          {turns.length > 0 && <Text size="sm">The rollback has concurrency limits: {turns.join(', ')}.</Text>}
          {turns.length > 0 && <Checkbox label="Drop the concurrency limits" description="All machines of a site roll back at once." checked={noTurns} onChange={() => setNoTurns(!noTurns)} />}
          <Text size="sm">Broken machines go back at once, and the others in their maintenance windows. A reboot always waits for the window.</Text>
          {mayHurry && <Checkbox label="Let all machines go back now" checked={now} onChange={() => setNow(!now)} />}
          {question !== '' && <Checkbox label="Run the uninstaller" description={sentence(question)} checked={uninstall} onChange={() => setUninstall(!uninstall)} />}
        </Stack>
      )}
    >
      Roll back…
    </ConfirmButton>
  );
}
