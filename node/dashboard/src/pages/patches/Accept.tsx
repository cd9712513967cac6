import { Stack, Text, TextInput, type ButtonProps } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { call } from '../../api/client';
import { queries } from '../../api/queries';
import type { Acceptance } from '../../api/types';
import { MachinesField } from '../../tasks/MachinesField';
import { Card } from '../../ui/Card';
import { ConfirmButton } from '../../ui/Confirm';
import { exactTime, localTime, shellQuote, splitList } from '../../ui/format';
import { flags, isReadable, parseSelector, parseTerms, terms } from '../../ui/Selectors';
import { Table } from '../../ui/Table';

const inDays = (n: number) => exactTime(Date.now() + n * 86_400_000).slice(0, 10);

/** Accept records the decision to live without updates that machines keep back. */
export function Accept({ name = '', select, ...button }: { name?: string; select: string[] } & ButtonProps) {
  const [until] = useState(() => inDays(90));
  const [typed, setTyped] = useState<Partial<Record<'packages' | 'to' | 'until' | 'reason', string>>>({});
  const text = { packages: name, to: select.join(' ') || 'all', until, reason: '', ...typed };
  const packages = splitList(text.packages);
  const to = parseTerms(text.to);
  const selector = parseSelector(to);
  const reason = text.reason.trim();
  const field = (key: keyof typeof text) => ({ value: text[key], onChange: (e: { currentTarget: HTMLInputElement }) => setTyped({ ...typed, [key]: e.currentTarget.value }) });
  return (
    <ConfirmButton
      bounded {...button} title="Accept that machines keep updates back?" action="Accept" ready={packages.length > 0 && isReadable(to) && text.until !== '' && reason !== ''}
      cli={`redflag patches accept ${packages.map(shellQuote).join(' ') || 'PACKAGE'}${flags('to', to)}${flags('until', [text.until])}${flags('reason', [reason || 'REASON'])}`}
      onConfirm={async () => {
        await call('POST', '/v1/acceptances', { packages, selector, reason, until: new Date(`${text.until}T23:59:59`).toISOString() });
        setTyped({});
      }}
      body={(
        <Stack gap="sm">
          <Text size="sm">This covers security updates that are on hold, pinned, phased or blocked by a dependency. The machines still count as missing updates, but not as overdue.</Text>
          <TextInput label="Packages" placeholder="linux-image* openssl" spellCheck={false} autoCapitalize="none" {...field('packages')} />
          <MachinesField value={text.to} set={(value) => setTyped({ ...typed, to: value })} />
          <TextInput label="Last day" description="Within a year" type="date" {...field('until')} />
          <TextInput label="Reason" description="The report for auditors shows it, with your name." {...field('reason')} />
        </Stack>
      )}
    >
      Accept…
    </ConfirmButton>
  );
}

/** Acceptances lists the valid decisions to live without updates that machines keep back. */
export function Acceptances({ select }: { select: string[] }) {
  const valid = useInForce().filter((a) => !a.exclude);
  return (
    <Card title="Exceptions: missing, but not overdue" flush actions={<Accept select={select} size="compact-xs" />}>
      {valid.length === 0 ? <Text size="sm" p="sm">No update that machines keep back is accepted.</Text> : <Decisions label="Exceptions" rows={valid} />}
    </Card>
  );
}

/** hasEnd is false for an exclusion without a last day, which has Go's zero time. */
function hasEnd(a: Acceptance): boolean {
  return Date.parse(a.until) > 0;
}

/** useInForce returns the exceptions and exclusions that have not ended. */
export function useInForce(): Acceptance[] {
  const { data = [], dataUpdatedAt } = useQuery(queries.acceptances());
  return data.filter((a) => a.withdrawn_by === undefined && (!hasEnd(a) || Date.parse(a.until) > dataUpdatedAt));
}

/** Decisions is a table of exceptions or of exclusions. */
export function Decisions({ label, rows }: { label: string; rows: Acceptance[] }) {
  return (
    <Table
      label={label} stack rows={rows} rowKey={(a) => String(a.id)}
      columns={[
        { name: 'Packages', cell: (a) => <b>{a.packages.join(' ')}</b> },
        { name: 'Machines', cell: (a) => terms(a.selector).join(' ') },
        { name: 'Reason', fill: true, cell: (a) => <span className="rf-break">{a.reason}</span> },
        { name: 'By', cell: (a) => a.by },
        { name: 'Until', cell: (a) => (hasEnd(a) ? localTime(a.until) : 'no end') },
        { name: 'Action', right: true, cell: (a) => <Withdraw acceptance={a} /> },
      ]}
    />
  );
}

const exception = { noun: 'exception', command: 'accept', effect: 'Machines that keep these updates back can then be overdue again.' };
const exclusion = { noun: 'exclusion', command: 'exclude', effect: 'Patch sets can then install these packages again.' };

function Withdraw({ acceptance: a }: { acceptance: Acceptance }) {
  const { noun, command, effect } = a.exclude ? exclusion : exception;
  return (
    <ConfirmButton
      bounded size="compact-xs" title={`Withdraw the ${noun} for ${a.packages.join(' ')}?`} action="Withdraw" cli={`redflag patches ${command} --withdraw ${a.id}`}
      onConfirm={() => call('DELETE', `/v1/acceptances/${a.id}`)} body={<Text size="sm">{effect}</Text>}
    >
      Withdraw…
    </ConfirmButton>
  );
}
