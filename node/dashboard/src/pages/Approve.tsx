import { Button, Checkbox, Group, Select, SimpleGrid, Stack, TagsInput, Text, TextInput } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { useMutation, useQuery } from '@tanstack/react-query';
import { useNavigate, useSearch } from '@tanstack/react-router';
import { useState } from 'react';
import { approvals, type ApprovalRequest } from '../api/approvals';
import { queries } from '../api/queries';
import { useMay } from '../auth/session';
import { Card } from '../ui/Card';
import { Command } from '../ui/Cli';
import { Denied } from '../ui/Denied';
import { splitList } from '../ui/format';
import { Page } from '../ui/Page';
import { parseTerms } from '../ui/Selectors';
import { ProblemNote } from '../ui/Settled';
import { Choice, type Ticks } from './patches/Choice';
import { approveCommand, KeysElsewhere, Preview } from './patches/Preview';
import { ForbiddenSources } from './patches/Sources';

/** nextVersion names a set by the month: 2026-12, then 2026-12.1. */
function nextVersion(taken: string[]): string {
  const month = new Date().toISOString().slice(0, 7);
  const numbers = taken.filter((v) => v === month || v.startsWith(`${month}.`)).map((v) => Number.parseInt(v.slice(month.length + 1), 10) || 0);
  return numbers.length === 0 ? month : `${month}.${Math.max(...numbers) + 1}`;
}

/** Approve selects updates by ticks and rules, and has "redflag dashboard" rehearse and sign them. */
export function Approve() {
  const given = useSearch({ from: '/patches/approve' });
  const navigate = useNavigate({ from: '/patches/approve' });
  const offered = useQuery(approvals.offered()).data;
  const taken = useQuery(queries.patchSets()).data?.map((s) => s.version) ?? [];
  const patterned = /[*?[]/.test(given.package ?? '');
  const named = patterned ? [] : splitList(given.package ?? '');
  const [ticks, setTicks] = useState<Ticks>({ only: named.length > 0, names: named });
  const [more, setMore] = useState(patterned || given.cve !== undefined);
  const [text, setText] = useState({ version: '', to: given.select ?? '', from: '', only: patterned ? given.package ?? '' : '', cve: given.cve ?? '', except: '', older: '', remove: '', release: '' });
  const [on, setOn] = useState(given.security === undefined ? [] : ['security']);
  const [reboot, setReboot] = useState('if-needed');
  const [forServices, setForServices] = useState(true);
  const [checks, setChecks] = useState<string[]>([]);
  const request: ApprovalRequest = {
    version: text.version.trim() || nextVersion(taken),
    flags: {
      ...Object.fromEntries(on.map((name) => [name, ['true']])),
      to: parseTerms(text.to), from: parseTerms(text.from),
      only: ticks.only ? ticks.names : splitList(text.only), except: [...(ticks.only ? [] : ticks.names), ...splitList(text.except)],
      cve: splitList(text.cve), 'older-than': text.older.trim() ? [text.older.trim()] : [], 'allow-remove': splitList(text.remove), reboot: [reboot], check: checks,
      release: splitList(text.release), ...(!forServices && { 'reboot-for-services': ['false'] }),
    },
  };
  const show = (preview?: string) => navigate({ search: (s) => ({ ...s, preview }) });
  const start = useMutation({ mutationFn: () => approvals.start(request), onSuccess: (a) => show(a.id) });
  const field = (name: keyof typeof text, label: string, placeholder: string, error?: string | false) => (
    <TextInput label={label} placeholder={placeholder} error={error} value={text[name]} spellCheck={false} autoCapitalize="none" onChange={(e) => setText({ ...text, [name]: e.currentTarget.value })} />
  );
  const box = (name: string, label: string) => (
    <Checkbox label={label} checked={on.includes(name)} onChange={() => setOn(on.includes(name) ? on.filter((other) => other !== name) : [...on, name])} />
  );
  const exists = taken.includes(request.version);
  const nothing = ticks.only && ticks.names.length === 0; // a request without names would approve everything
  const [typed] = useDebouncedValue(text, 500);
  const filter = { select: parseTerms(typed.to), cve: splitList(typed.cve), security: on.includes('security') ? 'true' : undefined };
  if (!useMay('operator', true)) return <Denied what="Approve updates" needs="operator" />;
  return (
    <Page title="Approve updates" name="Approve updates">
      {offered === false && <KeysElsewhere />}
      <ForbiddenSources />
      {offered && given.preview !== undefined ? <Preview id={given.preview} back={() => void show()} /> : (
        <>
          <SimpleGrid cols={{ base: 1, sm: 2 }} spacing="md">
            {field('version', 'Name', nextVersion(taken), exists && 'A set with this name exists')}
            {field('to', 'Missing on these machines', 'All; or region:eu-west role=kiosk')}
          </SimpleGrid>
          <Card title="Updates" flush actions={box('security', 'Security updates only')}>
            <Choice key={JSON.stringify(filter)} filter={filter} ticks={ticks} set={setTicks} />
          </Card>
          <Group><Button variant="default" aria-expanded={more} onClick={() => setMore(!more)}>More options</Button></Group>
          {more && (
            <SimpleGrid cols={{ base: 1, md: 2 }} spacing="md">
              <Card title="Narrow the ticked updates">
                <Stack gap="sm">
                  {box('confirmed-only', 'Only from sources that this computer can verify or reach')}
                  {!ticks.only && field('only', 'Only these packages', 'All; or openssl libssl*')}
                  {field('cve', 'Only fixes of these CVEs', 'Any; or CVE-2024-3094')}
                  {field('except', 'Except these packages', 'None; or linux-image*')}
                  {field('older', 'Known for at least', 'Any time; or 3d')}
                  {field('from', 'Already installed on these machines', 'Not required; or ring=canary')}
                </Stack>
              </Card>
              <Card title="Install">
                <Stack gap="sm">
                  <Select label="Reboot after the install" data={['if-needed', 'never', 'always']} value={reboot} onChange={(v) => setReboot(v ?? reboot)} allowDeselect={false} />
                  <Checkbox label="With if-needed, also reboot if a service still runs replaced code" checked={forServices} onChange={() => setForServices(!forServices)} />
                  <TagsInput
                    label="Health checks" description="Besides the check that the running services survive: unit:NAME, http:URL, tcp:HOST:PORT or command:LINE. If one fails, the machine rolls back."
                    value={checks} onChange={setChecks} splitChars={[]}
                  />
                  {box('no-rollback', 'Point of no return: never roll back, even if a check fails')}
                  {box('keep-unused', 'Keep old kernels and packages that become unused')}
                  {field('remove', 'Other packages that may be removed', 'None')}
                  {field('release', 'Upgrade Debian to this release, with no rollback', 'Keep the release; or trixie')}
                </Stack>
              </Card>
            </SimpleGrid>
          )}
          {nothing ? <Text size="sm">Tick at least one package.</Text> : <Command>{approveCommand(request)}</Command>}
          {start.isError && <ProblemNote error={start.error} />}
          <Group justify="flex-end">
            <Text size="sm" c="dimmed">A preview signs and installs nothing.</Text>
            <Button data-changes disabled={!offered || exists || nothing} loading={start.isPending} onClick={() => start.mutate()}>Preview</Button>
          </Group>
        </>
      )}
    </Page>
  );
}
