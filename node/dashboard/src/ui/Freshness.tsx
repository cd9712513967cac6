import { Alert, Text } from '@mantine/core';
import { IconAlertTriangle, IconCloudOff } from '@tabler/icons-react';
import { useQueryClient, type QueryCache } from '@tanstack/react-query';
import { useCallback, useEffect, useSyncExternalStore } from 'react';
import { asProblem } from '../api/problem';
import { warnings } from '../api/warnings';
import { Ago } from './Ago';
import { useNow, usePaused } from './clock';
import { span } from './format';
import { NextStep } from './Prose';

interface Age { oldest: number; problem: string }

/** ageOf returns the time of the oldest answer on the page, and the error that prevents newer ones. */
function ageOf(cache: QueryCache): string {
  const active = cache.getAll().filter((q) => q.isActive() && q.state.data !== undefined && q.meta?.still !== true);
  const failing = active.find((q) => q.state.status === 'error' || q.state.fetchFailureCount > 0);
  const oldest = active.length === 0 ? 0 : Math.min(...active.map((q) => q.state.dataUpdatedAt));
  const problem = failing ? asProblem(failing.state.error ?? failing.state.fetchFailureReason).message : '';
  return JSON.stringify({ oldest, problem } satisfies Age);
}

function useAge(): Age {
  const cache = useQueryClient().getQueryCache();
  const subscribe = useCallback((l: () => void) => cache.subscribe(l), [cache]);
  return JSON.parse(useSyncExternalStore(subscribe, () => ageOf(cache))) as Age;
}

/** Freshness shows the age of the data on the page. */
export function Freshness() {
  const { oldest } = useAge();
  const now = useNow();
  const paused = usePaused();
  if (oldest === 0) return null;
  return (
    <Text size="xs" c="dimmed" className="rf-nowrap" visibleFrom="xs" data-freshness>
      {paused ? 'paused, ' : 'updated '}{now - oldest < 1000 ? 'now' : `${span(now - oldest)} ago`}
    </Text>
  );
}

/** StaleBanner warns that the data on the page is old. */
export function StaleBanner() {
  const { oldest, problem } = useAge();
  const now = useNow();
  if (problem === '' || now - oldest < 12_000) return null;
  return (
    <Alert color="yellow" variant="outline" mb="md" icon={<IconCloudOff size={18} />} title="This page is out of date" role="alert">
      <Text size="sm">Last update: <Ago at={oldest} />. {problem} The page keeps retrying.</Text>
    </Alert>
  );
}

/** IncompleteBanner shows the warnings that came with the data of a page. Each page needs a new one. */
export function IncompleteBanner() {
  const text = useSyncExternalStore(warnings.subscribe, warnings.text);
  useEffect(() => () => warnings.clear(), []);
  if (text === '') return null;
  return (
    <Alert color="yellow" variant="outline" mb="md" icon={<IconAlertTriangle size={18} />} title="This page may be incomplete" role="alert">
      {text.split('\n').map((line) => <NextStep key={line} advice={line} />)}
    </Alert>
  );
}
