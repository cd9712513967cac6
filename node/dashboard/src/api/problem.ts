/** Problem is an error from the node or the network. */
export class Problem extends Error {
  constructor(
    readonly code: string,
    message: string,
    readonly hint: string,
    readonly status: number,
    readonly correlation: string,
    readonly reason = '',
  ) {
    super(message);
    this.name = 'Problem';
  }
}

export function asProblem(err: unknown): Problem {
  if (err instanceof Problem) return err;
  const message = err instanceof Error ? err.message : String(err);
  return new Problem('internal', message, 'reload the page', 0, '');
}

/** problemOf parses an error response. */
export function problemOf(status: number, text: string, correlation: string): Problem {
  let body: Record<string, unknown> = {};
  try {
    body = JSON.parse(text) as Record<string, unknown>;
  } catch {
    // The response is from a proxy rather than the node.
  }
  const str = (...keys: string[]) => {
    for (const k of keys) if (typeof body[k] === 'string' && body[k] !== '') return body[k];
    return '';
  };
  return new Problem(
    str('code') || 'unavailable',
    str('message', 'detail', 'title') || `The node answered with status ${status}.`,
    str('hint'), status, correlation, str('reason'),
  );
}
