import { Link } from '@tanstack/react-router';
import type { Command } from '../api/types';
import { Ago } from './Ago';
import { exactSpan, isTime, plain, words } from './format';
import { Retry } from './Retry';
import { rolloutName } from './RolloutTable';
import { Table } from './Table';
import { CommandStatus, waitOf, WaitText } from './Wait';

/** took returns the time from the lease of a command to its terminal state. */
export function took(c: Command): string {
  if (!isTime(c.leased_at) || !isTime(c.ended_at)) return '';
  return exactSpan(new Date(c.ended_at).getTime() - new Date(c.leased_at).getTime());
}

/** reason says why a command waits, or why it has failed. */
function reason(c: Command) {
  const wait = waitOf(c);
  if (wait) return <WaitText wait={wait} />;
  return c.failure && <div className="rf-break"><b>{words(c.failure.class)}</b>: {plain(c.failure.message)}</div>;
}

export function CommandTable({ label, commands, without = [], retry = false }: { label: string; commands: Command[]; without?: string[]; retry?: boolean }) {
  return (
    <Table
      label={label} rows={commands} rowKey={(c) => c.id}
      columns={[
        { name: 'Machine', cell: (c: Command) => without.includes('Command')
          ? <Link to="/commands/$id" params={{ id: c.id }} className="rf-link" title={c.id}>{c.agent_id}</Link>
          : <Link to="/agents/$id" params={{ id: c.agent_id }} className="rf-link">{c.agent_id}</Link> },
        { name: 'Command', cell: (c: Command) => <Link to="/commands/$id" params={{ id: c.id }} className="rf-link rf-nowrap">{rolloutName(c)}</Link> },
        { name: 'State', cell: (c: Command) => <CommandStatus command={c} /> },
        { name: 'Reason', fill: true, cell: reason },
        { name: 'Region', wide: true, cell: (c: Command) => c.region },
        { name: 'Tries', wide: true, right: true, cell: (c: Command) => c.attempt ?? 0 },
        { name: 'Duration', wide: true, right: true, cell: (c: Command) => <span className="rf-nowrap">{took(c)}</span> },
        { name: 'Last change', right: true, cell: (c: Command) => <Ago at={[c.ended_at, c.started_at, c.leased_at].find(isTime) ?? c.created_at} /> },
        ...(retry ? [{ name: 'Action', right: true, cell: (c: Command) => <Retry command={c} compact /> }] : []),
      ].filter((c) => !without.includes(c.name))}
    />
  );
}
