import { Alert, Group, SimpleGrid, Stack, Text } from '@mantine/core';
import { IconAlertTriangle } from '@tabler/icons-react';
import { useQuery } from '@tanstack/react-query';
import { Link, useParams } from '@tanstack/react-router';
import { queries } from '../api/queries';
import type { Site, SiteDetail } from '../api/types';
import { AgentLink } from '../ui/AgentLink';
import { Card, Facts, Stat } from '../ui/Card';
import { CopyCli } from '../ui/Cli';
import { ConditionCounts } from '../ui/Condition';
import { bytes, count, plural, shellQuote } from '../ui/format';
import { IfSeesAll } from '../ui/IfSeesAll';
import { Page } from '../ui/Page';
import { NextStep } from '../ui/Prose';
import { rate } from '../ui/rates';
import { cameWhole } from '../ui/Savings';
import { Settled } from '../ui/Settled';
import { date, Days, Earlier, lastDay, Purposes } from './sites/Bills';
import { caps, isLow, measured, notCounted, usedAllowance } from './sites/facts';

/** most is the number of machines that the page names. */
const most = 30;

export function SitePage() {
  const { name } = useParams({ from: '/sites/$name' });
  const site = useQuery(queries.site(name));
  return (
    <Page title={name} name={`Site ${name}`} actions={<CopyCli command={`redflag sites show ${shellQuote(name)}`} />}>
      <Settled query={site} what="the site">
        {(s) => (
          <>
            <Warnings site={s} />
            <Figures site={s} />
            {cameWhole([s.bill]).map((line) => <Text key={line} size="sm" c="dimmed">{line}</Text>)}
            <Days bill={s.bill} days={s.days ?? []} />
            <SimpleGrid cols={{ base: 1, md: 2 }} spacing="md">
              <Purposes bill={s.bill} />
              <About site={s} />
            </SimpleGrid>
            <Earlier bills={s.earlier ?? []} />
            <Text size="xs" c="dimmed">{notCounted}</Text>
          </>
        )}
      </Settled>
    </Page>
  );
}

function Warnings({ site: s }: { site: Site }) {
  const until = `until ${date(s.bill.until)}, or until you raise the data cap`;
  const all = [];
  if (s.machines > 0 && s.online === 0) all.push('No machine is online, so data usage is only known up to the last poll');
  if (s.waiting) all.push(`Downloads of ${plural(s.waiting, 'machine')} wait ${until}. Rollbacks and urgent rollouts override the data cap`);
  else if (isLow(s)) all.push(`Little or nothing is left of the data cap: logs, prefetches and downloads that do not fit wait ${until}`);
  all.push(...s.warnings ?? []);
  return all.length > 0 && (
    <Alert color="yellow" variant="outline" icon={<IconAlertTriangle size={18} />}>
      <Stack gap={6}>{all.map((text) => <NextStep key={text} advice={text} />)}</Stack>
    </Alert>
  );
}

function Figures({ site: s }: { site: Site }) {
  const limit = s.monthly_limit;
  return (
    <SimpleGrid cols={{ base: 2, md: 4 }} spacing="md">
      <Stat label="Used in this period" value={bytes(s.bill.total)} note={limit ? usedAllowance(s.bill.total, limit) : `since ${date(s.bill.from)}`} />
      <Stat label="Left for downloads" value={limit ? bytes(s.left ?? 0) : 'no limit'} note={limit && `${bytes(s.reserve ?? 0)} kept for polls`} />
      <Stat label="Forecast" value={bytes(s.forecast)} note={`by ${lastDay(s.bill)}`} />
      <Stat label="Saved" value={bytes(s.bill.saved)} note="by sharing and deltas" />
    </SimpleGrid>
  );
}

function About({ site: s }: { site: SiteDetail }) {
  const agents = s.agents ?? [];
  return (
    <Card title="Link and machines" actions={<Text size="xs"><IfSeesAll><Link to="/settings" search={{ q: 'site.' }} className="rf-link">Rate limits and data caps</Link></IfSeesAll></Text>}>
      <Facts rows={[
        ['Region', s.region],
        ['Measured rate', s.rate ? rate(measured(s)) : 'not measured yet'],
        ['Rate limits', caps(s) || 'none'],
        ['Nodes inside', s.nodes?.join(', ') ?? 'none'],
        ['Online', `${count(s.online)} of ${plural(s.machines, 'machine')}`],
        ['Conditions', <ConditionCounts key="c" counts={s.conditions} site={s.name} />],
        ['Missing an assigned version', s.lacks.versions > 0 ? plural(s.lacks.versions, 'machine') : 'no machine'],
        ['Machines', (
          <Group key="m" gap="sm" style={{ rowGap: 4 }}>
            {agents.slice(0, most).map((id) => <AgentLink key={id} id={id} />)}
            {agents.length > most && `and ${count(agents.length - most)} more`}
          </Group>
        )],
      ]}
      />
    </Card>
  );
}
