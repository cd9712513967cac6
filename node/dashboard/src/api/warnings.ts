// The warnings of the answers that the page shows, such as a node that has not answered.
const byPath = new Map<string, string>();
const listeners = new Set<() => void>();

function changed() {
  for (const listener of listeners) listener();
}

export const warnings = {
  /** note records the warning of the latest answer for a path, or that it has none. */
  note(path: string, text: string | null) {
    const [route = path] = path.split('?');
    if (text === null) byPath.delete(route);
    else byPath.set(route, text);
    changed();
  },
  /** clear forgets the answers of the previous page. */
  clear() {
    byPath.clear();
    changed();
  },
  subscribe: (listener: () => void) => {
    listeners.add(listener);
    return () => void listeners.delete(listener);
  },
  /** text returns each warning once, on a line of its own. */
  text: () => [...new Set(byPath.values())].join('\n'),
};
