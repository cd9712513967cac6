import { Problem, problemOf } from '../api/problem';
import { encode, hex, newKey } from './key';

// "redflag dashboard" signs in by itself, and gives the page the key for a code. A node's page makes a key, and has the
// provider send an ID token for it. That goes to a client of its own, whose tokens give only reading.

/** Provider is one at which the operator can sign in. begin sends the browser there. */
export interface Provider { name: string; viewer: boolean; begin: () => Promise<void> }

interface Offered { name: string; auth_url: string; client_id: string; scopes: string[]; token_url?: string; claims?: string }
interface Begun { cluster: string; provider: string; secret: string; publicKey: string; state: string; place: string; exchange?: Exchange; unlockedAt?: number }
/** Exchange is what the code flow needs to get the ID token. */
interface Exchange { url: string; client: string; verifier: string }

const item = 'redflag-sign-in';
const place = () => window.location.pathname + window.location.search;

async function ask<T>(path: string, body?: unknown): Promise<T> {
  const res = await fetch(path, { cache: 'no-store', ...(body !== undefined && { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) }) });
  const text = await res.text();
  if (!res.ok) throw problemOf(res.status, text, '');
  return JSON.parse(text) as T;
}

/** NewLink says how the operator gets a link from "redflag dashboard": by Enter in its terminal, or by running it again. */
export type NewLink = 'enter' | 'restart';

/** waysIn returns how the operator can sign in. Pages of "redflag dashboard" never ask a node, which could name any address. */
export async function waysIn(): Promise<{ providers: Provider[]; newLink?: NewLink }> {
  const res = await fetch('/local/sign-in', { cache: 'no-store' });
  if (res.headers.get('Content-Type')?.startsWith('text/html') !== true) { // a node answers with the page itself
    const { provider, new_link: newLink } = await res.json() as { provider?: string; new_link?: NewLink };
    return { providers: provider === undefined ? [] : [{ name: provider, viewer: false, begin: beginLocally }], newLink };
  }
  const offer = await ask<{ cluster: string; providers: Offered[] }>('/v1/sign-in');
  return { providers: offer.providers.map((p) => ({ name: p.name, viewer: true, begin: () => beginAtNode(offer.cluster, p) })) };
}

async function beginLocally() {
  sessionStorage.setItem(item, JSON.stringify({ place: place() }));
  window.location.assign((await ask<{ url: string }>('/local/sign-in', {})).url);
}

async function beginAtNode(cluster: string, p: Offered) {
  const { secret, publicKey } = await newKey(cluster, '');
  const key = Uint8Array.from(atob(publicKey), (c) => c.charCodeAt(0));
  const nonce = hex(await crypto.subtle.digest('SHA-256', encode(`redflag sign-in\n${cluster}\n${hex(key.buffer)}`))); // as api.KeyBinding
  const state = crypto.randomUUID();
  const again = localStorage.getItem(lockedItem) !== null;
  const verifier = crypto.randomUUID() + crypto.randomUUID();
  const exchange = p.token_url === undefined ? undefined : { url: p.token_url, client: p.client_id, verifier };
  const codeFlow = exchange && { response_type: 'code', code_challenge: await challenge(verifier), code_challenge_method: 'S256', claims: p.claims ?? '{}' };
  sessionStorage.setItem(item, JSON.stringify({ cluster, exchange, unlockedAt: again ? Date.now() : undefined, provider: p.name, secret, publicKey, state, place: place() } satisfies Begun));
  const url = new URL(p.auth_url);
  const query = { client_id: p.client_id, response_type: 'id_token', scope: p.scopes.join(' '), redirect_uri: `${window.location.origin}/`, state, nonce, ...(again && { prompt: 'login', max_age: '0' }) };
  for (const [name, value] of Object.entries({ ...query, ...codeFlow })) url.searchParams.set(name, value);
  window.location.assign(url);
}

/** challenge returns the PKCE challenge for a verifier. */
async function challenge(verifier: string): Promise<string> {
  const digest = new Uint8Array(await crypto.subtle.digest('SHA-256', encode(verifier)));
  return btoa(String.fromCharCode(...digest)).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
}

