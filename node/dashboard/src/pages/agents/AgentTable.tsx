import { Checkbox } from '@mantine/core';
import type { Agent } from '../../api/types';
import { useMay } from '../../auth/session';
import { AgentLink } from '../../ui/AgentLink';
import { agentState, obstacles } from '../../ui/agents';
import { Ago } from '../../ui/Ago';
import { ConditionStatus } from '../../ui/Condition';
import { versionName } from '../../ui/format';
import { Missing } from '../../ui/Scan';
import { Status } from '../../ui/Status';
import { Table, type Column, type Order } from '../../ui/Table';

/** AgentTable has one row for each machine. chosen can have agents of other pages. */
export function AgentTable({ agents, order, chosen, choose }: { agents: Agent[]; order: Order; chosen: string[]; choose: (ids: string[]) => void }) {
  const may = useMay('operator', true);
  const box = (label: string, ids: string[]) => {
    const others = chosen.filter((id) => !ids.includes(id));
    const checked = chosen.length - others.length;
    return (
      <Checkbox
        size="xs" aria-label={label} data-changes checked={checked === ids.length} indeterminate={checked > 0 && checked < ids.length}
        onChange={() => choose(checked === ids.length ? others : [...others, ...ids])}
      />
    );
  };
  const select: Column<Agent> = { name: 'Select', width: 36, head: box('Select all on this page', agents.map((a) => a.id)), cell: (a) => box(`Select ${a.id}`, [a.id]) };
  return <Table label="Machines" fixed rows={agents} rowKey={(a) => a.id} order={order} columns={may ? [select, ...columns] : columns} />;
}

const columns: Column<Agent>[] = [
  { name: 'Machine', sort: 'id', cell: (a) => <AgentLink id={a.id} /> },
  { name: 'Condition', sort: 'condition', width: '9rem', cell: (a) => <ConditionStatus of={a.condition} /> },
  { name: 'State', sort: 'activity', wide: true, width: '7.5rem', cell: (a) => <State agent={a} /> },
  { name: 'Updates', sort: '-updates', wide: true, width: '8.5rem', cell: (a) => <Missing agent={a} /> },
  { name: 'System', sort: 'system', wide: true, width: '8%', cell: (a) => (a.inventory?.os.name ?? a.presence?.machine?.os)?.replace(/ GNU\/Linux| \(.*\)/g, '') },
  { name: 'Region', sort: 'region', wide: true, width: '7%', cell: (a) => a.region },
  { name: 'Labels', wide: true, width: '18%', cell: (a) => Object.entries(a.labels ?? {}).filter(([k]) => k !== 'arch').map(([k, v]) => `${k}=${v}`).join(' ') },
  { name: 'Installed', extra: true, width: '9%', cell: (a) => a.presence?.installed?.map((i) => `${i.name} ${i.sha256 === '' ? 'incomplete' : versionName(i.name, i.version)}`).join(', ') },
  { name: 'Limit', extra: true, width: '5%', cell: (a) => <Cap agent={a} /> },
  { name: 'Last poll', wide: true, right: true, width: 100, cell: (a) => <Ago at={a.presence?.last_poll} /> },
];

/** State shows what an agent does. For an idle one it shows what needs an operator; load, for example, does not. */
function State({ agent: a }: { agent: Agent }) {
  const state = agentState(a);
  if (a.presence?.copies) return <Status state="warn" label="copied identity" />;
  const all = obstacles(a);
  const shown = obstacles(a, ['busy', 'window_shut'])[0];
  return <span title={[state, ...all].join(', ')}>{state === 'idle' && shown ? <Status state="warn" label={shown} /> : <Status state={state} />}</span>;
}

/** Cap shows the download cap that the cluster sets for an agent; the machine's own caps can be stricter. */
function Cap({ agent }: { agent: Agent }) {
  if (!agent.caps) return <span className="rf-calm">unknown</span>;
  const { download: down, upload: up, schedule } = agent.caps;
  if (schedule) return <span title={schedule}>varies</span>;
  return <span title={`${down} down, ${up} up`}>{down === 'unlimited' ? <span className="rf-calm">none</span> : down}</span>;
}
