import type { Concern } from '../../api/types';
import { AgentLink } from '../../ui/AgentLink';
import { Card } from '../../ui/Card';
import { Status } from '../../ui/Status';
import { Table } from '../../ui/Table';

const states: Record<string, string> = { unwell: 'failed', lost: 'failed', silent: 'warn', returned: 'succeeded' };

/** Concerns lists the agents that fell silent or failed their soak after they began to change. */
export function Concerns({ concerns }: { concerns: Concern[] }) {
  return (
    <Card title="After the change" flush>
      <Table
        label="Machines that are or were silent or unhealthy" stack rows={concerns} rowKey={(c) => c.agent_id}
        columns={[
          { name: 'Machine', cell: (c) => <AgentLink id={c.agent_id} /> },
          { name: 'State', cell: (c) => <Status state={states[c.kind] ?? 'warn'} label={c.kind === 'unwell' ? 'unhealthy' : c.kind} /> },
          { name: 'Details', cell: (c) => <span className="rf-break">{c.summary}</span> },
        ]}
      />
    </Card>
  );
}
