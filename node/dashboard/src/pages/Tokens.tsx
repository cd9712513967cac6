import { Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { call } from '../api/client';
import { queries } from '../api/queries';
import type { Token } from '../api/types';
import { useSeesAll } from '../auth/session';
import { NewToken } from '../tasks/NewToken';
import { Ago } from '../ui/Ago';
import { Card } from '../ui/Card';
import { useNow } from '../ui/clock';
import { ConfirmButton } from '../ui/Confirm';
import { Empty } from '../ui/Empty';
import { count, plural } from '../ui/format';
import { Labels } from '../ui/Selectors';
import { Settled } from '../ui/Settled';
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
  const seesAll = useSeesAll();
  return (
    <Card title="Enrolment tokens" flush actions={<NewToken machines={!seesAll} size="compact-xs" />}>
      <Settled query={tokens} what="enrolment tokens">
        {(list) => ((list ?? []).length === 0
          ? <Empty title="There are no tokens" command="redflag token create --seats 10 --ttl 72h">Machines and nodes enrol once, with a token:</Empty>
          : (
            <Table
              label="Enrolment tokens" rows={(list ?? []).toSorted((a, b) => b.created_at.localeCompare(a.created_at))} rowKey={(t) => t.id}
              faded={(t) => stateOf(t, now) !== 'active'}
              columns={[
                { name: 'Token', cell: (t) => <span className="rf-mono">{t.id}</span> },
                { name: 'State', cell: (t) => <Status state={stateOf(t, now)} /> },
                { name: 'For', cell: (t) => (t.kind === 'agent' ? 'machines' : 'nodes') },
                { name: 'Uses', right: true, cell: (t) => `${count(t.used)} of ${count(t.seats)}` },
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
      bounded needs="admin"
      size="compact-xs" danger title={`Revoke token ${t.id}?`} action="Revoke 1 token" cli={`redflag token revoke ${t.id}`}
      onConfirm={() => call('DELETE', `/v1/tokens/${encodeURIComponent(t.id)}`)}
      body={<Text size="sm">{plural(t.seats - t.used, 'remaining use becomes', 'remaining uses become')} invalid. The {t.kind === 'agent' ? 'machines' : 'nodes'} that enrolled with it ({count(t.used)}) stay enrolled.</Text>}
    >
      Revoke…
    </ConfirmButton>
  );
}
