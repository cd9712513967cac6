import { Stack, Tabs } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { useNavigate, useSearch } from '@tanstack/react-router';
import { queries } from '../api/queries';
import type { TrustStatus, TufMetadata, TufRoot } from '../api/types';
import { useMay } from '../auth/session';
import { Ago } from '../ui/Ago';
import { Card, Facts } from '../ui/Card';
import { CopyCli } from '../ui/Cli';
import { useNow } from '../ui/clock';
import { Denied } from '../ui/Denied';
import { Empty } from '../ui/Empty';
import { Page } from '../ui/Page';
import { ProblemNote, Settled } from '../ui/Settled';
import { Status } from '../ui/Status';
import { Table } from '../ui/Table';
import { Operators } from './Operators';
import { Tokens } from './Tokens';

export function Trust() {
  const { tab = 'keys' } = useSearch({ from: '/trust' });
  const navigate = useNavigate({ from: '/trust' });
  const may = useMay('admin');
  if (!may) return <Denied what="Trust" needs="admin" />;
  return (
    <Page title="Trust" name="Trust" actions={<CopyCli command={{ tokens: 'redflag token list', operators: 'redflag operator list', ca: 'redflag ca status' }[tab] ?? 'redflag keys status'} />}>
      <Tabs value={tab} onChange={(t) => void navigate({ search: { tab: t ?? undefined } })} keepMounted={false}>
        <Tabs.List mb="md" aria-label="Parts of trust">
          <Tabs.Tab value="keys" px="sm">Keys</Tabs.Tab>
          <Tabs.Tab value="tokens" px="sm">Tokens</Tabs.Tab>
          <Tabs.Tab value="operators" px="sm">Operators</Tabs.Tab>
          <Tabs.Tab value="ca" px="sm">Certificates</Tabs.Tab>
        </Tabs.List>
        <Tabs.Panel value="keys"><Keys /></Tabs.Panel>
        <Tabs.Panel value="tokens"><Tokens /></Tabs.Panel>
        <Tabs.Panel value="operators"><Operators /></Tabs.Panel>
        <Tabs.Panel value="ca"><CA /></Tabs.Panel>
      </Tabs>
    </Page>
  );
}

const about: Record<string, string> = {
  root: 'offline: lists the keys of all roles', targets: 'offline: lists what may be installed',
  snapshot: 'online: lists the current versions of the metadata', timestamp: 'online: proves that the snapshot is current',
};

function Keys() {
  const trust = useQuery(queries.trust());
  return (
    <Settled query={trust} what="the trust repository">
      {(t) => (t.versions?.root === undefined
        ? <Card><Empty title="The cluster has no signing root yet" command="redflag keys init">Create your signing keys before you publish. They stay on your own machine:</Empty></Card>
        : <Repository trust={t} root={t.versions.root} />)}
    </Settled>
  );
}

function Repository({ trust, root }: { trust: TrustStatus; root: number }) {
  const metadata = useQuery(queries.tufRoot(root));
  const signers = useQuery({ ...queries.signers(), meta: { every: 60_000 } });
  const snapshot = useQuery(queries.tuf(`${trust.versions?.snapshot ?? 0}.snapshot.json`)).data;
  const timestamp = useQuery(queries.tuf('timestamp.json')).data;
  return (
    <Stack gap="md">
      {signers.isError && <ProblemNote title="Delegated roles and their keys may be missing here" error={signers.error} />}
      <Settled query={metadata} what="the root metadata">
        {(r) => <RolesAndKeys root={r} files={{ ...signers.data, root: r, snapshot, timestamp }} />}
      </Settled>
      <Card title="Cluster"><Facts rows={[['Cluster ID', <span key="c" className="rf-mono">{trust.cluster_id}</span>]]} /></Card>
    </Stack>
  );
}

/** RolesAndKeys lists the roles of the root, the delegated ones, and the keys of both. files has the metadata by role. */
function RolesAndKeys({ root, files }: { root: TufRoot; files: Record<string, TufMetadata | undefined> }) {
  const delegations = files.targets?.signed.delegations;
  const roles = [
    ...Object.entries(about).map(([name, purpose]) => ({ name, purpose, ...root.signed.roles[name] })),
    ...(delegations?.roles ?? []).map((role) => ({ ...role, purpose: `delegated: signs only ${role.paths?.join(', ')}` })),
  ];
  return (
    <>
      <Card title="Roles" flush>
        <Table
          label="Roles" rows={roles} rowKey={(role) => role.name}
          columns={[
            { name: 'Role', cell: (role) => <b>{role.name}</b> },
            { name: 'Purpose', wide: true, cell: (role) => role.purpose },
            { name: 'Version', right: true, cell: (role) => files[role.name]?.signed.version },
            { name: 'Required signatures', right: true, cell: (role) => `${role.threshold ?? '?'} of ${role.keyids?.length ?? '?'}` },
            { name: 'Expires', right: true, cell: (role) => <Expiry at={files[role.name]} /> },
          ]}
        />
      </Card>
      <Card title="Keys" flush>
        <Table
          label="Keys" rows={Object.entries({ ...root.signed.keys, ...delegations?.keys })} rowKey={([id]) => id}
          columns={[
            { name: 'Key', cell: ([id]) => <span className="rf-mono" title={id}>{id.slice(0, 16)}…</span> },
            { name: 'Kind', cell: ([, k]) => k.keytype },
            { name: 'Signs for', cell: ([id]) => roles.filter((role) => role.keyids?.includes(id)).map((role) => role.name).join(', ') || 'no role' },
          ]}
        />
      </Card>
    </>
  );
}

const day = 86_400_000;

function Expiry({ at }: { at: TufMetadata | undefined }) {
  const now = useNow();
  const expires = at?.signed.expires;
  if (expires === undefined) return <span className="rf-calm">unknown</span>;
  const left = new Date(expires).getTime() - now;
  return <>{left < 0 ? <Status state="critical" label="expired" /> : left < day / 2 && <Status state="warn" label="soon" />} <Ago at={expires} /></>;
}

const stages: Record<string, string> = {
  '': 'no rotation in progress', spread: 'spread: the next authority is distributed to all nodes and agents', reissue: 'reissue: all nodes and agents get a new certificate',
};

/** CA shows the certificate authorities, and the progress of a rotation. */
function CA() {
  const ca = useQuery(queries.ca());
  return (
    <Settled query={ca} what="the cluster's certificate authority">
      {(c) => (
        <Stack gap="md">
          <Card title="Authorities" flush>
            <Table
              label="Authorities" rows={c.authorities} rowKey={(a) => a.id}
              columns={[
                { name: 'Authority', cell: (a) => <span className="rf-mono">{a.id.slice(0, 24)}…</span> },
                { name: 'Signs', cell: (a) => (a.id === c.authorities[0]?.id ? 'yes' : 'no, only trusted') },
                { name: 'Expires', right: true, cell: (a) => <Ago at={a.not_after} /> },
              ]}
            />
          </Card>
          <Card title="Rotation">
            <Facts rows={[
              ['Stage', stages[c.stage] ?? c.stage], ['Since', <Ago key="s" at={c.since} never="the creation of the cluster" />],
              ['Waiting for', (c.waiting ?? []).length === 0 ? 'none' : (c.waiting ?? []).join(', ')],
            ]}
            />
          </Card>
        </Stack>
      )}
    </Settled>
  );
}
