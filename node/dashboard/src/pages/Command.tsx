import { Alert, Group, SimpleGrid, Stack, Text } from '@mantine/core';
import { IconHourglass } from '@tabler/icons-react';
import { useQuery } from '@tanstack/react-query';
import { Link, useParams } from '@tanstack/react-router';
import type { ReactNode } from 'react';
import { call } from '../api/client';
import { queries } from '../api/queries';
import type { Command, ExecutionLog, PatchResult } from '../api/types';
import { Ago } from '../ui/Ago';
import { PartBar } from '../ui/Bar';
import { Card, Facts } from '../ui/Card';
import { CopyCli } from '../ui/Cli';
import { took } from '../ui/CommandTable';
import { ConfirmButton } from '../ui/Confirm';
import { Correlation } from '../ui/Correlation';
import { bytes, exactSpan, fromNodes, isTime, percent, plain, plural, proposal, sentence, words } from '../ui/format';
import { Page } from '../ui/Page';
import { Retry } from '../ui/Retry';
import { rolloutName } from '../ui/RolloutTable';
import { Settled } from '../ui/Settled';
import { Status } from '../ui/Status';
import { Table } from '../ui/Table';
import { CommandStatus, waitOf, WaitText } from '../ui/Wait';

export function CommandPage() {
  const { id } = useParams({ from: '/commands/$id' });
  const command = useQuery(queries.command(id));
  const c = command.data;
  const name = c ? `${rolloutName(c)} on ${c.agent_id}` : id;
  return (
    <Page
      name={name} title={<Group gap="sm">{name}{c && <Text span size="sm"><CommandStatus command={c} /></Text>}</Group>}
      actions={<><CopyCli command={`redflag commands show ${id}`} />{c && !isTime(c.ended_at) && <Cancel command={c} />}{c && <Retry command={c} />}</>}
    >
      <Settled query={command} what="this command">{(got) => <Detail command={got} />}</Settled>
    </Page>
  );
}

function Detail({ command: c }: { command: Command }) {
  const wait = waitOf(c);
  return (
    <Stack gap="md">
      {c.failure && (
        <Card title={<span className="rf-bad">Why it failed: {words(c.failure.class)}</span>} label="Why it failed">
          <pre className="rf-code">{plain(c.failure.message)}</pre>
        </Card>
      )}
      {c.log?.patches && <NotInstalled result={c.log.patches} />}
      {wait && <Alert color="gray" variant="outline" icon={<IconHourglass size={18} />} title="The command is waiting"><Text size="sm"><WaitText wait={wait} /></Text></Alert>}
      {c.cancel_refused !== undefined && <Alert color="yellow" variant="outline" title="The agent could not stop"><Text size="sm">{sentence(c.cancel_refused)}</Text></Alert>}
      <SimpleGrid cols={{ base: 1, md: 2 }} spacing="md">
        <Card title="Timeline"><Timeline command={c} /></Card>
        <Card title="Command">
          <Facts rows={[
            ['Machine', <Link key="a" to="/agents/$id" params={{ id: c.agent_id }} className="rf-link">{c.agent_id}</Link>],
            ['Region', c.region ?? ''],
            ['Rollout', <Link key="r" to="/rollouts/$id" params={{ id: c.rollout_id }} className="rf-link rf-mono">{c.rollout_id}</Link>],
            ['Kind', words(c.kind)],
            ['Artifact', c.artifact === undefined || c.artifact === proposal ? 'none' : `${c.artifact} ${plain(c.version ?? '')}`],
            ...(c.replaced_by ? [['Replaced by', c.replaced_by] as [string, ReactNode]] : []),
            ...(c.late ? [['Late result', `${words(c.late.state)} ${c.late.failure?.message ?? ''}`] as [string, ReactNode]] : []),
            ['Sent', plural(c.attempt ?? 0, 'time')],
            ['Duration', took(c) || 'not finished'],
            ...(c.retry_of ? [['Retry of', <Link key="y" to="/commands/$id" params={{ id: c.retry_of }} className="rf-link rf-mono">{c.retry_of}</Link>] as [string, ReactNode]] : []),
            ...(isTime(c.not_before) && !isTime(c.ended_at) ? [['Next try', <Ago key="n" at={c.not_before} />] as [string, ReactNode]] : []),
            ...(isTime(c.deadline) && !isTime(c.ended_at) ? [['Deadline', <Ago key="d" at={c.deadline} />] as [string, ReactNode]] : []),
            ...(c.archived ? [['Stored', 'in the archive'] as [string, ReactNode]] : []),
            ['Correlation', <Correlation short key="c" id={c.correlation_id} />],
          ]}
          />
        </Card>
      </SimpleGrid>
      {c.log && <ExecutionLogCard log={c.log} />}
      {c.transfer && c.transfer.total > 0 && (
        <Card title="Download">
          <Stack gap={8}>
            <PartBar part={c.transfer.done} whole={c.transfer.total} label="Verified on disk" />
            <Text size="sm">
              {bytes(c.transfer.done)} of {bytes(c.transfer.total)} verified on disk. Received {bytes(c.transfer.from_peers)} from peers
              {' '}({percent(c.transfer.from_peers, c.transfer.from_peers + fromNodes(c.transfer))}) and {bytes(fromNodes(c.transfer))} from nodes;
              {' '}{bytes(c.transfer.from_other_regions)} of that came from other regions. Uploaded {bytes(c.transfer.to_peers)} to peers.
            </Text>
          </Stack>
        </Card>
      )}
    </Stack>
  );
}

