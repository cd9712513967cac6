import { Button, Group, SimpleGrid, Stack, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link, useNavigate, useParams } from '@tanstack/react-router';
import type { ReactNode } from 'react';
import { call } from '../api/client';
import { queries } from '../api/queries';
import type { Agent, Condition, Desired, Installed } from '../api/types';
import { Reboot } from '../tasks/Reboot';
import { RemoveMachine } from '../tasks/RemoveMachine';
import { ReplaceMachine } from '../tasks/ReplaceMachine';
import { agentState } from '../ui/agents';
import { Ago } from '../ui/Ago';
import { PartBar } from '../ui/Bar';
import { WillBlock } from '../ui/Blocks';
import { Card, Facts } from '../ui/Card';
import { CopyCli, CopyIcon } from '../ui/Cli';
import { CommandTable } from '../ui/CommandTable';
import { ConditionStatus } from '../ui/Condition';
import { ConfirmButton } from '../ui/Confirm';
import { Empty } from '../ui/Empty';
import { bytes, compactSizes, isTime, shortID, versionName } from '../ui/format';
import { IfSeesAll } from '../ui/IfSeesAll';
import { Page } from '../ui/Page';
import { NextStep, Prose } from '../ui/Prose';
import { Ready } from '../ui/Readiness';
import { RollOut } from '../ui/RollOut';
import { assigns } from '../ui/RolloutTable';
import { Missing, ScanButton } from '../ui/Scan';
import { Labels } from '../ui/Selectors';
import { ProblemNote, Settled } from '../ui/Settled';
import { Status } from '../ui/Status';
import { Table } from '../ui/Table';
import { WaitText } from '../ui/Wait';
import { Label } from './agents/Actions';
import { Changes } from './agents/Changes';
import { Unfinished } from './agents/Unfinished';
import { LogTable } from './Logs';
import { effective, zoned } from './settings/layers';
import { WindowsButton } from './settings/Windows';

export function AgentPage() {
  const { id } = useParams({ from: '/agents/$id' });
  const agent = useQuery(queries.agent(id));
  const commands = useQuery(queries.commands({ agent: id, reads: 'false', limit: 50 }));
  if (agent.data === undefined && agent.isError) return <Page title={id} name={id}><ProblemNote error={agent.error} /></Page>;
  return (
    <Page title={id} name={id} actions={<AgentActions id={id} revoked={agent.data?.revoked_at !== undefined} />}>
      {agent.data?.condition && <ConditionCard of={agent.data.condition} />}
      {agent.data && <Unfinished agent={agent.data} />}
      <Settled query={agent} what="this machine">
        {(a) => (
          <SimpleGrid cols={{ base: 1, md: 2 }} spacing="md">
            <Identity agent={a} />
            <Card title="Installed" flush>
              {(a.presence?.installed ?? []).length === 0
                ? <Empty title="No artifacts are installed yet" />
                : <InstalledTable agent={a} />}
            </Card>
          </SimpleGrid>
        )}
      </Settled>
      {agent.data && <Scan agent={agent.data} />}
      <Differing id={id} />
      {agent.data && <Changes id={id} />}
      {agent.data && <Card title="Readiness at the last poll"><ReadinessFacts agent={agent.data} /></Card>}
      <Card title="Commands" flush actions={<Link to="/commands" search={{ agent: id, reads: 'true' }} className="rf-link"><Text size="xs">All, with scans and dry runs</Text></Link>}>
        <Settled query={commands} what="commands">
          {(page) => (page.items.length === 0
            ? <Empty title="RedFlag has not changed this machine yet" />
            : <CommandTable label={`Commands of ${id}`} commands={page.items} without={['Machine', 'Region']} retry />)}
        </Settled>
      </Card>
      <AgentSettings id={id} />
      <LatestLogs id={id} />
    </Page>
  );
}

function ConditionCard({ of: c }: { of: Condition }) {
  const rows: [string, ReactNode][] = [['Now', <ConditionStatus key="c" of={c} />], ['Cause', <Prose key="w" text={c.cause} />]];
  if (c.since) rows.push(['Since', <Ago key="s" at={c.since} />]);
  if (c.next) rows.push(['Next step', <NextStep key="n" advice={c.next} />]);
  return <Card title="Condition"><Facts rows={rows} /></Card>;
}

