import type { Window } from '../api/types';

// Maintenance windows in the format of the CLI: "mon-fri 22:00-04:00 Europe/Berlin".

const names = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];
const minute = 60_000;
const day = 1440 * minute;

/** maxWindows is the maximum number of windows of a rollout, as the cluster checks it. */
export const maxWindows = 16;

const longNames = ['sundays', 'mondays', 'tuesdays', 'wednesdays', 'thursdays', 'fridays', 'saturdays'];
const groups = new Map([['daily', 'sun-sat'], ['weekdays', 'mon-fri'], ['weekend', 'sat-sun'], ['weekends', 'sat-sun']]);
const dayOf = (text: string) => longNames.findIndex((long) => text.length >= 3 && long.startsWith(text));

const weeks = new Map([['first', 1], ['second', 2], ['third', 3], ['fourth', 4], ['last', -1]]);

/** daysOf parses days of the week, such as mon-fri,sun. 0 is Sunday. */
export function daysOf(text: string): number[] | undefined {
  const days = new Set<number>();
  for (const part of (text.trim().toLowerCase() || 'daily').split(/\s*,\s*/)) {
    const [first = '', last = first] = (groups.get(part) ?? part).split(/\s*-\s*/);
    const from = dayOf(first);
    const to = dayOf(last);
    if (from < 0 || to < 0) return undefined;
    for (let d = from; ; d = (d + 1) % 7) {
      days.add(d);
      if (d === to) break;
    }
  }
  return [...days].toSorted((a, b) => a - b);
}

function minutesOf(text: string): number | undefined {
  const at = /^(\d{1,2}):(\d\d)$/.exec(text);
  const minutes = Number(at?.[1]) * 60 + Number(at?.[2]);
  return at && Number(at[2]) < 60 && minutes <= 1440 ? minutes : undefined;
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

/** parseWindow parses days, times and a time zone, as api.ParseWindow does. The default is every day, in UTC. */
export function parseWindow(text: string): Window | undefined {
  const [, days = '', from = '', to = '', zone = 'UTC'] = /^(\D*)(\d+:\d+)\s*[-–]\s*(\d+:\d+)(?:\s+(\S+))?\s*$/.exec(text) ?? [];
  const [, ordinal = '', rest = ''] = /^\s*(\S+)\s+(\S.*)$/.exec(days) ?? [];
  const week = weeks.get(ordinal.toLowerCase());
  const w = { days: daysOf(week ? rest : days), from: minutesOf(from), to: minutesOf(to), zone };
  if (w.days === undefined || w.from === undefined || w.from >= 1440 || w.to === undefined || clockOf(zone) === null) return undefined;
  return { days: w.days, from: w.from, to: w.to, zone, ...(week && { week }) };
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
  return `${week ? `${week} ` : ''}${days} ${clock(w.from)}-${clock(w.to)} ${w.zone}`;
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
  const date = new Date(at);
  const last = new Date(at + 7 * day).getUTCMonth() !== date.getUTCMonth();
  return w.days.includes(date.getUTCDay()) && (!w.week || w.week === Math.ceil(date.getUTCDate() / 7) || (w.week === -1 && last));
}

/** opens returns when the next window opens: now if one is open, undefined if there are no windows. */
export function opens(windows: Window[], now: number): number | undefined {
  let first: number | undefined;
  for (const w of windows) {
    const clockThere = clockOf(w.zone);
    if (clockThere === null) continue;
    const today = Math.floor(wall(now, clockThere) / day) * day;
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
