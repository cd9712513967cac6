import type { Window } from '../api/types';

// Maintenance windows in the format of the CLI: "mon-fri 22:00-04:00 Europe/Berlin".

const names = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];
const minute = 60_000;
const day = 1440 * minute;

/** maxWindows is the maximum number of windows of a rollout, as the cluster checks it. */
export const maxWindows = 16;

/** maxAfter is the largest number of days by which a monthly window can move. */
const maxAfter = 27;

const longNames = ['sundays', 'mondays', 'tuesdays', 'wednesdays', 'thursdays', 'fridays', 'saturdays'];
const groups = new Map([['daily', 'sun-sat'], ['weekdays', 'mon-fri'], ['weekend', 'sat-sun'], ['weekends', 'sat-sun']]);
const dayOf = (text: string) => longNames.findIndex((long) => text.length >= 2 && long.startsWith(text));

const weeks = new Map([['first', 1], ['second', 2], ['third', 3], ['fourth', 4], ['last', -1], ['1st', 1], ['2nd', 2], ['3rd', 3], ['4th', 4]]);

/** ownZone stands for each machine's own time zone. */
export const ownZone = 'local';

/** daysOf parses days of the week, such as mon-fri,sun. 0 is Sunday. */
export function daysOf(text: string): number[] | undefined {
  const days = new Set<number>();
  for (const part of (text.trim().toLowerCase() || 'daily').replace(/\s*-\s*/g, '-').split(/\s*,\s*|\s+and\s+|\s+/)) {
    const [first = '', last = first, third] = (groups.get(part) ?? part).split('-');
    const from = dayOf(first);
    const to = dayOf(last);
    if (from < 0 || to < 0 || third !== undefined) return undefined;
    for (let d = from; ; d = (d + 1) % 7) {
      days.add(d);
      if (d === to) break;
    }
  }
  return [...days].toSorted((a, b) => a - b);
}

/** minutesOf parses 22:30, 10:30pm, 22h or noon. A number alone may be in either half of the day. */
function minutesOf(text: string): number | undefined {
  const [, h, m = '0', half] = /^(?!\d+$)(\d+)(?:[:.](\d\d))?(?: ?([ap])\.?m\.?|h)?$/.exec(text.toLowerCase().replace('midnight', '12am').replace('noon', '12pm')) ?? [];
  if (h === undefined || Number(m) > 59 || (half !== undefined && (Number(h) < 1 || Number(h) > 12))) return undefined;
  const minutes = (half === undefined ? Number(h) : (Number(h) % 12) + (half === 'p' ? 12 : 0)) * 60 + Number(m);
  return minutes <= 1440 ? minutes : undefined;
}

/** whenOf parses the days on which a window starts: "mon-fri", "2027-01-09", "second tue +3" or "saturday after second tue". */
function whenOf(text: string): Pick<Window, 'days' | 'week' | 'after' | 'date'> | undefined {
  if (/^\d{4}-\d\d-\d\d$/.test(text)) {
    const date = new Date(text);
    return date.getUTCDate() === Number(text.slice(8)) ? { days: [date.getUTCDay()], date: text } : undefined;
  }
  const [, before, monthly = '', plus] = /^(?:every )?(?:(\d+ days?|\w+) after (?:the )?)?(.*?)(?: ?\+ ?(\d+)(?: ?d| days?)?)?$/.exec(text) ?? [];
  const [, ordinal = '', rest = ''] = /^(\S+) (.+?)(?: of (?:the|each) month)?$/.exec(monthly) ?? [];
  const week = weeks.get(ordinal);
  const days = daysOf(week ? rest : monthly);
  const shift = (before ?? plus)?.split(' ')[0];
  if (days === undefined || shift === undefined) return days && { days, ...(week && { week }) };
  const after = dayOf(shift) >= 0 && days.length === 1 ? ((dayOf(shift) - (days[0] ?? 0) + 6) % 7) + 1 : Number(shift);
  return week && !(before && plus) && after <= maxAfter ? { days, week, ...(after > 0 && { after }) } : undefined;
}

const clocks = new Map<string, Intl.DateTimeFormat | null>();

/** clockOf returns a formatter for the wall-clock time of a zone, or null if the zone does not exist. */
function clockOf(zone: string): Intl.DateTimeFormat | null {
  let clock = clocks.get(zone);
  if (clock === undefined) {
    try {
      clock = new Intl.DateTimeFormat('en-CA', { timeZone: zone, hourCycle: 'h23', year: 'numeric', month: '2-digit', day: '2-digit', hour: '2-digit', minute: '2-digit', second: '2-digit' });
    } catch {
      clock = null;
    }
    clocks.set(zone, clock);
  }
  return clock;
}

