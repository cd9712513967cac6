import { Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { queries, type PackageFilter } from '../../api/queries';
import type { PackageList } from '../../api/types';
import { AgentLink } from '../../ui/AgentLink';
import { Card } from '../../ui/Card';
import { words } from '../../ui/Caveat';
import { Empty } from '../../ui/Empty';
import { count, plural, some } from '../../ui/format';
import { Pager } from '../../ui/Pager';
import { Settled } from '../../ui/Settled';
import { Status } from '../../ui/Status';
import { Table } from '../../ui/Table';
import { useView } from './view';

const unseen: Record<string, string | undefined> = {
  not_scanned: 'no scan has listed all images', cut: 'the list has reached its limit', no_tag: 'an image has no tag',
  no_package_manager: 'no supported package manager', no_recent_scan: 'no scan for 8 days',
};

/** Installed answers which machines have a package, an image or an artifact. */
export function Installed() {
  const { terms, package: name, version, machines, after } = useView();
  const filter = { select: terms, name, version };
  const packages = useQuery(queries.packages(filter, machines ? undefined : after));
  return (
    <Settled query={packages} what="packages">
      {(list) => (
        <Card
          flush title={name ?? version ? `Installed on ${count(list.matching)} of ${plural(list.reported, 'machine')}` : `Packages of ${plural(list.reported, 'machine')}`}
          actions={list.agents > list.reported && <Text size="xs"><Status state="warn" label={`no report from ${count(list.agents - list.reported)} more`} /></Text>}
        >
          {Object.entries(list.incomplete ?? {}).map(([reason, n]) => (
            <Text key={reason} size="xs" px="sm" py={4} className="rf-calm">May be incomplete for {plural(n, 'machine')}: {unseen[reason] ?? words(reason)}.</Text>
          ))}
          {list.matching === 0 && <Empty title="No machine has reported such a package">The name must be complete. For a part of it, type <span className="rf-mono">*ssl*</span>.</Empty>}
          {list.matching > 0 && (machines ? <ByMachine filter={filter} /> : <ByPackage list={list} />)}
        </Card>
      )}
    </Settled>
  );
}

function ByPackage({ list }: { list: PackageList }) {
  const { after, change } = useView();
  return (
    <>
      <Table
        label="Installed packages" rows={list.items} rowKey={(p) => `${p.kind} ${p.name} ${p.version} ${p.arch} ${p.source}`}
        columns={[
          { name: 'Package', cell: (p) => <b className="rf-break">{p.name}</b> },
          { name: 'Version', cell: (p) => <span className="rf-mono rf-break">{p.version}</span> },
          { name: 'Kind', wide: true, cell: (p) => [p.kind, p.arch].filter(Boolean).join(', ') },
          { name: 'Machines', right: true, cell: (p) => count(p.agents) },
          {
            name: 'On', cell: (p) => (
              <Link to="/patches" search={(s) => ({ ...s, package: p.name, version: p.version, by: 'machine', after: undefined })} className="rf-link rf-break">{some(p.examples, p.agents)}</Link>
            ),
          },
        ]}
      />
      <Pager shown={list.items.length} next={list.next} after={after} go={(a) => change({ after: a })} />
    </>
  );
}

function ByMachine({ filter }: { filter: PackageFilter }) {
  const { after, change } = useView();
  const agents = useQuery(queries.packageAgents(filter, after));
  return (
    <Settled query={agents} what="machines">
      {(page) => (
        <>
          <Table
            label="Machines" stack rows={page.items} rowKey={(a) => a.agent}
            columns={[
              { name: 'Machine', cell: (a) => <AgentLink id={a.agent} /> },
              { name: 'Region', cell: (a) => a.region },
              { name: 'Has', fill: true, cell: (a) => <span className="rf-break">{some(a.packages.map((p) => `${p.name} ${p.version}`))}</span> },
            ]}
          />
          <Pager shown={page.items.length} next={page.next} after={after} go={(a) => change({ after: a })} />
        </>
      )}
    </Settled>
  );
}
