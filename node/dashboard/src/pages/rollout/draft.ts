import type { CreateRollout, Gates, Plan, Selector, Window } from '../../api/types';
import { shellQuote } from '../../ui/format';
import { gateTerms, parseWaves, waveText } from '../../ui/Plan';
import { flags, parseSelector, parseTerms, terms, withinScope } from '../../ui/Selectors';
import { windowText } from '../../ui/window';

/** Entered is what the operator has put into the form of a new rollout. Waves and soak are undefined until they are edited. */
export interface Entered {
  kind: string; artifact: string | null; version: string | null; everyone: boolean; regions: string[]; sites: string[]; labels: string[]; agents: string[];
  waves?: string; order: string[]; windows: string[]; success: number; halt?: number | ''; soak?: string; gates: Gates; retry: boolean;
  fetchAhead: boolean; fetchWindows: string[]; urgent: boolean; keepEarlier: boolean; perSite: number; perLabel: string[]; overrideHolds: string;
  expiry: string; reason: string;
}

/** ReadWindows is the node's answer about the windows of a field. Until it arrives, there is neither a list nor an error. */
export interface ReadWindows { list?: Window[]; error?: string }

/** Draft is the content of the form, with its defaults and the node's answers. */
export interface Draft extends Entered { waves: string; soak: string; read: { windows: ReadWindows; fetchWindows: ReadWindows } }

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
    order: [], windows: [], success: 100, gates: {}, retry: true,
    fetchAhead: false, fetchWindows: [], urgent: false, keepEarlier: false, perSite: 0, perLabel: [], overrideHolds: '', expiry: '', reason: '',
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
    ...(d.perSite > 0 && { per_site: d.perSite }),
    ...(perLabel.length > 0 && { per_label: Object.fromEntries(perLabel.map(([, key = '', n]) => [key, Number(n)])) }),
    ...(d.overrideHolds !== '' && { override_holds_after: inHours(d.overrideHolds) }),
  };
}

/** failureLimit is the percentage that the operator has typed, or else the default of the command line. */
export const failureLimit = (d: Draft) => d.halt ?? Math.max(10, 100 - d.success);

/** planOf returns the plan of a draft. */
export function planOf(d: Draft): Plan {
  const waves = parseWaves(d.waves) ?? [];
  const windows = d.read.windows.list ?? [];
  return {
    ...(waves.length > 0 && { waves }),
    ...(d.order.length > 0 && { region_order: d.order }),
    ...(waves.length + d.order.length > 0 && { success_percent: d.success, max_failure_percent: Number(failureLimit(d)), soak: inHours(d.soak) || undefined }),
    ...(windows.length > 0 && { windows }),
    ...(changesMachines(d) && termsOf(d)),
    ...(d.expiry !== '' && { expiry: inHours(d.expiry) }), // an install only renews itself without one
    ...(!d.retry && { retries: { none: { tries: 1 } } }), // an empty policy would mean the defaults
    gates: { ...d.gates, battery: d.gates.power ? d.gates.battery : undefined },
  };
}

export const inWaves = (p: Plan) => (p.waves ?? p.region_order) !== undefined;

function planFlags(p: Plan): string {
  return [
    flags('wave', (p.waves ?? []).map(waveText)),
    flags('region-order', p.region_order ? [p.region_order.join(',')] : []),
    inWaves(p) ? ` --success-threshold ${p.success_percent} --max-failure-ratio ${p.max_failure_percent}` : '',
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
  if (parseWaves(d.waves) === undefined || badDuration(d.expiry)) return false;
  if (inWaves(planOf(d)) && (d.halt === '' || badDuration(d.soak))) return false;
  return !changesMachines(d) || (badPerLabel(d.perLabel) ?? badDuration(d.overrideHolds)) === undefined;
}