/** Differing lists the assigned versions that the agent does not have, and why. */
function Differing({ id }: { id: string }) {
  const desired = useQuery(queries.desiredOf(id));
  const rows = (desired.data ?? []).filter((d: Desired) => !d.exempt && (d.damaged || d.installed !== d.version));
  if (rows.length === 0) return null;
  return (
    <Card title="Does not have its assigned version" flush>
      <Table
        label="Missing versions" rows={rows} rowKey={(d) => `${d.artifact} ${d.rollout}`}
        columns={[
          { name: 'Assigned', cell: (d) => <b>{d.artifact} {versionName(d.artifact, d.version)}</b> },
          { name: 'Installed', cell: (d) => (d.damaged ? `${versionName(d.artifact, d.installed)}, incomplete` : versionName(d.artifact, d.installed) || <span className="rf-calm">nothing</span>) },
          { name: 'By', cell: (d) => <Link to="/rollouts/$id" params={{ id: d.rollout }} className="rf-link">{shortID(d.rollout)}</Link> },
          { name: 'Since', cell: (d) => <Ago at={d.differs_since} /> },
          { name: 'Why', fill: true, cell: (d) => <WaitText wait={d.wait ?? { reason: d.due ? 'it gets a command with its next poll' : d.reason ?? '' }} /> },
        ]}
      />
    </Card>
  );
}

function stopUpdater(name: string): string {
  if (name === 'snapd') return 'run snap refresh --hold, and update the snaps by hand, because RedFlag does not';
  return 'repeat the enrolment command with --no-auto-updates';
}

/** Scan shows what the last scan of the machine has found. */
function Scan({ agent }: { agent: Agent }) {
  const i = agent.inventory;
  if (i === undefined) return null;
  return (
    <Card title="Operating system" actions={<Link to="/patches" search={{ tab: 'installed', select: `agent:${agent.id}` }} className="rf-link"><Text size="xs">Installed packages</Text></Link>}>
      <Facts rows={[
        ['System', `${i.os.name ?? 'unknown'}${i.os.kernel === undefined ? '' : `, kernel ${i.os.kernel}`}`],
        ['Updates', <span key="u"><Missing agent={agent} />{i.problem && `: ${i.problem}`}</span>],
        ...(i.source_status ? [['Repositories', i.source_status.map((s) => <div key={s.name} className="rf-break">{s.name}: {s.error ? <span className="rf-bad">{s.error}</span> : 'refreshed'}</div>)] as [string, ReactNode]] : []),
        ...(i.reboot ? [['Should reboot', i.reboot] as [string, ReactNode]] : []),
        ...(i.services?.length ? [['Services with replaced code', i.services.join(', ')] as [string, ReactNode]] : []),
        ...(i.self_upgrades ? [['Updates by itself', i.self_upgrades.split(', ').map((name) => <div key={name}>{name}, without approval. To stop that, on the machine {stopUpdater(name)}.</div>)] as [string, ReactNode]] : []),
        ...(i.services_unknown ? [['Not examined', 'whether services run replaced code; that takes an agent with --system'] as [string, ReactNode]] : []),
        [i.problem ? 'Last good scan' : 'Scanned', <><Ago at={i.at} />{isTime(i.at) && isTime(i.refreshed) && <>, with package lists from <Ago at={i.refreshed} /></>}</>],
      ]}
      />
    </Card>
  );
}

function AgentActions({ id, revoked }: { id: string; revoked: boolean }) {
  if (revoked) return <><CopyCli command={`redflag agents show ${id}`} /><ReplaceMachine id={id} /></>;
  return (
    <>
      <CopyCli command={`redflag agents show ${id}`} />
      <Button variant="default" component={Link} to={`/logs?agent=${encodeURIComponent(id)}`}>Logs</Button>
      <ScanButton of={{ agents: [id] }} machines={1} />
      <WindowsButton layer={`agent:${id}`} />
      <Reboot machines={[id]} />
      <ReplaceMachine id={id} />
      <RemoveMachine id={id} />
      <RollOut variant="filled" select={`agent:${id}`}>Roll out…</RollOut>
    </>
  );
}

