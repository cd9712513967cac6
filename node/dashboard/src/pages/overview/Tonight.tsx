import { Stack, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { queries } from '../../api/queries';
import type { PolicyStatus, Upcoming } from '../../api/types';
import { Ago } from '../../ui/Ago';
import { Card } from '../../ui/Card';
import { local, localTime, plural, some } from '../../ui/format';
import { rolloutName } from '../../ui/RolloutTable';
import { Settled } from '../../ui/Settled';
import { Status } from '../../ui/Status';
import { nextDateOf } from '../patches/Policies';
import { machinesOf, mayRestart, sitesOf, slotsOf, type Slot } from '../upcoming/slots';

/** most is the number of slots, and of policies, that the card names. */
const most = 3;

/** Tonight says what changes in the next day, and when the next patch day is. */
export function Tonight() {
  const upcoming = useQuery(queries.upcoming([], '24h'));
  return (
    <Card title="Tonight and the next patch day" actions={<Link to="/upcoming" className="rf-link"><Text size="xs">Upcoming</Text></Link>}>
      <Settled query={upcoming} what="upcoming changes">{(u) => <Stack gap="sm"><Changes upcoming={u} /><PatchDay policies={u.policies ?? []} now={Date.parse(u.from)} /></Stack>}</Settled>
    </Card>
  );
}

function headline(machines: number, patchDayBegins: boolean): string {
  if (machines === 0) return patchDayBegins ? 'A patch day begins' : 'No machine changes';
  return `${plural(machines, 'machine changes', 'machines change')}${patchDayBegins ? ', and a patch day begins,' : ''}`;
}

function Changes({ upcoming: u }: { upcoming: Upcoming }) {
  const slots = slotsOf(u.changes ?? []);
  const machines = machinesOf(u.changes ?? []);
  const stopped = machinesOf(u.stopped ?? []);
  const patchDay = nextPatchDay(u.policies ?? [], Date.parse(u.from));
  const begins = patchDay !== undefined && Date.parse(patchDay.at) < Date.parse(u.until); // its rollout does not exist yet
  return (
    <>
      <p className="rf-answer">{headline(machines, begins)} within 24&nbsp;hours</p>
      {slots.length + stopped > 0 && (
        <ul className="rf-plain">
          {slots.slice(0, most).map((slot) => <Change key={slot.key} slot={slot} />)}
          {slots.length > most && <li className="rf-calm">And {plural(slots.length - most, 'later change')}.</li>}
          {stopped > 0 && <li><Link to="/upcoming" className="rf-link"><Status state="needs_a_person" label={`${plural(stopped, 'machine waits', 'machines wait')} for a person`} /></Link></li>}
        </ul>
      )}
    </>
  );
}

function whenOf({ first: c }: Slot): string {
  if (c.wait === undefined) return 'Under way';
  if (c.at === undefined || c.wait.not_before === undefined) return 'Any time now';
  const { day, clock, zone } = local(c.at);
  return `From ${day.slice(0, 3)} ${clock} ${zone}`;
}

function Change({ slot }: { slot: Slot }) {
  const c = slot.first;
  const reboots = c.restarts === 'always' ? ', with a reboot' : ', with a reboot if needed';
  return (
    <li className="rf-break">
      <b>{whenOf(slot)}:</b> <Link to="/rollouts/$id" params={{ id: c.rollout }} className="rf-link rf-inline">{rolloutName(c)}</Link>
      {' '}on {plural(machinesOf(slot.changes), 'machine')} in {some(sitesOf(slot.changes))}{mayRestart(c) && c.kind !== 'reboot' && reboots}
    </li>
  );
}

/** obstacleOf says why a policy may not patch on its next date. */
function obstacleOf(p: PolicyStatus): string | undefined {
  if (p.pause) return 'is paused';
  if (p.missed || p.silent) return 'does not run';
  return p.failure && 'has failed in its last run';
}

function nextPatchDay(policies: PolicyStatus[], now: number): { name: string; at: string } | undefined {
  const dates = policies.filter((p) => !p.pause && !p.missed && !p.silent).flatMap((p) => {
    const at = nextDateOf(p, now);
    return at === undefined ? [] : [{ name: p.name, at }];
  });
  return dates.toSorted((a, b) => Date.parse(a.at) - Date.parse(b.at))[0];
}

function PatchDay({ policies, now }: { policies: PolicyStatus[]; now: number }) {
  const next = nextPatchDay(policies, now);
  const toPolicies = { to: '/patches', search: { tab: 'policies' }, className: 'rf-link rf-inline' } as const;
  return (
    <ul className="rf-plain">
      {next
        ? <li><b>Next patch day:</b> {localTime(next.at)}, <Ago at={next.at} />, by the policy <Link {...toPolicies}>{next.name}</Link></li>
        : <li><b>No patch day</b> is scheduled. See the <Link {...toPolicies}>policies</Link>.</li>}
      {policies.filter(obstacleOf).slice(0, most).map((p) => <li key={p.name} className="rf-line"><Status state="warn" label={`The policy ${p.name} ${obstacleOf(p)}`} /></li>)}
    </ul>
  );
}
