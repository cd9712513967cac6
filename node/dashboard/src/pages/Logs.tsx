import { ActionIcon, Alert, Button, Group, Select, Text, TextInput } from '@mantine/core';
import { IconChevronDown, IconChevronRight, IconSearch, IconX } from '@tabler/icons-react';
import { useQuery } from '@tanstack/react-query';
import { useNavigate, useSearch } from '@tanstack/react-router';
import { useState } from 'react';
import { queries } from '../api/queries';
import type { LogLine, LogPage } from '../api/types';
import { Card, Facts } from '../ui/Card';
import { CopyCli } from '../ui/Cli';
import { Correlation } from '../ui/Correlation';
import { Empty } from '../ui/Empty';
import { browserZone, exactTime, localTime, shellQuote } from '../ui/format';
import { Page } from '../ui/Page';
import { Pager } from '../ui/Pager';
import { Settled } from '../ui/Settled';
import { Status } from '../ui/Status';

const spans = [
  { value: '15m', label: 'Last 15 minutes' }, { value: '1h', label: 'Last hour' }, { value: '24h', label: 'Last day' }, { value: '168h', label: 'Last 7 days' },
];

export function Logs() {
  const given = useSearch({ from: '/logs' });
  const { after, ...filter } = given;
  const navigate = useNavigate({ from: '/logs' });
  const since = given.since ?? (given.correlation ? '' : '15m');
  const logs = useQuery(queries.logs({ ...given, since }));
  const set = (change: typeof filter) => void navigate({ search: (s) => ({ ...s, ...change, after: undefined }) });
  const field = (key: 'grep' | 'correlation' | 'agent', label: string, width: number) => (
    <TextInput
      key={`${key}-${given[key] ?? ''}`} aria-label={label} placeholder={label} defaultValue={given[key] ?? ''} spellCheck={false} w={{ base: 'calc(50% - 4px)', sm: width }}
      data-filter={key === 'grep' ? '' : undefined} leftSection={key === 'grep' ? <IconSearch size={14} aria-hidden /> : undefined}
      onBlur={(e) => e.currentTarget.value.trim() !== (given[key] ?? '') && set({ [key]: e.currentTarget.value.trim() || undefined })}
      onKeyDown={(e) => e.key === 'Enter' && e.currentTarget.blur()}
    />
  );
  const cli = `redflag logs${Object.entries({ ...filter, since }).map(([k, v]) => (v ? ` --${k} ${shellQuote(v)}` : '')).join('')}`;
  return (
    <Page title="Logs" name="Logs" actions={<CopyCli command={cli} />}>
      <Group gap={8}>
        {field('grep', 'Text', 220)}
        {field('correlation', 'Correlation ID', 290)}
        {field('agent', 'Machine or node', 160)}
        <Select
          aria-label="Level" placeholder="Every level" clearable w={130} value={given.level ?? null} clearButtonProps={{ 'aria-label': 'Every level' }}
          data={[{ value: 'error', label: 'error' }, { value: 'warn', label: 'warn and above' }, { value: 'info', label: 'info and above' }]} onChange={(v) => set({ level: v ?? undefined })}
        />
        <Select aria-label="Time" w={150} placeholder="All time" allowDeselect={false} clearable={given.correlation !== undefined} clearButtonProps={{ 'aria-label': 'All time' }} data={spans} value={since || null} onChange={(v) => set({ since: v ?? undefined })} />
        {Object.values(filter).some((v) => v !== undefined) && <Button variant="subtle" color="gray" leftSection={<IconX size={14} aria-hidden />} onClick={() => void navigate({ search: {} })}>Clear</Button>}
      </Group>
      <Settled query={logs} what="logs">
        {(page) => <Found page={page} after={after} go={(a) => void navigate({ search: (s) => ({ ...s, after: a }) })} />}
      </Settled>
    </Page>
  );
}

function Found({ page, after, go }: { page: LogPage; after: string | undefined; go: (after: string | undefined) => void }) {
  const silent = page.silent ?? [];
  return (
    <>
      {silent.length > 0 && <Alert color="yellow" variant="outline" title={`${silent.join(', ')} did not answer`}><Text size="sm">Log lines that only they have are missing.</Text></Alert>}
      <Card flush label="Results">
        {page.items.length === 0 ? <Empty title="No log lines match">Agents send their log lines when they poll, so the newest appear after the next poll.</Empty> : <LogTable lines={page.items} />}
        <Pager shown={page.items.length} next={page.next} after={after === undefined ? undefined : 'previous page'} go={go} />
      </Card>
    </>
  );
}

/** LogTable shows log lines, each of which opens to all its fields. */
export function LogTable({ lines }: { lines: LogLine[] }) {
  return (
    <section className="rf-table rf-stack rf-log" aria-label="Log lines">
      <table>
        <thead><tr><th scope="col">Time ({browserZone})</th><th scope="col">Level</th><th scope="col">Source</th><th scope="col">Message</th></tr></thead>
        <tbody>{lines.map((l) => <Line key={`${l.source}-${l.spool}-${l.seq}`} line={l} />)}</tbody>
      </table>
    </section>
  );
}

const states: Record<string, string> = { error: 'critical', warn: 'warn' };
const apart = new Set(['@timestamp', '@level', '@message', '@module', 'node', 'region', 'agent', 'correlation_id']);

/** Message shows a message with its error and the other fields that have a value, in twelve lines at most. */
function Message({ text, fields }: { text: string; fields: [string, unknown][] }) {
  const said = fields.filter(([, v]) => v !== '').toSorted(([a], [b]) => Number(b === 'error') - Number(a === 'error'))
    .map(([k, v]) => `${k}=${typeof v === 'string' ? v : JSON.stringify(v)}`).join(' ');
  return <div className="rf-lines"><b>{text}</b> <span className="rf-calm">{said}</span></div>;
}

/** timeOf returns the time of a line, with the date unless that is today. */
const timeOf = (l: LogLine) => exactTime(l.at).replace(exactTime(Date.now()).slice(0, 11), '');

function Line({ line: l }: { line: LogLine }) {
  const [open, setOpen] = useState(false);
  const text = (key: string) => (l.line[key] === undefined ? '' : String(l.line[key]));
  const rest = Object.entries(l.line).filter(([k]) => !apart.has(k));
  const level = text('@level');
  return (
    <>
      <tr>
        <td className="rf-nowrap">
          <ActionIcon variant="subtle" color="gray" size="xs" mr={4} aria-expanded={open} aria-label={open ? 'Hide the fields of this line' : 'Show all fields of this line'} onClick={() => setOpen(!open)}>
            {open ? <IconChevronDown size={13} /> : <IconChevronRight size={13} />}
          </ActionIcon>
          <span title={localTime(l.at)}>{timeOf(l)}</span>
        </td>
        <td data-name="Level">{states[level] ? <Status state={states[level]} label={level} /> : <span className="rf-calm">{level}</span>}</td>
        <td className="rf-nowrap" data-name="Source">{l.source}</td>
        <td className="rf-break" data-name="Message"><Message text={text('@message')} fields={rest} /></td>
      </tr>
      {open && (
        <tr>
          <td colSpan={4}>
            <Facts rows={Object.entries(l.line).map(([k, v]) => [k, k === 'correlation_id' ? <Correlation key={k} id={String(v)} /> : <span key={k} className="rf-mono rf-break">{typeof v === 'string' ? v : JSON.stringify(v)}</span>])} />
          </td>
        </tr>
      )}
    </>
  );
}
