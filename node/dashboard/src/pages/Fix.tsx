import { Button, Checkbox, Group, Stack, Text, TextInput } from '@mantine/core';
import { useMutation, useQuery } from '@tanstack/react-query';
import { useNavigate, useSearch } from '@tanstack/react-router';
import { useState } from 'react';
import { approvals } from '../api/approvals';
import { useMay } from '../auth/session';
import { MachinesField } from '../tasks/MachinesField';
import { Card } from '../ui/Card';
import { Command } from '../ui/Cli';
import { Denied } from '../ui/Denied';
import { shellQuote, splitList } from '../ui/format';
import { Page } from '../ui/Page';
import { flags, isReadable, parseTerms } from '../ui/Selectors';
import { ProblemNote } from '../ui/Settled';
import { Course } from './fix/Course';
import { KeysElsewhere } from './patches/Preview';
import { ForbiddenSources } from './patches/Sources';

/** FixPage has "redflag dashboard" do what "redflag patches fix" does. */
export function FixPage() {
  const given = useSearch({ from: '/patches/fix' });
  const navigate = useNavigate({ from: '/patches/fix' });
  const offered = useQuery(approvals.offered()).data;
  const mayHurry = useMay('admin');
  const [what, setWhat] = useState(given.what ?? '');
  const [machines, setMachines] = useState(given.select ?? 'all');
  const [now, setNow] = useState(false);
  const targets = splitList(what);
  const to = parseTerms(machines);
  const show = (preview?: string) => navigate({ search: { what: what || undefined, select: machines, preview } });
  const start = useMutation({
    mutationFn: () => approvals.start({ version: '', fix: targets, flags: { to, now: [String(now)] } }),
    onSuccess: (a) => show(a.id),
  });
  if (!useMay('operator')) return <Denied what="Fix a CVE" needs="operator" />;
  return (
    <Page title="Fix a CVE" name="Fix a CVE">
      {offered === false && <KeysElsewhere />}
      <ForbiddenSources />
      {offered && given.preview !== undefined ? <Course id={given.preview} back={() => void show()} /> : (
        <Card label="What to fix">
          <Stack component="form" gap="sm" maw={560} onSubmit={(e) => { e.preventDefault(); start.mutate(); }}>
            <TextInput
              label="CVE or package" description="The name of a source package, such as openssl, includes all that is built from it." placeholder="CVE-2024-3094"
              value={what} onChange={(e) => setWhat(e.currentTarget.value)} spellCheck={false} autoCapitalize="none"
            />
            <MachinesField value={machines} set={setMachines} />
            {mayHurry && <Checkbox label="Do not wait for the maintenance windows" description="For 24 hours, machines may install the fix and reboot at once." checked={now} onChange={() => setNow(!now)} />}
            {offered === false && <Command>{`redflag patches fix ${targets.map(shellQuote).join(' ') || 'CVE'}${flags('to', to)}${now ? ' --now' : ''}`}</Command>}
            {start.isError && <ProblemNote error={start.error} />}
            <Group gap="sm">
              <Button type="submit" data-changes disabled={!offered || targets.length === 0 || !isReadable(to)} loading={start.isPending}>Find affected machines</Button>
              <Text size="sm" c="dimmed">They fetch their package lists, even beyond a data cap. Nothing is installed before you sign.</Text>
            </Group>
          </Stack>
        </Card>
      )}
    </Page>
  );
}
