import { Button } from '@mantine/core';
import { notifications } from '@mantine/notifications';
import { useMutation } from '@tanstack/react-query';
import { useNavigate } from '@tanstack/react-router';
import { fetchAll } from '../../api/queries';
import type { PatchAgent } from '../../api/types';
import { useMay } from '../../auth/session';
import { count, sentence } from '../../ui/format';

/** most is the number of machines that one form gets. Their names are part of its address. */
const most = 300;

export const shouldRestart = (a: PatchAgent) => a.reboot !== undefined || a.caveat?.cause === 'restart_needed';

/** Restart opens the form of a new rollout that reboots those of the selected machines that should restart. */
export function Restart({ select }: { select: string[] }) {
  const navigate = useNavigate();
  const open = useMutation({
    mutationFn: async () => {
      const ids = (await fetchAll<PatchAgent>('/v1/patches/agents', { select })).filter(shouldRestart).map((a) => a.agent);
      if (ids.length > most) notifications.show({ message: `These are the first ${most} of ${count(ids.length)} machines. Come back for the others.`, autoClose: false });
      await navigate({ to: '/rollouts/new', search: { kind: 'reboot', select: ids.length > 0 ? `agent:${ids.slice(0, most).join(',')}` : undefined } });
    },
    onError: (err) => notifications.show({ color: 'red', title: 'The machines were not listed', message: sentence(err.message), autoClose: false }),
  });
  return useMay('operator', true) && <Button variant="default" size="compact-xs" data-changes loading={open.isPending} onClick={() => open.mutate()}>Reboot…</Button>;
}
