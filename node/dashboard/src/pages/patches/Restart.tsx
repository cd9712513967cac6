import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { fetchAll } from '../../api/queries';
import type { PatchAgent } from '../../api/types';
import { Reboot } from '../../tasks/Reboot';

export const shouldRestart = (a: PatchAgent) => a.reboot !== undefined || a.caveat?.cause === 'restart_needed';

/** Restart reboots those of the selected machines that should restart. It lists them anew each time that its dialog opens. */
export function Restart({ select }: { select: string[] }) {
  const [opened, setOpened] = useState(0);
  const listed = useQuery({
    queryKey: ['should-restart', select, opened],
    queryFn: ({ signal }) => fetchAll<PatchAgent>('/v1/patches/agents', { select }, signal),
    enabled: opened > 0, staleTime: 'static', gcTime: 0, meta: { still: true },
  });
  const machines = listed.data?.filter(shouldRestart).map((a) => a.agent) ?? [];
  return <Reboot machines={machines} problem={listed.error} size="compact-xs" onOpen={() => setOpened(opened + 1)} />;
}
