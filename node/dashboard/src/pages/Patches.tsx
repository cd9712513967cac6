import { Button, Checkbox, Group, SegmentedControl, SimpleGrid, Stack, Tabs } from '@mantine/core';
import { IconFilter, IconX } from '@tabler/icons-react';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { queries } from '../api/queries';
import type { PatchList } from '../api/types';
import { useMay } from '../auth/session';
import { Exclude } from '../tasks/Exclude';
import { FixButton } from '../tasks/FixButton';
import { Ago } from '../ui/Ago';
import { Blocks } from '../ui/Blocks';
import { Stat } from '../ui/Card';
import { CopyCli } from '../ui/Cli';
import { Filter } from '../ui/Filter';
import { count } from '../ui/format';
import { Page } from '../ui/Page';
import { UpToDate } from '../ui/Condition';
import { Insecure, ScanButton } from '../ui/Scan';
import { parseSelector } from '../ui/Selectors';
import { Settled } from '../ui/Settled';
import { ComplianceTab } from './patches/Compliance';
import { Installed } from './patches/Installed';
import { Machines, Updates } from './patches/Missing';
import { Policies } from './patches/Policies';
import { Restart } from './patches/Restart';
import { Sets } from './patches/Sets';
import { ForbiddenSources } from './patches/Sources';
import { commandOf, tabs, useView } from './patches/view';

/** Patches shows which packages of the operating system machines lack and have, the approved sets, and the policies. */
export function Patches() {
  const view = useView();
  const { tab, select, security, cve, terms } = view;
  const counts = useQuery(queries.patches({ select: terms }, '', 1)).data;
  const may = useMay('operator', true);
  return (
    <Page
      title="Patches" name="Patches"
      actions={(
        <>
          <CopyCli command={commandOf(view)} />
          <ScanButton of={parseSelector(['all', ...terms])} machines={counts?.agents ?? 0} />
          <Exclude packages={view.package} select={select} />
          <FixButton what={view.named} select={select} />
          {may && <Button data-changes renderRoot={(props) => <Link to="/patches/approve" search={{ select, security, cve, package: view.package }} {...props} />}>Approve…</Button>}
        </>
      )}
    >
      <ForbiddenSources />
      {counts && <Figures list={counts} select={terms} />}
      <Tabs value={tab} onChange={(t) => view.change({ tab: t ?? undefined, by: undefined, version: undefined })}>
        <Tabs.List mb="sm" aria-label="Views">
          {Object.entries(tabs).map(([value, name]) => <Tabs.Tab key={value} value={value} px="sm">{name}</Tabs.Tab>)}
        </Tabs.List>
        <Tabs.Panel value={tab}>
          <Stack gap="sm">
            {(tab !== 'sets' || select !== undefined) && <Filters />}
            {tab === 'missing' && <Blocks select={terms} only={(b) => b.missing || b.waiting !== undefined} />}
            {tab === 'sets' && <Blocks select={terms} only={() => true} />}
            {tab === 'missing' && (!view.machines || view.named) && <Updates />}
            {tab === 'missing' && view.machines && <Machines />}
            {tab === 'installed' && <Installed />}
            {tab === 'compliance' && <ComplianceTab />}
            {tab === 'sets' && <Sets select={select ?? ''} />}
            {tab === 'policies' && <PoliciesTab select={terms} />}
          </Stack>
        </Tabs.Panel>
      </Tabs>
    </Page>
  );
}

function PoliciesTab({ select }: { select: string[] }) {
  const policies = useQuery(queries.policies(select));
  return <Settled query={policies} what="policies">{(all) => <Policies policies={all} />}</Settled>;
}

function Figures({ list: l, select }: { list: PatchList; select: string[] }) {
  const failed = <Link to="/patches" search={(s) => ({ select: s.select, by: 'machine' })} className="rf-link rf-bad">scan failed on {count(l.unknown ?? 0)}</Link>;
  return (
    <SimpleGrid cols={{ base: 2, md: 4 }} spacing="sm">
      <UpToDate select={select} />
      <Insecure list={l} />
      <Stat label="Should reboot" value={<Group justify="space-between" gap={4}>{count(l.reboot)}{l.reboot > 0 && <Restart select={select} />}</Group>} note="to use their updates" />
      <Stat label="Not scanned" value={count(l.agents - l.scanned)} note={l.unknown ? failed : l.scanned > 0 && <>oldest scan <Ago at={l.oldest_scan} /></>} />
    </SimpleGrid>
  );
}

function Filters() {
  const { tab, select, security, package: name, cve, version, named, machines, change } = useView();
  const find = (text = '') => change(/^cve-\d/i.test(text) ? { cve: text, package: undefined } : { cve: undefined, package: text || undefined });
  const none = { select: undefined, security: undefined, package: undefined, cve: undefined, version: undefined };
  return (
    <Group gap={8}>
      {tab === 'missing' && <Filter aria-label="Package or CVE" placeholder="Package or CVE" value={cve ?? name} apply={find} />}
      {tab === 'installed' && <Filter aria-label="Package" placeholder="xz-utils, libssl*" value={name} apply={(v) => change({ package: v, cve: undefined })} />}
      {tab === 'installed' && <Filter aria-label="Version" placeholder="Any version" maw={200} value={version} apply={(v) => change({ version: v })} />}
      <Filter aria-label="Filter machines" placeholder="region:eu role=till" leftSection={<IconFilter size={14} aria-hidden />} value={select} apply={(v) => change({ select: v })} />
      {tab === 'missing' && <Checkbox label="Security only" checked={security !== undefined} onChange={() => change({ security: security ? undefined : 'true' })} />}
      {(tab === 'installed' || (tab === 'missing' && !named)) && (
        <SegmentedControl
          aria-label="Rows" data={[{ value: 'package', label: 'By package' }, { value: 'machine', label: 'By machine' }]}
          value={machines ? 'machine' : 'package'} onChange={(by) => change({ by: by === 'machine' ? by : undefined })}
        />
      )}
      {(select ?? security ?? name ?? cve ?? version) && <Button variant="subtle" color="gray" leftSection={<IconX size={14} aria-hidden />} onClick={() => change(none)}>Clear</Button>}
    </Group>
  );
}
