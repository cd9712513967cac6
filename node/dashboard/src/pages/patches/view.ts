import { useNavigate, useSearch } from '@tanstack/react-router';
import { flags, parseTerms } from '../../ui/Selectors';

export const tabs = { missing: 'Missing', installed: 'Installed', compliance: 'Compliance', sets: 'Sets', policies: 'Policies' };

/** useView returns what the address of the page Patches asks for, and a function that changes it. */
export function useView() {
  const given = useSearch({ from: '/patches' });
  const navigate = useNavigate({ from: '/patches' });
  const tab = Object.keys(tabs).find((t) => t === given.tab) ?? 'missing';
  const terms = parseTerms(given.select ?? '');
  const named = given.cve ?? given.package;
  return {
    ...given, tab, terms, named,
    machines: given.by === 'machine' || (tab === 'missing' && named !== undefined),
    filter: { select: terms, security: given.security, package: given.package, cve: given.cve },
    change: (to: typeof given) => void navigate({ search: (s) => ({ ...s, after: undefined, ...to }), resetScroll: false }),
  };
}

/** commandOf returns the command line that prints the same as a view. */
export function commandOf(v: ReturnType<typeof useView>): string {
  const common = flags('select', v.terms) + flags('by', [v.machines ? 'machine' : v.by]);
  switch (v.tab) {
    case 'sets': return 'redflag patches sets';
    case 'policies': return `redflag upcoming${flags('to', v.terms)}`;
    case 'compliance': return `redflag compliance${common}`;
    case 'installed': return `redflag packages${flags('name', [v.package])}${flags('version', [v.version])}${common}`;
    default: return `redflag patches${v.security ? ' --security' : ''}${flags('package', [v.package])}${flags('cve', [v.cve])}${common}`;
  }
}
