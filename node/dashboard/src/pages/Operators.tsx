import { Alert, Button, Group, Modal, Select, Stack, Text, TextInput } from '@mantine/core';
import { useDisclosure } from '@mantine/hooks';
import { notifications } from '@mantine/notifications';
import { IconDownload, IconPlus } from '@tabler/icons-react';
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query';
import { useState } from 'react';
import { call, get } from '../api/client';
import { queries } from '../api/queries';
import type { CAStatus, Node, OperatorInfo, RevokeOperatorResponse } from '../api/types';
import { newKey } from '../auth/key';
import { useOperator } from '../auth/session';
import { Ago } from '../ui/Ago';
import { Card } from '../ui/Card';
import { Command } from '../ui/Cli';
import { useNow } from '../ui/clock';
import { ConfirmButton } from '../ui/Confirm';
import { save } from '../ui/Download';
import { isTime } from '../ui/format';
import { Target } from '../ui/Selectors';
import { ProblemNote, Settled } from '../ui/Settled';
import { Status } from '../ui/Status';
import { Table } from '../ui/Table';

const may: Record<string, string> = {
  viewer: 'read', operator: 'read, publish, and manage rollouts', admin: 'do everything, including settings, keys, tokens, nodes and operators',
};

function stateOf(o: OperatorInfo, now: number): string {
  if (isTime(o.revoked_at)) return 'revoked';
  if (o.provider !== undefined) return 'active'; // the provider decides who can sign in again
  return isTime(o.expires_at) && new Date(o.expires_at).getTime() < now ? 'expired' : 'active';
}

/** personOf returns the present name and address of somebody who signs in, as far as the ID does not say them. */
const personOf = (o: OperatorInfo) => [...new Set([o.name, o.email])].filter((text) => text !== undefined && text !== o.id).join(', ');

export function Operators() {
  const operators = useQuery(queries.operators());
  const now = useNow();
  return (
    <Card title="Operators" flush actions={<NewOperator />}>
      <Settled query={operators} what="operators">
        {(list) => (
          <Table
            label="Operators" rows={list ?? []} rowKey={(o) => o.id} faded={(o) => stateOf(o, now) !== 'active'}
            columns={[
              { name: 'Operator', cell: (o) => <><b className="rf-break">{o.id}</b>{o.provider && <span className="rf-calm"> at {o.provider}</span>}<div className="rf-calm rf-break">{personOf(o)}</div></> },
              { name: 'State', cell: (o) => <Status state={stateOf(o, now)} /> },
              { name: 'Role', cell: (o) => o.role },
              { name: 'Can', wide: true, cell: (o) => (o.scope && o.role !== 'viewer' ? (o.role === 'admin' ? 'manage rollouts, machines and their settings' : 'read, and manage rollouts') : may[o.role]) },
              { name: 'Scope', wide: true, cell: (o) => (o.scope ? <Target selector={o.scope} /> : <span className="rf-calm">every machine</span>) },
              { name: 'Created', wide: true, right: true, cell: (o) => <Ago at={o.created_at} /> },
              { name: 'Expires', right: true, cell: (o) => <Ago at={o.expires_at} /> },
              { name: 'Action', right: true, cell: (o) => stateOf(o, now) === 'active' && <Revoke operator={o} /> },
            ]}
          />
        )}
      </Settled>
    </Card>
  );
}

/** revoke says what has ended with an operator. The node's warnings say what is left. */
async function revoke(id: string) {
  const { sessions = 0, operators = [], tokens = [] } = await call<RevokeOperatorResponse>('DELETE', `/v1/operators/${encodeURIComponent(id)}`);
  const others = [...operators.filter((o) => o !== id).map((o) => `the credential ${o}`), ...tokens.map((t) => `the enrolment token ${t}`)];
  if (sessions === 0 && others.length === 0) return;
  const ended = [sessions === 1 ? '1 session' : `${sessions} sessions`, ...others];
  notifications.show({ title: `${id} is revoked`, message: `This has ended ${ended.join(', ')}.`, autoClose: others.length === 0 ? undefined : false });
}

