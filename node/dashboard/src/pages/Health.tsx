import { Group, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { queries } from '../api/queries';
import { Ago } from '../ui/Ago';
import { Card } from '../ui/Card';
import { CopyCli } from '../ui/Cli';
import { count } from '../ui/format';
import { Page } from '../ui/Page';
import { Settled } from '../ui/Settled';
import { Checks } from './health/Checks';
import { Coordinators } from './health/Coordinators';
import { NodeTable } from './health/NodeTable';
import { PoolCard } from './health/Pool';
import { SettingSwitch } from './health/SettingControls';
import { cluster } from './settings/layers';

/** HealthPage shows the servers: their checks, their roles, and the pool. */
export function HealthPage() {
  const health = useQuery(queries.health());
  return (
    <Page title="Health" name="Health" actions={<CopyCli command="redflag health" />}>
      <Card title="Servers (nodes)" flush><Settled query={health} what="the health of the cluster">{(all) => <NodeTable health={all} />}</Settled></Card>
      <Debug />
      <Coordinators />
      {health.data && <Checks health={health.data} />}
      <PoolCard />
    </Page>
  );
}

/** Debug switches debug logs on for an hour, because they cost data on every link. */
function Debug() {
  const values = useQuery(queries.settings()).data?.layers?.filter((v) => v.key === 'debug') ?? [];
  const whole = values.find((v) => v.layer === cluster && v.value === 'true');
  const others = values.filter((v) => v.layer !== cluster).length;
  return (
    <Card label="Debug toggle">
      <Group gap="md" style={{ rowGap: 4 }}>
        <SettingSwitch setting="debug" label="Debug logs" lasts="1h" />
        <Text size="sm" c="dimmed">
          {whole ? <>All nodes and machines write detailed logs{whole.expires && <>. That ends <Ago at={whole.expires} /></>}.</> : 'The switch has all nodes and machines write detailed logs for an hour.'}
          {others > 0 && ` Values for single nodes, regions or machines, which come first: ${count(others)}.`}
        </Text>
      </Group>
    </Card>
  );
}
