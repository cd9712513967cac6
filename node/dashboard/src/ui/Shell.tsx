import { ActionIcon, AppShell, Burger, Group, Modal, ScrollArea, Table, Text, Tooltip, useComputedColorScheme, useMantineColorScheme } from '@mantine/core';
import { useDisclosure } from '@mantine/hooks';
import {
  IconActivity, IconAdjustments, IconBandage, IconBroadcast, IconBuildingStore, IconCalendarTime, IconChartLine, IconChecklist, IconClipboardList, IconDeviceDesktop, IconFileText,
  IconHeartbeat, IconKeyboard, IconLayoutDashboard, IconLogout, IconMoon, IconPackages, IconPlayerPause, IconPlayerPlay, IconShieldLock, IconSun,
  IconTerminal2, type Icon,
} from '@tabler/icons-react';
import { useQueryClient } from '@tanstack/react-query';
import { Link, Outlet, useRouter, useRouterState } from '@tanstack/react-router';
import { useEffect } from 'react';
import { session, useMay, useOperator, useSeesAll, type Role } from '../auth/session';
import flag from '../flag.svg';
import { setPaused, usePaused } from './clock';
import { OutOfScope } from './Denied';
import { Freshness, IncompleteBanner, StaleBanner } from './Freshness';
import { shortcuts, useKeys } from './keys';

/** A place that is about the whole cluster is closed to an operator who reads within a scope. */
interface Place { to: string; name: string; icon: Icon; group?: string; role?: Role; whole?: boolean }

const places: Place[] = [
  { to: '/', name: 'Overview', icon: IconLayoutDashboard },
  { to: '/health', name: 'Health', icon: IconHeartbeat, whole: true },
  { to: '/tasks', name: 'Tasks', icon: IconChecklist, role: 'operator' },
  { to: '/agents', name: 'Machines', icon: IconDeviceDesktop, group: 'Fleet' },
  { to: '/sites', name: 'Sites', icon: IconBuildingStore },
  { to: '/patches', name: 'Patches', icon: IconBandage },
  { to: '/upcoming', name: 'Upcoming', icon: IconCalendarTime },
  { to: '/rollouts', name: 'Rollouts', icon: IconActivity },
  { to: '/commands', name: 'History', icon: IconClipboardList },
  { to: '/logs', name: 'Logs', icon: IconFileText, group: 'Observe' },
  { to: '/trends', name: 'Metrics', icon: IconChartLine, whole: true },
  { to: '/swarm', name: 'Swarm', icon: IconBroadcast, whole: true },
  { to: '/mirror', name: 'Package cache', icon: IconPackages, whole: true },
  { to: '/settings', name: 'Settings', icon: IconAdjustments, group: 'Manage', whole: true },
  { to: '/trust', name: 'Trust', icon: IconShieldLock, role: 'admin', whole: true },
  { to: '/audit', name: 'Audit', icon: IconTerminal2, whole: true },
];

/** useFocusOnPage moves the focus to the content after a change of page, or of a view that has removed the focused element. */
function useFocusOnPage() {
  const router = useRouter();
  useEffect(() => router.subscribe('onResolved', ({ fromLocation, pathChanged }) => {
    const lost = document.activeElement === document.body;
    if (fromLocation && (pathChanged || lost)) document.querySelector<HTMLElement>('#main')?.focus({ preventScroll: true });
  }), [router]);
}

