import { Group } from '@mantine/core';
import type { Selector } from '../api/types';
import { plural, shellQuote } from './format';

/** terms renders a selector as the command line reads it. */
export function terms(s: Selector): string[] {
  const out: string[] = [];
  if (s.all) out.push('all');
  if (s.regions?.length) out.push(`region:${s.regions.join(',')}`);
  for (const [k, v] of Object.entries(s.labels ?? {}).toSorted()) out.push(`label:${k}=${v}`);
  if (s.agents?.length) out.push(`agent:${s.agents.join(',')}`);
  return out;
}

/** parseTerms parses "region:eu label:role=kiosk". A word without a prefix is the ID of an agent. "region=eu" has two readings, which the node explains. */
export function parseTerms(text: string): string[] {
  return text.split(/,?\s+|,$|,(?=[^,\s]*[:=])/).filter((t) => t !== '').map((t) => (t === 'all' || /:|^(region|agent)=/.test(t) ? t : t.includes('=') ? `label:${t}` : `agent:${t}`));
}

/** isTerm reports whether a word of a filter is a term of a selector, and not a part of a name. */
export const isTerm = (word: string) => /[:=]/.test(word);

/** parseSelector is the inverse of terms. Several values of one label are alternatives, and other terms narrow "all". */
export function parseSelector(list: string[]): Selector {
  const s: Selector = {};
  for (const term of list) {
    const [, kind, value = ''] = /^(\w+):(.*)$/.exec(term) ?? [];
    if (kind === 'region') s.regions = [...s.regions ?? [], ...value.split(',')];
    if (kind === 'agent') s.agents = [...s.agents ?? [], ...value.split(',')];
    if (kind !== 'label') continue;
    for (const label of value.split(/,(?=[^,]*=)/)) {
      const [key = '', values] = label.split('=');
      s.labels = { ...s.labels, [key]: [s.labels?.[key], values].filter(Boolean).join(',') };
    }
  }
  return list.length > 0 && list.every((t) => t === 'all') ? { all: true } : s;
}

/** isReadable reports whether parseSelector understands all terms. It drops the others, which would select more machines. */
export const isReadable = (list: string[]) => list.length > 0 && list.every((t) => /^(all$|region:.|agent:.|label:[^=]+=.)/.test(t));

/** withinScope adds what a selector leaves open from the scope of an operator. */
export const withinScope = (s: Selector, scope: Selector | undefined): Selector =>
  (scope === undefined ? s : { ...scope, ...s, all: scope.all, labels: { ...scope.labels, ...s.labels } });

/** flags renders a flag of the command line once for each value that is set. */
export const flags = (name: string, values: (string | undefined)[]) => values.map((v) => (v === undefined ? '' : ` --${name} ${shellQuote(v)}`)).join('');

/** Target shows a selector. */
export function Target({ selector }: { selector: Selector }) {
  return <span className="rf-mono rf-break">{terms(selector).join(' ')}</span>;
}

/** longestReach is the number of characters of a selector that fit into a column. */
const longestReach = 28;

/** Reach shows a selector in a column of a table. A long one is named by its kind. */
export function Reach({ selector }: { selector: Selector }) {
  const text = terms(selector).join(' ');
  if (text.length <= longestReach) return <span className="rf-mono">{text}</span>;
  return <span title={text}>{selector.agents ? plural(selector.agents.length, 'named machine') : 'a selection'}</span>;
}

export function Labels({ labels }: { labels: Record<string, string> | undefined }) {
  const entries = Object.entries(labels ?? {}).toSorted();
  if (entries.length === 0) return <span className="rf-calm">none</span>;
  return (
    <Group gap={4}>
      {entries.map(([k, v]) => <span key={k} className="rf-label">{k}={v}</span>)}
    </Group>
  );
}
