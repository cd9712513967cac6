import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { asProblem } from '../../api/problem';
import { queries } from '../../api/queries';
import type { Selector } from '../../api/types';
import { browserZone, sentence } from '../../ui/format';
import { terms } from '../../ui/Selectors';
import { withZone } from '../../ui/window';
import { needsArtifact, selectorOf, type Draft, type Entered, type ReadWindows } from './draft';

const canaryFirst = { waves: 'ring=canary', soak: '30m' };
const allAtOnce = { waves: '', soak: '' };

/** useWindows has the node read the windows of a field. */
function useWindows(texts: string[]): ReadWindows {
  const { data, error } = useQuery(queries.windows(withZone(texts.join(';'), browserZone)));
  if (data || !error) return { list: data?.map((w) => w.window) };
  const { message, hint } = asProblem(error);
  return { error: [message, hint].filter(Boolean).map(sentence).join(' ') };
}

/** useCanaries asks whether an install has canaries, and other machines that can wait for them. */
function useCanaries(kind: string, selector: Selector) {
  const rings = selector.labels?.ring?.split(',') ?? ['canary'];
  const possible = kind === 'install' && terms(selector).length > 0 && rings.includes('canary');
  const all = useQuery(queries.agentSummary(terms(selector), possible));
  const canaries = useQuery(queries.agentSummary(terms({ ...selector, all: false, labels: { ...selector.labels, ring: 'canary' } }), possible));
  if (!possible) return { lead: false, missing: false, known: true, error: null };
  const n = canaries.data?.agents ?? 0;
  return {
    lead: n > 0 && n < (all.data?.agents ?? 0),
    missing: canaries.data?.agents === 0 && (all.data?.agents ?? 0) > 1,
    known: [all, canaries].every((q) => q.data !== undefined && !q.isPlaceholderData),
    error: all.isError ? null : canaries.error, // the form already says why a selector has no count
  };
}

/** useDraft keeps the form of a new rollout. Until canaries.known, its default waves can be wrong, so it must not be sent. */
export function useDraft(first: Entered, scope: Selector | undefined) {
  const [entered, setEntered] = useState(first);
  const canaries = useCanaries(entered.kind, selectorOf(entered, scope));
  const windows = useWindows(entered.windows);
  const fetchWindows = useWindows(entered.fetchAhead && needsArtifact(entered) ? entered.fetchWindows : []);
  const draft: Draft = { ...(canaries.lead ? canaryFirst : allAtOnce), ...entered, read: { windows, fetchWindows } };
  const set = (change: Partial<Entered>) => setEntered((e) => ({ ...e, ...change }));
  return { draft, set, canaries };
}
