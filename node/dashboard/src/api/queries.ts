import { keepPreviousData, queryOptions, type QueryClient } from '@tanstack/react-query';
import { exchange, get } from './client';
import type * as T from './types';

const enc = encodeURIComponent;

/** search renders a query string, without empty values. */
export function search(values: Record<string, string | number | string[] | undefined>): string {
  const p = new URLSearchParams();
  for (const [k, v] of Object.entries(values)) {
    for (const one of Array.isArray(v) ? v : [v]) if (one !== undefined && one !== '') p.append(k, String(one));
  }
  const s = p.toString();
  return s === '' ? '' : `?${s}`;
}

function query<R>(path: string, every = 5000, enabled = true) {
  return queryOptions({
    queryKey: path.split(/[/?]/).filter((s) => s !== '' && s !== 'v1'),
    queryFn: ({ signal }) => get<R>(path, signal),
    meta: { every },
    enabled,
  });
}

/** fetchAll fetches every page of a listing. */
export async function fetchAll<R>(path: string, filter: Parameters<typeof search>[0], signal?: AbortSignal): Promise<R[]> {
  const items: R[] = [];
  for (let after: string | undefined = ''; after !== undefined;) {
    const page: T.Page<R> = await get<T.Page<R>>(`${path}${search({ ...filter, after, limit: 1000 })}`, signal);
    items.push(...page.items);
    after = page.next === '' ? undefined : page.next;
  }
  return items;
}

function all<R>(path: string, every = 5000, filter: Record<string, string> = {}) {
  return queryOptions({
    queryKey: [...path.split('/').filter((s) => s !== '' && s !== 'v1'), filter],
    queryFn: ({ signal }) => fetchAll<R>(path, filter, signal),
    meta: { every },
  });
}

/** list keeps the previous rows while it loads new ones. */
function list<R>(path: string, every = 5000, enabled = true) {
  return { ...query<R>(path, every, enabled), placeholderData: keepPreviousData };
}

/** The pauses for each machine of the fleet, in ms, after answers whose cost grows with it. */
const costly = 9;
const cheap = 1.5;

/** paced makes a query pause longer in a large fleet, so that an open page costs the node little. */
const paced = <Q extends { meta?: Record<string, unknown> }>(perMachine: number, q: Q): Q => ({ ...q, meta: { ...q.meta, perMachine } });

/** pauseOf returns the time between two requests of a query, in ms, or false if it is not repeated. */
export function pauseOf(meta: Record<string, unknown> | undefined, client: QueryClient): number | false {
  if (typeof meta?.every !== 'number') return false;
  const machines = client.getQueryData(queries.agentSummary([]).queryKey)?.agents ?? 0;
  return Math.max(meta.every, machines * Number(meta.perMachine ?? 0));
}

/** archive is the prefix of cursors into the archive. */
export const archive = '~';
/** emptyPages is the maximum number of empty pages to skip. */
const emptyPages = 20;

export interface CommandFilter { rollout?: string; agent?: string; state?: string; artifact?: string; class?: string; since?: string; reads?: 'false'; after?: string; limit?: number }

export interface PatchFilter { select: string[]; security?: string; package?: string; cve?: string | string[] }
export interface PackageFilter { select: string[]; name?: string; version?: string }
export interface AuditFilter { who?: string; action?: string; since?: string }

/** anyFailure is the filter for commands that failed, timed out or were rolled back. */
export const anyFailure = 'any failure';

const stateOf = ({ state, ...f }: CommandFilter) => ({ ...f, ...(state === anyFailure ? { failed: 'true' } : { state }) });

export interface AgentFilter { search?: string; differing?: string; silent?: string; condition?: string; site?: string; sort?: string; scan?: string; caps?: string }

