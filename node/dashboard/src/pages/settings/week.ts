import type { Window } from '../../api/types';
import { browserZone } from '../../ui/format';
import { splitRates } from '../../ui/window';

// A schedule of caps as people paint it: whole hours of a week in one zone.

/** Week holds for each hour, from Monday 00:00, the caps as they are written, such as "down=2mbit up=1mbit"; nothing is uncapped. */
export interface Week { zone: string; hours: string[] }

export const hoursOfWeek = 7 * 24;
/** maxParts is how many parts a schedule may have, as the cluster checks. */
export const maxParts = 16;

const names = ['mon', 'tue', 'wed', 'thu', 'fri', 'sat', 'sun'];

export const emptyWeek = (zone = browserZone): Week => ({ zone, hours: Array.from({ length: hoursOfWeek }, () => '') });

/** caps renders rates as a schedule writes them. */
export const caps = (down: string, up: string) =>
  [down.trim() && `down=${down.replaceAll(' ', '')}`, up.trim() && `up=${up.replaceAll(' ', '')}`].filter(Boolean).join(' ');

export const rateOf = (text: string, way: 'down' | 'up') => new RegExp(`(?:^| )${way}=(\\S+)`).exec(text)?.[1] ?? '';

/** isRate tells what the cluster takes for a rate. */
export const isRate = (text: string) => /^(?:unlimited|\d+(?:\.\d+)? ?[kKmMgG]?(?:bit(?:\/s)?|bps|i?B\/s))$/.test(text.trim());

/** splitSchedule separates the window of each part of a schedule from its rates. */
export const splitSchedule = (text: string) => text.split(';').filter((part) => part.trim() !== '').map(splitRates);

/** weekOf draws a schedule whose windows the node has read. It gives up on one that whole hours of a week in one zone cannot show. */
export function weekOf(text: string, windows: Window[]): Week | undefined {
  const week = emptyWeek(windows[0]?.zone);
  for (const [part, { rates }] of splitSchedule(text).entries()) {
    const w = windows[part];
    if (w?.zone !== week.zone || w.week || w.date) return undefined;
    if (w.from % 60 !== 0 || w.to % 60 !== 0) return undefined;
    const on = w.days.map((d) => (d + 6) % 7); // from Monday
    const from = w.from / 60;
    const to = w.to / 60;
    const length = from < to ? to - from : 24 - from + to; // past midnight
    for (const d of on) {
      for (let i = 0; i < length; i++) {
        const hour = (24 * d + from + i) % hoursOfWeek;
        week.hours[hour] ||= caps(rateOf(rates, 'down'), rateOf(rates, 'up')); // what is named first counts
      }
    }
  }
  return week;
}

function dayNames(days: number[]): string {
  if (days.length === 7) return 'daily';
  const runs: number[][] = [];
  for (const d of days) {
    const run = runs.at(-1);
    if (run?.at(-1) === d - 1) run.push(d);
    else runs.push([d]);
  }
  return runs.map((r) => (r.length > 2 ? `${names[r[0] ?? 0]}-${names[r.at(-1) ?? 0]}` : r.map((d) => names[d]).join(','))).join(',');
}

const clock = (hour: number) => `${String(hour).padStart(2, '0')}:00`;

/** parts writes the week as the parts of a schedule: equal hours of several days are one. */
export function parts({ zone, hours }: Week): string[] {
  const spans = new Map<string, { days: number[]; clock: string; caps: string }>();
  for (let day = 0; day < 7; day++) {
    for (let from = 0; from < 24;) {
      const here = hours[24 * day + from] ?? '';
      let to = from + 1;
      while (to < 24 && hours[24 * day + to] === here) to++;
      if (here !== '') {
        const at = `${clock(from)}-${clock(to)}`;
        const span = spans.get(`${at} ${here}`) ?? { days: [], clock: at, caps: here };
        span.days.push(day);
        spans.set(`${at} ${here}`, span);
      }
      from = to;
    }
  }
  return [...spans.values()].map((s) => `${dayNames(s.days)} ${s.clock} ${zone} ${s.caps}`);
}

const between = (n: number, a: number, b: number) => n >= Math.min(a, b) && n <= Math.max(a, b);
const day = (hour: number) => Math.floor(hour / 24);

/** paint gives the hours of a rectangle, from one corner to the other, the same caps. */
export function paint(week: Week, from: number, to: number, text: string): Week {
  return {
    ...week,
    hours: week.hours.map((old, h) => (between(day(h), day(from), day(to)) && between(h % 24, from % 24, to % 24) ? text : old)),
  };
}
