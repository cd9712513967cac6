import { queryOptions } from '@tanstack/react-query';
import { call, get } from './client';
import type { Condition, PatchPackage, PatchPending, Price } from './types';

// The routes of "redflag dashboard", which has the signing keys. Nodes do not have them.

const path = '/local/approvals';

/** ApprovalRequest has the argument and the flags of "redflag patches approve", or with fix those of "redflag patches fix". */
export interface ApprovalRequest { version: string; fix?: string[]; flags: Record<string, string[]> }
export interface Proposal { packages: PatchPackage[]; pending: PatchPending[]; price?: Price; notes: string; fix?: Fix }
export interface FixMachine { agent: string; fix: 'missing' | 'not_running' | 'unknown' | 'running'; detail?: string; condition?: Condition }
export interface FixStep { rollout: string; kind: string; agents: string[]; packages?: PatchPackage[]; signs?: boolean; after?: string[]; rules: string; order: string; checks?: string; reboot?: string }
export interface Fix { selected: number; machines: FixMachine[]; unmanaged?: string[]; oldest_lists?: string; steps: FixStep[]; problems: string[]; fixed: boolean }
export interface Approval {
  id: string; request: ApprovalRequest; step: string; done: number; total: number;
  proposal?: Proposal; error?: { code: string; message: string; hint?: string };
  /** A signed fix is rolled out, until it has a result or an error. */
  signed?: boolean; warnings?: string[]; result?: Fix;
}

const isAtWork = (a: Approval | undefined) => a?.error === undefined && (a?.signed ? a.result : a?.proposal) === undefined;

export const approvals = {
  /** A node answers with the page itself. The request has no signature, so that no node gets one for these routes. */
  offered: () => queryOptions({
    queryKey: ['approvals'],
    queryFn: async () => (await fetch(path, { cache: 'no-store' })).headers.get('Content-Type') === 'application/json',
    meta: { still: true },
  }),
  one: (id: string) => queryOptions({
    queryKey: ['approvals', id],
    queryFn: ({ signal }) => get<Approval>(`${path}/${encodeURIComponent(id)}`, signal),
    refetchInterval: ({ state }) => (state.error === null && isAtWork(state.data) ? 500 : false),
    meta: { still: true },
  }),
  start: (req: ApprovalRequest) => call<Approval>('POST', path, req),
  sign: (id: string, passphrase: string) => call('POST', `${path}/${encodeURIComponent(id)}/sign`, { passphrase }),
};
