import { Alert, Button, Group, Loader, PasswordInput, Stack, Text } from '@mantine/core';
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query';
import { useNavigate } from '@tanstack/react-router';
import { useState } from 'react';
import { approvals, type Approval, type ApprovalRequest, type Proposal } from '../../api/approvals';
import { Problem } from '../../api/problem';
import { useMay } from '../../auth/session';
import { Ago } from '../../ui/Ago';
import { Card, Facts } from '../../ui/Card';
import { Command } from '../../ui/Cli';
import { Empty } from '../../ui/Empty';
import { bytes, count, plural, shellQuote } from '../../ui/format';
import { SitePrices } from '../../ui/Price';
import { flags } from '../../ui/Selectors';
import { ProblemNote, Settled } from '../../ui/Settled';
import { Status } from '../../ui/Status';
import { Table } from '../../ui/Table';
import { Notes } from './Notes';

/** switches are the flags that are either on or off. */
const switches = ['security', 'keep-unused', 'confirmed-only', 'reboot-for-services', 'no-rollback'];

/** approveCommand returns the command line that does the same as a request. */
export function approveCommand(req: ApprovalRequest): string {
  const all = Object.entries(req.flags).map(([name, values]) => (switches.includes(name) ? ` --${name}${values[0] === 'false' ? '=false' : ''}` : flags(name, values)));
  return `redflag patches approve ${shellQuote(req.version)}${all.join('')}`;
}

/** KeysElsewhere says that a page which a node serves cannot sign. */
export function KeysElsewhere() {
  return (
    <Alert color="yellow" variant="outline" title="This page comes from a node, and nodes have no signing keys">
      <Text size="sm" mb={6}>On the machine with the keys, run the command at the end of this form, or open the dashboard there:</Text>
      <Command>redflag dashboard</Command>
    </Alert>
  );
}

/** Preview follows the rehearsal of an approval, and then shows what would be signed. */
export function Preview({ id, back }: { id: string; back: () => void }) {
  const approval = useQuery(approvals.one(id));
  return (
    <>
      <Settled query={approval} what="the preview">
        {(a) => <><Command>{approveCommand(a.request)}</Command><Outcome approval={a} /></>}
      </Settled>
      <Group><Button variant="default" onClick={back}>Back to the form</Button></Group>
    </>
  );
}

/** Unfinished shows an approval that has no proposal: its progress, or its error. */
export function Unfinished({ approval: a }: { approval: Approval }) {
  if (a.error) return <ProblemNote title="Nothing was signed" error={errorOf(a.error)} />;
  return (
    <Card label="Progress">
      <Group gap="sm" role="status" wrap="nowrap">
        <Loader size="xs" />
        <Text size="sm">Waiting for the {a.step || 'indexes'}{a.total > 0 && `: ${count(a.done)} of ${count(a.total)}`}. Machines answer at their next poll, which can take some minutes.</Text>
      </Group>
    </Card>
  );
}

export const errorOf = (e: NonNullable<Approval['error']>) => new Problem(e.code, e.message, e.hint ?? '', 0, '');

function Outcome({ approval: a }: { approval: Approval }) {
  if (!a.proposal) return <Unfinished approval={a} />;
  return (
    <>
      <Packages proposal={a.proposal} />
      {a.proposal.price && <Card title="Estimated download"><SitePrices price={a.proposal.price} /></Card>}
      <Notes of={a.proposal} />
      {a.proposal.packages.length > 0 && <Sign approval={a} packages={a.proposal.packages.length} />}
    </>
  );
}

function Packages({ proposal }: { proposal: Proposal }) {
  const rows = proposal.packages.map((p, i) => ({ ...p, ...proposal.pending[i] }));
  if (rows.length === 0) return <Card label="Packages"><Empty title="No updates match, so there is nothing to approve" /></Card>;
  return (
    <Card title={`${plural(rows.length, 'package')}, ${bytes(rows.reduce((sum, p) => sum + (p.size ?? 0), 0))}`} flush>
      <Table
        label="Packages of the set" rows={rows} rowKey={(p) => `${p.name} ${p.arch} ${p.version}`}
        columns={[
          { name: 'Package', cell: (p) => <><b>{p.name}</b> <span className="rf-calm">{p.arch}</span></> },
          { name: 'Version', cell: (p) => <span className="rf-mono rf-break">{p.version}</span> },
          { name: 'Reason', cell: (p) => (p.for ? `needed by ${p.for}` : p.security && <Status state="warn" label="security" />) },
          { name: 'Machines', right: true, cell: (p) => count(p.agents ?? 0) },
          { name: 'First seen', right: true, wide: true, cell: (p) => <Ago at={p.since} never="unknown" /> },
        ]}
      />
    </Card>
  );
}

/** PassphraseField asks for the passphrase, which each signature needs. */
export function PassphraseField({ value, set }: { value: string; set: (value: string) => void }) {
  return (
    <PasswordInput
      label="Passphrase of the signing keys" description="It stays on this computer, and is not saved. Leave it empty if the keys have none."
      autoComplete="off" value={value} onChange={(e) => set(e.currentTarget.value)}
    />
  );
}

function Sign({ approval: { id, request }, packages }: { approval: Approval; packages: number }) {
  const [passphrase, setPassphrase] = useState('');
  const navigate = useNavigate();
  const client = useQueryClient();
  const sign = useMutation({
    mutationFn: () => approvals.sign(id, passphrase),
    gcTime: 0,
    onError: () => setPassphrase(''),
    onSuccess: async () => {
      await navigate({ to: '/patches', search: { tab: 'sets', select: request.flags.to?.join(' ') || 'all' }, replace: true });
      await client.invalidateQueries({ predicate: (q) => q.queryKey[0] !== 'approvals' });
    },
  });
  if (!useMay('operator')) return <Text size="sm">This is a preview. An operator without a scope signs the patch set.</Text>;
  const of = (flag: string) => request.flags[flag]?.join(', ') || 'none';
  const isFinal = Boolean(request.flags['no-rollback'] ?? request.flags.release?.length);
  const checks = [...new Set([...(isFinal ? [] : ['services']), ...request.flags.check ?? []])];
  const effects: [string, string][] = request.flags.release?.length
    ? [['Upgrade', `to ${of('release')}`], ['Removals', 'as the dry run lists them']]
    : [['Old kernels, unused packages', request.flags['keep-unused'] ? 'are kept' : 'are removed'], ['Other removals', of('allow-remove')]];
  return (
    <Card title={`Sign patch set ${request.version}`}>
      <Stack component="form" gap="sm" maw={520} onSubmit={(e) => { e.preventDefault(); sign.mutate(); }}>
        <Facts rows={[['Reboot', of('reboot')], ['Health checks', checks.join(', ') || 'none'], ...effects]} />
        {isFinal && <Text size="sm" className="rf-warn">This set is a point of no return: it cannot be rolled back.</Text>}
        <PassphraseField value={passphrase} set={setPassphrase} />
        {sign.isError && <ProblemNote error={sign.error} />}
        <Group gap="sm">
          <Button type="submit" data-changes loading={sign.isPending}>Sign {plural(packages, 'package')}</Button>
          <Text size="sm" c="dimmed">Machines install them only with a rollout.</Text>
        </Group>
      </Stack>
    </Card>
  );
}
