import { Button, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { useState } from 'react';
import { queries } from '../../api/queries';
import type { MachineChange, ChangedPackage } from '../../api/types';
import { Card } from '../../ui/Card';
import { Empty } from '../../ui/Empty';
import { count, isTime, plain, plural, some } from '../../ui/format';
import { rolloutName } from '../../ui/RolloutTable';
import { Settled } from '../../ui/Settled';
import { Status } from '../../ui/Status';
import { Table } from '../../ui/Table';
import { At } from '../../ui/Wait';

/** first and most are the numbers of changes before and after the user asks for more. */
const [first, most] = [10, 500];

/** Changes is the history of a machine: what RedFlag has changed, and what its scans have found besides. */
export function Changes({ id }: { id: string }) {
  const [limit, setLimit] = useState(first);
  const history = useQuery(queries.history(id, limit));
  return (
    <Card title="What has changed" flush>
      <Settled query={history} what="the history">
        {(list) => (list === null || list.length === 0 ? <Empty title="No change is known" /> : (
          <>
            <Table
              label="Changes of this machine" stack rows={list.map((c, n) => ({ ...c, n }))} rowKey={(c) => `${c.at} ${c.command ?? c.n}`}
              columns={[
                { name: 'Time', cell: (c) => (isTime(c.since) ? <>between <At time={c.since} /><br />and <At time={c.at} /></> : <At time={c.at} />) },
                { name: 'Change', cell: (c) => <Cause change={c} /> },
                { name: 'Result', cell: (c) => c.state && <Status state={c.state} /> },
                { name: 'Packages', fill: true, cell: (c) => c.packages && <Packages list={c.packages} more={c.more ?? 0} /> },
              ]}
            />
            {list.length === first && limit === first && <Button variant="subtle" m={6} onClick={() => setLimit(most)}>Show earlier changes</Button>}
            {list.length === most && <Text size="xs" c="dimmed" p="sm">These are the latest {most}.</Text>}
          </>
        ))}
      </Settled>
    </Card>
  );
}

function Cause({ change: { command, kind = '', artifact, version } }: { change: MachineChange }) {
  if (command === undefined) return <>not by RedFlag</>;
  return <Link to="/commands/$id" params={{ id: command }} className="rf-link">{rolloutName({ kind, artifact, version })}{kind === 'rollback' && version && ` to ${plain(version)}`}</Link>;
}

function versions({ from, to }: ChangedPackage): string {
  if (from && to) return `${from} → ${to}`;
  return to ? `${to} installed` : `${from ?? ''} removed`;
}

function Packages({ list, more }: { list: ChangedPackage[]; more: number }) {
  const lines = list.map((p) => (
    <div key={`${p.name} ${p.arch} ${p.from} ${p.to}`} className="rf-break"><b title={p.arch}>{p.name}</b> <span className="rf-mono">{versions(p)}</span></div>
  ));
  const total = list.length + more;
  return total <= 3 ? lines : (
    <details>
      <summary className="rf-break">{plural(total, 'package')}: {some(list.map((p) => p.name), total)}</summary>
      {lines}
      {more > 0 && `and ${count(more)} more`}
    </details>
  );
}
