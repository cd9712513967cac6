import { Button, Checkbox, CopyButton, Group, Stack, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { lineFor } from '../api/enrolment';
import type { CreatedToken } from '../api/types';
import { Command } from '../ui/Cli';
import { sentence } from '../ui/format';
import { Settled } from '../ui/Settled';

/** consents are the flags of "redflag agent enrol" that the form offers; the others need the first. Only the command can carry them, because no node may grant them. */
const consents = [
  { flag: '--system', label: 'May install patches, packages and scripts' },
  { flag: '--allow-reboot', label: 'May reboot' },
  { flag: '--no-auto-updates', label: 'Switches off its own automatic updates' },
];

export const usualConsents = ['--system', '--allow-reboot'];

/** Consents chooses what RedFlag may do on a new machine. */
export function Consents({ label, flags, set }: { label: string; flags: string[]; set: (flags: string[]) => void }) {
  return (
    <Checkbox.Group label={label} value={flags} onChange={(to) => set(to.includes('--system') ? to : [])}>
      <Stack gap="xs" mt={6}>{consents.map((c) => <Checkbox key={c.flag} value={c.flag} label={c.label} disabled={c.flag !== '--system' && flags.length === 0} />)}</Stack>
    </Checkbox.Group>
  );
}

/** withFlags adds flags to an enrolment command. */
const withFlags = (line: string, flags: string[]) => line.replace(' --node ', ` ${[...flags, '--node'].join(' ')} `);

/** EnrolmentLine shows the command for a new token, and what it checks. */
export function EnrolmentLine({ created, flags }: { created: CreatedToken; flags: string[] }) {
  const line = useQuery({ ...lineFor(created), enabled: Boolean(created.root_hash) });
  if (!created.root_hash) return <Text size="sm">Machines can enrol only after <span className="rf-mono">redflag keys init</span>, which prints an enrolment command for them.</Text>;
  return (
    <Settled query={line} what="the command">
      {({ command, architectures, warnings = [] }) => (
        <Stack gap="sm">
          {warnings.map((text) => <Text key={text} size="sm" className="rf-warn">{sentence(text)}</Text>)}
          <Group justify="space-between" gap="xs">
            <Text size="sm" fw={600}>Paste this on {created.token.seats === 1 ? 'the' : 'each'} machine, as root or after sudo:</Text>
            <CopyButton value={withFlags(command, flags)}>{({ copied, copy }) => <Button onClick={copy}>{copied ? 'Copied' : 'Copy the command'}</Button>}</CopyButton>
          </Group>
          <Command>{withFlags(command, flags)}</Command>
          {architectures && (
            <Text size="sm">
              A machine without the package checks the program against the SHA-256 of your own copy, which is for {architectures}. Other architectures trust the node.
              After an upgrade of the nodes, get a new command.
            </Text>
          )}
        </Stack>
      )}
    </Settled>
  );
}