/** Shell is the frame around every page: header and navigation. */
export function Shell() {
  const [menu, { toggle, close }] = useDisclosure(false);
  const [help, helpModal] = useDisclosure(false);
  const path = useRouterState({ select: (s) => s.location.pathname });
  const admin = useMay('admin');
  const operates = useMay('operator', true);
  const hasRole = (p: Place) => p.role === undefined || (p.role === 'admin' ? admin : operates);
  const signedIn = useMay('viewer');
  const seesAll = useSeesAll();
  const configures = useMay('admin', true);
  const inSight = (p: Place) => !p.whole || seesAll || (p.to === '/settings' && configures);
  const closed = signedIn && places.find((p) => !inSight(p) && p.to === path.replace(/\/$/, ''));
  useKeys(helpModal.toggle);
  useFocusOnPage();
  useEffect(close, [path, close]);
  return (
    <AppShell header={{ height: 46 }} navbar={{ width: 190, breakpoint: 'sm', collapsed: { mobile: !menu } }} padding="md" transitionDuration={0}>
      <a href="#main" className="rf-skip">Skip to content</a>
      <AppShell.Header style={{ background: 'var(--rf-card)', borderColor: 'var(--rf-line)' }}>
        <Group h="100%" px="sm" justify="space-between" wrap="nowrap" gap="xs">
          <Group gap={8} wrap="nowrap">
            <Burger opened={menu} onClick={toggle} hiddenFrom="sm" size="sm" aria-label="Menu" />
            <img src={flag} alt="" width={20} height={20} />
            <Text fw={700} size="sm">RedFlag</Text>
          </Group>
          <Group gap={4} wrap="nowrap">
            <Freshness />
            <PauseButton />
            <SchemeButton />
            <Tooltip label="Keyboard shortcuts (?)">
              <ActionIcon variant="subtle" color="gray" visibleFrom="sm" onClick={helpModal.open} aria-label="Keyboard shortcuts"><IconKeyboard size={17} /></ActionIcon>
            </Tooltip>
            <WhoAmI />
            <Tooltip label="Sign out">
              <ActionIcon variant="subtle" color="gray" onClick={() => void session.close()} aria-label="Sign out"><IconLogout size={17} /></ActionIcon>
            </Tooltip>
          </Group>
        </Group>
      </AppShell.Header>
      <AppShell.Navbar p={8} style={{ background: 'var(--rf-card)', borderColor: 'var(--rf-line)' }} aria-label="Pages">
        <ScrollArea>
          {places.filter((p) => hasRole(p) && inSight(p)).map((p) => (
            <div key={p.to}>
              {p.group !== undefined && <div className="rf-nav-group">{p.group}</div>}
              <Link to={p.to} className="rf-nav" activeOptions={{ exact: p.to === '/', includeSearch: false }}>
                <p.icon size={16} stroke={1.7} aria-hidden />
                {p.name}
              </Link>
            </div>
          ))}
        </ScrollArea>
      </AppShell.Navbar>
      <AppShell.Main id="main" tabIndex={-1} style={{ outline: 'none' }}>
        <StaleBanner />
        <IncompleteBanner key={path} />
        {closed ? <OutOfScope what={closed.name} /> : <Outlet />}
      </AppShell.Main>
      <Modal opened={help && signedIn} onClose={helpModal.close} title="Keyboard shortcuts">
        <Table fz="sm">
          <Table.Tbody>
            {shortcuts.map(([keys, what]) => (
              <Table.Tr key={keys}>
                <Table.Td w={90}>{keys.split(' ').map((k) => <kbd key={k} className="rf-kbd" style={{ marginRight: 4 }}>{k}</kbd>)}</Table.Td>
                <Table.Td>{what}</Table.Td>
              </Table.Tr>
            ))}
          </Table.Tbody>
        </Table>
      </Modal>
    </AppShell>
  );
}

function WhoAmI() {
  const operator = useOperator();
  if (!operator) return null;
  return <Text size="xs" c="dimmed" className="rf-nowrap" visibleFrom="sm" px={6}>{operator.provider ? operator.id.split('+')[0] : operator.id} ({operator.role})</Text>;
}

function PauseButton() {
  const paused = usePaused();
  const client = useQueryClient();
  const flip = () => {
    setPaused(!paused);
    if (paused) void client.invalidateQueries();
  };
  const label = paused ? 'Resume refreshing' : 'Pause refreshing';
  return (
    <Tooltip label={`${label} (p)`}>
      <ActionIcon variant={paused ? 'filled' : 'subtle'} color={paused ? 'yellow' : 'gray'} onClick={flip} aria-label={label} data-key="p">
        {paused ? <IconPlayerPlay size={16} /> : <IconPlayerPause size={16} />}
      </ActionIcon>
    </Tooltip>
  );
}

function SchemeButton() {
  const { setColorScheme } = useMantineColorScheme();
  const dark = useComputedColorScheme() === 'dark';
  const label = dark ? 'Light theme' : 'Dark theme';
  return (
    <Tooltip label={label}>
      <ActionIcon variant="subtle" color="gray" onClick={() => setColorScheme(dark ? 'light' : 'dark')} aria-label={label}>
        {dark ? <IconSun size={17} /> : <IconMoon size={17} />}
      </ActionIcon>
    </Tooltip>
  );
}
