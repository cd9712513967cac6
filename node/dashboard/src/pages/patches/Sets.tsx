import { Stack } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { queries } from '../../api/queries';
import type { PatchSetStatus, Rollout } from '../../api/types';
import { Ago } from '../../ui/Ago';
import { CountsBar, countText } from '../../ui/Bar';
import { Card } from '../../ui/Card';
import { Empty } from '../../ui/Empty';
import { count, setName } from '../../ui/format';
import { RollOut } from '../../ui/RollOut';
import { judged, ListedStatus, Outlook } from '../../ui/RolloutTable';
import { Settled } from '../../ui/Settled';
import { Status } from '../../ui/Status';
import { Table } from '../../ui/Table';

/** Sets lists the approved patch sets, and how the rollouts of each have gone. */
export function Sets({ select }: { select: string }) {
  const sets = useQuery(queries.patchSets());
  const rollouts = useQuery(queries.rollouts());
  const of = (set: PatchSetStatus) => (rollouts.data ?? []).filter((r) => r.artifact === 'patches' && r.version === set.version && r.kind === 'install');
  return (
    <Card title="Approved patch sets" flush>
      <Settled query={sets} what="the patch sets">
        {(list) => (list.length === 0
          ? <Empty title="No patch set has been approved">Machines install only updates that you have approved.</Empty>
          : (
            <Table
              label="Patch sets" rows={list.toSorted((a, b) => b.approved.localeCompare(a.approved))} rowKey={(s) => s.version}
              columns={[
                { name: 'Set', cell: (s) => <><b>{setName(s.version)}</b>{setName(s.version) !== s.version && <div className="rf-calm rf-mono rf-break">{s.version}</div>}</> },
                { name: 'Rollouts', width: '36%', cell: (s) => <Progress rollouts={of(s)} /> },
                { name: 'Packages', right: true, cell: (s) => count(s.packages) },
                { name: 'Files in regions', cell: (s) => <Files set={s} /> },
                { name: 'Approved', right: true, cell: (s) => <><Ago at={s.approved} />{s.by && ` by ${s.by}`}</> },
                { name: 'Action', right: true, cell: (s) => <RollOut size="compact-xs" artifact="patches" version={s.version} select={select}>Install…</RollOut> },
              ]}
            />
          ))}
      </Settled>
    </Card>
  );
}

function Files({ set }: { set: PatchSetStatus }) {
  const missing = set.regions.filter((r) => r.here < r.total);
  const problem = missing.find((r) => r.problem !== undefined)?.problem;
  if (missing.length === 0) return <Status state="ok" label="complete" />;
  return <><Status state={problem === undefined ? 'downloading' : 'warn'} label={`missing in ${missing.map((r) => r.region).join(', ')}`} /><div className="rf-break">{problem}</div></>;
}

function Progress({ rollouts }: { rollouts: Rollout[] }) {
  if (rollouts.length === 0) return <span className="rf-calm">none yet</span>;
  return (
    <Stack gap={6}>
      {rollouts.map((r) => (
        <Link key={r.id} to="/rollouts/$id" params={{ id: r.id }} className="rf-link">
          <ListedStatus rollout={r} />: {countText(judged(r))}
          <CountsBar counts={judged(r)} total={r.agents} />
          <Outlook rollout={r} />
        </Link>
      ))}
    </Stack>
  );
}