/** tokenOf returns the ID token that the provider's answer has, or that its code stands for. */
async function tokenOf(answer: URLSearchParams, exchange?: Exchange): Promise<string> {
  if (exchange === undefined) return answer.get('id_token') ?? '';
  const refused = (why: string) => new Problem('unauthenticated', `The identity provider gives no token: ${why}`, `The client ${exchange.client} must have no secret, and allow requests from ${window.location.origin}.`, 0, '');
  const body = new URLSearchParams({
    grant_type: 'authorization_code', code: answer.get('code') ?? '', client_id: exchange.client, code_verifier: exchange.verifier, redirect_uri: `${window.location.origin}/`,
  });
  const tokens = await fetch(exchange.url, { method: 'POST', body, signal: AbortSignal.timeout(30_000) })
    .then((res) => res.json() as Promise<{ id_token?: string; error?: string; error_description?: string }>)
    .catch((e: unknown) => { throw refused(String(e)); });
  if (tokens.id_token === undefined) throw refused(tokens.error_description ?? tokens.error ?? 'its answer has none');
  return tokens.id_token;
}

/** requireFresh refuses a token whose holder has not signed in since a time. It compares durations, because the provider's clock may differ. */
function requireFresh(token: string, since: number) {
  const payload = (token.split('.')[1] ?? '').replaceAll('-', '+').replaceAll('_', '/');
  const claims = JSON.parse(atob(payload)) as { iat: number; auth_time?: number };
  const allowed = (Date.now() - since) / 1000 + 60;
  if (claims.auth_time !== undefined && claims.iat - claims.auth_time <= allowed) return;
  throw new Problem('unauthenticated', 'The identity provider has not confirmed that you have just signed in.', 'Sign out at the identity provider, and try again. Its ID tokens must have the claim auth_time.', 0, '');
}

/** lockedItem is set after a lock or a sign-out. The provider must then ask for the password, or anybody could unlock them. */
export const lockedItem = 'redflag-locked';

/** takeAnswer removes a code or a provider's answer from the address, and returns to the page at which the sign-in began. */
function takeAnswer(): { answer: URLSearchParams; begun: Partial<Begun> } | undefined {
  const query = new URLSearchParams(window.location.search);
  const inQuery = window.location.pathname === '/' && query.has('state'); // as the code flow answers; other pages filter by state
  const answer = inQuery ? query : new URLSearchParams(window.location.hash.slice(1));
  if (!answer.has('code') && !answer.has('state')) return undefined;
  const begun = JSON.parse(sessionStorage.getItem(item) ?? '{}') as Partial<Begun>;
  sessionStorage.removeItem(item);
  window.history.replaceState(null, '', window.location.origin + (begun.place ?? (inQuery ? '/' : place())));
  return { answer, begun };
}

// This runs when the module loads, so before the router reads the address.
let returned = takeAnswer();

/** watchLinks calls follow when a link is opened in this tab. If only the fragment differs, the browser does not load the page again. */
export function watchLinks(follow: () => void) {
  window.addEventListener('hashchange', () => {
    returned = takeAnswer();
    if (returned !== undefined) follow();
  });
}

/** returnedKey finishes the sign-in that the address of the page carried, if any, and returns the text of its key. */
export async function returnedKey(): Promise<string | undefined> {
  if (returned === undefined) return undefined;
  const { answer, begun } = returned;
  returned = undefined;
  if (!answer.has('state')) return (await ask<{ key: string }>('/local/session', { code: answer.get('code') })).key;
  if (answer.get('state') !== begun.state) throw new Problem('unauthenticated', 'This sign-in did not begin in this tab.', '', 0, '');
  if (answer.has('error')) throw new Problem('unauthenticated', `The identity provider has refused: ${answer.get('error_description') ?? answer.get('error')}`, '', 0, '');
  const token = await tokenOf(answer, begun.exchange);
  if (begun.unlockedAt !== undefined) requireFresh(token, begun.unlockedAt);
  const { id } = await ask<{ id: string }>('/v1/sign-in', { provider: begun.provider, token, public_key: begun.publicKey });
  return `rfk.${begun.cluster}.${id}.${begun.secret}`;
}
