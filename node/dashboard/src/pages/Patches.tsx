import { Button, Checkbox, Group, SegmentedControl, SimpleGrid, Text, TextInput } from '@mantine/core';
import { useDebouncedCallback } from '@mantine/hooks';
import { IconFilter, IconX } from '@tabler/icons-react';
import { useQuery } from '@tanstack/react-query';
import { Link, useNavigate } from '@tanstack/react-router';
import { useState } from 'react';
import { queries, type PatchFilter } from '../api/queries';
import type { Patch, PatchList } from '../api/types';
import { useMay } from '../auth/session';
import { patchesRoute } from '../router';
import { Ago } from '../ui/Ago';
import { Card, Stat } from '../ui/Card';
import { CopyCli } from '../ui/Cli';
import { Empty } from '../ui/Empty';
import { count, percent, plural } from '../ui/format';
import { Page } from '../ui/Page';
import { Pager } from '../ui/Pager';
import { ScanButton } from '../ui/Scan';
import { flags, parseSelector, parseTerms } from '../ui/Selectors';
import { Settled } from '../ui/Settled';
import { Status } from '../ui/Status';
import { Table } from '../ui/Table';
import { Sets } from './patches/Sets';

const scan = 'redflag rollout create --kind scan --to all';

/** Patches shows which packages of the operating system machines lack, and the approved sets. */
export function Patches() {
  const { select = '', security, package: name, by, after } = patchesRoute.useSearch();
  const terms = parseTerms(select);
  const machines = by === 'machine' || name !== undefined;
  const filter: PatchFilter = { select: terms, security, package: name };
  const patches = useQuery(queries.patches(filter, machines ? undefined : after));
  const may = useMay('operator');
  const cli = `redflag patches${flags('select', terms)}${security ? ' --security' : ''}${name ? flags('package', [name]) : ''}${machines ? ' --by machine' : ''}`;
  return (
    <Page
      title="Patches" name="Patches"
      actions={(
        <>
          <CopyCli command={cli} />
          <ScanButton of={parseSelector(['all', ...terms])} machines={patches.data?.agents ?? 0} />
          {may && <Button data-changes renderRoot={(props) => <Link to="/patches/approve" search={{ select, security, package: name }} {...props} />}>Approve…</Button>}
        </>
      )}
    >
      {patches.data && <Figures list={patches.data} />}
      <Filters />
      {machines
        ? <Machines filter={filter} after={after} />
        : (
          <Card title="Packages that machines lack" flush>
            <Settled query={patches} what="patches">{(list) => <PatchTable list={list} after={after} />}</Settled>
          </Card>
        )}
      <Sets select={select} />
    </Page>
  );
}

function Figures({ list: l }: { list: PatchList }) {
  const current = l.scanned - l.outdated;
  return (
    <SimpleGrid cols={{ base: 2, md: 4 }} spacing="md">
      <Stat label="Up to date" value={`${count(current)} of ${plural(l.scanned, 'machine')}`} note={l.scanned > 0 && percent(current, l.scanned)} />
      <Stat
        label="Lack security updates" value={<Status state={l.insecure > 0 ? 'warn' : 'ok'} label={count(l.insecure)} />}
        note={l.insecure > 0 && <>the oldest was found <Ago at={l.insecure_since} /></>}
      />
      <Stat label="Should restart" value={count(l.reboot)} note="to use what is installed" />
      <Stat label="Not scanned" value={count(l.agents - l.scanned)} note={l.scanned > 0 && <>oldest scan <Ago at={l.oldest_scan} /></>} />
    </SimpleGrid>
  );
}

function Filters() {
  const search = patchesRoute.useSearch();
  const { select = '' } = search;
  const navigate = useNavigate({ from: '/patches' });
  const [text, setText] = useState(select);
  const [seen, setSeen] = useState(select);
  if (seen !== select) { // a link or the back button has changed the filter
    setSeen(select);
    if (text.trim() !== select) setText(select);
  }
  const change = (to: Partial<typeof search>) => void navigate({ search: { ...search, after: undefined, ...to } });
  const later = useDebouncedCallback((value: string) => change({ select: value.trim() || undefined }), 350);
  const filtered = select !== '' || search.package !== undefined || search.security !== undefined;
  return (
    <Group gap={8}>
      <TextInput
        data-filter aria-label="Filter machines" placeholder="region:eu-west label:role=kiosk agent-id" style={{ flex: '1 1 14rem' }} maw={420}
        leftSection={<IconFilter size={14} aria-hidden />} value={text} spellCheck={false}
        onChange={(e) => { setText(e.currentTarget.value); later(e.currentTarget.value); }}
      />
      <Checkbox label="Security updates only" checked={search.security !== undefined} onChange={(e) => change({ security: e.currentTarget.checked ? 'true' : undefined })} />
      {search.package === undefined && (
        <SegmentedControl
          aria-label="List by" data={[{ value: 'package', label: 'By package' }, { value: 'machine', label: 'By machine' }]}
          value={search.by ?? 'package'} onChange={(by) => change({ by: by === 'machine' ? by : undefined })}
        />
      )}
      {filtered && (
        <Button variant="subtle" color="gray" leftSection={<IconX size={14} aria-hidden />} onClick={() => void navigate({ search: { by: search.by } })}>Clear</Button>
      )}
    </Group>
  );
}

