import { Stack, Text } from '@mantine/core';
import type { CaveatGroup } from '../../api/types';
import { AgentLink } from '../../ui/AgentLink';
import { Card } from '../../ui/Card';
import { words } from '../../ui/Caveat';
import { count, plural } from '../../ui/format';
import { Status } from '../../ui/Status';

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
