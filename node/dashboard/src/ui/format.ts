import type { Transfer } from '../api/types';

/** bytes renders a size as data plans do, in powers of 1000: "1.25 GB". */
export function bytes(n: number, round = Math.round): string {
  let [v, unit] = [Math.round(n), 'B'];
  for (const larger of ['kB', 'MB', 'GB', 'TB', 'PB']) if (Math.abs(v) >= 999.5) [v, unit] = [v / 1000, larger];
  const scale = 10 ** Math.max(0, 3 - Math.trunc(Math.abs(v)).toString().length); // three digits
  return `${round(v * scale) / scale} ${unit}`;
}

/** decimal converts the sizes in a text from powers of 1024, which nodes write, to those of bytes. */
export const decimal = (text: string, round = Math.round) => text.replace(/(\d+(?:\.\d+)?) ?([KMGTP])iB\b/g, (_, n: string, prefix: string) => bytes(Number(n) * 1024 ** (1 + 'KMGTP'.indexOf(prefix)), round));

/** compactSizes is decimal for the value of a setting, which has no space before its unit. */
export const compactSizes = (value: string, round = Math.round) => value.replace(/[\d.]+[KMGTP]iB\b/g, (size) => decimal(size, round).replace(' ', ''));

export const count = (n: number) => n.toLocaleString('en-US');

/** plural renders "1 machine" and "3 machines". */
export const plural = (n: number, one: string, many = `${one}s`) => `${count(n)} ${n === 1 ? one : many}`;

export function percent(part: number, whole: number): string {
  if (whole <= 0) return '0 %';
  const p = (100 * part) / whole;
  return `${p > 0 && p < 1 ? '<1' : p < 100 && p > 99 ? '>99' : Math.round(p)} %`;
}

const steps: [number, string][] = [[86_400_000, 'd'], [3_600_000, 'h'], [60_000, 'min'], [1000, 's']];

/** span renders a duration in its largest unit: "12 s", "3 min", "2 d". */
export function span(ms: number, round = Math.floor): string {
  for (const [size, unit] of steps) if (ms >= size) return `${round(ms / size)} ${unit}`;
  return '0 s';
}

/** exactSpan renders a duration with more precision: "350 ms", "1.2 s", "3 min 20 s". */
export function exactSpan(ms: number): string {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 60_000) return `${(ms / 1000).toFixed(1)} s`;
  const min = Math.floor(ms / 60_000);
  return min < 60 ? `${min} min ${Math.floor((ms % 60_000) / 1000)} s` : `${Math.floor(min / 60)} h ${min % 60} min`;
}

const localParts = new Intl.DateTimeFormat('en-GB', {
  weekday: 'short', year: 'numeric', month: '2-digit', day: '2-digit', hour: '2-digit', minute: '2-digit', hourCycle: 'h23', timeZoneName: 'short',
});

/** local returns the day, the clock and the name of the browser's zone at a time: "Sat 2027-01-09", "03:00" and "CET". */
export function local(t: string | number): { day: string; clock: string; zone: string } {
  const p = Object.fromEntries(localParts.formatToParts(new Date(t)).map((part) => [part.type, part.value]));
  return { day: `${p.weekday} ${p.year}-${p.month}-${p.day}`, clock: `${p.hour}:${p.minute}`, zone: p.timeZoneName ?? '' };
}

/** localTime renders a time in the browser's zone, like "Sat 2027-01-09 03:00 CET". */
export function localTime(t: string | number): string {
  const { day, clock, zone } = local(t);
  return `${day} ${clock} ${zone}`;
}

/** exactTime renders a time in the browser's zone, to the millisecond: "2027-01-09 03:00:12.345". */
export function exactTime(t: string | number): string {
  const at = new Date(t);
  return new Date(at.getTime() - at.getTimezoneOffset() * 60_000).toISOString().slice(0, -1).replace('T', ' ');
}

const dayParts = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short', year: 'numeric', timeZone: 'UTC' });

/** dayText renders a date such as 2027-01-09 as "9 Jan 2027". */
export const dayText = (date: string) => (Number.isNaN(Date.parse(date)) ? date : dayParts.format(new Date(date)));

/** browserZone is the name of the browser's time zone, such as Europe/Berlin. */
export const browserZone = Intl.DateTimeFormat().resolvedOptions().timeZone || 'UTC';

