import { Group, SegmentedControl, SimpleGrid, Text } from '@mantine/core';
import { IconFilter } from '@tabler/icons-react';
import { useQuery } from '@tanstack/react-query';
import { useNavigate, useSearch } from '@tanstack/react-router';
import { useMemo } from 'react';
import { queries } from '../api/queries';
import type { Upcoming } from '../api/types';
import { Card, Stat } from '../ui/Card';
import { CopyCli } from '../ui/Cli';
import { Download } from '../ui/Download';
import { Empty } from '../ui/Empty';
import { Filter } from '../ui/Filter';
import { browserZone, count, localTime, plural } from '../ui/format';
import { Page } from '../ui/Page';
import { flags, parseTerms } from '../ui/Selectors';
import { Settled } from '../ui/Settled';
import { Policies } from './patches/Policies';
import { cluster } from './settings/layers';
import { WindowsButton } from './settings/Windows';
import { SlotList } from './upcoming/SlotList';
import { csvOf, machinesOf, matching, mayRestart, sitesOf, slotsOf } from './upcoming/slots';
import { Strip } from './upcoming/Strip';

const [day, week] = ['24h', '168h'];

/** UpcomingPage shows which machines will change in the next day or week, and which wait for a person. */
export function UpcomingPage() {
  const given = useSearch({ from: '/upcoming' });
  const { select, q = '' } = given;
  const within = given.within === week ? week : day;
  const navigate = useNavigate({ from: '/upcoming' });
  const change = (to: typeof given) => void navigate({ search: (s) => ({ ...s, ...to }), replace: true });
  const terms = parseTerms(select ?? '');
  const upcoming = useQuery(queries.upcoming(terms, within));
  const { data } = upcoming;
  const load = () => Promise.resolve(csvOf({ changes: matching(data?.changes ?? null, q), stopped: matching(data?.stopped ?? null, q) }));
  return (
    <Page
      title="Upcoming" name="Upcoming"
      actions={(
        <>
          <CopyCli command={`redflag upcoming${flags('to', terms)} --within ${within}`} />
          <WindowsButton layer={cluster} />
          {data && <Download file="redflag-upcoming.csv" load={load}>CSV</Download>}
        </>
      )}
    >
      <Group gap={8}>
        <SegmentedControl
          aria-label="Period" data={[{ value: day, label: 'Next day' }, { value: week, label: 'Next week' }]}
          value={within} onChange={(v) => change({ within: v === week ? v : undefined })}
        />
        <Filter aria-label="Find a site or a machine" placeholder="Site or machine" maw={260} value={q} apply={(v) => change({ q: v })} />
        <Filter aria-label="Filter machines" placeholder="region:eu role=till" leftSection={<IconFilter size={14} aria-hidden />} value={select} apply={(v) => change({ select: v })} />
      </Group>
      <Settled query={upcoming} what="upcoming changes">{(u) => <Timeline upcoming={u} find={q} />}</Settled>
    </Page>
  );
}

function Timeline({ upcoming: u, find }: { upcoming: Upcoming; find: string }) {
  const [changes, stopped] = useMemo(() => [matching(u.changes, find), matching(u.stopped, find)], [u, find]);
  const sites = (of: typeof changes) => `in ${plural(sitesOf(of).length, 'site')}`;
  const restarting = changes.filter(mayRestart);
  return (
    <>
      <SimpleGrid cols={{ base: 2, md: 4 }} spacing="sm">
        <Stat label="Machines to change" value={count(machinesOf(changes))} note={sites(changes)} />
        <Stat label="May reboot" value={count(machinesOf(restarting))} note={sites(restarting)} />
        <Stat label="Wait for a person" value={count(machinesOf(stopped))} note={sites(stopped)} />
        <Stat label="Later changes" value={count(u.later)} note={`after ${localTime(u.until)}`} />
      </SimpleGrid>
      {stopped.length > 0 && <Card title="Waiting for a person" flush><SlotList slots={slotsOf(stopped)} /></Card>}
      <Card title="Timeline" flush actions={<Text size="xs" c="dimmed">Times in {browserZone}</Text>}>
        {changes.length === 0
          ? <Empty title={find ? 'No site or machine with this name changes in this period' : 'No rollout has a change planned in this period'}>A patch day, a new rollout or a resumed one can add changes.</Empty>
          : <><Strip changes={changes} from={u.from} until={u.until} /><SlotList slots={slotsOf(changes)} /></>}
      </Card>
      {u.policies && <Policies policies={u.policies} />}
    </>
  );
}
