import { Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { queries } from '../../api/queries';
import type { Region } from '../../api/types';
import { Ago } from '../../ui/Ago';
import { Card } from '../../ui/Card';
import { count } from '../../ui/format';
import { Settled } from '../../ui/Settled';
import { Status } from '../../ui/Status';
import { Table } from '../../ui/Table';
import { ChoiceSelect, choiceWords } from './SettingControls';

/** Coordinators shows which node fetches for each region, and which stands in for a region without a node. */
export function Coordinators() {
  const regions = useQuery(queries.regions());
  return (
    <Card title="Regions, coordinators and failover" flush actions={<ChoiceSelect setting="region.coordinator" label="Coordinator selection" />}>
      <Text size="sm" c="dimmed" px="sm" pt="xs">A region’s coordinator fetches updates from other regions. If all its nodes fail, a node of another region stands in.</Text>
      <Settled query={regions} what="regions">
        {(all) => (
          <Table
            label="Regions" rows={all ?? []} rowKey={(r) => r.name}
            columns={[
              { name: 'Region', cell: (r) => <b>{r.name}</b> },
              { name: 'Coordinator', cell: (r) => <Coordinator region={r} /> },
              { name: 'Since', cell: (r) => r.coordinator && <Ago at={r.coordinator.since} /> },
              { name: 'Rule', cell: (r) => <Link to="/settings" search={{ layer: `region:${r.name}`, q: 'region.coordinator' }} className="rf-link">{choiceWords(r.policy)}</Link> },
              { name: 'Nodes alive', right: true, cell: (r) => `${count(r.alive)} of ${count(r.nodes)}` },
              { name: 'Machines', right: true, cell: (r) => <Link to="/agents" search={{ select: `region:${r.name}` }} className="rf-link">{count(r.agents)}</Link> },
            ]}
          />
        )}
      </Settled>
    </Card>
  );
}

function Coordinator({ region: r }: { region: Region }) {
  if (!r.acting) return <Status state="warn" label="none" />;
  if (r.stand_in) return <Status state="warn" label={`${r.acting} stands in`} />;
  if (r.alive === 0) return <Status state="warn" label={`${r.acting} does not answer`} />;
  return r.coordinator ? r.acting : `${r.acting}, without a lease`;
}
