import { Stack, Text } from '@mantine/core';
import { Link } from '@tanstack/react-router';
import type { Agent, Command, Transfer } from '../../api/types';
import { PartBar } from '../../ui/Bar';
import { Card } from '../../ui/Card';
import { bytes, fromNodes } from '../../ui/format';
import { rolloutName } from '../../ui/RolloutTable';
import { CommandStatus, waitOf, WaitText } from '../../ui/Wait';

/** Unfinished lists what a machine does and what it waits for. */
export function Unfinished({ agent }: { agent: Agent }) {
  const commands = agent.commands ?? [];
  return commands.length > 0 && (
    <Card title="Unfinished commands">
      <Stack gap="sm">
        {commands.map((c) => <Row key={c.id} command={c} transfer={agent.presence?.progress?.find((p) => p.command_id === c.id)?.transfer} />)}
      </Stack>
    </Card>
  );
}

function Row({ command: c, transfer: t }: { command: Command; transfer: Transfer | undefined }) {
  const wait = waitOf(c);
  return (
    <Stack gap={4}>
      <Text size="sm">
        <Link to="/commands/$id" params={{ id: c.id }} className="rf-link"><b>{rolloutName(c)}</b></Link> <CommandStatus command={c} />
        {wait && <>: <WaitText wait={wait} /></>}
      </Text>
      {t && t.total > 0 && (
        <>
          <Text size="xs" c="dimmed">{bytes(t.done)} of {bytes(t.total)}; {bytes(t.from_peers)} from peers, {bytes(fromNodes(t))} from nodes</Text>
          <PartBar part={t.done} whole={t.total} label="Verified on disk" />
        </>
      )}
    </Stack>
  );
}
