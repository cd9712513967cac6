import { Checkbox, Stack, Text } from '@mantine/core';
import { useNavigate } from '@tanstack/react-router';
import { useState } from 'react';
import { call } from '../api/client';
import type { Command } from '../api/types';
import { ConfirmButton } from './Confirm';

/** Anyway asks whether a retry may pass a stop or a rollback. Without it, the node refuses such a retry and says why. */
export function Anyway({ checked, set }: { checked: boolean; set: (checked: boolean) => void }) {
  return (
    <Checkbox
      label="Also if the version is stopped" description="Installs it although its rollout is paused, halted or aborted, or it was rolled back."
      checked={checked} onChange={() => set(!checked)}
    />
  );
}

/** Retry retries a command that failed, timed out or was rolled back. */
export function Retry({ command: c, compact = false }: { command: Command; compact?: boolean }) {
  const navigate = useNavigate();
  const [anyway, setAnyway] = useState(false);
  if (!['failed', 'timed_out', 'rolled_back'].includes(c.state) || c.repeated) return null;
  return (
    <ConfirmButton
      bounded size={compact ? 'compact-xs' : undefined} title={`Retry on ${c.agent_id}?`} action="Retry on 1 machine"
      cli={`redflag commands retry ${c.id}${anyway ? ' --anyway' : ''}`} onOpen={() => setAnyway(false)}
      body={(
        <Stack gap="sm">
          <Text size="sm">This affects one machine: {c.agent_id} in {c.region} gets the same command again with its next poll.</Text>
          {c.kind !== 'rollback' && <Anyway checked={anyway} set={setAnyway} />}
        </Stack>
      )}
      onConfirm={async (id) => {
        await call('POST', `/v1/commands/${encodeURIComponent(c.id)}/retry`, { id, ...(anyway && { anyway }) });
        await navigate({ to: '/rollouts/$id', params: { id } });
      }}
    >
      Retry…
    </ConfirmButton>
  );
}
