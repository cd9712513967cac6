import { Button, Center, Group, Loader, Stack } from '@mantine/core';
import { createRootRoute, createRoute, createRouter, lazyRouteComponent, Link, parseSearchWith, type ErrorComponentProps } from '@tanstack/react-router';
import { useState } from 'react';
import { Login } from './auth/Login';
import { useEnded, useOperator } from './auth/session';
import { Overview } from './pages/Overview';
import { Empty } from './ui/Empty';
import { Page } from './ui/Page';
import { ProblemNote } from './ui/Settled';
import { Shell } from './ui/Shell';

/** pick returns the named parameters of a query string. The state of a page is in its URL. */
const pick = <K extends string>(...keys: K[]) => (given: Record<string, unknown>): { [P in K]?: string } => {
  const out: { [P in K]?: string } = {};
  for (const k of keys) {
    const v = given[k];
    if ((typeof v === 'string' && v !== '') || typeof v === 'number' || typeof v === 'boolean') out[k] = String(v);
  }
  return out;
};

const root = createRootRoute({
  component: function Root() {
    const operator = useOperator();
    const ended = useEnded();
    const [last, setLast] = useState<string>();
    if (operator && operator.id !== last) setLast(operator.id);
    if (operator === undefined) return <Center mih="100vh"><Loader size="sm" aria-label="Loading" /></Center>;
    // After the session has expired, keep unsaved input for the same operator.
    const kept = operator !== null || (ended && last !== undefined);
    return (
      <>
        {operator === null && <Login />}
        {kept && <div key={operator?.id ?? last} hidden={operator === null}><Shell /></div>}
      </>
    );
  },
});

const under = { getParentRoute: () => root };

