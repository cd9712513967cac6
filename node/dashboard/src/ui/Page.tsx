import { Group, Loader, Stack, Title } from '@mantine/core';
import { useQueryClient } from '@tanstack/react-query';
import { useEffect, useState, type ReactNode } from 'react';

/** patience is how long a page waits for its slowest answer before it shows the others, in ms. */
const patience = 3000;

/** useLoaded reports whether the first answers of a page have arrived. */
function useLoaded(): boolean {
  const client = useQueryClient();
  const [loaded, setLoaded] = useState(false);
  useEffect(() => {
    const end = performance.now() + patience;
    let quiet = 0; // an answer can cause another request, so one quiet look is not enough
    const timer = window.setInterval(() => {
      quiet = client.isFetching({ predicate: (q) => q.state.data === undefined }) > 0 ? 0 : quiet + 1;
      if (quiet < 3 && performance.now() < end) return;
      window.clearInterval(timer);
      setLoaded(true);
    }, 16);
    return () => window.clearInterval(timer);
  }, [client]);
  return loaded;
}

/** useLate reports whether a second has passed. A quicker page needs no spinner. */
function useLate(): boolean {
  const [late, setLate] = useState(false);
  useEffect(() => {
    const timer = window.setTimeout(() => setLate(true), 1000);
    return () => window.clearTimeout(timer);
  }, []);
  return late;
}

/** Page has a heading, actions and content. They appear together, so that no table pushes another one down. */
export function Page({ title, name, actions, children }: {
  title: ReactNode; name: string; actions?: ReactNode; children: ReactNode;
}) {
  const loaded = useLoaded();
  const late = useLate();
  useEffect(() => {
    document.title = `${name} · RedFlag`;
  }, [name]);
  return (
    <>
      {!loaded && late && <Loader size="sm" pos="fixed" top="30%" left="50%" role="status" aria-label="Loading the page" />}
      <Stack gap="md" display={loaded ? undefined : 'none'}>
        <Group justify="space-between" gap="sm" align="center">
          <Title order={1} mih={30} className="rf-break">{title}</Title>
          {actions !== undefined && <Group gap={8}>{actions}</Group>}
        </Group>
        {children}
      </Stack>
    </>
  );
}