const clockForm = String.raw`\d+(?:[:.]\d+)?(?: ?[ap]\.?m\.?|h)?|midnight|noon`;
const windowForm = new RegExp(String.raw`^(\D*|.*?[ ,])(${clockForm})-(${clockForm})(?: (\S+))?$`, 'i');

/** parseWindow parses days, times and a time zone, as api.ParseWindow does. The default is every day, in UTC. */
export function parseWindow(text: string): Window | undefined {
  const [, days = '', start = '', end = '', named = 'UTC'] = windowForm.exec(text.trim().replace(/\s+/g, ' ').replace(/ ?[-–—] ?| to /gi, '-')) ?? [];
  const zone = named.toLowerCase() === ownZone ? ownZone : named;
  const [when, from, to] = [whenOf(days.toLowerCase().replace(/[ ,]+$/, '')), minutesOf(start), minutesOf(end)];
  const ambiguous = /[ap]/i.test(start) !== /[ap]/i.test(end) && !/n/i.test(start + end); // midnight and noon are clear
  if (when === undefined || from === undefined || from >= 1440 || to === undefined || ambiguous || (zone !== ownZone && clockOf(zone) === null)) return undefined;
  return { ...when, from, to: to === 0 && !end.includes(':') ? 1440 : to, zone };
}

const clock = (m: number) => `${String(Math.floor(m / 60)).padStart(2, '0')}:${String(m % 60).padStart(2, '0')}`;

const name = (d: number | undefined) => names[d ?? 0];

/** windowText renders a window in the format of parseWindow. */
export function windowText(w: Window): string {
  const runs: number[][] = [];
  for (const d of [1, 2, 3, 4, 5, 6, 0].filter((one) => w.days.includes(one))) {
    const run = runs.at(-1);
    if (run !== undefined && ((run.at(-1) ?? 0) + 1) % 7 === d) run.push(d);
    else runs.push([d]);
  }
  const days = w.days.length === 7 ? 'daily' : runs.map((r) => (r.length > 2 ? `${name(r[0])}-${name(r.at(-1))}` : r.map(name).join(','))).join(',');
  const week = [...weeks].find(([, n]) => n === w.week)?.[0];
  const when = w.date ?? [week, days, w.after && `+${w.after}`].filter(Boolean).join(' ');
  return `${when} ${clock(w.from)}-${clock(w.to)} ${w.zone}`;
}

/** wall returns the wall-clock time of a zone at t, as if it were UTC. */
function wall(t: number, in_: Intl.DateTimeFormat): number {
  const part = Object.fromEntries(in_.formatToParts(t).map((p) => [p.type, Number(p.value)]));
  return Date.UTC(part.year ?? 0, (part.month ?? 1) - 1, part.day, part.hour, part.minute, part.second);
}

/** instant returns the time at which the clocks of a zone show shown. */
function instant(shown: number, in_: Intl.DateTimeFormat): number {
  let t = shown;
  for (let i = 0; i < 2; i++) t += shown - wall(t, in_);
  return t;
}

/** startsOn reports whether a window starts on a day, which is given as its midnight in UTC. */
function startsOn(w: Window, at: number): boolean {
  if (w.date !== undefined) return at === Date.parse(w.date);
  const date = new Date(at - (w.after ?? 0) * day);
  const last = new Date(date.getTime() + 7 * day).getUTCMonth() !== date.getUTCMonth();
  return w.days.includes(date.getUTCDay()) && (!w.week || w.week === Math.ceil(date.getUTCDate() / 7) || (w.week === -1 && last));
}

/** opens returns when the next window opens: now if one is open, undefined if none will, or if that depends on the machine. */
export function opens(windows: Window[], now: number): number | undefined {
  if (windows.some((w) => w.zone === ownZone)) return undefined;
  let first: number | undefined;
  for (const w of windows) {
    const clockThere = clockOf(w.zone);
    if (clockThere === null) continue;
    const today = w.date === undefined ? Math.floor(wall(now, clockThere) / day) * day : Date.parse(w.date);
    for (let at = today - day; at <= today + 36 * day; at += day) {
      if (!startsOn(w, at)) continue;
      const end = instant(at + (w.to > w.from ? w.to : w.to + 1440) * minute, clockThere);
      if (end <= now) continue;
      const start = Math.max(now, instant(at + w.from * minute, clockThere));
      first = Math.min(first ?? start, start);
      break;
    }
  }
  return first;
}
