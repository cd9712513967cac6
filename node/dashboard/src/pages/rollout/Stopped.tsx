import { Alert, Button, Text } from '@mantine/core';
import { IconAlertTriangle } from '@tabler/icons-react';
import { Link } from '@tanstack/react-router';
import { anyFailure } from '../../api/queries';
import type { Rollout } from '../../api/types';
import { plain, sentence } from '../../ui/format';
import { assigns, failures, works } from '../../ui/RolloutTable';

/** adviceFor says what to do about a stopped rollout. After a halt the resume comes last, because it sends the change to further machines. */
function adviceFor(r: Rollout): string {
  if (r.partial) return 'An operator without a scope decides how it goes on.';
  if (r.cause === 'other_halted') return 'First see why the other rollout halted. If the version is to blame, abort this one or roll it back. Otherwise resume it.';
  if (r.state === 'paused') return 'Resume it to go on.';
  if (r.cause === 'unproved') return 'First look at the commands of the canaries. Then try the change on other canaries, with a new rollout. Resume after that, or to go on without proof.';
  return `First look at the failure, then ${assigns(r) && !r.no_rollback ? 'roll back' : 'abort'}. Resume only if the change is not to blame.`;
}

/** Stopped says why a rollout is paused or has halted, and what to do. */
export function Stopped({ rollout: r }: { rollout: Rollout }) {
  const halted = r.state === 'halted';
  return (
    <Alert color={halted ? 'red' : 'yellow'} variant="outline" icon={<IconAlertTriangle size={18} />} title={halted ? 'The rollout has halted' : 'The rollout is paused'} role="alert">
      <Text size="sm">
        {r.reason !== undefined && `${sentence(plain(r.reason))} `}
        {works(r) ? 'No further machine begins its change.' : 'Its commands have finished, and no new or returning machine gets its version.'}
        {' '}{adviceFor(r)}
      </Text>
    </Alert>
  );
}

/** haltFilter selects the commands that have halted a rollout. Those of late machines are in its follow-ups. */
function haltFilter(r: Rollout): { rollout?: string; artifact?: string; state?: string } {
  if (failures(r) > 0) return { rollout: r.id, state: anyFailure };
  const byLateMachines = r.wave === r.waves && r.artifact !== undefined;
  return byLateMachines ? { artifact: r.artifact, state: anyFailure } : { rollout: r.id };
}

/** SeeWhy is the primary button of a halted rollout. A machine that is lost or unwell has no failed command, so it leads to that machine. */
export function SeeWhy({ rollout: r }: { rollout: Rollout }) {
  const harmed = r.concerns?.find((c) => c.kind === 'lost' || c.kind === 'unwell');
  if (harmed) return <Button variant="filled" renderRoot={(props) => <Link to="/agents/$id" params={{ id: harmed.agent_id }} {...props} />}>See why</Button>;
  return <Button variant="filled" renderRoot={(props) => <Link to="/commands" search={haltFilter(r)} {...props} />}>See why</Button>;
}
