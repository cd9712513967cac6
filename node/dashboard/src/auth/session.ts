import { useSyncExternalStore } from 'react';
import { Problem, problemOf } from '../api/problem';
import type { Selector } from '../api/types';
import { isIdle, touch, watchIdle } from './idle';
import { authorization, importKey, parseKey, saved, type Credential } from './key';
import { lockedItem, returnedKey, watchLinks } from './provider';

export type Role = 'viewer' | 'operator' | 'admin';
const ranks: Record<Role, number> = { viewer: 0, operator: 1, admin: 2 };

export interface Operator { id: string; role: Role; scope?: Selector; expires_at?: string; cluster_id?: string; token?: boolean; scope_only?: boolean; provider?: string }
interface Opened { operator: Operator; credential: Credential }

/** Undefined until the node has answered, null if nobody is signed in. */
let opened: Opened | null | undefined;
let notice = '';
/** True if the node has refused the credential: unsaved input is kept. */
let ended = false;
const listeners = new Set<() => void>();

function become(next: Opened | null, why = '', byItself = false) {
  if (next) localStorage.removeItem(lockedItem);
  opened = next;
  notice = why;
  ended = byItself;
  for (const l of listeners) l();
}

/** Asks the node who a credential belongs to. */
async function open(credential: Credential): Promise<Opened> {
  const path = '/v1/operators/self';
  const headers = { Authorization: await authorization(credential, 'GET', path) };
  const res = await fetch(path, { headers, cache: 'no-store' })
    .catch(() => { throw new Problem('unavailable', 'The node does not answer.', `Is the node at ${window.location.host} running?`, 0, ''); });
  const text = await res.text();
  if (!res.ok) throw problemOf(res.status, text, '');
  return { operator: JSON.parse(text) as Operator, credential };
}

/** endSession ends a session in the cluster, and reports whether its key is now useless. */
async function endSession(credential: Credential): Promise<boolean> {
  const path = '/v1/sign-in';
  try {
    const headers = { Authorization: await authorization(credential, 'DELETE', path) };
    const res = await fetch(path, { method: 'DELETE', headers, keepalive: true, signal: AbortSignal.timeout(20_000) });
    return res.ok || res.status === 401; // 401: it had ended before
  } catch {
    return false;
  }
}

/** All tabs sign in and out together. A link opens in a new tab, while the locked one may have unsaved input. */
const tabs = new BroadcastChannel('redflag');
type News = 'signed in' | 'signed out';
// oxlint-disable-next-line unicorn/require-post-message-target-origin -- a BroadcastChannel has one origin
const tellTabs = (news: News) => tabs.postMessage(news);
tabs.addEventListener('message', (e: MessageEvent<News>) => {
  if (e.data === 'signed out' && opened) become(null);
  if (e.data === 'signed in' && opened === null) void restore();
});

/** lock forgets the key of an operator who is away. */
async function lock() {
  localStorage.setItem(lockedItem, '');
  become(null, 'the dashboard has locked after 15 minutes without input', opened !== undefined);
  await saved.forget();
}

watchIdle(() => { if (opened) void lock(); });
watchLinks(() => void session.resume());

const noticeOf = (err: unknown) => (err instanceof Problem ? [err.message, err.hint.startsWith('redflag ') ? '' : err.hint].filter(Boolean).join('; ') : '');

/** restore signs in with the key that this browser has kept. Without one, the sign-in page shows why. */
async function restore(why = '') {
  try {
    const credential = await saved.load();
    if (!credential) return become(null, why, ended);
    if (isIdle()) return await lock();
    return become(await open(credential));
  } catch (err) {
    return become(null, why || noticeOf(err), ended);
  }
}

/** keep saves the key of a sign-in, for reloads and other tabs. */
async function keep(credential: Credential) {
  await saved.save(credential);
  tellTabs('signed in');
}

export const session = {
  /** The header that proves who sends a request. */
  async authorize(method: string, path: string, body?: string): Promise<Record<string, string>> {
    return opened ? { Authorization: await authorization(opened.credential, method, path, body) } : {};
  },
  /** Finishes a sign-in by a link or at a provider. Otherwise, and for a link that is opened twice, it uses the key that this browser has kept. */
  async resume() {
    let why = '';
    try {
      const key = await returnedKey();
      if (key !== undefined) return await session.signIn(key);
    } catch (err) {
      why = noticeOf(err);
    }
    if (!opened) await restore(why);
  },
  /** Signs in with a key or an API token. */
  async signIn(text: string) {
    touch();
    const parts = parseKey(text);
    if (parts && parts.cluster !== '') {
      const next = await open({ operator: parts.operator, cluster: parts.cluster, key: await importKey(parts.secret) });
      await keep(next.credential);
      return become(next);
    }
    const next = await open({ operator: '', cluster: '', token: text });
    if (parts && next.operator.token) { // its key signs too, and can be kept
      next.credential = { operator: next.operator.id, cluster: next.operator.cluster_id ?? '', key: await importKey(parts.secret) };
      await keep(next.credential);
    }
    return become(next);
  },
  isOpen: () => Boolean(opened),
  /** Forgets the key at once. After a sign-in at a provider it also ends the session, which the CLI may share. */
  async close() {
    const ending = opened?.operator.provider === undefined ? Promise.resolve(true) : endSession(opened.credential);
    localStorage.setItem(lockedItem, ''); // the next person at this browser must not come in without a password
    become(null);
    tellTabs('signed out');
    await saved.forget();
    const over = await ending;
    if (!over && !opened) become(null, 'this browser has forgotten the key, but no node has ended its session; run redflag logout, or ask an admin to revoke it');
  },
  /** Ends the session after the node has refused the credential. */
  refused(problem: Problem) {
    if (opened) become(null, problem.message, true);
  },
};

const subscribe = (l: () => void) => {
  listeners.add(l);
  return () => listeners.delete(l);
};

/** useOperator returns the signed-in operator: undefined until the node has answered, null for nobody. */
export const useOperator = () => useSyncExternalStore(subscribe, () => (opened ? opened.operator : opened));
export const useEnded = () => useSyncExternalStore(subscribe, () => ended);
export const useNotice = () => useSyncExternalStore(subscribe, () => notice);

/**
 * useMay reports whether the operator has at least this role. Pages hide what the node would refuse.
 * An operator with a scope can only make changes that are bounded by it.
 */
export function useMay(role: Role, bounded = false): boolean {
  const operator = useOperator();
  if (!operator || ranks[operator.role] < ranks[role]) return false;
  return bounded || role === 'viewer' || operator.scope === undefined;
}

/** useSeesAll reports whether the operator may read about the whole cluster. Otherwise pages leave out what the node would refuse. */
export function useSeesAll(): boolean {
  const operator = useOperator();
  return Boolean(operator) && (operator?.scope === undefined || (operator.role === 'operator' && operator.scope_only !== true));
}
