import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { asProblem } from '../../api/problem';
import { queries } from '../../api/queries';
import { browserZone, sentence } from '../../ui/format';
import { withZone } from '../../ui/window';
import { needsArtifact, type Draft, type Entered, type ReadWindows } from './draft';

/** useWindows has the node read the windows of a field. */
function useWindows(texts: string[]): ReadWindows {
  const { data, error } = useQuery(queries.windows(withZone(texts.join(';'), browserZone)));
  if (data || !error) return { list: data?.map((w) => w.window) };
  const { message, hint } = asProblem(error);
  return { error: [message, hint].filter(Boolean).map(sentence).join(' ') };
}

/** useDraft keeps the form of a new rollout. */
export function useDraft(first: Entered) {
  const [entered, setEntered] = useState(first);
  const windows = useWindows(entered.windows);
  const fetchWindows = useWindows(entered.fetchAhead && needsArtifact(entered) ? entered.fetchWindows : []);
  const draft: Draft = { ...entered, read: { windows, fetchWindows } };
  const set = (change: Partial<Entered>) => setEntered((e) => ({ ...e, ...change }));
  return { draft, set };
}