function Identity({ agent: a }: { agent: Agent }) {
  const state = agentState(a);
  return (
    <Card title="Machine">
      <Facts rows={[
        ['State', <Status key="s" state={state} />],
        ...(a.presence?.copies ? [['Copied identity', `several machines poll with it, from ${a.presence.copies.join(' and ')}`] as [string, ReactNode]] : []),
        ['Last poll', <Ago key="l" at={a.presence?.last_poll} never="none since the nodes started" />],
        ['Node', a.presence?.node ? <IfSeesAll key="n" otherwise={a.presence.node}><Link to="/health" className="rf-link">{a.presence.node}</Link></IfSeesAll> : 'none'],
        ['Region', <Link key="r" to="/agents" search={{ select: `region:${a.region}` }} className="rf-link">{a.region}</Link>],
        ['Labels', <Group key="b" gap={6}><Labels labels={a.labels} /><Label ids={[a.id]} size="compact-xs" /></Group>],
        ['Own labels, for signed constraints', a.presence ? <Labels key="o" labels={a.presence.machine?.labels} /> : 'unknown'],
        ['Agent version', a.presence?.version ?? 'unknown'],
        ['Enrolled', <Ago key="e" at={a.enrolled_at} />],
        ['Key', <span key="k" className="rf-mono">{a.key_id.slice(0, 16)}… <CopyIcon value={a.key_id} what="key id" /></span>],
      ]}
      />
    </Card>
  );
}

function InstalledTable({ agent }: { agent: Agent }) {
  return (
    <Table
      label="Installed" rows={agent.presence?.installed ?? []} rowKey={(i) => i.name}
      columns={[
        { name: 'Artifact', cell: (i) => <b>{i.name}</b> },
        { name: 'Version', cell: (i) => (i.sha256 === '' ? <Status state="failed" label={`${versionName(i.name, i.version)}, incomplete`} /> : versionName(i.name, i.version)) },
        { name: 'Previous', cell: (i) => versionName(i.name, i.previous) || <span className="rf-calm">none</span> },
        { name: 'SHA-256', wide: true, cell: (i) => i.sha256 && <span className="rf-mono">{i.sha256.slice(0, 12)}…</span> },
        { name: 'Action', right: true, cell: (i) => i.previous !== undefined && <RollBack agent={agent} installed={i} /> },
      ]}
    />
  );
}

function RollBack({ agent, installed: i }: { agent: Agent; installed: Installed }) {
  const navigate = useNavigate();
  const rollouts = useQuery(queries.rollouts());
  const desired = useQuery(queries.desiredOf(agent.id));
  const ofVersion = (rollouts.data ?? []).filter((r) => assigns(r) && r.artifact === i.name && r.version === i.version);
  // There is no rollout if it has left the history.
  const of = ofVersion.find((r) => desired.data?.some((d) => d.rollout === r.id)) ?? ofVersion[0];
  const selector = { agents: [agent.id] };
  return (
    <ConfirmButton
      bounded size="compact-xs" title={`Roll back ${i.name} on ${agent.id}?`} action="Roll back 1 machine" danger ready={rollouts.isFetched && desired.isFetched}
      cli={`redflag rollout ${of ? `rollback ${of.id}` : `create ${i.name} --kind rollback`} --to agent:${agent.id}`}
      body={(
        <Stack gap="xs">
          <Text size="sm">This affects one machine: {agent.id} in {agent.region} returns from {versionName(i.name, i.version)} to “{versionName(i.name, i.previous)}” after its next poll.</Text>
          {i.name === 'patches' && <WillBlock where="on this machine" />}
        </Stack>
      )}
      onConfirm={async (id) => {
        if (of) await call('POST', `/v1/rollouts/${of.id}/rollback`, { id, selector });
        else await call('POST', '/v1/rollouts', { id, kind: 'rollback', artifact: i.name, selector });
        await navigate({ to: '/rollouts/$id', params: { id } });
      }}
    >
      Roll back…
    </ConfirmButton>
  );
}

const yesNo = (v: boolean | undefined, yes: string, no: string) => (v === undefined ? <span className="rf-calm">not reported</span> : v ? yes : no);

