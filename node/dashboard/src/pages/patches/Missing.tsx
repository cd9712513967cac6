import { Group, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { queries } from '../../api/queries';
import type { Patch, PatchAgent, PatchList } from '../../api/types';
import { AgentLink } from '../../ui/AgentLink';
import { Ago } from '../../ui/Ago';
import { Card } from '../../ui/Card';
import { CaveatStatus } from '../../ui/Caveat';
import { Empty } from '../../ui/Empty';
import { count, plural } from '../../ui/format';
import { Pager } from '../../ui/Pager';
import { Settled } from '../../ui/Settled';
import { Status } from '../../ui/Status';
import { Table, type Column } from '../../ui/Table';
import { Accept } from './Accept';
import { Excluded } from './Exclusions';
import { shouldRestart } from './Restart';
import { useView } from './view';

/** urgency sorts a page. Nodes send the security updates first, so the first page usually has them all. */
const urgency = (p: Patch) => (p.security ? 2 + ['low', 'medium', 'high', 'critical'].indexOf(p.severity ?? 'medium') : 0);

/** acceptable reports whether machines keep a security update back. */
const acceptable = (p: Patch) => p.security && p.kept !== undefined;

/** Updates lists the packages that machines lack, with what they fix. */
export function Updates() {
  const { filter, named, cve, after, change } = useView();
  const patches = useQuery(queries.patches(filter, named ? '' : after, 200));
  return (
    <Card title={cve ? `Updates that fix ${cve.toUpperCase()}` : 'Missing updates'} flush>
      <Settled query={patches} what="patches">
        {(list) => (
          <>
            {list.items.length === 0 ? <Nothing list={list} /> : (
              <Table
                label="Patches" rows={list.items.toSorted((a, b) => urgency(b) - urgency(a))} rowKey={(p) => `${p.package} ${p.candidate}`}
                columns={[
                  { name: 'Package', cell: (p) => <Name patch={p} /> },
                  { name: 'Machines', right: true, cell: (p) => <>{count(p.agents)}<Kept patch={p} /><Excluded patch={p} /></> },
                  { name: 'Fixes', fill: true, cell: (p) => Boolean(p.cves ?? p.reading ?? p.incomplete) && <Fixes patch={p} all={filter.package !== undefined} asked={cve?.toUpperCase()} /> },
                  { name: 'Installed → candidate', wide: !named, cell: (p) => <Versions patch={p} /> },
                  { name: 'Found', right: true, wide: !named, cell: (p) => <Ago at={p.since} never="unknown" /> },
                  ...(list.items.some(acceptable) ? [{ name: 'Action', right: true, cell: (p: Patch) => acceptable(p) && <Accept name={p.package} select={filter.select} size="compact-xs" /> }] : []),
                ]}
              />
            )}
            {cve && Boolean(list.unsure) && <Text size="sm" p="sm" className="rf-warn">For {plural(list.unsure ?? 0, 'update')}, the nodes do not know all fixes. This answer may be incomplete.</Text>}
            {!cve && Boolean(list.unread) && <Text size="sm" p="sm" className="rf-warn">The nodes are still reading {plural(list.unread ?? 0, 'update')}, which may turn out to be security updates.</Text>}
            {!named && <Pager shown={list.items.length} next={list.next} after={after} go={(a) => change({ after: a })} />}
          </>
        )}
      </Settled>
    </Card>
  );
}

function Nothing({ list }: { list: PatchList }) {
  const { cve, package: name } = useView();
  if (list.scanned === 0) return <Empty title="No machine has been scanned">A scan finds the missing updates.</Empty>;
  const age = <>The oldest scan was <Ago at={list.oldest_scan} />{list.oldest_lists && <>, and the oldest package lists were fetched <Ago at={list.oldest_lists} /></>}. Scan again to find newer updates.</>;
  if (list.not_running) return <Empty title={`The fix is installed, but waits for a reboot on ${plural(list.not_running, 'machine')}`}>{age}</Empty>;
  if (cve) return <Empty title="No missing update names this CVE">That does not prove that machines are safe: their package lists may have no fix yet. {age}</Empty>;
  if (name) return <Empty title={`No machine is missing an update of ${name}`}>The name must be complete. The tab Installed shows which machines have a package. {age}</Empty>;
  return <Empty title="No scanned machine is missing such an update">{age}</Empty>;
}

function Name({ patch: p }: { patch: Patch }) {
  const severe = p.severity === 'high' || p.severity === 'critical';
  const label = [p.security && 'security', (p.security || severe || p.cves) && p.severity].filter(Boolean).join(', ');
  return (
    <>
      <Link to="/patches" search={(s) => ({ select: s.select, package: p.package })} className="rf-link rf-break" style={{ marginRight: 8 }}><b>{p.package}</b></Link>
      {label && <Status state={severe ? 'critical' : 'warn'} label={label} />}
    </>
  );
}

const keptWords: Record<string, string | undefined> = { hold: 'on hold', pin: 'pinned', needs: 'blocked by a dependency', phased: 'phased' };

function Kept({ patch: { kept = [], held } }: { patch: Patch }) {
  const note = (cause: string) => (cause === 'hold' && !kept.includes('pin') ? `${count(held)} on hold` : keptWords[cause] ?? 'kept back');
  return kept.length > 0 && <span className="rf-calm"> ({kept.map(note).join(', ')})</span>;
}

function Fixes({ patch: { cves = [], named_again: again = [], cve_count: total = 0, reading, incomplete }, all, asked }: { patch: Patch; all: boolean; asked?: string }) {
  const shown = all ? cves : cves.filter((cve) => cve === (asked ?? cves.find((c) => !again.includes(c)) ?? cves[0]));
  return (
    <Group gap={8} style={{ rowGap: 0 }}>
      {shown.map((cve) => <Link key={cve} to="/patches" search={(s) => ({ select: s.select, cve })} className="rf-link rf-nowrap">{cve}{again.includes(cve) && ' (named again)'}</Link>)}
      {total > shown.length && <span>and {count(total - shown.length)} more</span>}
      {reading && <span className="rf-calm">not read yet</span>}
      {!reading && incomplete && <span className="rf-calm" title={incomplete}>{total > 0 ? 'perhaps more' : 'unknown'}{all && `: ${incomplete}`}</span>}
    </Group>
  );
}

function Versions({ patch: p }: { patch: Patch }) {
  const more = p.installed.length - 1;
  return <span className="rf-mono rf-break" title={p.installed.join('\n')}>{p.installed[0] ?? 'new'}{more > 0 && ` + ${more}`} → {p.candidate}</span>;
}

const blind = (a: PatchAgent) => a.caveat !== undefined && a.caveat.cause !== 'restart_needed';

/** Machines lists the machines that lack updates, cannot see them, or have to restart. */
export function Machines() {
  const { filter, named, cve, after, change } = useView();
  const agents = useQuery(queries.patchAgents(filter, after));
  const lacks = (a: PatchAgent) => (named
    ? <span className="rf-mono rf-break">{a.fixing ?? `${a.installed ?? 'new'} → ${a.candidate}`}{a.named_again && ' (named again)'}{a.not_running && ' (installed, needs a reboot)'}</span>
    : <><Link to="/patches" search={{ select: `agent:${a.agent}` }} className="rf-link">{plural(a.outdated, 'package')}</Link> {a.security > 0 && <Status state="warn" label={`${count(a.security)} security`} />}</>);
  const columns: Column<PatchAgent>[] = [
    { name: 'Machine', cell: (a) => <AgentLink id={a.agent} /> },
    { name: 'Region', cell: (a) => a.region },
    { name: 'Missing', fill: true, cell: (a) => (a.problem ? <span className="rf-break"><Status state="critical" label="scan failed" />: {a.problem}</span> : (
      <>
        {(named ? a.fixing ?? a.candidate : a.outdated > 0) && lacks(a)}
        {blind(a) && a.caveat && <div className="rf-break"><CaveatStatus of={a.caveat} />: {a.caveat.reason}</div>}
      </>
    )) },
    { name: 'Reboot', cell: (a) => shouldRestart(a) && <span title={a.reboot ?? a.caveat?.reason}><Status state="warn" label="due" /></span> },
    { name: 'Found', right: true, cell: (a) => a.since && <Ago at={a.since} /> },
    { name: 'Scanned', right: true, wide: true, cell: (a) => <Ago at={a.scanned} /> },
  ];
  return (
    <Card title={`Machines that ${agents.data?.items.some(blind) ? 'are or may be missing' : 'are missing'} ${cve ? 'the fix' : named ? `the newest ${named}` : 'packages'}`} flush>
      <Settled query={agents} what="machines">
        {(page) => (
          <>
            {page.items.length === 0 ? <Empty title="No scanned machine matches" /> : <Table label="Machines" rows={page.items} rowKey={(a) => a.agent} columns={columns} />}
            <Pager shown={page.items.length} next={page.next} after={after} go={(a) => change({ after: a })} />
          </>
        )}
      </Settled>
    </Card>
  );
}
