import { Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { queries } from '../../api/queries';
import type { Check, Health } from '../../api/types';
import { Ago } from '../../ui/Ago';
import { Card } from '../../ui/Card';
import { isTime, some } from '../../ui/format';
import { NextStep, Prose } from '../../ui/Prose';
import { Settled } from '../../ui/Settled';
import { Status } from '../../ui/Status';
import { Table } from '../../ui/Table';
import { subjects } from './subjects';
import { SettingSwitch } from './SettingControls';

/** Checks has a row for each health check, with its switch and what each node finds. */
export function Checks({ health }: { health: Health[] }) {
  const settings = useQuery(queries.settings());
  const answering = health.filter((h) => isTime(h.started_at));
  return (
    <Card title="Health checks" flush actions={<Text size="xs" c="dimmed">A switch acts at once, on all nodes without a value of their own.</Text>}>
      <Settled query={settings} what="the health checks">
        {({ specs }) => (
          <Table
            label="Health checks" stack rows={specs.flatMap((spec) => /^health\.(\w+)\.enabled$/.exec(spec.key)?.[1] ?? [])} rowKey={(name) => name}
            columns={[
              { name: 'Check', cell: (name) => <><b>{name}</b><div className="rf-calm">{subjects[name]}</div></> },
              { name: 'Switch', cell: (name) => <SettingSwitch setting={`health.${name}.enabled`} name={`Check ${name}`} /> },
              { name: 'State', fill: true, cell: (name) => <Findings name={name} health={answering} /> },
            ]}
          />
        )}
      </Settled>
    </Card>
  );
}

/** Finding is what some nodes say alike. It has no check if they have switched that off. */
interface Finding { nodes: string[]; check?: Check }

/** mostApart is the number of nodes up to which each has its own line for a check that passes. */
const mostApart = 3;

function findingsOf(name: string, health: Health[]): [string, Finding][] {
  const findings = new Map<string, Finding>();
  for (const h of health) {
    const check = h.checks.find((c) => c.name === name);
    const key = check?.status === 'ok' && health.length > mostApart ? 'ok' : `${check?.status} ${check?.detail}`;
    const earlier = findings.get(key);
    const differs = earlier !== undefined && earlier.check?.detail !== check?.detail;
    findings.set(key, { nodes: [...earlier?.nodes ?? [], h.node], check: check && differs ? { ...check, detail: '' } : check });
  }
  return [...findings];
}

function Findings({ name, health }: { name: string; health: Health[] }) {
  return findingsOf(name, health).map(([key, { nodes, check: c }]) => (
    <div key={key} className="rf-break">
      <Status state={c?.status ?? 'cancelled'} label={c ? undefined : 'off'} /> on {some(nodes, undefined, 5)}
      {c?.detail && <>: <Prose text={c.detail} /></>}
      {c && c.status !== 'ok' && isTime(c.since) && <span className="rf-calm"> (began <Ago at={c.since} />)</span>}
      {c?.advice && <div className="rf-advice"><NextStep advice={c.advice} /></div>}
    </div>
  ));
}
