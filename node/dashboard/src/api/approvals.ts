import { queryOptions } from '@tanstack/react-query';
import { call, get } from './client';
import type { PatchPackage, PatchPending, Price } from './types';

// The routes of "redflag dashboard", which has the signing keys. Nodes do not have them.

const path = '/local/approvals';

/** ApprovalRequest has the argument and the flags of "redflag patches approve". */
export interface ApprovalRequest { version: string; flags: Record<string, string[]> }
export interface Proposal { packages: PatchPackage[]; pending: PatchPending[]; price?: Price; notes: string }
export interface Approval {
  id: string; request: ApprovalRequest; step: string; done: number; total: number;
  proposal?: Proposal; error?: { code: string; message: string; hint?: string };
}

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
    refetchInterval: ({ state }) => (state.error ?? state.data?.proposal ?? state.data?.error ? false : 500),
    meta: { still: true },
  }),
  start: (req: ApprovalRequest) => call<Approval>('POST', path, req),
  sign: (id: string, passphrase: string) => call('POST', `${path}/${encodeURIComponent(id)}/sign`, { passphrase }),
};
