import { Alert, Autocomplete, Button, Group, Modal, NumberInput, Select, Stack, TagsInput, Text } from '@mantine/core';
import { useDisclosure } from '@mantine/hooks';
import { IconPlus } from '@tabler/icons-react';
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query';
import { useState } from 'react';
import { call } from '../api/client';
import { queries } from '../api/queries';
import type { CreatedToken, Token } from '../api/types';
import { Ago } from '../ui/Ago';
import { Card } from '../ui/Card';
import { Command } from '../ui/Cli';
import { useNow } from '../ui/clock';
import { ConfirmButton } from '../ui/Confirm';
import { Empty } from '../ui/Empty';
import { count, plural } from '../ui/format';
import { Labels } from '../ui/Selectors';
import { ProblemNote, Settled } from '../ui/Settled';
import { Status } from '../ui/Status';
import { Table } from '../ui/Table';

function stateOf(t: Token, now: number): string {
  if (t.revoked) return 'revoked';
  if (new Date(t.expires_at).getTime() < now) return 'expired';
  return t.used >= t.seats ? 'used_up' : 'active';
}

export function Tokens() {
  const tokens = useQuery(queries.tokens());
  const now = useNow();
  return (
    <Card title="Enrolment tokens" flush actions={<NewToken />}>
      <Settled query={tokens} what="enrolment tokens">
        {(list) => ((list ?? []).length === 0
          ? <Empty title="There are no tokens" command="redflag token create --seats 10 --ttl 72h">Agents and nodes enrol once, with a token:</Empty>
          : (
            <Table
              label="Enrolment tokens" rows={(list ?? []).toSorted((a, b) => b.created_at.localeCompare(a.created_at))} rowKey={(t) => t.id}
              faded={(t) => stateOf(t, now) !== 'active'}
              columns={[
                { name: 'Token', cell: (t) => <span className="rf-mono">{t.id}</span> },
                { name: 'State', cell: (t) => <Status state={stateOf(t, now)} /> },
                { name: 'For', cell: (t) => (t.kind === 'agent' ? 'agents' : 'nodes') },
                { name: 'Seats used', right: true, cell: (t) => `${count(t.used)} of ${count(t.seats)}` },
                { name: 'Labels', wide: true, cell: (t) => <Labels labels={t.labels} /> },
                { name: 'Created', wide: true, right: true, cell: (t) => <Ago at={t.created_at} /> },
                { name: 'Expires', right: true, cell: (t) => <Ago at={t.expires_at} /> },
                { name: 'Action', right: true, cell: (t) => stateOf(t, now) === 'active' && <Revoke token={t} /> },
              ]}
            />
          ))}
      </Settled>
    </Card>
  );
}

function Revoke({ token: t }: { token: Token }) {
  return (
    <ConfirmButton
      needs="admin"
      size="compact-xs" danger title={`Revoke token ${t.id}?`} action="Revoke 1 token" cli={`redflag token revoke ${t.id}`}
      onConfirm={() => call('DELETE', `/v1/tokens/${encodeURIComponent(t.id)}`)}
      body={<Text size="sm">{plural(t.seats - t.used, 'unused seat becomes', 'unused seats become')} invalid. The {t.kind === 'agent' ? 'agents' : 'nodes'} that enrolled with it ({count(t.used)}) stay enrolled.</Text>}
    >
      Revoke…
    </ConfirmButton>
  );
}

/** decode reads the base64 of a JSON byte string. */
const decode = (b64: string) => Uint8Array.from(atob(b64), (c) => c.codePointAt(0) ?? 0);

/** encodeToken writes a registration token as redflag agent reads it. */
function encodeToken(c: CreatedToken): string {
  const authority = c.authority.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
  const root = c.root_hash ? Array.from(decode(c.root_hash), (b) => b.toString(16).padStart(2, '0')).join('') : '';
  return `rf1.${[c.token.id, c.secret, authority, root].join('.')}`;
}

