import { Text } from '@mantine/core';
import { Link } from '@tanstack/react-router';
import type { PolicyProblem, PolicyStatus } from '../../api/types';
import { PausePolicy } from '../../tasks/PausePolicy';
import { Ago } from '../../ui/Ago';
import { Card } from '../../ui/Card';
import { useNow } from '../../ui/clock';
import { Empty } from '../../ui/Empty';
import { localTime, setName, words } from '../../ui/format';
import { NextStep, Prose } from '../../ui/Prose';
import { Target, terms } from '../../ui/Selectors';
import { Status } from '../../ui/Status';
import { Table, type Column } from '../../ui/Table';

const columns: Column<PolicyStatus>[] = [
  { name: 'Policy', cell: (p) => <span title={p.file}>{p.name}</span> },
  { name: 'Machines', cell: (p) => (terms(p.selector).length > 0 ? <Target selector={p.selector} /> : 'unknown') },
  { name: 'Last run', cell: (p) => <Ago at={p.last_run} /> },
  { name: 'Result', cell: (p) => <Result policy={p} /> },
  { name: 'Rollout', cell: (p) => p.set && <Link to="/rollouts/$id" params={{ id: p.set }} className="rf-link">{setName(p.set)}</Link> },
  { name: 'Next date', cell: (p) => <NextDate policy={p} /> },
  { name: 'Action', right: true, cell: (p) => <PausePolicy policy={p} size="compact-xs" /> },
];

/** Policies lists standing policies as their runs have reported them, and then their problems. */
export function Policies({ policies }: { policies: PolicyStatus[] }) {
  if (policies.length === 0) {
    return (
      <Card title="Policies" flush>
        <Empty title="No policy has reported for these machines" command="redflag patches setup">
          A policy approves and rolls out updates on its dates. It appears here after its first run. To create one, run this on the computer with your signing keys:
        </Empty>
      </Card>
    );
  }
  return (
    <Card title="Policies" flush actions={<Text size="xs" c="dimmed">Runs without news report once a day.</Text>}>
      <Table label="Standing policies" columns={columns} rows={policies} rowKey={(p) => p.name} />
      <ul className="rf-concerns">
        {policies.flatMap((p) => problemsOf(p).map(({ severity, message, hint }) => (
          <li key={`${p.name} ${severity} ${message} ${hint}`}>
            <div className="rf-break">
              <Status state={severity} label={`${p.name}:`} /> <Prose text={message} />
              {hint && <NextStep advice={hint} />}
            </div>
          </li>
        )))}
      </ul>
    </Card>
  );
}

const results = new Map([
  ['quiet', 'no update was missing'], ['blocked', 'only blocked updates were missing'], ['unchanged', 'running sets had it all'], ['not_due', 'nothing is due'],
]);

function Result({ policy: p }: { policy: PolicyStatus }) {
  if (p.missed) return <Status state="timed_out" label={`missed ${localTime(p.missed)}`} />;
  if (p.silent) return <Status state="warning" label="no run for over a week" />;
  if (p.failure) return <Status state="failed" />;
  if (p.pause) return <Status state="paused" />;
  if (p.result === 'paused') return <Status state="warning" label="resumed; a date is due" />;
  if (!p.result) return <Status state="unknown" />;
  return <Status state={p.left_out || p.warnings || p.result === 'blocked' ? 'warning' : 'ok'} label={results.get(p.result) ?? words(p.result)} />;
}

/** nextDateOf returns the next patch day of a policy, if it has reported one. */
export const nextDateOf = (p: PolicyStatus, now: number) => p.next?.find((at) => Date.parse(at) > now);

function NextDate({ policy }: { policy: PolicyStatus }) {
  const next = nextDateOf(policy, useNow());
  return next ? <time dateTime={next}>{localTime(next)}</time> : <span className="rf-calm">none known</span>;
}

const missing: PolicyProblem = { message: 'its timer does not report', hint: 'on the timer’s machine, check redflag-patches.timer and its credential' };

function pauseWords({ by, reason, since }: NonNullable<PolicyStatus['pause']>): string {
  return `paused${by ? ` by ${by}` : ''} since ${localTime(since)}${reason ? ` (${reason})` : ''}`;
}

function problemsOf(p: PolicyStatus): (PolicyProblem & { severity: string })[] {
  const all = [];
  if (p.pause) all.push({ message: pauseWords(p.pause), severity: 'warning' });
  if (p.other_timer) all.push({ message: 'two timers run it', hint: 'its event says how to end one', severity: 'warning' });
  if (p.missed || p.silent) all.push({ ...missing, severity: p.missed ? 'critical' : 'warning' });
  if (p.failure) all.push({ ...p.failure, severity: 'critical' });
  if (p.left_out) all.push({ ...p.left_out, severity: 'warning' });
  for (const warning of p.warnings ?? []) all.push({ ...warning, severity: 'warning' });
  return all;
}
