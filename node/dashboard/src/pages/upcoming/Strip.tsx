import type { UpcomingChange } from '../../api/types';
import { local, localTime, plural } from '../../ui/format';
import { machinesOf } from './slots';

const hour = 3_600_000;

/** Strip draws how many machines can begin to change in each hour, from one time to another. */
export function Strip({ changes, from, until }: { changes: UpcomingChange[]; from: string; until: string }) {
  const start = new Date(from).setMinutes(0, 0, 0);
  const hours = Array.from({ length: Math.ceil((Date.parse(until) - start) / hour) }, (_, i) => ({ at: start + i * hour, changes: [] as UpcomingChange[] }));
  for (const c of changes) hours[Math.max(0, Math.floor((Date.parse(c.at ?? from) - start) / hour))]?.changes.push(c);
  const counts = hours.map((h) => machinesOf(h.changes));
  const highest = Math.max(1, ...counts);
  /** mark names every day of a week, and every sixth hour of a day. */
  const mark = (at: number) => {
    const { day, clock } = local(at);
    if (clock === '00:00') return day.slice(0, 3);
    return hours.length < 48 && new Date(at).getHours() % 6 === 0 ? clock : undefined;
  };
  return (
    <div className="rf-strip" role="img" aria-label={`Up to ${plural(highest, 'machine')} in one hour`}>
      {hours.map(({ at }, i) => (
        <div key={at} data-mark={mark(at)} title={`${localTime(at)}: ${plural(counts[i] ?? 0, 'machine')}`}>
          {Boolean(counts[i]) && <span className="rf-fill-busy" style={{ height: `${(100 * (counts[i] ?? 0)) / highest}%` }} />}
        </div>
      ))}
    </div>
  );
}
