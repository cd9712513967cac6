import { Group, Select, Stack, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { useNavigate, useSearch } from '@tanstack/react-router';
import type { ReactNode } from 'react';
import { fetchAll, queries } from '../api/queries';
import type { AuditRecord } from '../api/types';
import { Ago } from '../ui/Ago';
import { Card, Facts } from '../ui/Card';
import { CopyCli } from '../ui/Cli';
import { Correlation } from '../ui/Correlation';
import { csv } from '../ui/csv';
import { Download } from '../ui/Download';
import { Empty } from '../ui/Empty';
import { Filter } from '../ui/Filter';
import { plain } from '../ui/format';
import { Page } from '../ui/Page';
import { Pager } from '../ui/Pager';
import { flags } from '../ui/Selectors';
import { Settled } from '../ui/Settled';
import { Table } from '../ui/Table';

const periods = [{ value: '24h', label: 'Last 24 hours' }, { value: '168h', label: 'Last 7 days' }, { value: '720h', label: 'Last 30 days' }, { value: '2160h', label: 'Last 90 days' }];

/** asCSV has the columns of "redflag audit --csv". */
const asCSV = (records: AuditRecord[]) => csv([
  ['seq', 'at', 'who', 'what', 'from', 'node', 'signed', 'action', 'target', 'correlation_id', 'hash'],
  ...records.map((r) => [r.seq, `${new Date(r.at).toISOString().slice(0, 19)}Z`, r.who, r.summary, r.from, r.node, String(r.signed === true), r.action, r.target, r.correlation_id, r.hash]),
]);

export function Audit() {
  const { after, who, action, since } = useSearch({ from: '/audit' });
  const navigate = useNavigate({ from: '/audit' });
  const filter = { who, action, since };
  const change = (to: Partial<typeof filter> & { after?: string }) => void navigate({ search: { ...filter, ...to } });
  const log = useQuery(queries.audit(filter, after));
  const records = () => fetchAll<AuditRecord>('/v1/audit', filter);
  return (
    <Page
      title="Audit" name="Audit"
      actions={(
        <>
          <CopyCli command={`redflag audit${flags('who', [who])}${flags('action', [action])}${flags('since', [since])}`} />
          <Download file="redflag-audit.csv" load={async () => asCSV(await records())}>CSV</Download>
          <Download file="redflag-audit.json" load={async () => JSON.stringify(await records(), null, 2)}>JSON</Download>
        </>
      )}
    >
      <Text size="sm" c="dimmed">All changes, with their author and origin. Each record contains the hash of the previous one, so a changed or removed record is detected.</Text>
      <Group gap={8}>
        <Filter aria-label="What" placeholder="What, such as rollout" value={action} apply={(v) => change({ action: v })} />
        <Filter aria-label="Who" placeholder="Who" maw={200} value={who} apply={(v) => change({ who: v })} />
        <Select aria-label="Period" placeholder="Any time" w={160} clearable clearButtonProps={{ 'aria-label': 'Any time' }} data={periods} value={since ?? null} onChange={(v) => change({ since: v ?? undefined })} />
      </Group>
      <Card flush label="Audit log">
        <Settled query={log} what="the audit log">
          {(page) => (page.items.length === 0 ? <Empty title="No records match" /> : (
            <>
              <Table
                label="Audit log" rows={page.items} rowKey={(r) => String(r.seq)}
                columns={[
                  { name: 'No.', wide: true, right: true, cell: (r) => r.seq },
                  { name: 'Time', cell: (r) => <Ago at={r.at} /> },
                  { name: 'What', fill: true, cell: (r) => (
                    <details>
                      <summary className="rf-break"><b>{r.who}</b> {plain(withoutAdvice(r.summary ?? ''))}</summary>
                      <Request record={r} />
                    </details>
                  ) },
                  { name: 'From', wide: true, cell: (r) => <span className="rf-mono">{r.from}</span> },
                ]}
              />
              <Pager shown={page.items.length} next={page.next} after={after} go={(a) => change({ after: a })} />
            </>
          ))}
        </Settled>
      </Card>
    </Page>
  );
}

/** Request shows what the cluster recorded of a request. */
function Request({ record: r }: { record: AuditRecord }) {
  return (
    <Stack gap="xs" py="xs">
      <Facts rows={[
        ['Request', <span key="r" className="rf-mono">{r.target.startsWith('/') ? r.action.replace(/ \/.*/, '') : r.action} {r.target}</span>],
        ['Received by', r.node],
        ...(r.correlation_id ? [['Correlation', <Correlation short key="c" id={r.correlation_id} />] as [string, ReactNode]] : []),
      ]}
      />
      {r.detail !== '' && <pre className="rf-code">{indented(r.detail)}</pre>}
    </Stack>
  );
}

/** withoutAdvice removes what a refused caller was told to do next. */
const withoutAdvice = (summary: string) => summary.replace(/ \([^()]*\bredflag [^()]*\)/, '');

/** indented formats JSON for reading. Other text, such as a truncated request, stays as it is. */
function indented(text: string): string {
  try {
    return JSON.stringify(JSON.parse(text), null, 2);
  } catch {
    return text;
  }
}
