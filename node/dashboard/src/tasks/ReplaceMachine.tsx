import { Button, Group, Modal, Stack, Text } from '@mantine/core';
import { useDisclosure } from '@mantine/hooks';
import { useMutation } from '@tanstack/react-query';
import { useState } from 'react';
import { call } from '../api/client';
import type { CreatedToken } from '../api/types';
import { useMay } from '../auth/session';
import { ProblemNote } from '../ui/Settled';
import { Consents, EnrolmentLine, usualConsents } from './Enrolment';
import { MachineField } from './MachinesField';

/** ReplaceMachine gives the command with which a new machine takes the place of another. Without an ID its form asks which. */
export function ReplaceMachine({ id: given }: { id?: string }) {
  const [opened, { open, close }] = useDisclosure(false);
  const [typed, setTyped] = useState('');
  const [flags, setFlags] = useState(usualConsents);
  const [key, setKey] = useState('');
  const id = given ?? typed;
  const create = useMutation({ mutationFn: () => call<CreatedToken>('POST', '/v1/tokens', { kind: 'agent', seats: 1, ttl: '168h', replaces: id }, undefined, `${key}-${id}`.slice(0, 64)) });
  if (!useMay('admin', true)) return null;
  return (
    <>
      <Button variant="default" data-changes onClick={() => { create.reset(); setKey(crypto.randomUUID().slice(-12)); open(); }}>Replace…</Button>
      <Modal opened={opened} onClose={close} closeOnClickOutside={!create.data} title={given ? `Replace ${given}` : 'Replace a machine'} size="lg">
        {create.data ? (
          <Stack gap="sm">
            <Text size="sm">This command is for the new machine, works once within 7 days, and is shown only now. Treat it like a password. The old {id} works until the new one has enrolled.</Text>
            <EnrolmentLine created={create.data} flags={flags} />
            <Group justify="flex-end"><Button onClick={close}>Done</Button></Group>
          </Stack>
        ) : (
          <Stack component="form" gap="sm" onSubmit={(e) => { e.preventDefault(); create.mutate(); }}>
            {given === undefined && <MachineField value={typed} set={setTyped} />}
            <Text size="sm">The new machine gets the name, the labels, the settings and the software of the old one, which is then revoked.</Text>
            <Consents label="The new machine" flags={flags} set={setFlags} />
            {create.isError && <ProblemNote error={create.error} />}
            <Group justify="flex-end" gap="xs">
              <Button variant="default" onClick={close}>Cancel</Button>
              <Button type="submit" disabled={id === ''} loading={create.isPending}>Show the command</Button>
            </Group>
          </Stack>
        )}
      </Modal>
    </>
  );
}
