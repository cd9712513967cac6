import { Text } from '@mantine/core';
import { notifications } from '@mantine/notifications';
import { Link } from '@tanstack/react-router';
import { call } from '../api/client';
import type { Agent, PatchList, Selector } from '../api/types';
import { useOperator } from '../auth/session';
import { Ago } from './Ago';
import { Stat } from './Card';
import { CaveatStatus } from './Caveat';
import { ConfirmButton } from './Confirm';
import { count, plural } from './format';
import { flags, terms, withinScope } from './Selectors';
import { Status } from './Status';

/** ScanButton has machines look for missing updates. */
export function ScanButton({ of, machines, asked }: { of: Selector; machines: number; asked?: boolean }) {
  const scope = useOperator()?.scope;
  const selector = withinScope(of, scope);
  const some = `${scope ? 'up to ' : ''}${plural(machines, 'machine')}`;
  return (
    <ConfirmButton
      bounded asked={asked} disabled={machines === 0} title={`Scan ${some}?`} action={`Scan ${some}`} cli={`redflag patches scan${flags('to', terms(selector))}`}
      body={<Text size="sm">Each machine asks its package manager for missing updates. A scan installs nothing.</Text>}
      onConfirm={async (id) => {
        await call('POST', '/v1/rollouts', { id, kind: 'scan', selector });
        notifications.show({ message: 'The scan has started. The results appear as they arrive.' });
      }}
    >
      Scan…
    </ConfirmButton>
  );
}

/** Missing says which updates a machine lacks. Whether it is all right is for its condition to say. */
export function Missing({ agent: { id, inventory: i } }: { agent: Agent }) {
  if (i === undefined) return <span className="rf-calm">not scanned</span>;
  if (i.problem) return <span title={i.problem}><Status state="critical" label="scan failed" /></span>;
  if (i.manager === undefined) return <span className="rf-calm" title="The machine has no supported package manager">not supported</span>;
  const restart = i.reboot ?? i.services?.join(', ');
  const caveat = i.blind ?? (restart === undefined ? undefined : { cause: 'restart_needed', reason: restart });
  if (i.pending === 0) return caveat ? <CaveatStatus of={caveat} /> : <span className="rf-calm">none missing</span>;
  return (
    <>
      <Link to="/patches" search={{ select: `agent:${id}` }} className="rf-link">
        {i.security > 0 ? <><Status state="warn" label={`${count(i.security)} security`} />{i.pending > i.security && ` + ${count(i.pending - i.security)}`}</> : plural(i.pending, 'update')}
      </Link>
      {caveat && <> <CaveatStatus of={caveat} /></>}
    </>
  );
}

/** Insecure counts the machines that lack security updates. */
export function Insecure({ list: l }: { list: PatchList }) {
  const figure = l.scanned > 0 ? `${count(l.insecure)} of ${count(l.scanned)}` : 'unknown';
  return (
    <Stat
      label="Missing security updates" note={l.insecure > 0 ? <>oldest <Ago at={l.insecure_since} never="unknown" /></> : 'by their last scans'}
      value={<Link to="/patches" search={(s) => ({ select: s.select, security: 'true' })} className="rf-link">{figure}</Link>}
    />
  );
}
