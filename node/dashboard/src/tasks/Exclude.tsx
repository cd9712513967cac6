import { Stack, Text, TextInput } from '@mantine/core';
import { useNavigate } from '@tanstack/react-router';
import { useState } from 'react';
import { call } from '../api/client';
import { ConfirmButton } from '../ui/Confirm';
import { shellQuote, splitList } from '../ui/format';
import { flags, isReadable, parseSelector, parseTerms } from '../ui/Selectors';
import { MachinesField } from './MachinesField';

/** Exclude keeps packages away from machines, and then shows the list of exclusions. */
export function Exclude({ packages: given = '', select = '', asked }: { packages?: string; select?: string; asked?: boolean }) {
  const navigate = useNavigate();
  const [typed, setTyped] = useState<Partial<Record<'packages' | 'to' | 'reason', string>>>({});
  const text = { packages: given, to: select || 'all', reason: '', ...typed };
  const packages = splitList(text.packages);
  const to = parseTerms(text.to);
  const reason = text.reason.trim();
  const field = (key: keyof typeof text) => ({ value: text[key], onChange: (e: { currentTarget: HTMLInputElement }) => setTyped({ ...typed, [key]: e.currentTarget.value }) });
  return (
    <ConfirmButton
      bounded asked={asked} title="Exclude a package" action="Exclude" ready={packages.length > 0 && isReadable(to) && reason !== ''}
      cli={`redflag patches exclude ${packages.map(shellQuote).join(' ') || 'PACKAGE'}${flags('to', to)}${flags('reason', [reason || 'REASON'])}`}
      onConfirm={async () => {
        await call('POST', '/v1/acceptances', { packages, selector: parseSelector(to), reason, exclude: true });
        setTyped({});
        await navigate({ to: '/patches', search: { tab: 'compliance' } });
      }}
      body={(
        <Stack gap="sm">
          <Text size="sm">No patch set installs the package on these machines, even one that is signed already, until you withdraw the exclusion. The other updates still arrive.</Text>
          <TextInput label="Packages" description="A name, a pattern with *, or NAME=VERSION for only that version" placeholder="scale-driver" spellCheck={false} autoCapitalize="none" {...field('packages')} />
          <MachinesField value={text.to} set={(value) => setTyped({ ...typed, to: value })} />
          <TextInput label="Reason" description="The report for auditors shows it, with your name." {...field('reason')} />
        </Stack>
      )}
    >
      Exclude a package…
    </ConfirmButton>
  );
}
