import { anyFailure } from '../api/queries';

/** Place is a page that does what a command does. If the command changes something, acts is set, and label names a button there. */
export interface Place { label: string; to: string; search?: Record<string, string | undefined>; acts?: boolean }

const machine = (id: string): Place => ({ label: `Show ${id}`, to: `/agents/${id}` });
const task = (label: string, name: string, select?: string): Place => ({ label, to: '/tasks', search: { task: name, select }, acts: true });
const patches = (label: string, tab: string): Place => ({ label, to: '/patches', search: { tab } });

const rolloutActions: Record<string, string | undefined> = { rollback: 'Roll back…', resume: 'Resume…', pause: 'Pause…', abort: 'Abort…', retry: 'Retry failed…' };

/** places has the commands that nodes advise, without the word redflag. The first that matches counts. */
const places: [RegExp, (...parts: string[]) => Place][] = [
  [/agents show ([\w.-]*\w)/, machine],
  [/agents --differing/, () => ({ label: 'Show machines', to: '/agents', search: { differing: 'true' } })],
  [/agents --condition (\w+)/, (condition) => ({ label: 'Show machines', to: '/agents', search: { condition } })],
  [/agents --silent/, () => ({ label: 'Show machines', to: '/agents', search: { silent: 'true' } })],
  [/agents reboot --to (\S+)/, (select) => task('Reboot…', 'reboot', select)],
  [/agents label ([\w.-]*\w) \S+/, (id) => ({ label: 'Label…', to: `/agents/${id}`, acts: true })],
  [/agents(?= lists|\.?$)/, () => ({ label: 'Show machines', to: '/agents' })],
  [/commands show ([\w.:#~-]*\w)/, (id) => ({ label: 'Show what happened', to: `/commands/${encodeURIComponent(id)}` })],
  [/commands --agent ([\w.-]*\w)/, (agent) => ({ label: 'Show its history', to: '/commands', search: { agent } })],
  [/commands (--failed )?--rollout ([\w.-]*\w)/, (failed, rollout) => ({ label: 'Show its commands', to: '/commands', search: { rollout, state: failed && anyFailure } })],
  [/rollout show (?!prints)([\w.-]*\w)(?: --watch)?/, (id) => ({ label: 'Go to the rollout', to: `/rollouts/${id}` })],
  [/rollout (rollback|resume|pause|abort|retry) ([\w.-]*\w)/, (verb = '', id) => ({ label: rolloutActions[verb] ?? verb, to: `/rollouts/${id}`, acts: true })],
  [/events(?: show \d+| --since \w+|$)/, () => ({ label: 'Go to the alert', to: '/' })],
  [/sites show ([\w./:-]*\w)/, (name) => ({ label: 'Show site', to: `/sites/${encodeURIComponent(name)}` })],
  [/sites(?= lists|\.?$)/, () => ({ label: 'Show sites', to: '/sites' })],
  [/nodes remove [\w.-]*\w/, () => ({ label: 'Remove…', to: '/health', acts: true })],
  [/(?:health|regions|nodes(?= lists|\.?$))/, () => ({ label: 'Go to Health', to: '/health' })],
  [/logs --(agent|node|correlation) ([\w.-]*\w)/, (key = '', value) => ({ label: 'Show logs', to: '/logs', search: { [key]: value } })],
  [/swarm show (?:ROLLOUT|([\w.-]*\w))/, (rollout) => ({ label: 'Show the swarm', to: '/swarm', search: { rollout } })],
  [/upcoming/, () => ({ label: 'Show upcoming changes', to: '/upcoming' })],
  [/mirror origins (?:--allow-all|--allow \S+)/, () => ({ label: 'Allow…', to: '/mirror', acts: true })],
  [/mirror origins/, () => ({ label: 'Go to the repositories', to: '/mirror' })],
  [/patches scan(?: --to (\S+)|$)/, (select) => task('Scan…', 'scan', select)],
  [/patches fix ([\w.+-]*\w)/, (what) => ({ label: 'Fix…', to: '/patches/fix', search: { what }, acts: true })],
  [/patches exclude [\w.+=:~ -]+/, () => task('Exclude…', 'exclude')],
  [/patches (?:exclude|accept --help)/, () => patches('Show exceptions and exclusions', 'compliance')],
  [/patches sets/, () => patches('Show blocked versions', 'sets')],
  [/patches --by machine/, () => ({ label: 'Show missing updates', to: '/patches', search: { by: 'machine' } })],
  [/patches --security/, () => ({ label: 'Show missing updates', to: '/patches', search: { security: 'true' } })],
  [/patches(?= says|\.?$)/, () => patches('Show missing updates', 'missing')],
  [/compliance/, () => patches('Show compliance', 'compliance')],
  [/policies resume [\w.-]*\w/, () => ({ ...patches('Resume…', 'policies'), acts: true })],
  [/policies(?=\.?$)/, () => patches('Go to the policies', 'policies')],
  [/settings set ([\w.]+)=(?:'[^']*'|\S+)(?: --(agent|label|region) (\S+))?/, (q, kind, name) => ({ label: 'Change the setting…', to: '/settings', search: { q, layer: kind && `${kind}:${name}` }, acts: true })],
  [/operator list/, () => ({ label: 'Show operators', to: '/trust', search: { tab: 'operators' } })],
];

/** placeAt returns the page for the command with which a text begins, and the rest of the text. A further flag, or a placeholder such as NAME, rules the page out. */
export function placeAt(text: string): { place: Place; rest: string } | undefined {
  for (const [pattern, place] of places) {
    const found = new RegExp(`^redflag ${pattern.source}(?![\\w-]|[.:]\\w| -)`).exec(text);
    const hasPlaceholder = found?.slice(1).some((part) => /^[A-Z]+$/.test(part ?? ''));
    if (found && !hasPlaceholder) return { place: place(...found.slice(1)), rest: text.slice(found[0].length) };
  }
  return undefined;
}
