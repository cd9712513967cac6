import { Button, Group, Stack, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { useState } from 'react';
import { call } from '../api/client';
import { queries } from '../api/queries';
import type { PatchBlock } from '../api/types';
import { AgentLink } from './AgentLink';
import { Ago } from './Ago';
import { Card } from './Card';
import { ConfirmButton } from './Confirm';
import { count, plain, plural, sentence, setName, shortID, some, words } from './format';
import { NextStep } from './Prose';
import { terms } from './Selectors';
import { ProblemNote } from './Settled';
import { Status } from './Status';

/** most is the number of a block's versions that are shown until the user asks for all. */
const most = 10;

/** versionsOf names each version of a block once for all architectures. */
const versionsOf = (b: PatchBlock) => [...new Set(b.versions.map((v) => `${v.name} ${v.version}`))];

/** versionText names the first versions of a block. It has none until a node has read its set. */
const versionText = (b: PatchBlock, limit: number) => some(versionsOf(b), undefined, limit) || `the versions of ${setName(b.set)}`;

/** Blocks lists the package versions that stopped patch sets block on the selected machines. Without any it shows nothing. */
export function Blocks({ select, only, readOnly = false }: { select: string[]; only: (b: PatchBlock) => boolean; readOnly?: boolean }) {
  const { data, error } = useQuery(queries.blocks(select));
  if (data === undefined) return error && <ProblemNote title="Blocked versions are not shown" error={error} />;
  const blocks = data.filter((b) => only(b));
  if (blocks.length === 0) return null;
  return (
    <Card title="Blocked versions" flush actions={<Text size="xs" c="dimmed">Sets with these versions wait, and policies leave them out. Newer versions are not blocked.</Text>}>
      <ul className="rf-concerns">
        {blocks.map((b) => (
          <li key={b.id}>
            <Block block={b} />
            <Group justify="flex-end">{!readOnly && <Unblock block={b} />}</Group>
          </li>
        ))}
      </ul>
    </Card>
  );
}

function RolloutLink({ id }: { id: string }) {
  return <Link to="/rollouts/$id" params={{ id }} className="rf-link" title={id}>{shortID(id)}</Link>;
}

function Block({ block: b }: { block: PatchBlock }) {
  const [all, setAll] = useState(false);
  const total = versionsOf(b).length;
  return (
    <Stack gap={4} align="flex-start" className="rf-break">
      <Text size="sm" fw={600}>{versionText(b, all ? total : most)} {b.security && <Status state="warn" label="security" />}</Text>
      {!all && total > most && <Button variant="subtle" size="compact-xs" onClick={() => setAll(true)}>Show all {count(total)}</Button>}
      <Text size="sm">
        {b.rollout === b.set ? <>The rollout of <RolloutLink id={b.rollout} /></> : <>Rollout <RolloutLink id={b.rollout} /> of set {setName(b.set)}</>} {b.cause === 'halted' ? 'has halted' : `was ${words(b.cause)}`}
        {b.scope && ` for ${terms(b.scope).join(' ')}`}. The block began <Ago at={b.since} />.
      </Text>
      <Why block={b} />
      {b.released && <Text size="sm">Unblocked for {b.released.map((s) => terms(s).join(' ')).join('; ')}.</Text>}
      {b.waiting && <Text size="sm">Rollouts that wait: {b.waiting.map((id, i) => <span key={id}>{i > 0 && ', '}<RolloutLink id={id} /></span>)}</Text>}
      {b.advice && <NextStep advice={b.advice} />}
    </Stack>
  );
}

/** Why shows the failure behind a block, or else the reason of its stop. */
function Why({ block: b }: { block: PatchBlock }) {
  const [first, ...others] = b.agents ?? [];
  const detail = plain(b.failure ?? b.reason ?? '');
  if (first === undefined) return detail === '' ? null : <Text size="sm">{sentence(detail)}</Text>;
  return (
    <>
      <Text size="sm" className="rf-break">It failed on <AgentLink id={first} />{detail === '' ? '.' : `: ${detail}`}</Text>
      {others.length > 0 && <Text size="sm" className="rf-break">It also failed on {others.join(', ')}.</Text>}
    </>
  );
}

/** Unblock resumes the stopped rollout. That also works if the cluster has forgotten the rollout itself. */
function Unblock({ block: b }: { block: PatchBlock }) {
  const goesOn = b.cause === 'halted' || b.cause === 'paused';
  return (
    <ConfirmButton
      bounded danger size="compact-xs" title={`Unblock the versions of ${setName(b.set)}?`} action={goesOn ? 'Unblock and resume' : 'Unblock'}
      cli={`redflag rollout resume ${b.rollout}`} onConfirm={() => call('POST', `/v1/rollouts/${encodeURIComponent(b.rollout)}/resume`, {})}
      body={(
        <Stack gap="xs">
          <Text size="sm" className="rf-break">
            Any set or policy may then install {versionText(b, most)}.{b.waiting && ` This ends the wait of ${plural(b.waiting.length, 'rollout')}.`}
          </Text>
          <Text size="sm">
            {goesOn
              ? `Rollout ${shortID(b.rollout)} is resumed too, so it goes on to further machines.`
              : `This is a resume of rollout ${shortID(b.rollout)}, and ends all its blocks. An aborted rollout stays aborted.`}
          </Text>
          <Why block={b} />
        </Stack>
      )}
    >
      Unblock…
    </ConfirmButton>
  );
}

/** WillBlock says, in a dialog that stops a patch set, what that means for other sets. */
export function WillBlock({ where = '' }: { where?: string }) {
  return (
    <Text size="sm">
      This blocks the package versions of the set{where && ` ${where}`} until you unblock them: other sets that have one of them wait, and policies
      leave them out. Newer versions are not blocked, and a set that you approve afterwards overrides the block, with a warning.
    </Text>
  );
}
