// The shapes of the operator API. Times are RFC 3339, durations "1m30s".

export type Status = 'ok' | 'warn' | 'critical';
export type Activity = 'idle' | 'downloading' | 'installing' | 'failing' | 'degraded' | 'silent';
export type CommandState =
  | 'pending' | 'leased' | 'running' | 'succeeded' | 'failed' | 'timed_out' | 'cancelled' | 'rolled_back' | 'kept_back';

export interface Page<T> { items: T[]; next?: string }

/** Wait says why a command does not go on. */
export interface Wait { code: string; reason: string; ends_by: 'time' | 'machines' | 'person'; not_before?: string }

export interface Flow { down: number; up: number }
export interface Traffic { payloads: Flow; packages: Flow; images: Flow; polls: Flow; cluster: Flow }
export interface Bill { from: string; until: string; traffic: Traffic; total: number; saved: number; no_delta?: NoDelta }
export interface SiteLacks { versions: number; updates: number; security: number; unknown: number }
export interface Site {
  name: string; region: string; machines: number; online: number; uncounted?: number; nodes?: string[]; lacks: SiteLacks;
  conditions?: Record<string, number>;
  download_limit: string; upload_limit: string; rate?: string; bill: Bill; forecast: number;
  monthly_limit?: number; reserve?: number; left?: number; margin?: number; waiting?: number; warnings?: string[];
}
export interface SiteDetail extends Site { agents: string[] | null; days: Bill[] | null; earlier: Bill[] | null }

export interface SwarmRate { now: string; cap: string }
export interface SwarmSource { id: string; node?: boolean; bytes: number }
export interface SwarmMember {
  info_hash: string; id?: string; region?: string; node?: boolean; seen?: string; transfer: Transfer; from_site: number;
  wasted: number; corrupt: number; peers: number; sources?: SwarmSource[]; took: string; download: SwarmRate; upload: SwarmRate;
}
export interface SwarmForecast { agents: number; left: string; limit: string; summary: string }
export interface SwarmSite {
  region: string; site: string; agents: number; complete: number;
  down: number; up: number; down_copies: number; up_copies: number; warning?: string;
}
export interface Swarm { rollout_id: string; members: SwarmMember[] | null; sites?: SwarmSite[]; forecast?: SwarmForecast }

export interface UpdatePoint { at: string; counts: Counts; mean_seconds: number; from_peers: number; from_nodes: number; from_other_regions: number }
export interface UpdateSeries { name: string; points: UpdatePoint[] | null }
export interface UpdateMetrics { from: string; to: string; step: string; by?: string; series: UpdateSeries[] | null }

export interface Check { name: string; status: Status; detail: string; advice?: string; since?: string }

export interface Node {
  id: string; region: string; mesh_addr: string; enrolled_at: string; key_id: string;
  alive: boolean; leader: boolean; voter: boolean; version?: string; api?: string;
}

export interface Health {
  status: Status; checks: Check[]; node: string; region: string; cluster_id: string; version: string;
  started_at: string; raft_state: string; term: number; leader: string; commit_index: number;
  applied_index: number; voters: number; peers: Node[] | null; disk_free: number; disk_total: number;
  seeding?: string[]; wan_bytes?: Record<string, number>;
}

export interface Region {
  name: string; nodes: number; alive: number; agents: number; policy: string; coordinator?: { node: string; since: string }; stand_in?: boolean; acting?: string;
}
export interface PoolMember { agent: string; region: string; last_poll?: string; load_percent?: number; unfit?: string }
export interface Pool { policy: string; selector: string; lease: string; members: PoolMember[] | null }
export interface PoolTask { id: string; kind: string; artifact?: string; version?: string; agent: string; rollout: string; attempts: number; outcome: CommandState; created_at: string }

export interface Transfer {
  from_peers: number; from_nodes: number; to_peers: number; total: number; done: number; from_other_regions: number; from_fallback?: number;
  saved?: number; no_delta?: NoDelta;
}
export type NoDelta = Partial<Record<'off' | 'fast_link' | 'no_base' | 'no_gain' | 'unable' | 'failed' | 'compressor', number>>;

