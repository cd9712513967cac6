import type { CreateRollout, Gates, Plan, Selector, Wave, Window } from '../../api/types';
import { shellQuote } from '../../ui/format';
import { gateTerms, parseWaves, waveText } from '../../ui/Plan';
import { flags, parseSelector, parseTerms, terms, withinScope } from '../../ui/Selectors';
import { windowText } from '../../ui/window';

/** Entered is what the operator has put into the form of a new rollout. An empty field leaves the choice to the cluster. */
export interface Entered {
  kind: string; artifact: string | null; version: string | null; everyone: boolean; regions: string[]; sites: string[]; labels: string[]; agents: string[];
  oneWave: boolean; waves: string; order: string[]; windows: string[]; success?: number; halt?: number; soak: string; gates: Gates; retry: boolean;
  fetchAhead: boolean; fetchWindows: string[]; urgent: boolean; keepEarlier: boolean; perSite?: number; perLabel: string[]; overrideHolds: string;
  expiry: string; reason: string;
}

/** ReadWindows is the node's answer about the windows of a field. Until it arrives, there is neither a list nor an error. */
export interface ReadWindows { list?: Window[]; error?: string }

/** Draft is the content of the form, with the node's answers. */
export interface Draft extends Entered { read: { windows: ReadWindows; fetchWindows: ReadWindows } }

/** Fields are the properties of a part of the form. */
export interface Fields { draft: Draft; set: (change: Partial<Entered>) => void }

export const kinds = [{ value: 'install', label: 'Install' }, { value: 'scan', label: 'Scan' }, { value: 'reboot', label: 'Reboot' }];

export const needsArtifact = (d: Entered) => d.kind === 'install';

/** start returns the draft for the parameters of a link. */
export function start(given: { kind?: string; artifact?: string; version?: string; select?: string }): Entered {
  const { all = false, regions = [], agents = [], labels: { site, ...labels } = {} } = parseSelector(parseTerms(given.select ?? ''));
  return {
    kind: kinds.find((k) => k.value === given.kind)?.value ?? 'install', artifact: given.artifact ?? null, version: given.version ?? null,
    everyone: all, regions, sites: site?.split(',') ?? [], labels: Object.entries(labels).map(([k, v]) => `${k}=${v}`), agents,
    oneWave: false, waves: '', order: [], windows: [], soak: '', gates: {}, retry: true,
    fetchAhead: false, fetchWindows: [], urgent: false, keepEarlier: false, perLabel: [], overrideHolds: '', expiry: '', reason: '',
  };
}

/** selectorOf returns the selector of a draft, which is empty until the operator has chosen agents. */
export function selectorOf(d: Entered, scope: Selector | undefined): Selector {
  const chosen = d.everyone ? ['all'] : [
    ...d.regions.map((r) => `region:${r}`), ...d.sites.map((s) => `label:site=${s}`), ...d.labels.map((l) => `label:${l}`), ...d.agents.map((a) => `agent:${a}`),
  ];
  return chosen.length === 0 ? {} : withinScope(parseSelector(chosen), scope);
}

export const changesMachines = (d: Draft) => d.kind !== 'scan';

/** inHours converts the days of a duration, which the API does not read. */
const inHours = (duration: string) => duration.replace(/(\d+)d/g, (_, days: string) => `${24 * Number(days)}h`);

/** numberIn returns the number in a field, or undefined if the field is empty. */
export const numberIn = (value: number | string) => (value === '' ? undefined : Number(value));

const perLabelForm = /^([^=\s]+)=([1-9]\d*)$/;

/** termsOf returns the part of a plan that says when machines fetch and change. */
function termsOf(d: Draft): Plan {
  const ahead = d.fetchAhead && needsArtifact(d);
  const fetchWindows = d.read.fetchWindows.list ?? [];
  const perLabel = d.perLabel.map((text) => perLabelForm.exec(text)).filter((m) => m !== null);
  return {
    ...(ahead && { fetch_ahead: true }),
    ...(ahead && fetchWindows.length > 0 && { fetch_windows: fetchWindows }),
    ...(d.urgent && { urgent: true }),
    ...(d.keepEarlier && d.kind === 'install' && { keep_earlier: true }),
    ...(d.perSite !== undefined && { per_site: d.perSite }),
    ...(perLabel.length > 0 && { per_label: Object.fromEntries(perLabel.map(([, key = '', n]) => [key, Number(n)])) }),
    ...(d.overrideHolds !== '' && { override_holds_after: inHours(d.overrideHolds) }),
  };
}

export const isOneWave = (d: Draft) => d.oneWave && changesMachines(d);

/** wavesOf returns the waves that the operator has named, or undefined if they cannot be read. */
export const wavesOf = (d: Draft): Wave[] | undefined => (isOneWave(d) ? [{ percent: 100 }] : parseWaves(d.waves));

