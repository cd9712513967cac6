import { Stack, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { queries } from '../../api/queries';
import type { CaveatGroup } from '../../api/types';
import { AgentLink } from '../../ui/AgentLink';
import { Card } from '../../ui/Card';
import { words } from '../../ui/Caveat';
import { count, plural } from '../../ui/format';
import { terms } from '../../ui/Selectors';
import { Status } from '../../ui/Status';
import { Table } from '../../ui/Table';

/** most is the number of machines that are named for each cause. */
const most = 5;

/** Caveats says why machines are not compliant, where installing an update would not be enough. */
export function Caveats({ groups }: { groups: CaveatGroup[] }) {
  return (
    <Card title="Why machines are not compliant">
      <Stack gap="sm">
        {groups.map((g) => (
          <div key={g.cause}>
            <Text size="sm"><Status state="warn" label={`${words(g.cause)}: ${plural(g.agents, 'machine')}`} /></Text>
            <Text size="sm" pl="md" className="rf-calm">{g.meaning}</Text>
            {Object.entries(g.reasons).slice(0, most).map(([agent, reason]) => (
              <Text key={agent} size="sm" pl="md" className="rf-break"><AgentLink id={agent} />: {reason}</Text>
            ))}
            {g.agents > most && <Text size="xs" pl="md" c="dimmed">And {count(g.agents - most)} more. The report has all.</Text>}
          </div>
        ))}
      </Stack>
    </Card>
  );
}

/** Acceptances lists the valid decisions to live without updates that machines keep back. */
export function Acceptances() {
  const { data = [], dataUpdatedAt } = useQuery(queries.acceptances());
  const valid = data.filter((a) => a.withdrawn_by === undefined && Date.parse(a.until) > dataUpdatedAt);
  return valid.length > 0 && (
    <Card title="Accepted: lacking, but not overdue" flush>
      <Table
        label="Acceptances" stack rows={valid} rowKey={(a) => String(a.id)}
        columns={[
          { name: 'Packages', cell: (a) => <b>{a.packages.join(' ')}</b> },
          { name: 'Machines', cell: (a) => terms(a.selector).join(' ') },
          { name: 'Reason', fill: true, cell: (a) => <span className="rf-break">{a.reason}</span> },
          { name: 'By', cell: (a) => a.by },
          { name: 'Until', cell: (a) => a.until.slice(0, 10) },
          { name: 'ID', right: true, cell: (a) => a.id },
        ]}
      />
    </Card>
  );
}
