import { Checkbox } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { queries, type PatchFilter } from '../../api/queries';
import type { Patch } from '../../api/types';
import { Empty } from '../../ui/Empty';
import { count } from '../../ui/format';
import { Pager } from '../../ui/Pager';
import { Settled } from '../../ui/Settled';
import { Status } from '../../ui/Status';
import { Table } from '../../ui/Table';
import { Excluded } from './Exclusions';

/** Ticks selects only the named packages, or else all except them. So it also covers the pages that are not shown. */
export interface Ticks { only: boolean; names: string[] }

/** Choice lists the missing updates, each with a box to tick. */
export function Choice({ filter, ticks: { only, names }, set }: { filter: PatchFilter; ticks: Ticks; set: (to: Ticks) => void }) {
  const [after, setAfter] = useState<string>();
  const patches = useQuery(queries.patches(filter, after, 50));
  const every = !only && names.length === 0;
  const head = <Checkbox size="xs" aria-label="All packages" checked={every} indeterminate={names.length > 0} onChange={() => set({ only: every, names: [] })} />;
  const box = ({ package: name, agents, excluded = 0 }: Patch) => {
    if (excluded >= agents) return <Checkbox size="xs" aria-label={`Approve ${name}`} checked={false} disabled />; // the approval leaves it out
    const named = names.includes(name);
    return <Checkbox size="xs" aria-label={`Approve ${name}`} checked={named === only} onChange={() => set({ only, names: named ? names.filter((n) => n !== name) : [...names, name] })} />;
  };
  return (
    <Settled query={patches} what="the missing updates">
      {(list) => (
        <>
          {list.items.length === 0 ? <Empty title={list.scanned === 0 ? 'None of these machines has been scanned' : 'No scanned machine is missing such an update'} /> : (
            <Table
              label="Missing updates" rows={list.items} rowKey={(p) => `${p.package} ${p.candidate}`}
              columns={[
                { name: 'Approve', width: 36, head, cell: (p) => box(p) },
                { name: 'Package', cell: (p) => <><b className="rf-break">{p.package}</b> {p.security && <Status state="warn" label="security" />}<Excluded patch={p} /></> },
                { name: 'Version', wide: true, cell: (p) => <span className="rf-mono rf-break">{p.candidate}</span> },
                { name: 'Machines', right: true, cell: (p) => count(p.agents) },
              ]}
            />
          )}
          <Pager shown={list.items.length} next={list.next} after={after} go={setAfter} />
        </>
      )}
    </Settled>
  );
}
