import { Problem } from '../api/problem';

/** Credential authorizes requests of one operator. */
export interface Credential {
  operator: string;
  cluster: string;
  /** Signs requests. Scripts cannot read it, and it never leaves the browser. */
  key?: CryptoKey;
  /** An API token of a version without keys, sent with each request. */
  token?: string;
}

export const encode = (text: string) => new TextEncoder().encode(text);
export const hex = (bytes: ArrayBuffer) => Array.from(new Uint8Array(bytes), (b) => b.toString(16).padStart(2, '0')).join('');
const base64url = (bytes: ArrayBuffer) =>
  btoa(String.fromCharCode(...new Uint8Array(bytes))).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');

/** What precedes the 32 bytes of an Ed25519 key in PKCS #8 (RFC 8410). */
const pkcs8 = [0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20];

/** importKey derives the key from its secret, as api.OperatorKey does. */
export async function importKey(secret: string, extractable = false): Promise<CryptoKey> {
  if (!window.isSecureContext) {
    throw new Problem('invalid_argument', 'The browser does not sign requests on this address.', 'Open the page by HTTPS, or on the node itself by http://127.0.0.1.', 0, '');
  }
  const seed = await crypto.subtle.digest('SHA-256', encode(`redflag operator key\n${secret}`));
  try {
    return await crypto.subtle.importKey('pkcs8', new Uint8Array([...pkcs8, ...new Uint8Array(seed)]), 'Ed25519', extractable, ['sign']);
  } catch {
    throw new Problem('invalid_argument', 'This browser does not know Ed25519 signatures.', 'Update it: Chrome 137, Firefox 129 and Safari 17 know them.', 0, '');
  }
}

/** authorization returns the header that proves who sends a request. */
export async function authorization(by: Credential, method: string, path: string, body = ''): Promise<string> {
  if (!by.key) return `Bearer ${by.token}`;
  const url = new URL(path, window.location.origin);
  const digest = hex(await crypto.subtle.digest('SHA-256', encode(body)));
  const time = Math.floor(Date.now() / 1000);
  const id = crypto.randomUUID();
  const message = ['redflag request', by.cluster, by.operator, time, id, method, url.pathname + url.search, digest].join('\n');
  const signature = await crypto.subtle.sign('Ed25519', by.key, encode(message));
  return `Redflag ${by.operator} ${time} ${id} ${digest} ${base64url(signature)}`;
}

const alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567';

/** newKey creates a key for an operator, as api.NewOperatorKey does. It returns the text for a credential file, and the public half in base64. */
export async function newKey(cluster: string, operator: string): Promise<{ text: string; secret: string; publicKey: string }> {
  const secret = Array.from(crypto.getRandomValues(new Uint8Array(26)), (b) => alphabet[b % 32]).join('');
  const { x = '' } = await crypto.subtle.exportKey('jwk', await importKey(secret, true));
  return { text: `rfk.${cluster}.${operator}.${secret}`, secret, publicKey: `${x.replaceAll('-', '+').replaceAll('_', '/')}=` };
}

/** parseKey returns the parts of a key or an API token; an operator's name may contain dots. */
export function parseKey(text: string): { cluster: string; operator: string; secret: string } | undefined {
  const parts = text.split('.');
  const cluster = parts[0] === 'rfk' ? parts.splice(1, 1)[0] ?? '' : '';
  if ((parts[0] !== 'rfk' && parts[0] !== 'rfo') || parts.length < 3) return undefined;
  return { cluster, operator: parts.slice(1, -1).join('.'), secret: parts.at(-1) ?? '' };
}

const database = () => new Promise<IDBDatabase>((resolve, reject) => {
  const open = indexedDB.open('redflag', 1);
  open.addEventListener('upgradeneeded', () => { open.result.createObjectStore('credentials'); });
  open.addEventListener('success', () => resolve(open.result));
  open.addEventListener('error', () => reject(open.error));
});

async function stored<T>(mode: IDBTransactionMode, run: (s: IDBObjectStore) => IDBRequest<T>): Promise<T> {
  const db = await database();
  return new Promise<T>((resolve, reject) => {
    const request = run(db.transaction('credentials', mode).objectStore('credentials'));
    request.addEventListener('success', () => resolve(request.result));
    request.addEventListener('error', () => reject(request.error));
  }).finally(() => db.close());
}

const lifetime = 12 * 3600_000; // ms

/** saved keeps a credential with a key for 12 hours, for reloads and other tabs. */
export const saved = {
  async load(): Promise<Credential | undefined> {
    const found = await stored('readonly', (s) => s.get('current') as IDBRequest<{ credential: Credential; until: number } | undefined>);
    return found && Date.now() < found.until ? found.credential : undefined;
  },
  save: (credential: Credential) => stored('readwrite', (s) => s.put({ credential, until: Date.now() + lifetime }, 'current')),
  forget: () => stored('readwrite', (s) => s.delete('current')),
};
