import { Button, Checkbox, Group, Select, Text } from '@mantine/core';
import { IconX } from '@tabler/icons-react';
import { useQuery } from '@tanstack/react-query';
import { useNavigate, useSearch } from '@tanstack/react-router';
import { useState } from 'react';
import { queries } from '../api/queries';
import { AddMachines } from '../tasks/NewToken';
import { Card } from '../ui/Card';
import { CopyCli } from '../ui/Cli';
import { conditionCodes, conditionWords } from '../ui/Condition';
import { Empty } from '../ui/Empty';
import { Filter } from '../ui/Filter';
import { count, plural, shellQuote } from '../ui/format';
import { Page } from '../ui/Page';
import { Pager } from '../ui/Pager';
import { RollOut } from '../ui/RollOut';
import { flags, isTerm, parseTerms } from '../ui/Selectors';
import { Settled } from '../ui/Settled';
import { Actions } from './agents/Actions';
import { AgentTable } from './agents/AgentTable';

export function Agents() {
  const given = useSearch({ from: '/agents' });
  const { select = '', after, differing, silent, condition, site, sort } = given;
  const navigate = useNavigate({ from: '/agents' });
  const change = (to: typeof given) => void navigate({ search: (s) => ({ ...s, after: undefined, ...to }) });
  const typed = select.split(/\s+/).filter((t) => t !== '');
  const terms = parseTerms(typed.filter(isTerm).join(' '));
  const search = typed.filter((t) => !isTerm(t)).join(' ') || undefined;
  // A selector cannot express these filters, so neither counts nor rollouts can use them.
  const narrowed = (search ?? differing ?? silent ?? condition ?? site) !== undefined;
  const filtered = narrowed || terms.length > 0;
  const agents = useQuery(queries.agents(terms, after, 50, { search, differing, silent, condition, site, sort, scan: 'true', caps: 'true' }));
  const summary = useQuery(queries.agentSummary(terms)).data;
  const regions = useQuery(queries.agentSummary([])).data?.regions.map((r) => r.region) ?? [];
  const [chosen, setChosen] = useState<string[]>([]);
  const cli = `redflag agents${flags('select', terms)}${flags('search', [search])}${flags('condition', [condition])}${flags('sort', [sort])}${differing ? ' --differing' : ''}${silent ? ' --silent' : ''}`;
  return (
    <Page
      title="Machines" name="Machines"
      actions={<><CopyCli command={site ? `redflag sites show ${shellQuote(site)}` : cli} /><AddMachines variant="default" />{!narrowed && chosen.length === 0 && <RollOut variant="filled" select={terms.join(' ') || 'all'}>Roll out to these…</RollOut>}</>}
    >
      <Group gap={8}>
        <Filter aria-label="Filter machines" placeholder="Name, or role=kiosk" value={select} apply={(v) => change({ select: v })} />
        <Select
          aria-label="Region" placeholder="Every region" clearable w={140} clearButtonProps={{ 'aria-label': 'Every region' }}
          data={regions} value={regions.find((r) => terms.includes(`region:${r}`)) ?? null}
          onChange={(v) => change({ select: [...typed.filter((t) => !t.startsWith('region:')), ...(v ? [`region:${v}`] : [])].join(' ') || undefined })}
        />
        <Select
          aria-label="Condition" placeholder="Every condition" clearable w={160} clearButtonProps={{ 'aria-label': 'Every condition' }}
          data={conditionCodes.map((code) => ({ value: code, label: conditionWords(code) }))} value={condition ?? null}
          onChange={(v) => change({ condition: v ?? undefined })}
        />
        {site !== undefined && <Checkbox label={`In the site ${site}`} checked onChange={() => change({ site: undefined })} />}
        <Checkbox label="Without their assigned version" checked={differing !== undefined} onChange={() => change({ differing: differing ? undefined : 'true' })} />
        <Checkbox label="Silent" checked={silent !== undefined} onChange={() => change({ silent: silent ? undefined : 'true' })} />
        {filtered && <Button variant="subtle" color="gray" leftSection={<IconX size={14} aria-hidden />} onClick={() => void navigate({ search: { sort } })}>Clear</Button>}
        <Text size="sm" c="dimmed" ml="auto">
          {summary && (narrowed
            ? `${count(agents.data?.items.length ?? 0)} of ${plural(summary.agents, 'machine')} shown`
            : `${plural(summary.agents, 'machine matches', 'machines match')}, ${count(summary.online)} online`)}
        </Text>
      </Group>
      <Card flush label="Machines">
        <Settled query={agents} what="machines">
          {(page) => (
            <>
              {page.items.length === 0
                ? <Nothing filtered={filtered || after !== undefined} />
                : <AgentTable agents={page.items} order={{ by: sort ?? 'id', set: (by) => change({ sort: by }) }} chosen={chosen} choose={setChosen} />}
              <Pager shown={page.items.length} next={page.next} after={after} go={(a) => change({ after: a })} />
            </>
          )}
        </Settled>
      </Card>
      {chosen.length > 0 && <Actions ids={chosen} clear={() => setChosen([])} />}
    </Page>
  );
}

function Nothing({ filtered }: { filtered: boolean }) {
  return filtered
    ? <Empty title="No machine matches this filter">A machine must match all terms: a part of its name, <span className="rf-mono">region:NAME</span> or <span className="rf-mono">KEY=VALUE</span>.</Empty>
    : <Empty title="No machine has enrolled yet">With <b>Add machines</b>, an admin gets a line to paste on each machine.</Empty>;
}
