import { Alert, Button, Group, Stack, Text } from '@mantine/core';
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query';
import { useState } from 'react';
import { approvals, type Approval, type Fix, type FixMachine } from '../../api/approvals';
import { useOperator } from '../../auth/session';
import { AgentLink } from '../../ui/AgentLink';
import { Ago } from '../../ui/Ago';
import { Card } from '../../ui/Card';
import { ConditionStatus } from '../../ui/Condition';
import { count, plural, some } from '../../ui/format';
import { NextStep, Prose } from '../../ui/Prose';
import { ProblemNote, Settled } from '../../ui/Settled';
import { Status } from '../../ui/Status';
import { Table } from '../../ui/Table';
import { Notes } from '../patches/Notes';
import { errorOf, PassphraseField, Unfinished } from '../patches/Preview';
import { Step } from './Step';

/** Course follows a fix from the scan, through the signature, to its verdict. */
export function Course({ id, back }: { id: string; back: () => void }) {
  const approval = useQuery(approvals.one(id));
  return (
    <>
      <Settled query={approval} what="the fix">{(a) => <Stage approval={a} />}</Settled>
      {approval.data && approval.isError && <ProblemNote title="The fix can no longer be followed here. Rollouts that have started go on." error={approval.error} />}
      <Group><Button variant="default" onClick={back}>Back to the form</Button></Group>
    </>
  );
}

function Stage({ approval: a }: { approval: Approval }) {
  const hasSession = Boolean(useOperator()?.provider);
  const planned = a.proposal?.fix;
  if (a.proposal === undefined || planned === undefined) return <Unfinished approval={a} />;
  const subject = a.request.fix?.join(', ').replace(/\bcve-/gi, 'CVE-') ?? '';
  const fix = a.result ?? planned;
  const ended = a.result !== undefined || planned.steps.length === 0;
  const problems = [...fix.problems, ...(ended ? [] : a.warnings ?? [])];
  return (
    <>
      {a.error && <ProblemNote title="The fix was interrupted. Repeat it to continue." error={errorOf(a.error)} />}
      {ended && <Verdict fix={fix} subject={subject} />}
      {a.signed && !ended && !a.error && (
        <Alert color="blue" variant="outline" title={`The fix for ${subject} is signed, and on its way`} role="status">
          <Text size="sm">You can close this page. Keep <span className="rf-mono">redflag dashboard</span> running until all rollouts below have started. Once they have ended, the machines scan again, and both this page and the terminal show the result.</Text>
          {hasSession && <Text size="sm">If your session ends before a rollout has started, that rollout waits until you sign in here again.</Text>}
        </Alert>
      )}
      {problems.length > 0 && <Alert color="red" variant="outline" title="Problems"><Stack gap={6}>{[...new Set(problems)].map((p) => <NextStep key={p} advice={p} />)}</Stack></Alert>}
      {fix.machines.length > 0 && (ended || !a.signed) && <Machines fix={fix} subject={subject} />}
      {planned.steps.map((step) => <Step key={step.rollout} step={step} signed={a.signed === true} ended={ended || a.error !== undefined} />)}
      {!a.signed && <Notes of={a.proposal} />}
      {!a.signed && !ended && <Sign id={a.id} fix={planned} />}
    </>
  );
}

const states: Record<FixMachine['fix'], { look: string; words: string }> = {
  missing: { look: 'critical', words: 'missing' },
  not_running: { look: 'warn', words: 'installed, not running' },
  unknown: { look: 'needs_a_person', words: 'unknown' },
  running: { look: 'ok', words: 'running' },
};

function Verdict({ fix, subject }: { fix: Fix; subject: string }) {
  const unmanaged = fix.unmanaged && ` Not checked, because RedFlag knows no package manager there: ${some(fix.unmanaged)}.`;
  if (fix.machines.length === 0) {
    return (
      <Alert color="yellow" variant="outline" title={`None of ${plural(fix.selected - (fix.unmanaged?.length ?? 0), 'machine')} is missing an update for ${subject}`} role="status">
        <Text size="sm">
          This does not prove that the machines are safe: they may have the fix already, or their package lists may not have one yet.
          {fix.oldest_lists && <> The oldest package lists were fetched <Ago at={fix.oldest_lists} />.</>}{unmanaged}
        </Text>
      </Alert>
    );
  }
  const title = fix.fixed ? `The fix for ${subject} is running on ${plural(fix.machines.length, 'machine')}` : `The fix for ${subject} is not complete`;
  return (
    <Alert color={fix.fixed ? 'green' : 'red'} variant="outline" title={title} role="status">
      <Text size="sm">{fix.fixed ? 'A new scan of each machine shows that.' : 'Remove the cause, or wait for the machines that are offline. Then repeat the fix.'}{unmanaged}</Text>
    </Alert>
  );
}

/** most is the number of machines that the page names. */
const most = 50;

function Machines({ fix, subject }: { fix: Fix; subject: string }) {
  const order = Object.keys(states);
  const rows = fix.machines.toSorted((a, b) => order.indexOf(a.fix) - order.indexOf(b.fix));
  return (
    <Card title={`${subject} concerns ${count(rows.length)} of ${plural(fix.selected, 'machine')}`} flush>
      <Table
        label="Affected machines" stack rows={rows.slice(0, most)} rowKey={(m) => m.agent}
        columns={[
          { name: 'Machine', cell: (m) => <AgentLink id={m.agent} /> },
          { name: 'Fix', cell: (m) => <Status state={states[m.fix].look} label={states[m.fix].words} /> },
          { name: 'Detail', fill: true, cell: (m) => m.detail && <span className="rf-break"><Prose text={m.detail} /></span> },
          { name: 'Condition', cell: (m) => <ConditionStatus of={m.condition} /> },
        ]}
      />
      {rows.length > most && <Text size="xs" c="dimmed" p="sm">And {plural(rows.length - most, 'more machine')}.</Text>}
    </Card>
  );
}

function Sign({ id, fix }: { id: string; fix: Fix }) {
  const [passphrase, setPassphrase] = useState('');
  const client = useQueryClient();
  const sign = useMutation({ mutationFn: () => approvals.sign(id, passphrase), gcTime: 0, onError: () => setPassphrase(''), onSuccess: () => client.invalidateQueries() });
  const signs = fix.steps.some((step) => step.signs);
  return (
    <Card title="Roll out this fix">
      <Stack component="form" gap="sm" maw={520} onSubmit={(e) => { e.preventDefault(); sign.mutate(); }}>
        {signs && <PassphraseField value={passphrase} set={setPassphrase} />}
        {sign.isError && <ProblemNote error={sign.error} />}
        <Group><Button type="submit" data-changes loading={sign.isPending}>{signs ? 'Sign and roll out' : 'Roll out'}</Button></Group>
      </Stack>
    </Card>
  );
}