export interface Installed { name: string; version: string; sha256: string; previous?: string }
export interface Progress { command_id: string; phase: string; transfer: Transfer; waiting?: string }
export interface Presence {
  agent_id: string; node: string; last_poll: string; activity: Activity; version: string;
  installed?: Installed[]; progress?: Progress[]; machine?: Machine; readiness?: Readiness; waiting?: { command_id: string; reason: string }[]; copies?: string[];
}
export interface Readiness {
  disk_free?: number; disk_total?: number; load_percent?: number; on_battery?: boolean; battery?: number; package_lock?: boolean;
  reboot_pending?: boolean; metered?: boolean; window_open?: boolean; blocked?: { gate: string; reason: string }[]; degraded?: string; damage?: string;
  no_safety_net?: string[];
  may_not_patch?: boolean;
}
export interface Machine { os?: string; arch?: string; labels?: Record<string, string> }
/** Condition answers "is this machine all right?". */
export interface Condition { code: string; since?: string; cause: string; next?: string }
export interface AgentCondition extends Condition { agent: string }
export interface ConditionGroup { code: string; agents: number; without_event: number; examples: AgentCondition[] }

export interface Agent {
  id: string; region: string; labels?: Record<string, string>; enrolled_at: string; key_id: string; presence?: Presence;
  inventory?: Inventory; commands?: Command[]; conditions?: string[]; caps?: AgentCaps; condition?: Condition; revoked_at?: string;
}
export interface AgentCaps { download: string; upload: string; schedule?: string }
/** The fields of a scan that pages use. */
export interface Inventory {
  at: string; os: { name?: string; kernel?: string }; manager?: string; refreshed?: string; pending: number; security: number;
  problem?: string; reboot?: string; services?: string[]; services_unknown?: boolean; blind?: Caveat;
  self_upgrades?: string; source_status?: { name: string; error?: string }[];
}
export interface ChangedPackage { name: string; arch?: string; from?: string; to?: string }
/** A change that only a scan has found has no command, and lies between since and at. */
export interface MachineChange {
  at: string; since?: string; command?: string; kind?: string; artifact?: string; version?: string; state?: CommandState; packages?: ChangedPackage[]; more?: number;
}
export interface Caveat { cause: string; reason: string }

export interface AgentCounts {
  region: string; agents: number; online: number;
  activities?: Partial<Record<Activity, number>>;
}
export interface AgentSummary { agents: number; online: number; regions: AgentCounts[]; conditions?: ConditionGroup[] }

export interface Delta { from_version: string; length: number; compact?: { length: number } }

export interface Artifact {
  name: string; version: string; length: number; sha256: string; info_hash: string; piece_length: number;
  published_at: string; published_by?: string; origin_node: string; deltas?: Delta[];
}

export interface Selector { all?: boolean; regions?: string[]; labels?: Record<string, string>; agents?: string[] }

export type Counts = Partial<Record<CommandState, number>>;
export interface RegionCounts { region: string; counts: Counts; transfer: Transfer }
export interface Rollout {
  id: string; kind: string; artifact?: string; version?: string; selector: Selector; correlation_id: string;
  created_by?: string; created_because?: string; partial?: boolean; created_at: string; state: string; agents: number; counts: Counts;
  regions?: RegionCounts[]; transfer: Transfer;
  plan: Plan; expires_at?: string; renews?: boolean; reason?: string; no_rollback?: boolean; rollback_of?: string; retry_of?: string; follow_up_of?: string;
  offline?: number; waiting?: string; wait?: Wait; lost?: number; unwell?: number; soaking?: number; soak_until?: string; ready?: number; concerns?: Concern[];
  cause?: string; absent?: number; stand_ins?: string[];
  wave: number; waves: number; released: number; open_wave: WaveCounts;
}
export interface Concern { agent_id: string; kind: string; since: string; summary: string }
export interface WaveCounts { agents: number; succeeded: number; failed: number; offline?: number }
export interface Wave { agents?: number; percent?: number; labels?: Record<string, string> }
export interface Window { days: number[]; from: number; to: number; zone: string; week?: number; after?: number; date?: string }
export interface WindowExplained { window: Window; open?: boolean; opens?: string }
export interface Gates { disk_free?: number; load_percent?: number; power?: boolean; battery?: number; package_lock?: boolean; unmetered?: boolean }
export interface RetryRule { tries: number }
/** The cluster fills in what a request leaves out, so a 0 means something else than a missing field. */
export interface Plan {
  waves?: Wave[]; region_order?: string[]; success_percent?: number; max_failure_percent?: number;
  windows?: Window[]; gates?: Gates; retries?: Record<string, RetryRule>; timeout?: string; expiry?: string; soak?: string;
  fetch_ahead?: boolean; fetch_windows?: Window[]; download_early?: boolean; keep_earlier?: boolean; urgent?: boolean;
  per_site?: number; per_label?: Record<string, number>; override_holds_after?: string; no_turns?: boolean; ignore_windows?: boolean; at_once?: boolean;
  completed?: boolean; default_waves?: boolean; half_site?: boolean;
}
export interface Assignment {
  artifact: string; version: string; selector: Selector; rollout: string; since: string; agents: number; current: number; differing: number;
}
export interface Desired extends Assignment {
  installed?: string; damaged?: boolean; exempt?: boolean; differs_since?: string; due?: boolean; command?: string; reason?: string; wait?: Wait;
}
export interface Price {
  machines: number; bytes: number; sites: SitePrice[]; summary: string; warnings?: string[]; notes?: string[];
  plan?: Plan; waves?: WaveForecast[]; end?: string;
}
/** A missing time means never. */
export interface WaveForecast { machines: number; not_before?: string }

