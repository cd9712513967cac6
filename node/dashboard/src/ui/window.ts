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

const namedRate = /\S+=(?:[\d.,]+ +(?=[kmg]i?b))?\S+/gi;

/** splitRates separates the window in a part of a schedule from its rates. */
export const splitRates = (part: string) => ({
  window: part.replace(namedRate, '').trim(),
  rates: (part.match(namedRate) ?? []).map((rate) => rate.replaceAll(' ', '')).join(' '),
});

/** endsWithZone matches a text whose last word is neither a date nor a time of day. */
const endsWithZone = /(?:^|\s)(?![ap]\.?m\b|midnight|noon)[a-z]\S*$/i;

/**
 * withZone adds a zone to each window, freeze or part of a schedule that names none. The node would read that as UTC,
 * so typed text gets the browser's zone, as it does on the command line, and stored text is shown with UTC.
 */
export const withZone = (text: string, zone: string) => text.split(';').map((part) => {
  const { window, rates } = splitRates(part);
  return window === '' || endsWithZone.test(window) ? part : part.replace(part.trim(), () => `${window} ${zone} ${rates}`.trim());
}).join(';');
