import type { Site } from '../../api/types';
import { bytes, count, plural } from '../../ui/format';
import { bits, rate } from '../../ui/rates';

/** notCounted follows every bill, because the provider's figure can be higher. */
export const notCounted = 'Data usage counts all bytes of RedFlag that cross the link, in both directions and with headers; 1 GB is 1000 MB, and a day is one of UTC. '
  + 'Not counted: what apt, dnf, zypper or a container engine fetch past the mesh, and other programs’ traffic.';

/** usedShare is the used part of a site's allowance, and -1 without one. */
export const usedShare = (s: Site) => (s.monthly_limit ? s.bill.total / s.monthly_limit : -1);

/** usedAllowance renders "85 % of 2 GB". It rounds down, as the command line does. */
export const usedAllowance = (used: number, limit: number) => `${Math.floor((100 * used) / limit)} % of ${bytes(limit)}`;

/** isLow reports whether a site has used so much that its logs and prefetches wait. */
export const isLow = (s: Site) => !!s.monthly_limit && s.bill.total >= s.monthly_limit - (s.margin ?? 0);

const present = (texts: (string | false | 0 | undefined)[]) => texts.filter((t) => typeof t === 'string');

/** capConcern says what is wrong with the data cap of a site, if anything. */
export function capConcern(s: Site): string | undefined {
  if (isLow(s)) return usedShare(s) >= 1 ? 'data cap used up' : 'near data cap';
  return s.monthly_limit && s.forecast > s.monthly_limit ? 'forecast too high' : undefined;
}

/** concerns says why a site needs attention, the worst first. */
export const concerns = (s: Site) => present([
  s.machines > 0 && s.online === 0 && 'silent',
  s.waiting && `${count(s.waiting)} waiting`,
  capConcern(s),
  s.uncounted && `${count(s.uncounted)} not counted`,
  s.warnings?.length && plural(s.warnings.length, 'warning'),
]);

export function caps(s: Site): string {
  const [down, up] = [bits(s.download_limit), bits(s.upload_limit)];
  return present([down && `${rate(down)} down`, up && `${rate(up)} up`]).join(', ');
}

/** measured is the rate of a site's link in bit/s, and 0 before its first download. */
export const measured = (s: Site) => bits(s.rate ?? '') ?? 0;
