import type { Window } from '../api/types';

// Maintenance windows in the format of the CLI: "mon-fri 22:00-04:00 Europe/Berlin". Only the node parses them: see queries.windows.

const names = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];
const weeks = new Map([[1, 'first'], [2, 'second'], [3, 'third'], [4, 'fourth'], [-1, 'last']]);

/** ownZone stands for each machine's own time zone. */
export const ownZone = 'local';

const clock = (m: number) => `${String(Math.floor(m / 60)).padStart(2, '0')}:${String(m % 60).padStart(2, '0')}`;

const name = (d: number | undefined) => names[d ?? 0];

/** windowText renders a window as the CLI reads it. */
export function windowText(w: Window): string {
  const runs: number[][] = [];
  for (const d of [1, 2, 3, 4, 5, 6, 0].filter((one) => w.days.includes(one))) {
    const run = runs.at(-1);
    if (run !== undefined && ((run.at(-1) ?? 0) + 1) % 7 === d) run.push(d);
    else runs.push([d]);
  }
  const days = w.days.length === 7 ? 'daily' : runs.map((r) => (r.length > 2 ? `${name(r[0])}-${name(r.at(-1))}` : r.map(name).join(','))).join(',');
  const week = weeks.get(w.week ?? 0);
  const when = w.date ?? [week, days, w.after && `+${w.after}`].filter(Boolean).join(' ');
  return `${when} ${clock(w.from)}-${clock(w.to)} ${w.zone}`;
}
