import '@mantine/core/styles.css';
import '@mantine/notifications/styles.css';
import './app.css';
import { MantineProvider } from '@mantine/core';
import { Notifications } from '@mantine/notifications';
import { QueryClient, QueryClientProvider } from '@tanstack/react-query';
import { RouterProvider } from '@tanstack/react-router';
import { setNonce } from 'get-nonce';
import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { asProblem } from './api/problem';
import { pauseOf } from './api/queries';
import { session } from './auth/session';
import { askAhead } from './pages/Overview';
import { router } from './router';
import { cssVariables, theme } from './theme';
import { isPaused } from './ui/clock';

const client: QueryClient = new QueryClient({
  defaultOptions: {
    queries: {
      // Each query sets its own interval, in api/queries.ts.
      refetchInterval: (q) => (isPaused() || !session.isOpen() ? false : pauseOf(q.meta, client)),
      // In other modes a browser that believes it is offline delays requests, and sends changes later, unattended.
      networkMode: 'always',
      retry: (n, err) => n < 2 && asProblem(err).status === 0,
      retryDelay: 1000,
      staleTime: 1000,
    },
    mutations: { networkMode: 'always' },
  },
});

const nonce = document.querySelector<HTMLMetaElement>('meta[property="csp-nonce"]')?.nonce ?? '';
setNonce(nonce); // for the style that keeps the page from scrolling behind a dialog

/** headStart is how long the first requests may take to leave before the page is built, in ms. Building it would hold them up. */
const headStart = 100;

const pause = (ms: number) => new Promise((done) => { window.setTimeout(done, ms); });

async function signInAndAsk() {
  await session.resume();
  if (session.isOpen() && window.location.pathname === '/') {
    askAhead(client);
    await pause(10); // for their signatures
  }
}

function render() {
  const root = document.querySelector('#root');
  if (root === null) return;
  createRoot(root).render(
    <StrictMode>
      <MantineProvider theme={theme} cssVariablesResolver={cssVariables} defaultColorScheme="auto" getStyleNonce={() => nonce}>
        <Notifications position="top-center" />
        <QueryClientProvider client={client}>
          <RouterProvider router={router} />
        </QueryClientProvider>
      </MantineProvider>
    </StrictMode>,
  );
}

void Promise.race([signInAndAsk(), pause(headStart)]).finally(render);