function PatchTable({ list, after }: { list: PatchList; after: string | undefined }) {
  const navigate = useNavigate({ from: '/patches' });
  if (list.scanned === 0) return <Empty title="No machine has been scanned" command={scan}>Scan the machines:</Empty>;
  if (list.items.length === 0) return <Empty title="No machine lacks such a package" />;
  return (
    <>
      <Table
        label="Patches" rows={list.items} rowKey={(p) => `${p.package} ${p.candidate}`} stack
        columns={[
          {
            name: 'Package', cell: (p) => (
              <Group gap={8}>
                <Link to="/patches" search={(s) => ({ ...s, package: p.package, after: undefined })} className="rf-link rf-break"><b>{p.package}</b></Link>
                {p.security && <Status state="warn" label="security" />}
              </Group>
            ),
          },
          { name: 'Machines', right: true, cell: (p) => <span title={p.held > 0 ? `on hold on ${count(p.held)}` : undefined}>{count(p.agents)}{p.held > 0 && <span className="rf-calm"> ({count(p.held)} on hold)</span>}</span> },
          { name: 'Installed → candidate', cell: (p) => <><Installed patch={p} /> → <span className="rf-mono rf-break">{p.candidate}</span></> },
          { name: 'Found', right: true, cell: (p) => <Ago at={p.since} never="unknown" /> },
        ]}
      />
      <Pager shown={list.items.length} next={list.next} after={after} go={(a) => void navigate({ search: (s) => ({ ...s, after: a }) })} />
    </>
  );
}

function Installed({ patch: p }: { patch: Patch }) {
  if (p.installed.length === 0) return <span className="rf-calm">new, for another package</span>;
  const more = p.installed.length - 1;
  return <span className="rf-mono rf-break" title={p.installed.join('\n')}>{p.installed[0]}{more > 0 && ` + ${more}`}</span>;
}

function Machines({ filter, after }: { filter: PatchFilter; after: string | undefined }) {
  const agents = useQuery(queries.patchAgents(filter, after));
  const navigate = useNavigate({ from: '/patches' });
  const title = filter.package === undefined ? 'Machines that lack packages' : `Machines that lack the newest ${filter.package}`;
  return (
    <Card title={title} flush actions={filter.package !== undefined && <Link to="/patches" search={(s) => ({ ...s, package: undefined, after: undefined })} className="rf-link"><Text size="xs">All packages</Text></Link>}>
      <Settled query={agents} what="machines">
        {(page) => (page.items.length === 0 ? <Empty title="No scanned machine matches" /> : (
          <>
            <Table
              label="Machines" rows={page.items} rowKey={(a) => a.agent}
              columns={[
                { name: 'Agent', cell: (a) => <Link to="/agents/$id" params={{ id: a.agent }} className="rf-link"><b>{a.agent}</b></Link> },
                { name: 'Region', cell: (a) => a.region },
                ...(filter.package === undefined ? [] : [
                  { name: 'Installed', cell: (a: typeof page.items[0]) => <span className="rf-mono rf-break">{a.installed ?? 'none'}</span> },
                  { name: 'Candidate', cell: (a: typeof page.items[0]) => <span className="rf-mono rf-break">{a.candidate}</span> },
                ]),
                { name: 'Outdated', right: true, cell: (a) => <Link to="/patches" search={{ select: `agent:${a.agent}` }} className="rf-link">{plural(a.outdated, 'package')}</Link> },
                { name: 'Security', right: true, cell: (a) => (a.security > 0 ? <Status state="warn" label={count(a.security)} /> : <span className="rf-calm">0</span>) },
                { name: 'Restart', cell: (a) => (a.reboot ? <span title={a.reboot}><Status state="warn" label="due" /></span> : '') },
                { name: 'Lacking since', right: true, cell: (a) => <Ago at={a.since} never="unknown" /> },
                { name: 'Scanned', right: true, wide: true, cell: (a) => <Ago at={a.scanned} /> },
              ]}
            />
            <Pager shown={page.items.length} next={page.next} after={after} go={(a) => void navigate({ search: (s) => ({ ...s, after: a }) })} />
          </>
        ))}
      </Settled>
    </Card>
  );
}
