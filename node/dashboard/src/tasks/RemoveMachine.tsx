import { Stack, Text, TextInput } from '@mantine/core';
import { useNavigate } from '@tanstack/react-router';
import { useState } from 'react';
import { call } from '../api/client';
import { ConfirmButton } from '../ui/Confirm';
import { shellQuote } from '../ui/format';
import { flags } from '../ui/Selectors';
import { MachineField } from './MachinesField';

/** RemoveMachine revokes a machine. Without an ID its form asks which. */
export function RemoveMachine({ id: given }: { id?: string }) {
  const navigate = useNavigate();
  const [typed, setTyped] = useState('');
  const [reason, setReason] = useState('');
  const id = given ?? typed;
  return (
    <ConfirmButton
      bounded needs="admin" danger title={given ? `Remove ${given} from the fleet?` : 'Remove a machine'} action={`Remove ${id}`.trim()} ready={id !== ''}
      cli={`redflag agents revoke ${shellQuote(id || 'MACHINE')}${flags('reason', [reason.trim() || undefined])}`}
      onConfirm={async () => {
        await call('POST', `/v1/agents/${encodeURIComponent(id)}/revoke`, { reason: reason.trim() });
        await navigate({ to: '/agents/$id', params: { id } });
      }}
      body={(
        <Stack gap="sm">
          {given === undefined && <MachineField value={typed} set={setTyped} />}
          <Text size="sm">The machine is revoked: the nodes refuse it at once, and it gets no more updates. Nothing on it is deleted, and its history stays. It can only come back by enrolling again.</Text>
          <TextInput label="Reason" description="For the audit log" placeholder="The shop has closed" value={reason} onChange={(e) => setReason(e.currentTarget.value)} />
        </Stack>
      )}
    >
      Remove…
    </ConfirmButton>
  );
}
