import { Button, SimpleGrid, Text } from '@mantine/core';
import { useQuery, type QueryClient } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { queries } from '../api/queries';
import { useMay, useSeesAll } from '../auth/session';
import { FixButton } from '../tasks/FixButton';
import { Card } from '../ui/Card';
import { Page } from '../ui/Page';
import { goesOn, onlyReads, RolloutTable } from '../ui/RolloutTable';
import { Attention, Resolved } from './overview/Attention';
import { ClusterLine } from './overview/ClusterLine';
import { FirstSteps } from './overview/FirstSteps';
import { Fleet } from './overview/Fleet';
import { Links } from './overview/Links';
import { Tonight } from './overview/Tonight';
import { Trend, trendDays } from './overview/Trend';

/** askAhead requests the slowest answers of the Overview, so that the node works while the browser builds the page. */
export function askAhead(client: QueryClient) {
  void client.prefetchQuery(queries.agentSummary([]));
  void client.prefetchQuery(queries.trend(trendDays));
  void client.prefetchQuery(queries.sites());
}

/** Overview answers the questions of a morning. */
export function Overview() {
  const machines = useQuery(queries.agentSummary([])).data?.agents;
  const rollouts = useQuery(queries.rollouts()).data;
  const seesAll = useSeesAll();
  const admin = useMay('admin');
  const operates = useMay('operator', true);
  const active = rollouts?.filter((r) => goesOn(r) && !onlyReads(r)) ?? [];
  return (
    <Page title="Overview" name="Overview" actions={operates && <><FixButton /><Button variant="default" data-changes component={Link} to="/tasks">All tasks</Button></>}>
      <Attention />
      {admin && machines !== undefined && rollouts && <FirstSteps agents={machines} rollouts={rollouts} />}
      {machines !== 0 && (
        <>
          <Fleet />
          <SimpleGrid cols={{ base: 1, md: 3 }} spacing="md">
            <Tonight />
            <Trend />
            <Links />
          </SimpleGrid>
        </>
      )}
      {seesAll && <ClusterLine />}
      {active.length > 0 && (
        <Card title="Active rollouts" flush actions={<Link to="/rollouts" className="rf-link"><Text size="xs">All rollouts</Text></Link>}>
          <RolloutTable label="Active rollouts" rollouts={active} />
        </Card>
      )}
      <Resolved />
    </Page>
  );
}
