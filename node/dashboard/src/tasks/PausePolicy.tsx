import { Stack, Text, TextInput, type ButtonProps } from '@mantine/core';
import { useState } from 'react';
import { call } from '../api/client';
import type { PolicyStatus } from '../api/types';
import { ConfirmButton } from '../ui/Confirm';
import { flags } from '../ui/Selectors';

/** PausePolicy pauses a policy, or resumes one that is paused. */
export function PausePolicy({ policy: p, ...button }: { policy: PolicyStatus } & ButtonProps) {
  const [reason, setReason] = useState('');
  const path = `/v1/policies/${encodeURIComponent(p.name)}`;
  if (p.pause) {
    return (
      <ConfirmButton
        key="resume" {...button} bounded title={`Resume the policy ${p.name}?`} action="Resume" cli={`redflag policies resume ${p.name}`} onConfirm={() => call('POST', `${path}/resume`)}
        body={<Text size="sm">If a patch day has passed during the pause, the policy makes up for it within an hour, beginning with the canaries.</Text>}
      >
        Resume…
      </ConfirmButton>
    );
  }
  return (
    <ConfirmButton
      key="pause" {...button} bounded title={`Pause the policy ${p.name}?`} action="Pause" cli={`redflag policies pause ${p.name}${flags('reason', [reason.trim() || undefined])}`}
      onConfirm={async () => {
        await call('POST', `${path}/pause`, { reason: reason.trim() });
        setReason('');
      }}
      body={(
        <Stack gap="sm">
          <Text size="sm">The policy approves no updates until you resume it. Rollouts that are under way go on.</Text>
          <TextInput label="Reason" description="For colleagues and auditors" placeholder="Stocktaking until Friday" value={reason} onChange={(e) => setReason(e.currentTarget.value)} />
        </Stack>
      )}
    >
      Pause…
    </ConfirmButton>
  );
}