/** ReadinessFacts shows what an agent last reported about its machine. */
function ReadinessFacts({ agent: a }: { agent: Agent }) {
  const r = a.presence?.readiness;
  if (a.presence === undefined || r === undefined) return <Text size="sm" c="dimmed">The agent has not reported its readiness.</Text>;
  const rows: [string, ReactNode][] = [
    ['Summary', <Ready key="a" agent={a} />],
    ...(r.blocked ?? []).map((b): [string, ReactNode] => [`Blocked by ${b.gate}`, b.reason]),
    ...(r.degraded ? [['Degraded', <span key="d" className="rf-bad">{r.degraded}</span>] as [string, ReactNode]] : []),
    ...(r.damage ? [['Damage', r.damage] as [string, ReactNode]] : []),
    ...(r.no_safety_net ? [['No safety net', r.no_safety_net.join('; ')] as [string, ReactNode]] : []),
    ['Disk', r.disk_free === undefined || r.disk_total === undefined
      ? 'not reported'
      : <div key="k" style={{ maxWidth: 320 }}><Text size="xs" mb={2}>{bytes(r.disk_free)} free of {bytes(r.disk_total)}</Text><PartBar part={r.disk_total - r.disk_free} whole={r.disk_total} label="Disk used" /></div>],
    ['Load', r.load_percent === undefined ? 'not reported' : `${r.load_percent} % per CPU, average of one minute`],
    ['Power', <span key="p">{yesNo(r.on_battery, 'battery', 'mains')}{r.battery !== undefined && `, ${r.battery} % charged`}</span>],
    ['Link', yesNo(r.metered, 'metered', 'not metered')],
    ['Package manager', yesNo(r.package_lock, 'locked by another program', 'not locked')],
    ...(r.reboot_pending ? [['Reboot', 'pending'] as [string, ReactNode]] : []),
    ...(r.window_open !== undefined ? [['Own window', r.window_open ? 'open' : 'closed'] as [string, ReactNode]] : []),
  ];
  return <Facts rows={rows} />;
}

/** lines is the number of log lines on this page. */
const lines = 10;

/** LatestLogs lists the last log lines of the agent, newest first. */
function LatestLogs({ id }: { id: string }) {
  const logs = useQuery(queries.logs({ agent: id, since: '15m' }, lines));
  return (
    <Card title="Latest log lines" flush actions={<Link to="/logs" search={{ agent: id }} className="rf-link"><Text size="xs">All</Text></Link>}>
      <Settled query={logs} what="log lines">
        {({ items }) => (items.length === 0 ? <Empty title="No log lines in the last 15 minutes">Agents send their log lines when they poll.</Empty> : <LogTable lines={items} />)}
      </Settled>
    </Card>
  );
}

/** AgentSettings lists the effective settings of the agent that differ from the default, with their layers. */
function AgentSettings({ id }: { id: string }) {
  const explained = useQuery(queries.explain('agent', id));
  const layer = `agent:${id}`;
  return (
    <Card title="Settings that differ from the default" flush actions={<IfSeesAll><Link to="/settings" search={{ layer }} className="rf-link"><Text size="xs">Set for this machine</Text></Link></IfSeesAll>}>
      <Settled query={explained} what="settings">
        {(list) => {
          const set = list.filter((e) => !e.default);
          if (set.length === 0) return <Empty title="All settings have their default values" />;
          return (
            <Table
              label="Settings of this machine" rows={set} rowKey={(e) => e.key}
              columns={[
                { name: 'Setting', cell: (e) => <span className="rf-mono">{e.key}</span> },
                { name: 'Value', cell: (e) => <span className="rf-mono rf-break"><b>{compactSizes(zoned(e.key, e.value, 'UTC')) || 'none'}</b></span> },
                { name: 'Layer', cell: (e) => <span className="rf-mono">{effective(e).map((l) => l.layer).join(' + ')}</span> },
                { name: 'Overrides', wide: true, cell: (e) => e.layers.slice(0, -effective(e).length).map((l) => `${l.layer} (${zoned(e.key, l.value, 'UTC')})`).join(', ') },
                { name: 'Expires', right: true, cell: (e) => <Ago at={effective(e).flatMap((l) => l.expires ?? []).toSorted()[0]} /> },
              ]}
            />
          );
        }}
      </Settled>
    </Card>
  );
}
