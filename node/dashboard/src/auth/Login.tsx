import { Alert, Button, Center, Divider, FileButton, Group, Loader, PasswordInput, Stack, Text, Title } from '@mantine/core';
import { IconLogin2 } from '@tabler/icons-react';
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query';
import { useEffect, useState } from 'react';
import { Problem } from '../api/problem';
import flag from '../flag.svg';
import { ProblemNote } from '../ui/Settled';
import { sentence } from '../ui/format';
import { waysIn, type NewLink, type Provider } from './provider';
import { session, useEnded, useNotice } from './session';

/** secretIn returns the key or the API token in the pasted text, which can be the content of operator.json. */
function secretIn(text: string): string {
  const t = text.trim();
  if (!t.startsWith('{')) return t;
  try {
    const { key, token } = JSON.parse(t) as { key?: unknown; token?: unknown };
    const secret = key ?? token;
    return typeof secret === 'string' ? secret : '';
  } catch {
    return '';
  }
}

/** Providers has a button for each provider at which the operator can sign in. */
function Providers({ list }: { list: Provider[] }) {
  const begin = useMutation({ mutationFn: (p: Provider) => p.begin() });
  return (
    <>
      {list.map((p) => <Button key={p.name} loading={begin.isPending} onClick={() => begin.mutate(p)}>Sign in at {p.name}</Button>)}
      {list.some((p) => p.viewer) && <Text size="xs" c="dimmed">On this page you can then read. To make changes, run <span className="rf-mono">redflag dashboard</span> on your own machine.</Text>}
      {begin.isError && <ProblemNote error={begin.error} />}
      <Divider label="or" />
    </>
  );
}

/** LinkAdvice says how to get a link that signs in. */
function LinkAdvice({ by }: { by: NewLink }) {
  const command = <span className="rf-mono">redflag dashboard</span>;
  return (
    <>
      <Text size="sm">
        To sign in, {by === 'enter' ? <>press Enter in the terminal that runs {command}</> : <>run {command} again</>}, and open the link that it prints.
      </Text>
      <Divider label="or" />
    </>
  );
}

export function Login() {
  const offered = useQuery({ queryKey: ['sign-in'], queryFn: waysIn, meta: { still: true } });
  const list = offered.data?.providers ?? [];
  const newLink = offered.data?.newLink;
  const notice = useNotice();
  const ended = useEnded();
  const [text, setText] = useState('');
  const client = useQueryClient();
  const signIn = useMutation({
    mutationFn: async (pasted: string) => {
      const secret = secretIn(pasted);
      if (secret === '') throw new Problem('invalid_argument', 'The text contains no key.', 'Paste the content of operator.json, or an API token.', 0, '');
      await session.signIn(secret);
    },
  });
  useEffect(() => () => void client.invalidateQueries(), [client]); // every kind of sign-in removes this page
  if (offered.isPending && offered.failureCount === 0) return <Center mih="100vh"><Loader size="sm" aria-label="Loading" /></Center>;
  return (
    <Center mih="100vh" p="md" component="main">
      <form
        className="rf-card"
        style={{ width: 'min(26rem, 100%)', padding: 24 }}
        onSubmit={(e) => { e.preventDefault(); signIn.mutate(text); }}
      >
        <Stack gap="md">
          <Group gap="xs">
            <img src={flag} alt="" width={26} height={26} />
            <Title order={1}>RedFlag</Title>
          </Group>
          {notice !== '' && <Alert color="yellow" variant="outline" title={ended ? 'Your session has ended' : 'Signed out'} role="status"><Text size="sm">{sentence(notice)}{ended && list.length === 0 && ' Your unsaved input is kept until you sign in again.'}</Text></Alert>}
          {list.length > 0 && <Providers list={list} />}
          {newLink && <LinkAdvice by={newLink} />}
          <PasswordInput
            label="Credential"
            description="Paste the content of your credential file (operator.json), or an API token. The key in the file stays in this browser."
            size="sm" autoFocus={list.length === 0} autoComplete="off" spellCheck={false} required
            value={text} onChange={(e) => setText(e.currentTarget.value)}
            visibilityToggleButtonProps={{ 'aria-label': 'Show the credential' }}
          />
          {signIn.isError && <ProblemNote error={signIn.error} />}
          <Group justify="space-between">
            <FileButton accept="application/json" onChange={(f) => void f?.text().then((t) => { setText(t); signIn.mutate(t); })}>
              {(props) => <Button {...props} variant="subtle" color="gray">Open operator.json…</Button>}
            </FileButton>
            <Button type="submit" variant={list.length > 0 ? 'default' : undefined} loading={signIn.isPending} leftSection={<IconLogin2 size={15} aria-hidden />}>Sign in</Button>
          </Group>
        </Stack>
      </form>
    </Center>
  );
}
