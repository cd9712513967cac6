import { Alert, Autocomplete, Button, Group, Modal, NumberInput, Select, Stack, TagsInput, Text, type ButtonProps } from '@mantine/core';
import { useDisclosure } from '@mantine/hooks';
import { IconPlus } from '@tabler/icons-react';
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query';
import { useState } from 'react';
import { call } from '../api/client';
import { encodeToken } from '../api/enrolment';
import { queries } from '../api/queries';
import type { CreatedToken } from '../api/types';
import { useMay, useSeesAll } from '../auth/session';
import { Command } from '../ui/Cli';
import { plural } from '../ui/format';
import { ProblemNote } from '../ui/Settled';
import { Consents, EnrolmentLine, usualConsents } from './Enrolment';

/** AddMachines gives an admin the command that enrols machines. */
export function AddMachines(button: ButtonProps) {
  return useMay('admin', true) && <NewToken machines {...button} />;
}

/** NewToken creates an enrolment token. With machines it offers none for nodes. */
export function NewToken({ machines = false, ...button }: { machines?: boolean } & ButtonProps) {
  const [opened, { open, close }] = useDisclosure(false);
  const [kind, setKind] = useState('agent');
  const [seats, setSeats] = useState<number | string>(10);
  const [ttl, setTTL] = useState('72h');
  const [labels, setLabels] = useState<string[]>([]);
  const [region, setRegion] = useState('');
  const [flags, setFlags] = useState(usualConsents);
  const seesAll = useSeesAll();
  const regions = new Set(useQuery({ ...queries.nodes(), enabled: opened && seesAll }).data?.map((n) => n.region));
  const [key, setKey] = useState('');
  const client = useQueryClient();
  const create = useMutation({
    mutationFn: () => call<CreatedToken>('POST', '/v1/tokens', {
      kind, seats: Number(seats), ttl, ...(kind === 'agent' && region !== '' && { region }),
      ...(labels.length > 0 && { labels: Object.fromEntries(labels.map((l) => [l.slice(0, l.indexOf('=')), l.slice(l.indexOf('=') + 1)])) }),
    }, undefined, key),
    onSuccess: () => client.invalidateQueries({ queryKey: ['tokens'] }),
  });
  return (
    <>
      <Button {...button} data-changes leftSection={<IconPlus size={13} aria-hidden />} onClick={() => { create.reset(); setKey(crypto.randomUUID()); open(); }}>{machines ? 'Add machines' : 'New token'}</Button>
      <Modal opened={opened} onClose={close} closeOnClickOutside={!create.data} title={machines ? 'Add machines' : 'New enrolment token'} size="lg">
        {create.data ? (
          <Stack gap="sm">
            <Alert color="yellow" variant="outline" title="The token is shown only once"><Text size="sm">Anyone who has it can enrol {plural(Number(seats), kind === 'agent' ? 'machine' : kind)}. Treat it like a password.</Text></Alert>
            {!machines && <Command>{encodeToken(create.data)}</Command>}
            {kind === 'agent' && <EnrolmentLine created={create.data} flags={flags} />}
            <Group justify="flex-end"><Button onClick={close}>Done</Button></Group>
          </Stack>
        ) : (
          <form onSubmit={(e) => { e.preventDefault(); create.mutate(); }}>
            <Stack gap="sm">
              <Group grow>
                {!machines && <Select label="For" data={[{ value: 'agent', label: 'machines' }, { value: 'node', label: 'nodes' }]} value={kind} onChange={(v) => setKind(v ?? 'agent')} allowDeselect={false} />}
                <NumberInput label={machines ? 'Number of machines' : 'Uses'} min={1} max={100_000} value={seats} onChange={setSeats} hideControls />
                <Select label="Valid for" data={[{ value: '1h', label: '1 hour' }, { value: '24h', label: '1 day' }, { value: '72h', label: '3 days' }, { value: '720h', label: '30 days' }]} value={ttl} onChange={(v) => setTTL(v ?? '72h')} allowDeselect={false} />
              </Group>
              {kind === 'agent' && (!machines || regions.size !== 1) && <Autocomplete label="Region" description="Empty: the token is valid in every region, and the command names that of the node" data={[...regions]} value={region} onChange={(v) => setRegion(v.trim())} />}
              {kind === 'agent' && <TagsInput label="Labels" description="KEY=VALUE, for all machines that enrol with it" value={labels} onChange={(l) => setLabels(l.filter((one) => one.indexOf('=') > 0))} splitChars={[',', ' ']} />}
              {kind === 'agent' && <Consents label="Each machine" flags={flags} set={setFlags} />}
              {create.isError && <ProblemNote error={create.error} />}
              <Group justify="flex-end" gap="xs">
                <Button variant="default" onClick={close}>Cancel</Button>
                <Button type="submit" loading={create.isPending}>{machines ? 'Show the command' : 'Create token'}</Button>
              </Group>
            </Stack>
          </form>
        )}
      </Modal>
    </>
  );
}
