import { Button, Group, Modal, Stack, type ButtonProps } from '@mantine/core';
import { useDisclosure } from '@mantine/hooks';
import { useMutation, useQueryClient } from '@tanstack/react-query';
import { useState, type ReactNode } from 'react';
import { useMay, type Role } from '../auth/session';
import { Command } from './Cli';
import { newRolloutID } from './ids';
import { ProblemNote } from './Settled';

/**
 * ConfirmButton calls onConfirm after a dialog has shown the effects and the user has
 * confirmed them. The dialog stays open until the request succeeds, and shows errors.
 * Operators without the required role do not see the button. onConfirm gets an ID for a
 * new object, which stays the same while the dialog is open: repeating a request after a
 * lost answer creates nothing twice.
 */
export function ConfirmButton({ children, title, body, action, onConfirm, cli, danger = false, needs = 'operator', bounded = false, ready = true, asked = false, onOpen, ...button }: {
  children: ReactNode; title: string; body: ReactNode; action: string; cli?: string; danger?: boolean; needs?: Role; bounded?: boolean;
  /** False while a field in the dialog is not valid. */
  ready?: boolean;
  /** Opens the dialog at once, because a link has asked for it. */
  asked?: boolean;
  onOpen?: () => void;
  onConfirm: (id: string) => Promise<unknown>;
} & Omit<ButtonProps, 'children'>) {
  const [opened, { open, close }] = useDisclosure(asked);
  const client = useQueryClient();
  const may = useMay(needs, bounded);
  const [id, setID] = useState(newRolloutID);
  const run = useMutation({
    mutationFn: () => onConfirm(id),
    onSuccess: () => {
      close();
      return client.invalidateQueries();
    },
  });
  if (!may) return null;
  return (
    <>
      <Button variant="default" {...button} data-changes onClick={() => { run.reset(); setID(newRolloutID()); onOpen?.(); open(); }}>{children}</Button>
      <Modal opened={opened} onClose={close} title={title} size="lg">
        <Stack gap="sm">
          <div>{body}</div>
          {cli !== undefined && <Command>{cli}</Command>}
          {run.isError && <ProblemNote error={run.error} />}
          <Group justify="flex-end" gap="xs">
            <Button variant="default" onClick={close} data-autofocus>Close</Button>
            <Button color={danger ? 'red' : undefined} disabled={!ready} loading={run.isPending} onClick={() => run.mutate()}>{action}</Button>
          </Group>
        </Stack>
      </Modal>
    </>
  );
}
