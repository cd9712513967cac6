import { Group, Select, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { send } from '../../api/client';
import { queries, search } from '../../api/queries';
import type { Compliance, ComplianceGroup } from '../../api/types';
import { AgentLink } from '../../ui/AgentLink';
import { Ago } from '../../ui/Ago';
import { Card } from '../../ui/Card';
import { ConditionList } from '../../ui/Condition';
import { Download } from '../../ui/Download';
import { Filter } from '../../ui/Filter';
import { count, percent, plural, span } from '../../ui/format';
import { Settled } from '../../ui/Settled';
import { Status } from '../../ui/Status';
import { Table, type Column } from '../../ui/Table';
import { Acceptances } from './Accept';
import { Exclusions } from './Exclusions';
import { useView } from './view';

const days = 90;
/** most is the number of rows of each table. The report has all. */
const most = 50;

/** ComplianceTab shows how well machines have kept up with security updates. */
export function ComplianceTab() {
  const { terms, by = 'region', change } = useView();
  const compliance = useQuery(queries.compliance(terms, by, days));
  const label = /^label:(.*)/.exec(by)?.[1];
  return (
    <>
      <Exclusions />
      <Card
        title="Machines that see, have and run all security updates" flush
        actions={<Filter aria-label="Group by label" placeholder="By region, or a label: site" leftSection={null} maw={220} value={label} apply={(key) => change({ by: key && `label:${key}` })} />}
      >
        <Settled query={compliance} what="compliance">
          {(c) => (
            <>
              <Table label="Compliance" rows={[{ ...c.total, name: 'All machines' }, ...worstFirst(c.groups).slice(0, most)]} rowKey={(g) => g.name} columns={columns} />
              {c.groups.length > most && <Text size="xs" c="dimmed" p="sm">These are the {most} lowest of {count(c.groups.length)}.</Text>}
            </>
          )}
        </Settled>
      </Card>
      {compliance.data?.conditions && <Card title="Conditions"><ConditionList groups={compliance.data.conditions} select={terms} /></Card>}
      {compliance.data && <Overdue of={compliance.data} />}
      <Acceptances select={terms} />
      <Report select={terms} />
    </>
  );
}

const share = (g: { compliant: number; agents: number }) => g.compliant / Math.max(1, g.agents);
const worstFirst = (groups: ComplianceGroup[]) => groups.toSorted((a, b) => share(a) - share(b));

const columns: Column<ComplianceGroup>[] = [
  { name: 'Group', cell: (g) => <b>{g.name || 'Without the label'}</b> },
  { name: 'Compliant', right: true, cell: (g) => <><b>{percent(g.compliant, g.agents)}</b> of {count(g.agents)}</> },
  { name: 'Missing updates', right: true, cell: (g) => count(g.lacking) },
  { name: 'Overdue', right: true, cell: (g) => (g.overdue > 0 ? <Status state="critical" label={count(g.overdue)} /> : 0) },
  { name: 'Unknown', right: true, cell: (g) => count(g.unknown) },
  { name: 'Time to fix: median, 95 %', right: true, cell: ({ fixed: f }) => f.count > 0 && `${span(1000 * f.median_seconds)}, ${span(1000 * f.p95_seconds)}` },
  { name: `Last ${days} days`, width: 300, cell: (g) => g.days.length > 0 && <Trend group={g} /> },
];

/** Trend draws the share of compliant machines, one column for each day, today on the right. */
function Trend({ group: g }: { group: ComplianceGroup }) {
  const said = g.days.map((d) => `${d.day}: ${percent(d.compliant, d.agents)}`);
  return (
    <svg className="rf-trend" viewBox={`${g.days.length - days} 0 ${days} 1`} preserveAspectRatio="none" role="img" aria-label={`From ${said[0]} to ${said.at(-1)}`}>
      {g.days.map((d, i) => (
        <g key={d.day}>
          <title>{said[i]}</title>
          <rect x={i} width={1} height={1} fill="var(--rf-calm)" opacity={0.35} />
          <rect x={i} y={1 - share(d)} width={1} height={share(d)} className="rf-chart-ok" />
        </g>
      ))}
    </svg>
  );
}

function Overdue({ of: c }: { of: Compliance }) {
  return (
    <Card title={`Overdue: missing a fix for more than ${plural(c.limit_days, 'day')}`} flush>
      {c.overdue.length === 0 ? <Text size="sm" p="sm">No scanned machine has been missing a security update for so long.</Text> : (
        <Table
          label="Overdue machines" stack rows={c.overdue.slice(0, most)} rowKey={(a) => a.agent}
          columns={[
            { name: 'Machine', cell: (a) => <AgentLink id={a.agent} /> },
            { name: 'Region', cell: (a) => a.region },
            { name: 'Security updates', right: true, cell: (a) => (a.packages > 0 ? count(a.packages) : 'restart needed') },
            { name: 'Found', right: true, cell: (a) => <Ago at={a.since} /> },
          ]}
        />
      )}
      {c.total.overdue > most && <Text size="xs" c="dimmed" p="sm">These are the first {most} of {count(c.total.overdue)}. The report has all.</Text>}
    </Card>
  );
}

/** lastMonths returns this month and the three before it, as in 2026-12. */
function lastMonths(): string[] {
  const now = new Date();
  return [0, 1, 2, 3].map((back) => new Date(Date.UTC(now.getUTCFullYear(), now.getUTCMonth() - back)).toISOString().slice(0, 7));
}

function Report({ select }: { select: string[] }) {
  const [months] = useState(lastMonths);
  const [month, setMonth] = useState(months[0]);
  return (
    <Card title="Report for auditors">
      <Group gap={8}>
        <Select aria-label="Month" w={110} data={months} value={month} onChange={(m) => setMonth(m ?? month)} allowDeselect={false} />
        {['html', 'csv'].map((format) => (
          <Download key={format} file={`redflag-report-${month}.${format}`} load={() => send('GET', `/v1/report${search({ month, format, select })}`)}>{format.toUpperCase()}</Download>
        ))}
      </Group>
    </Card>
  );
}
