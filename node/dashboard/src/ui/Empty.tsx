import { Stack, Text } from '@mantine/core';
import type { ReactNode } from 'react';
import { Command } from './Cli';

/** Empty replaces an empty list, and can name the next step. */
export function Empty({ title, children, command }: { title: string; children?: ReactNode; command?: string }) {
  return (
    <Stack gap={6} p="sm" align="flex-start">
      <Text fw={600} size="sm">{title}</Text>
      {children !== undefined && <Text size="sm" c="dimmed" component="div">{children}</Text>}
      {command !== undefined && <Command>{command}</Command>}
    </Stack>
  );
}