function Revoke({ operator: o }: { operator: OperatorInfo }) {
  return (
    <ConfirmButton
      needs="admin" size="compact-xs" danger title={`Revoke ${o.id}?`} action="Revoke 1 operator" cli={`redflag operator revoke ${o.id}`}
      onConfirm={() => revoke(o.id)}
      body={(
        <Text size="sm">
          {o.provider
            ? `The sessions of ${o.id} end at once, with the viewers and the tokens that they have created or renewed. Disable the account at ${o.provider} too, or its owner can sign in again.`
            : `The key or token of ${o.id} becomes invalid at once.`}
          {' '}The changes that {o.id} made, and their records in the audit log, stay.
        </Text>
      )}
    >
      Revoke…
    </ConfirmButton>
  );
}

/** serversOf returns the addresses for a credential file, and the CA of their certificates. */
async function serversOf(): Promise<{ servers: string[]; authorities?: string }> {
  const servers = (await get<Node[]>('/v1/nodes')).flatMap((n) => n.api ?? []);
  // Without such a node, the API has a certificate that browsers trust, or is on loopback.
  if (servers.length === 0) return { servers: [window.location.origin] };
  return { servers, authorities: atob((await get<CAStatus>('/v1/ca')).bundle) };
}

interface Created { operator: OperatorInfo; file: string }

function NewOperator() {
  const [opened, { open, close }] = useDisclosure(false);
  const [id, setID] = useState('');
  const [role, setRole] = useState('viewer');
  const [ttl, setTTL] = useState('2160h');
  const client = useQueryClient();
  const self = useOperator();
  const create = useMutation({
    mutationFn: async (): Promise<Created> => {
      const { text: key, publicKey } = await newKey(self?.cluster_id ?? '', id);
      const servers = await serversOf();
      const operator = await call<OperatorInfo>('POST', '/v1/operators', { id, role, ttl, public_key: publicKey });
      return { operator, file: `${JSON.stringify({ ...servers, key }, undefined, 2)}\n` };
    },
    onSuccess: () => client.invalidateQueries({ queryKey: ['operators'] }),
  });
  return (
    <>
      <Button size="compact-xs" data-changes leftSection={<IconPlus size={13} aria-hidden />} onClick={() => { create.reset(); open(); }}>New operator</Button>
      <Modal opened={opened} onClose={close} title="New operator" size="lg">
        {create.data ? (
          <Stack gap="sm">
            <Alert color="yellow" variant="outline" title="The key is only in this window">
              <Text size="sm">Save the credential file before you close it. Anyone who has the file can act as {create.data.operator.id}, with the role {create.data.operator.role}. Treat it like a password.</Text>
            </Alert>
            <Text size="sm">{create.data.operator.id} signs in here with the file, or uses it with the CLI:</Text>
            <Command>{`redflag nodes --credential ${create.data.operator.id}.json`}</Command>
            <Group justify="flex-end" gap="xs">
              <Button variant="default" onClick={close}>Done</Button>
              <Button leftSection={<IconDownload size={15} aria-hidden />} onClick={() => save(`${create.data.operator.id}.json`, create.data.file)}>Save credential file</Button>
            </Group>
          </Stack>
        ) : (
          <form onSubmit={(e) => { e.preventDefault(); create.mutate(); }}>
            <Stack gap="sm">
              <Group grow align="flex-start">
                <TextInput label="Name" required value={id} onChange={(e) => setID(e.currentTarget.value)} placeholder="maria" spellCheck={false} />
                <Select label="Role" description={may[role]} inputWrapperOrder={['label', 'input', 'description']} data={['viewer', 'operator', 'admin']} value={role} onChange={(v) => setRole(v ?? 'viewer')} allowDeselect={false} />
                <Select label="Valid for" data={[{ value: '24h', label: '1 day' }, { value: '720h', label: '30 days' }, { value: '2160h', label: '90 days' }, { value: '8760h', label: '1 year' }]} value={ttl} onChange={(v) => setTTL(v ?? '720h')} allowDeselect={false} />
              </Group>
              <Text size="xs" c="dimmed">To limit an operator to certain machines, or to create an API token for a program, use <span className="rf-mono">redflag operator create</span>.</Text>
              {create.isError && <ProblemNote error={create.error} />}
              <Group justify="flex-end" gap="xs">
                <Button variant="default" onClick={close}>Cancel</Button>
                <Button type="submit" loading={create.isPending}>Create operator</Button>
              </Group>
            </Stack>
          </form>
        )}
      </Modal>
    </>
  );
}