function NewToken() {
  const [opened, { open, close }] = useDisclosure(false);
  const [kind, setKind] = useState('agent');
  const [seats, setSeats] = useState<number | string>(10);
  const [ttl, setTTL] = useState('72h');
  const [labels, setLabels] = useState<string[]>([]);
  const [region, setRegion] = useState('');
  const regions = new Set(useQuery(queries.nodes()).data?.map((n) => n.region));
  const [key, setKey] = useState('');
  const client = useQueryClient();
  const create = useMutation({
    mutationFn: () => call<CreatedToken>('POST', '/v1/tokens', {
      kind, seats: Number(seats), ttl, ...(kind === 'agent' && region !== '' && { region }),
      ...(labels.length > 0 && { labels: Object.fromEntries(labels.map((l) => [l.slice(0, l.indexOf('=')), l.slice(l.indexOf('=') + 1)])) }),
    }, undefined, key),
    onSuccess: () => client.invalidateQueries({ queryKey: ['tokens'] }),
  });
  const commands = create.data?.paste ?? create.data?.lines; // a node before 1.0.0 has only lines
  return (
    <>
      <Button size="compact-xs" data-changes leftSection={<IconPlus size={13} aria-hidden />} onClick={() => { create.reset(); setKey(crypto.randomUUID()); open(); }}>New token</Button>
      <Modal opened={opened} onClose={close} title="New enrolment token" size="lg">
        {create.data ? (
          <Stack gap="sm">
            <Alert color="yellow" variant="outline" title="The token is shown only once"><Text size="sm">Anyone who has it can enrol {plural(Number(seats), kind)}. Treat it like a password.</Text></Alert>
            <Command>{encodeToken(create.data)}</Command>
            {commands && (
              <>
                <Text size="sm" fw={600}>On a machine that has the package, as root or after sudo:</Text>
                <Command>{commands.package}</Command>
                <Text size="sm" fw={600}>On a machine that has only curl, or an older package, or no bash:</Text>
                <Command>{commands.curl}</Command>
                <Text size="sm">Append <span className="rf-mono">--system</span> to the first line if the agent is to install patches, packages or scripts.</Text>
              </>
            )}
            <Text size="sm" c="dimmed">All of this comes from the node, including the certificate authority and the signing root that the token pins. <span className="rf-mono">redflag token create</span> pins the root of your own keys instead.</Text>
            <Group justify="flex-end"><Button onClick={close}>Done</Button></Group>
          </Stack>
        ) : (
          <form onSubmit={(e) => { e.preventDefault(); create.mutate(); }}>
            <Stack gap="sm">
              <Group grow>
                <Select label="For" data={[{ value: 'agent', label: 'agents' }, { value: 'node', label: 'nodes' }]} value={kind} onChange={(v) => setKind(v ?? 'agent')} allowDeselect={false} />
                <NumberInput label="Seats" min={1} max={100_000} value={seats} onChange={setSeats} hideControls />
                <Select label="Valid for" data={[{ value: '1h', label: '1 hour' }, { value: '24h', label: '1 day' }, { value: '72h', label: '3 days' }, { value: '720h', label: '30 days' }]} value={ttl} onChange={(v) => setTTL(v ?? '72h')} allowDeselect={false} />
              </Group>
              {kind === 'agent' && <Autocomplete label="Region" description="Empty: the token is valid in every region, and the line names that of the node" data={[...regions]} value={region} onChange={(v) => setRegion(v.trim())} />}
              {kind === 'agent' && <TagsInput label="Labels" description="KEY=VALUE, for all agents that enrol with it" value={labels} onChange={(l) => setLabels(l.filter((one) => one.indexOf('=') > 0))} splitChars={[',', ' ']} />}
              {create.isError && <ProblemNote error={create.error} />}
              <Group justify="flex-end" gap="xs">
                <Button variant="default" onClick={close}>Cancel</Button>
                <Button type="submit" loading={create.isPending}>Create token</Button>
              </Group>
            </Stack>
          </form>
        )}
      </Modal>
    </>
  );
}
