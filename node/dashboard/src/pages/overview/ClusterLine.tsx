import { Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { queries } from '../../api/queries';
import type { Health } from '../../api/types';
import { count, plural } from '../../ui/format';
import { Status } from '../../ui/Status';
import { ownFailures } from '../health/subjects';

/** ClusterLine says in one line that the nodes are well, or else has a line for each that is not. */
export function ClusterLine() {
  const health = useQuery(queries.health());
  const link = <Link to="/health" className="rf-link">Health</Link>;
  if (health.isError) return <Text size="sm" className="rf-line"><Status state="warn" label="The health of the servers is not known." /> {link}</Text>;
  if (health.data === undefined) return <Text size="sm" c="dimmed" aria-busy>Waiting for the servers…</Text>;
  const unwell = health.data.filter((h) => ownFailures(h).length > 0);
  if (unwell.length === 0) return <Text size="sm" className="rf-line"><Status state="ok" label={wellText(health.data)} /> {link}</Text>;
  return (
    <div>
      <Text size="sm">{count(unwell.length)} of {plural(health.data.length, 'server')} (nodes) {unwell.length === 1 ? 'needs' : 'need'} a look. {link}</Text>
      {unwell.map((h) => {
        const failures = ownFailures(h);
        const state = failures.some((c) => c.status === 'critical') ? 'critical' : 'warn';
        return <Text key={h.node} size="sm" className="rf-line"><Status state={state} label={`${h.node}: ${failures.map((c) => c.name).join(', ')}`} /></Text>;
      })}
    </div>
  );
}

function wellText(all: Health[]): string {
  const [first] = all;
  return all.length === 1 ? `The server ${first?.node} is well.` : `All ${count(all.length)} servers are well, and ${first?.leader} leads.`;
}