export const queries = {
  health: () => paced(cheap, query<T.Health[]>('/v1/cluster/health')),
  nodes: () => query<T.Node[]>('/v1/nodes'),
  regions: () => paced(cheap, query<T.Region[] | null>('/v1/regions')),
  pool: () => paced(cheap, query<T.Pool>('/v1/pool')),
  poolTasks: (limit: number) => query<T.Page<T.PoolTask>>(`/v1/pool/tasks${search({ limit })}`),
  agents: (select: string[], after = '', limit = 50, only: AgentFilter = {}) =>
    list<T.Page<T.Agent>>(`/v1/agents${search({ select, after, limit, ...only })}`),
  desired: () => paced(costly, query<T.Assignment[]>('/v1/desired', 10_000)),
  desiredOf: (agent: string) => query<T.Desired[]>(`/v1/agents/${enc(agent)}/desired`, 5000),
  agentSummary: (select: string[], enabled = true) =>
    paced(costly, list<T.AgentSummary>(`/v1/agent-counts${search({ select })}`, 5000, enabled)),
  agent: (id: string) => query<T.Agent>(`/v1/agents/${enc(id)}`, 3000),
  history: (agent: string, limit: number) => list<T.MachineChange[] | null>(`/v1/agents/${enc(agent)}/history${search({ limit })}`, 10_000),
  sites: () => paced(costly, all<T.Site>('/v1/sites', 10_000)),
  site: (name: string) => query<T.SiteDetail>(`/v1/sites/${enc(name)}`, 15_000),
  artifacts: () => all<T.Artifact>('/v1/artifacts', 15_000),
  rollouts: () => paced(cheap, all<T.Rollout>('/v1/rollouts', 4000)),
  /** A price asks all nodes, so it is seldom refreshed. Its warnings include what cannot work in the plan, which is JSON. */
  price: (select: string[], { kind, artifact, version }: T.CreateRollout, plan: string, enabled: boolean) =>
    query<T.Price>(`/v1/price${search({ select, kind, artifact, version, plan })}`, 120_000, enabled),
  upcoming: (select: string[], within: string) => paced(costly, list<T.Upcoming>(`/v1/upcoming${search({ select, within })}`, 10_000)),
  rollout: (id: string) => query<T.Rollout>(`/v1/rollouts/${enc(id)}`, 1500),
  commands: (f: CommandFilter) => ({
    ...list<T.Page<T.Command>>(`/v1/commands${search(stateOf(f))}`, 3000),
    // Archived commands do not change, and reading them is expensive for every node.
    meta: f.after?.startsWith(archive) ? {} : { every: 3000 },
    // A page of the archive can be empty although more pages follow.
    queryFn: async ({ signal }: { signal: AbortSignal }) => {
      let page = await get<T.Page<T.Command>>(`/v1/commands${search(stateOf(f))}`, signal);
      const most = f.after?.startsWith(archive) ? emptyPages : 0;
      for (let n = 0; page.items.length === 0 && page.next && n < most; n++) {
        page = await get<T.Page<T.Command>>(`/v1/commands${search({ ...stateOf(f), after: page.next })}`, signal);
      }
      return page;
    },
  }),
  /** The commands of a rollout in a terminal state that were not retried, without the archive. */
  ended: (rollout: string, state: string) => queryOptions({
    queryKey: ['commands', 'ended', rollout, state],
    queryFn: async ({ signal }) => {
      const items: T.Command[] = [];
      for (let after: string | undefined = ''; after !== undefined;) {
        const page: T.Page<T.Command> = await get<T.Page<T.Command>>(`/v1/commands${search({ rollout, state, after, limit: 1000 })}`, signal);
        items.push(...page.items.filter((c) => !c.repeated));
        after = !page.next || page.next.startsWith(archive) ? undefined : page.next;
      }
      return items;
    },
    meta: { every: 30_000 },
  }),
  swarm: (rollout: string) => query<T.Swarm>(`/v1/rollouts/${enc(rollout)}/swarm`, 2000),
  patches: (f: PatchFilter, after = '', limit = 20) => list<T.PatchList>(`/v1/patches${search({ ...f, after, limit })}`, 10_000),
  patchAgents: (f: PatchFilter, after = '', limit = 20) => list<T.Page<T.PatchAgent>>(`/v1/patches/agents${search({ ...f, after, limit })}`, 10_000),
  packages: (f: PackageFilter, after = '') => list<T.PackageList>(`/v1/packages${search({ ...f, after, limit: 50 })}`, 10_000),
  packageAgents: (f: PackageFilter, after = '') => list<T.Page<T.PackageAgent>>(`/v1/packages/agents${search({ ...f, after, limit: 50 })}`, 30_000),
  compliance: (select: string[], by: string, days: number) => list<T.Compliance>(`/v1/compliance${search({ select, by, days })}`, 60_000),
  /** The warning of a trend is about its figures alone, so it comes with them. */
  trend: (days: number) => paced(2 * costly, queryOptions({
    queryKey: ['compliance', 'trend', days],
    queryFn: async ({ signal }) => {
      const { answer, warning } = await exchange('GET', `/v1/compliance${search({ days, only: 'days' })}`, undefined, signal);
      return { days: (JSON.parse(answer) as T.Compliance).total.days, warning };
    },
    meta: { every: 10_000 },
  })),
  acceptances: () => query<T.Acceptance[]>('/v1/acceptances', 60_000),
  unresolved: () => paced(cheap, all<T.FleetEvent>('/v1/events', 4000, { state: 'unresolved' })),
  resolved: (limit: number) => paced(costly, query<T.Page<T.FleetEvent>>(`/v1/events${search({ state: 'resolved', limit })}`, 10_000)),
  patchSets: () => query<T.PatchSetStatus[]>('/v1/patchsets', 10_000),
  policies: (select: string[]) => list<T.PolicyStatus[]>(`/v1/policies${search({ select })}`, 30_000),
  blocks: (select: string[]) => list<T.PatchBlock[]>(`/v1/patchsets/blocks${search({ select })}`),
  mirror: () => query<T.MirrorNode[]>('/v1/mirror', 5000),
  origins: () => query<T.OriginUse[]>('/v1/mirror/origins', 15_000),
  updates: (by: string, from: string, step: string) => list<T.UpdateMetrics>(`/v1/metrics/updates${search({ by, from, step })}`, 10_000),
  command: (id: string) => query<T.Command>(`/v1/commands/${enc(id)}`, 2000),
  settings: () => query<T.Settings>('/v1/settings', 10_000),
  /** The node reads windows, which semicolons separate. zone is what local stands for. */
  windows: (windows: string, zone?: string) => ({
    ...query<T.WindowExplained[]>(`/v1/windows${search({ windows, zone })}`, 30_000, windows !== ''),
    ...(windows === '' && { initialData: [] }),
  }),
  settingsHistory: (after = '') => list<T.Page<T.SettingsRecord>>(`/v1/settings/history${search({ after, limit: 50 })}`, 10_000),
  explain: (kind: 'agent' | 'node', id: string) => query<T.SettingExplained[]>(`/v1/settings/explain${search({ [kind]: id })}`, 10_000),
  audit: (f: AuditFilter, after = '') => list<T.Page<T.AuditRecord>>(`/v1/audit${search({ ...f, newest: 'true', after, limit: 50 })}`, 10_000),
  operators: () => query<T.OperatorInfo[] | null>('/v1/operators', 10_000),
  ca: () => query<T.CAStatus>('/v1/ca', 15_000),
  tokens: () => all<T.Token>('/v1/tokens', 10_000),
  tuf: (file: string) => ({ ...query<T.TufMetadata>(`/v1/tuf/${file}`, 60_000, !file.startsWith('0.')) }),
  /** The metadata of the role targets and of all delegated roles, by role. */
  signers: () => queryOptions({
    queryKey: ['tuf', 'signers'],
    queryFn: async ({ signal }) => {
      const file = (name: string, version?: number) => get<T.TufMetadata>(`/v1/tuf/${version}.${enc(name)}`, signal);
      const snapshot = await file('snapshot.json', (await get<T.TrustStatus>('/v1/trust', signal)).versions?.snapshot);
      const roles = Object.entries(snapshot.signed.meta ?? {}).map(async ([name, m]) => [name.replace(/\.json$/, ''), await file(name, m.version)] as const);
      return Object.fromEntries(await Promise.all(roles));
    },
    meta: { still: true },
  }),
  tufRoot: (version: number) => query<T.TufRoot>(`/v1/tuf/${version}.root.json`, 60_000),
  logs: (q: { correlation?: string; grep?: string; since?: string; level?: string; agent?: string; node?: string; after?: string }, limit = 100) =>
    list<T.LogPage>(`/v1/logs${search({ ...q, limit, order: 'newest' })}`, 5000),
  trust: () => query<T.TrustStatus>('/v1/trust', 30_000),
};
