import { Alert, Stack, Text } from '@mantine/core';
import { IconAlertTriangle } from '@tabler/icons-react';
import { useQuery } from '@tanstack/react-query';
import { queries } from '../../api/queries';
import type { AgentSummary, Artifact, Plan } from '../../api/types';
import { useSeesAll } from '../../auth/session';
import { Ago } from '../../ui/Ago';
import { Facts } from '../../ui/Card';
import { bytes, count, plural } from '../../ui/format';
import { Table } from '../../ui/Table';
import { ownZone, windowText, withZone } from '../../ui/window';

/** Affected shows the agents that a selection affects, when, and how much data their regions will fetch. */
export function Affected({ hit, artifact: chosen, plan }: { hit: AgentSummary; artifact: Artifact | undefined; plan: Plan }) {
  const seesAll = useSeesAll();
  const health = useQuery({ ...queries.health(), enabled: seesAll });
  const artifact = seesAll ? chosen : undefined; // only the nodes' health says which regions have it
  if (hit.agents === 0) {
    return <Alert color="yellow" variant="outline" icon={<IconAlertTriangle size={18} />} title="No machine matches"><Text size="sm">The rollout would have no effect. Check the selection.</Text></Alert>;
  }
  const silent = hit.agents - hit.online;
  const have = new Set((health.data ?? []).filter((h) => artifact && h.seeding?.includes(artifact.info_hash)).map((h) => h.region));
  const fetching = hit.regions.filter((r) => !have.has(r.region));
  const order = (region: string) => (plan.region_order?.indexOf(region) ?? -1) >>> 0; // those not named come last
  return (
    <Stack gap="sm">
      <Table
        label="Affected machines by region" rows={hit.regions.toSorted((a, b) => order(a.region) - order(b.region))} rowKey={(r) => r.region}
        columns={[
          { name: 'Region', cell: (r) => <b>{r.region}</b> },
          { name: 'Machines', right: true, cell: (r) => count(r.agents) },
          { name: 'Online', right: true, cell: (r) => count(r.online) },
          ...(artifact ? [{ name: 'Over the WAN', right: true, cell: (r: { region: string }) => (have.has(r.region) ? <span className="rf-calm">has it</span> : bytes(artifact.length)) }] : []),
        ]}
      />
      <Facts rows={[
        ['Total', <b key="a">{plural(hit.agents, 'machine')} in {plural(hit.regions.length, 'region')}</b>],
        ...(silent > 0 ? [['Silent', `${plural(silent, 'machine')} will get the command when polling again`] as [string, string]] : []),
        ['When', <When key="w" plan={plan} />],
        ...(artifact ? [
          ['Over the WAN', fetching.length === 0 ? 'nothing: every region has the payload' : `about ${bytes(artifact.length * fetching.length)}: one copy for each of ${plural(fetching.length, 'region')}`] as [string, string],
        ] : []),
      ]}
      />
    </Stack>
  );
}

/** When shows the windows of a rollout, and the maintenance windows in the settings. */
function When({ plan }: { plan: Plan }) {
  const settings = useQuery(queries.settings()).data;
  const windows = plan.windows ?? [];
  const explained = useQuery(queries.windows(windows.map(windowText).join(';'))).data ?? [];
  const open = explained.some((w) => w.open);
  const next = windows.some((w) => w.zone === ownZone) ? undefined : explained.flatMap((w) => w.opens ?? []).toSorted()[0];
  const own = (settings?.layers ?? []).filter((v) => v.key === 'maintenance.windows' && v.value !== '');
  return (
    <>
      {windows.length === 0 ? 'at any time' : <>within {windows.map(windowText).join(' or ')}{open ? ': open now' : next && <>: opens <Ago at={next} /></>}</>}
      {own.length > 0 && `; maintenance windows in the settings: ${own.map((v) => `${v.layer} ${withZone(v.value, 'UTC')}`).join('; ')}`}
    </>
  );
}