/** hasThresholds reports whether a soak and limits apply. A scan has them only in waves. */
export const hasThresholds = (d: Draft) => changesMachines(d) || d.waves !== '' || d.order.length > 0;

function thresholdsOf(d: Draft): Plan {
  return {
    ...(d.success !== undefined && !isOneWave(d) && { success_percent: d.success }),
    ...(d.halt !== undefined && { max_failure_percent: d.halt }),
    ...(d.soak !== '' && { soak: d.soak === '0' ? '0s' : inHours(d.soak) }),
  };
}

/** planOf returns what the operator has entered of a plan. */
function planOf(d: Draft): Plan {
  const waves = wavesOf(d) ?? [];
  const gates = { ...d.gates, battery: d.gates.power ? d.gates.battery : undefined };
  const windows = d.read.windows.list ?? [];
  return {
    ...(waves.length > 0 && { waves }),
    ...(d.order.length > 0 && { region_order: d.order }),
    ...(hasThresholds(d) && thresholdsOf(d)),
    ...(windows.length > 0 && { windows }),
    ...(changesMachines(d) && termsOf(d)),
    ...(d.expiry !== '' && { expiry: inHours(d.expiry) }), // an install only renews itself without one
    ...(!d.retry && { retries: { none: { tries: 1 } } }), // an empty policy would mean the defaults
    ...(gateTerms(gates).length > 0 && { gates }),
  };
}

function planFlags(p: Plan): string {
  return [
    flags('wave', (p.waves ?? []).map(waveText)),
    flags('region-order', p.region_order ? [p.region_order.join(',')] : []),
    flags('success-threshold', [p.success_percent?.toString()]),
    flags('max-failure-ratio', [p.max_failure_percent?.toString()]),
    flags('soak', [p.soak]),
    flags('window', (p.windows ?? []).map(windowText)),
    p.fetch_ahead ? ' --fetch-ahead' : '',
    flags('fetch-window', (p.fetch_windows ?? []).map(windowText)),
    p.urgent ? ' --urgent' : '',
    p.keep_earlier ? ' --keep-earlier' : '',
    flags('per-site', [p.per_site?.toString()]),
    flags('per-label', Object.entries(p.per_label ?? {}).map(([key, n]) => `${key}=${n}`)),
    flags('override-holds-after', [p.override_holds_after]),
    flags('expires', [p.expiry]),
    flags('gate', gateTerms(p.gates)),
    p.retries ? ' --no-retry' : '',
  ].join('');
}

/** badDuration returns an error message for a text that is neither empty nor a duration. */
export const badDuration = (text: string) => (/^(\d+[dhms])*$/.test(text) ? undefined : 'Use a duration such as 30m, 48h or 30d');

/** badSoak is badDuration for the soak, which may also be a plain 0. */
export const badSoak = (text: string) => (text === '0' ? undefined : badDuration(text));

/** badPerLabel returns an error message for limits that are not KEY=N. */
export const badPerLabel = (limits: string[]) => (limits.every((text) => perLabelForm.test(text)) ? undefined : 'Use the key of a label and a number, such as pair=1');

/** requestOf returns the request that creates the rollout. */
export function requestOf(d: Draft, id: string, scope: Selector | undefined): CreateRollout & { plan: Plan } {
  return {
    id, kind: d.kind, selector: selectorOf(d, scope), plan: planOf(d), ...(d.reason.trim() !== '' && { reason: d.reason.trim() }),
    ...(needsArtifact(d) && { artifact: d.artifact ?? 'ARTIFACT' }), ...(d.kind === 'install' && { version: d.version ?? 'VERSION' }),
  };
}

/** commandOf returns the command line that does the same as a request. */
export function commandOf(r: CreateRollout & { plan: Plan }): string {
  const withoutArtifact = r.kind === 'reboot' && r.reason === undefined ? 'agents reboot' : `rollout create --kind ${r.kind}`;
  const what = r.artifact === undefined ? withoutArtifact : `rollout create ${shellQuote(r.artifact)}${flags('version', [r.version])}`;
  return `redflag ${what}${flags('to', terms(r.selector))}${planFlags(r.plan)}${flags('reason', [r.reason])} --watch`;
}

/** isComplete reports whether all fields of a draft are filled in and valid. */
export function isComplete(d: Draft): boolean {
  if (needsArtifact(d) && d.artifact === null) return false;
  if (!d.read.windows.list || !d.read.fetchWindows.list) return false;
  if (wavesOf(d) === undefined || badDuration(d.expiry)) return false;
  if (hasThresholds(d) && badSoak(d.soak)) return false;
  return !changesMachines(d) || (badPerLabel(d.perLabel) ?? badDuration(d.overrideHolds)) === undefined;
}
