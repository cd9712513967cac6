import { useNavigate } from '@tanstack/react-router';
import { useEffect } from 'react';
import { session } from '../auth/session';

const goTo: Record<string, string> = {
  o: '/', a: '/agents', i: '/sites', r: '/rollouts', c: '/rollouts/new', e: '/upcoming', h: '/commands', w: '/swarm', d: '/patches', p: '/mirror', m: '/trends', l: '/logs', n: '/health', k: '/tasks', s: '/settings', t: '/trust', u: '/audit',
};

export const shortcuts: [string, string][] = [
  ['g o', 'Overview'], ['g n', 'Health'], ['g k', 'Tasks'], ['g a', 'Machines'], ['g i', 'Sites'], ['g r', 'Rollouts'], ['g c', 'Create a rollout'], ['g e', 'Upcoming changes'], ['g h', 'History of commands'], ['g w', 'Swarm'],
  ['g d', 'Patches'], ['g p', 'Package cache'], ['g m', 'Metrics'], ['g l', 'Logs'], ['g s', 'Settings'], ['g t', 'Trust'], ['g u', 'Audit'],
  ['/', 'Filter this page'], ['p', 'Pause or resume refreshing'], ['?', 'Show this list'], ['Esc', 'Close a dialog, or leave a field'],
];

const inField = (el: EventTarget | null) =>
  el instanceof HTMLElement && (el.isContentEditable || ['INPUT', 'TEXTAREA', 'SELECT'].includes(el.tagName));

/** useKeys handles the shortcuts while no input field has the focus. */
export function useKeys(toggleHelp: () => void) {
  const navigate = useNavigate();
  useEffect(() => {
    let since = -Infinity; // when g was pressed
    const press = (e: KeyboardEvent) => {
      if (!session.isOpen()) return;
      if (e.key === 'Escape' && inField(e.target)) (e.target as HTMLElement).blur();
      if (e.ctrlKey || e.metaKey || e.altKey || inField(e.target)) return;
      if (document.querySelector('[role="dialog"]') !== null && e.key !== '?') return;
      const going = e.timeStamp - since < 1500;
      since = -Infinity;
      const to = going ? goTo[e.key] : undefined;
      if (to !== undefined) void navigate({ to });
      else if (e.key === 'g') since = e.timeStamp;
      else if (e.key === '?') toggleHelp();
      else if (e.key === '/') document.querySelector<HTMLElement>('[data-filter]')?.focus();
      else if (e.key === 'p') document.querySelector<HTMLElement>('[data-key="p"]')?.click();
      else return;
      e.preventDefault();
    };
    window.addEventListener('keydown', press);
    return () => window.removeEventListener('keydown', press);
  }, [navigate, toggleHelp]);
}
