import { Button, Group, Text, TextInput, type ButtonProps } from '@mantine/core';
import { useState } from 'react';
import { call } from '../../api/client';
import { asProblem } from '../../api/problem';
import { Reboot } from '../../tasks/Reboot';
import { ConfirmButton } from '../../ui/Confirm';
import { count, plural, some } from '../../ui/format';
import { RollOut } from '../../ui/RollOut';
import { ScanButton } from '../../ui/Scan';

/** Actions offers what can be done with the selected agents. It stays at the bottom of the screen. */
export function Actions({ ids, clear }: { ids: string[]; clear: () => void }) {
  const select = `agent:${ids.join(',')}`;
  return (
    <Group component="section" aria-label="Selected machines" className="rf-card rf-actions" gap={6}>
      <Text size="sm" style={{ flex: '1 1 14rem' }} title={ids.join(' ')}><b>{count(ids.length)} selected:</b> {some(ids)}</Text>
      <Button variant="subtle" color="gray" onClick={clear}>Deselect</Button>
      <Group gap={6}>
        <RollOut variant="filled" px={10} select={select}>Install…</RollOut>
        <ScanButton of={{ agents: ids }} machines={ids.length} />
        <Label ids={ids} />
        <Reboot machines={ids} px={10} />
      </Group>
    </Group>
  );
}

/** Label changes the labels of machines. */
export function Label({ ids, ...button }: { ids: string[] } & ButtonProps) {
  const [text, setText] = useState('');
  const changes = text.split(/[\s,]+/).filter((t) => t !== '');
  const change = {
    set: Object.fromEntries(changes.filter((t) => t.includes('=')).map((t) => t.split('='))),
    remove: changes.filter((t) => !t.includes('=')).map((t) => t.slice(0, -1)),
  };
  const label = async () => {
    for (const [done, id] of ids.entries()) {
      await call('PATCH', `/v1/agents/${encodeURIComponent(id)}/labels`, change).catch((err: unknown) => {
        const problem = asProblem(err);
        problem.message = `Stopped at ${id}, after ${count(done)} of ${plural(ids.length, 'machine')}: ${problem.message}`;
        throw problem;
      });
    }
  };
  return (
    <ConfirmButton
      {...button} bounded needs="admin" title={`Change the labels of ${some(ids)}?`} action={`Label ${plural(ids.length, 'machine')}`} onConfirm={label}
      ready={changes.length > 0 && changes.every((t) => /^[^=]+(=[^=]+|-)$/.test(t))}
      body={(
        <TextInput
          label="Labels" placeholder="ring=canary floor-" value={text} onChange={(e) => setText(e.currentTarget.value)} data-autofocus spellCheck={false} autoCapitalize="none"
          description="KEY=VALUE sets a label, KEY- removes it. The machines get the versions and settings that are assigned to their new labels at once."
        />
      )}
    >
      Label…
    </ConfirmButton>
  );
}