/** A change without a wait is under way, and one without a time waits for a person. */
export interface UpcomingChange {
  at?: string; depends_on?: string[]; wait?: Wait; site: string; rollout: string; kind: string; artifact?: string; version?: string; restarts: string; agents: string[];
}
export interface Upcoming { from: string; until: string; changes: UpcomingChange[] | null; later: number; stopped: UpcomingChange[] | null; policies?: PolicyStatus[] }

export interface PolicyProblem { message: string; hint?: string }
/** The last report of a standing policy. missed is the start of a date for which no run has come. */
export interface PolicyStatus {
  name: string; file?: string; selector: Selector; next?: string[]; result?: string; set?: string; last_run: string; missed?: string; silent?: boolean;
  failure?: PolicyProblem; left_out?: PolicyProblem; warnings?: PolicyProblem[];
  by?: string; computer?: string; pause?: { by?: string; reason?: string; since: string }; other_timer?: { by: string; computer?: string };
}

export interface SitePrice {
  site: string; bytes: number; incomplete?: boolean; seconds?: number; measured?: boolean; allowance?: string; until?: string; left?: number;
}

export interface CreateRollout { id: string; kind: string; artifact?: string; version?: string; selector: Selector; plan?: Plan; reason?: string }

export interface Failure { class: string; message: string }
export interface Command {
  id: string; rollout_id: string; agent_id: string; region?: string; kind: string; artifact?: string; version?: string;
  correlation_id: string; state: CommandState; attempt?: number; created_at: string; leased_at?: string;
  lease_until?: string; started_at?: string; ended_at?: string; failure?: Failure; transfer?: Transfer; phase?: string;
  retry_of?: string; not_before?: string; deadline?: string; cancel_at?: string; cancel_refused?: string; replaced_by?: string;
  late?: { state: CommandState; at: string; failure?: Failure };
  log?: ExecutionLog; wait?: Wait; waiting?: string; repeated?: boolean; archived?: boolean; timeline?: { at: string; what: string }[];
}
export interface ExecutionLog {
  exit_code?: number; stdout?: string; stderr?: string; cut?: boolean; patches?: PatchResult; steps?: { name: string; millis: number }[];
  ended_services?: string[];
}

export interface SettingSpec {
  key: string; type: string; default: string; min?: string; max?: string; description: string; scope?: string; unit?: string;
}
export interface SettingValue { layer: string; key: string; value: string; by?: string; at?: string; expires?: string; change?: number }
export interface Settings { version: number; values: Record<string, string> | null; specs: SettingSpec[]; layers?: SettingValue[] }
export interface SettingExplained { key: string; value: string; default: boolean; layers: SettingValue[] }
export interface SettingsRecord {
  change: number; version: number; at: string; by: string; layer: string; correlation_id?: string; undoes?: number; undone_by?: number;
  edits: { key: string; old: string; new: string; expires?: string }[];
}

export interface AuditRecord {
  seq: number; at: string; who: string; action: string; target: string; detail: string; from: string; node: string;
  correlation_id: string; prev: string; hash: string; signed?: boolean; summary?: string;
}
export interface OperatorInfo {
  id: string; role: 'viewer' | 'operator' | 'admin'; scope?: Selector; created_at: string; expires_at?: string; revoked_at?: string; created_by?: string;
  provider?: string; name?: string; email?: string;
}
export interface RevokeOperatorResponse { sessions?: number; operators?: string[]; tokens?: string[] }
export interface CAStatus { stage: string; since?: string; bundle: string; authorities: { id: string; not_after: string }[]; waiting?: string[] }

export interface Token {
  id: string; kind: 'agent' | 'node'; seats: number; used: number; labels?: Record<string, string>;
  created_at: string; expires_at: string; revoked?: boolean; allow_labels?: string[]; region?: string; id_prefix?: string;
}
export interface EnrolLines { package: string; curl: string }
export interface CreatedToken { token: Token; secret: string; authority: string; root_hash?: string; contact?: object; paste?: EnrolLines }
export interface TrustStatus { cluster_id: string; online_key: string; versions: Record<string, number> | null }