/** isTime reports whether a time of the API is set. */
export const isTime = (t: string | undefined): t is string => t !== undefined && t !== '' && !t.startsWith('0001-');

/** shellQuote quotes an argument for a shell. */
export const shellQuote = (s: string) => (/^[\w@%+=:,./-]+$/.test(s) ? s : `'${s.replaceAll("'", `'\\''`)}'`);

/** splitList splits a list of packages at commas and spaces, as the command line does. A comma between brackets is part of a pattern. */
export const splitList = (text: string): string[] => text.match(/(?:\[[^\]\s]*\]|[^,\s])+/g) ?? [];

/** spoken has the names of the API that operators know by another word. */
const spoken = new Map([['leased', 'sent'], ['rehearse_patches', 'dry run of updates']]);

/** words renders a name of the API, such as a state or a kind. */
export const words = (s: string) => spoken.get(s) ?? s.replaceAll('_', ' ');

/** proposal is the artifact of a rehearsal. Its version is a hash. */
export const proposal = 'proposal';

const extraSets: Record<string, string | undefined> = { rest: ', remainder', late: ', catch-up' };

/** setName returns a name that a person can say for a set of a policy or a fix, or for its rollout: "monthly of 12 Jan 2027". */
export function setName(version: string): string {
  const fix = /^(\d{4}-\d\d-\d\d)-fix\.([\w-]+)\.[\da-f]{6}(\.reboot)?(?:\.(\d+))?$/.exec(version);
  if (fix) {
    const [, date = '', subject = '', reboot, again] = fix;
    return `${reboot ? 'reboot' : 'fix'} for ${subject.replace(/^cve-/, 'CVE-')} of ${dayText(date)}${again ? `, no. ${again}` : ''}`;
  }
  const [, date, extra = '', policy] = /^(\d{4}-\d\d-\d\d)(?:\.(rest|late)-[\da-f]{8})?-([A-Za-z][A-Za-z\d-]*)$/.exec(version) ?? [];
  return date === undefined ? version : `${policy} of ${dayText(date)}${extraSets[extra] ?? ''}`;
}

function quotedSet(version: string): string {
  const name = setName(version);
  return name === version ? name : `“${name}”`;
}

/** plain rewrites a version or a message of a node for a page: names that a person can say, the browser's zone, and one unit. */
export const plain = (text: string) => decimal(text)
  .replace(/(?:\b(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun) )?(\d{4}-\d\d-\d\d) (\d\d:\d\d)(?::\d\d)? UTC/g, (_, day: string, clock: string) => localTime(`${day}T${clock}Z`))
  .replace(/(?<=\b(?:[Rr]ollout|set|patches) )\d{4}-\d\d-\d\d[\w.-]*\w/g, quotedSet)
  .replace(/\br-[0-9A-Z]{26}\b/g, (id) => shortID(id))
  .replace(/(?:rehearse_patches )?proposal[ @][\da-f]{64}-\d+/g, words('rehearse_patches'))
  .replace(/0\.0\.0-machine\.before\./g, 'as before ')
  .replace(/0\.0\.0-machine\./g, 'the machine’s own ');

/** versionName renders the version of an artifact. */
export const versionName = (artifact: string | undefined, version = '') => plain(artifact === 'patches' ? version.replace(/\d{4}-\S+$/, setName) : version);

/** shortID shortens a generated ID to its random part, and gives that of a set its name. */
export const shortID = (id: string) => (/^r-[0-9A-Z]{26}$/.test(id) ? `r-…${id.slice(-8)}` : setName(id));

/** sentence adds a capital letter and a full stop. */
export function sentence(s: string): string {
  const t = s.charAt(0).toUpperCase() + s.slice(1);
  return /[.:!?…]$/.test(t) || t === '' ? t : `${t}.`;
}

/** some names the first of total things: "a, b, c and 4 more". */
export function some(names: string[], total = names.length, most = 3): string {
  const shown = names.slice(0, most);
  return shown.join(', ') + (total > shown.length ? ` and ${count(total - shown.length)} more` : '');
}

/** fromNodes returns the bytes that came from nodes, in the swarm or over HTTPS. */
export const fromNodes = (t: Transfer) => t.from_nodes + (t.from_fallback ?? 0);