/** NotInstalled lists the packages of a patch set that have failed or were kept back. */
function NotInstalled({ result: { failed = [], kept = [], cut } }: { result: PatchResult }) {
  if (failed.length + kept.length === 0) return null;
  return (
    <Card title={cut ? 'Some of the packages that were not installed' : 'Packages that were not installed'} flush>
      <Table
        label="Packages" stack rows={[...failed, ...kept]} rowKey={(p) => `${p.name} ${p.arch} ${p.reason}`}
        columns={[
          { name: 'Package', cell: (p) => <><b>{p.name}</b> {p.version}</> },
          { name: 'State', cell: (p) => <Status state={failed.includes(p) ? 'failed' : 'kept_back'} /> },
          { name: 'Reason', fill: true, cell: (p) => <span className="rf-break">{p.reason}</span> },
        ]}
      />
    </Card>
  );
}

/** ExecutionLogCard shows the steps, exit code and output of a command. */
function ExecutionLogCard({ log }: { log: ExecutionLog }) {
  return (
    <Card title="Execution log" actions={log.exit_code !== undefined && <Text size="xs">exit code <b>{log.exit_code}</b></Text>}>
      <Stack gap="sm">
        {log.steps && <Text size="sm">{log.steps.map((s) => `${words(s.name)} ${exactSpan(s.millis)}`).join(' → ')}</Text>}
        {log.ended_services && <Text size="sm">Ended by the reboot, because not enabled: {log.ended_services.join(', ')}</Text>}
        {log.stdout && <div><Text size="xs" c="dimmed">Standard output{log.cut ? ', truncated at the start' : ''}</Text><pre className="rf-code">{log.stdout}</pre></div>}
        {log.stderr && <div><Text size="xs" c="dimmed">Standard error{log.cut ? ', truncated at the start' : ''}</Text><pre className="rf-code">{log.stderr}</pre></div>}
      </Stack>
    </Card>
  );
}

function Timeline({ command: c }: { command: Command }) {
  const steps: [string, string, string | undefined][] = [
    ['pending', 'created', c.created_at], ['leased', 'sent', c.leased_at], [waitOf(c) ? 'waiting' : 'running', 'started', c.started_at], [c.state, words(c.state), c.ended_at],
  ];
  if (isTime(c.cancel_at)) steps.splice(3, 0, ['cancel_requested', 'cancel requested', c.cancel_at]);
  const taken = steps.filter((s): s is [string, string, string] => isTime(s[2]));
  return (
    <ol className="rf-timeline">
      {taken.map(([state, label, at], i) => {
        const before = taken[i - 1]?.[2];
        return (
          <li key={label}>
            <Status state={state} label="" />
            <Text size="sm">{label} <Ago at={at} /></Text>
            <Text size="xs" c="dimmed">{before ? `+${exactSpan(new Date(at).getTime() - new Date(before).getTime())}` : ''}</Text>
          </li>
        );
      })}
    </ol>
  );
}

function Cancel({ command: c }: { command: Command }) {
  return (
    <ConfirmButton
      bounded title={`Cancel this command of ${c.agent_id}?`} action="Cancel on 1 machine" danger cli={`redflag commands cancel ${c.id}`}
      onConfirm={() => call('POST', `/v1/commands/${encodeURIComponent(c.id)}/cancel`)}
      body={<Text size="sm">{c.state === 'pending' ? `${c.agent_id} has not received it yet: it is cancelled at once.` : `${c.agent_id} has received it: the agent is requested to stop, and reports whether it could.`}</Text>}
    >
      Cancel…
    </ConfirmButton>
  );
}