// Most visits begin here, so this page is not loaded apart.
const overview = createRoute({ ...under, path: '/', component: Overview });
const agentsRoute = createRoute({
  ...under, path: '/agents', validateSearch: pick('select', 'after', 'differing', 'silent', 'condition', 'site', 'sort'), component: lazyRouteComponent(() => import('./pages/Agents'), 'Agents'),
});
const agentRoute = createRoute({
  ...under, path: '/agents/$id', validateSearch: pick('tab'), component: lazyRouteComponent(() => import('./pages/Agent'), 'AgentPage'),
});
const sitesRoute = createRoute({
  ...under, path: '/sites', validateSearch: pick('q', 'region', 'attention', 'sort', 'after'), component: lazyRouteComponent(() => import('./pages/Sites'), 'Sites'),
});
const siteRoute = createRoute({ ...under, path: '/sites/$name', component: lazyRouteComponent(() => import('./pages/Site'), 'SitePage') });
const rolloutsRoute = createRoute({
  ...under, path: '/rollouts', validateSearch: pick('state', 'artifact', 'reads'), component: lazyRouteComponent(() => import('./pages/Rollouts'), 'Rollouts'),
});
const newRolloutRoute = createRoute({
  ...under, path: '/rollouts/new', validateSearch: pick('kind', 'artifact', 'version', 'select'),
  component: lazyRouteComponent(() => import('./pages/NewRollout'), 'NewRollout'),
});
const rolloutRoute = createRoute({
  ...under, path: '/rollouts/$id', validateSearch: pick('state', 'after'), component: lazyRouteComponent(() => import('./pages/Rollout'), 'RolloutPage'),
});
const upcomingRoute = createRoute({
  ...under, path: '/upcoming', validateSearch: pick('select', 'within', 'q'), component: lazyRouteComponent(() => import('./pages/Upcoming'), 'UpcomingPage'),
});
const commandsRoute = createRoute({
  ...under, path: '/commands', validateSearch: pick('rollout', 'agent', 'state', 'artifact', 'class', 'since', 'reads', 'after'),
  component: lazyRouteComponent(() => import('./pages/Commands'), 'Commands'),
});
const commandRoute = createRoute({
  ...under, path: '/commands/$id', component: lazyRouteComponent(() => import('./pages/Command'), 'CommandPage'),
});
const swarmRoute = createRoute({
  ...under, path: '/swarm', validateSearch: pick('rollout'), component: lazyRouteComponent(() => import('./pages/Swarm'), 'Swarm'),
});
const metricsRoute = createRoute({
  // /metrics is what Prometheus scrapes.
  ...under, path: '/trends', validateSearch: pick('span'), component: lazyRouteComponent(() => import('./pages/Metrics'), 'Metrics'),
});
const logsRoute = createRoute({
  ...under, path: '/logs', validateSearch: pick('correlation', 'grep', 'since', 'level', 'agent', 'node', 'after'),
  component: lazyRouteComponent(() => import('./pages/Logs'), 'Logs'),
});
const patchesRoute = createRoute({
  ...under, path: '/patches', validateSearch: pick('tab', 'select', 'security', 'package', 'cve', 'version', 'by', 'after'),
  component: lazyRouteComponent(() => import('./pages/Patches'), 'Patches'),
});
const approveRoute = createRoute({
  ...under, path: '/patches/approve', validateSearch: pick('select', 'security', 'package', 'cve', 'preview'),
  component: lazyRouteComponent(() => import('./pages/Approve'), 'Approve'),
});
const fixRoute = createRoute({
  ...under, path: '/patches/fix', validateSearch: pick('what', 'select', 'preview'), component: lazyRouteComponent(() => import('./pages/Fix'), 'FixPage'),
});
const tasksRoute = createRoute({
  ...under, path: '/tasks', validateSearch: pick('task', 'select'), component: lazyRouteComponent(() => import('./pages/Tasks'), 'Tasks'),
});
const mirror = createRoute({ ...under, path: '/mirror', component: lazyRouteComponent(() => import('./pages/Mirror'), 'Mirror') });
const health = createRoute({ ...under, path: '/health', component: lazyRouteComponent(() => import('./pages/Health'), 'HealthPage') });
const settingsRoute = createRoute({
  ...under, path: '/settings', validateSearch: pick('tab', 'q', 'layer', 'after'), component: lazyRouteComponent(() => import('./pages/Settings'), 'Settings'),
});
const trustRoute = createRoute({
  ...under, path: '/trust', validateSearch: pick('tab'), component: lazyRouteComponent(() => import('./pages/Trust'), 'Trust'),
});
const auditRoute = createRoute({
  ...under, path: '/audit', validateSearch: pick('who', 'action', 'since', 'after'), component: lazyRouteComponent(() => import('./pages/Audit'), 'Audit'),
});

function Lost() {
  return (
    <Page title="Page not found" name="Not found">
      <Empty title="The link may be mistyped, or from another version.">
        <Link to="/" className="rf-link">Go to the overview</Link>
      </Empty>
    </Page>
  );
}

function Broken({ error, reset }: ErrorComponentProps) {
  return (
    <Stack p="md">
      <ProblemNote error={error} title="This page has an error" />
      <Group><Button variant="default" onClick={reset}>Try again</Button><Button variant="default" onClick={() => window.location.reload()}>Reload</Button></Group>
    </Stack>
  );
}

export const router = createRouter({
  routeTree: root.addChildren([
    overview, agentsRoute, agentRoute, sitesRoute, siteRoute, rolloutsRoute, newRolloutRoute, rolloutRoute, commandsRoute, commandRoute,
    upcomingRoute, swarmRoute, patchesRoute, approveRoute, fixRoute, tasksRoute, mirror, metricsRoute, logsRoute, health,
    settingsRoute, trustRoute, auditRoute,
  ]),
  // The default reads every value as JSON, which turns version=1.10 into 1.1.
  parseSearch: parseSearchWith((value) => (value.startsWith('"') ? JSON.parse(value) : value)),
  defaultNotFoundComponent: Lost,
  defaultErrorComponent: Broken,
  defaultPendingComponent: () => <Center p="xl"><Loader size="sm" aria-label="Loading the page" /></Center>,
  defaultPreload: 'intent',
  scrollRestoration: true,
});

declare module '@tanstack/react-router' {
  interface Register { router: typeof router }
}
