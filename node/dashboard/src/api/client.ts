import { notifications } from '@mantine/notifications';
import { session } from '../auth/session';
import { sentence } from '../ui/format';
import { Problem, problemOf } from './problem';
import { warnings } from './warnings';

const patience = 20_000; // ms, for one request
const signing = 120_000; // ms, to open the signing keys and publish

export const get = <T>(path: string, signal?: AbortSignal) => call<T>('GET', path, undefined, signal);

/** call is send for an answer in JSON. */
export const call = async <T>(...request: Parameters<typeof send>) => JSON.parse(await send(...request) || '{}') as T;

/** send is exchange for a caller that has no place for warnings. */
export async function send(...request: Parameters<typeof exchange>): Promise<string> {
  const [method, path] = request;
  const { answer, warning } = await exchange(...request);
  if (method === 'GET') warnings.note(path, warning);
  else if (warning) notifications.show({ color: 'yellow', title: 'Done, with a warning', message: sentence(warning), autoClose: false });
  return answer;
}

/** exchange sends a request to the node that served this page. With a key, repeating the request is safe. */
export async function exchange(method: string, path: string, body?: unknown, signal?: AbortSignal, key?: string): Promise<{ answer: string; warning: string | null }> {
  const text = body === undefined ? undefined : JSON.stringify(body);
  const headers = new Headers(await session.authorize(method, path, text));
  if (key !== undefined) headers.set('Idempotency-Key', key);
  if (body !== undefined) headers.set('Content-Type', 'application/json');
  let res: Response;
  try {
    res = await fetch(path, {
      method, headers, cache: 'no-store',
      body: text,
      signal: AbortSignal.any([AbortSignal.timeout(path.endsWith('/sign') ? signing : patience), ...(signal ? [signal] : [])]),
    });
  } catch (err) {
    if (signal?.aborted) throw err;
    const change = method !== 'GET';
    throw new Problem(
      change ? 'indeterminate' : 'unavailable',
      change ? 'The answer was lost: the change may have taken effect.' : 'The node does not answer.',
      change ? 'Check the state before you repeat it.' : `Is the node at ${window.location.host} running?`,
      0, '',
    );
  }
  const correlation = res.headers.get('traceparent')?.split('-')[1] ?? '';
  const answer = await res.text();
  if (!res.ok) {
    const problem = problemOf(res.status, answer, correlation);
    if (problem.status === 401) session.refused(problem);
    throw problem;
  }
  return { answer, warning: res.headers.get('Redflag-Warning') };
}