export interface MirrorContent { sha256: string; name?: string; bytes: number; last_use: string }
export interface MirrorNode {
  node: string; region: string; contents: number; bytes: number; quota: number; evicted: number; requests: number; hits: number;
  from_origins: number; from_regions: number; from_nodes: number; largest: MirrorContent[];
  agents: { contents: number; from_peers: number; from_nodes: number; refused: number; rebuilt?: number; saved?: number; no_delta?: NoDelta };
}
export interface OriginUse { host: string; agents: number; regions: string[]; allowed: boolean }

export interface Patch {
  package: string; candidate: string; installed: string[]; security: boolean; agents: number; held: number; excluded?: number; since?: string;
  cves?: string[]; cve_count?: number; severity?: string; incomplete?: string; reading?: boolean; named_again?: string[]; kept?: string[];
}
export interface PatchList extends Page<Patch> {
  agents: number; scanned: number; outdated: number; insecure: number; insecure_since?: string; reboot: number;
  oldest_scan?: string; oldest_lists?: string; unknown?: number; unsure?: number; unread?: number; blind?: number; blind_only?: number; restart_only?: number; not_running?: number;
}
export interface PatchAgent {
  agent: string; region: string; outdated: number; security: number; since?: string; reboot?: string; scanned: string;
  installed?: string; candidate?: string; fixing?: string; problem?: string; named_again?: boolean; not_running?: boolean; caveat?: Caveat;
}
export interface PatchPackage { name: string; arch: string; version: string; security?: boolean; size?: number }
export interface PatchPending { agents: number; since?: string; for?: string }
export interface KeptPackage { name: string; arch?: string; version: string; reason: string }
export interface PatchResult { installed: number; kept?: KeptPackage[]; failed?: KeptPackage[]; cut?: boolean }
export interface PatchSetStatus {
  version: string; packages: number; bytes: number; approved: string; by?: string;
  regions: { region: string; here: number; total: number; problem?: string }[];
}
export interface PackageVersion { name: string; arch: string; version: string }
/** PatchBlock has the suspect versions of a stopped patch set. Its failure is that of the first agent, and waiting lists rollouts. */
export interface PatchBlock {
  id: string; rollout: string; set: string; policy?: string; cause: string; since: string; reason?: string; agents?: string[]; failure?: string;
  versions: PackageVersion[]; scope?: Selector; released?: Selector[]; waiting?: string[]; missing: boolean; security: boolean; advice?: string;
}

export interface Package { kind: string; name: string; version: string; arch?: string; source?: string }
export interface PackageUse extends Package { agents: number; examples: string[] }
export interface PackageList extends Page<PackageUse> { agents: number; reported: number; matching: number; incomplete?: Record<string, number> | null }
export interface PackageAgent { agent: string; region: string; packages: Package[] }

export interface ComplianceDay { day: string; agents: number; compliant: number; lacking: number; overdue: number; unknown: number }
export interface FixTimes { count: number; median_seconds: number; p95_seconds: number }
export interface ComplianceGroup {
  name: string; agents: number; compliant: number; lacking: number; overdue: number; unknown: number; fixed: FixTimes; days: ComplianceDay[];
}
export interface OverdueAgent { agent: string; region: string; since: string; packages: number }
export interface Compliance { limit_days: number; total: ComplianceGroup; groups: ComplianceGroup[]; overdue: OverdueAgent[]; conditions?: ConditionGroup[] }
export interface Acceptance { id: number; packages: string[]; selector: Selector; reason: string; by: string; until: string; exclude?: boolean; withdrawn_by?: string }

export interface FleetEvent {
  id: number; kind: string; severity: 'info' | 'warning' | 'critical'; state: 'open' | 'acknowledged' | 'resolved'; summary: string; advice?: string;
  rollout?: string; region?: string; site?: string; count?: number; agents?: string[]; opened_at: string; acknowledged_by?: string; resolved_at?: string;
  wait?: Wait; incident?: string; secondary?: boolean;
}

/** The fields of a TUF metadata file that pages use. */
export interface TufMetadata {
  signed: {
    version: number; expires: string; meta?: Record<string, { version: number }>;
    delegations?: { keys: Record<string, { keytype: string }>; roles?: { name: string; keyids: string[]; threshold: number; paths?: string[] }[] };
    targets?: Record<string, { custom?: { install?: { reboot?: string; check_services?: boolean; checks?: { kind: string; target: string }[] } } }>;
  };
}
export interface TufRoot {
  signed: {
    version: number; expires: string;
    keys: Record<string, { keytype: string }>;
    roles: Record<string, { keyids: string[]; threshold: number }>;
  };
}

export interface LogLine { at: string; source: string; spool: string; seq: number; line: Record<string, unknown> }
export interface LogPage extends Page<LogLine> { silent?: string[] }
