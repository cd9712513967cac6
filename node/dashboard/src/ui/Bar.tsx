import { Tooltip } from '@mantine/core';
import type { CommandState } from '../api/types';
import { count, percent, words } from './format';
import { toneOf } from './Status';

/** ShownCounts can also have the commands that have timed out only because their machines were offline. */
export type ShownCounts = Partial<Record<CommandState | 'offline', number>>;

const order: (keyof ShownCounts)[] = [
  'succeeded', 'kept_back', 'rolled_back', 'failed', 'timed_out', 'running', 'leased', 'offline', 'cancelled', 'pending',
];
const fills = { ok: 'rf-fill-ok', warn: 'rf-fill-bad', bad: 'rf-fill-bad', busy: 'rf-fill-busy', calm: 'rf-fill-calm' };

/** countText names the counts. Running commands count as sent: they may be waiting on their machines. */
export function countText({ running = 0, leased = 0, ...others }: ShownCounts): string {
  const counts: ShownCounts = { ...others, leased: leased + running };
  return order.filter((s) => (counts[s] ?? 0) > 0).map((s) => `${count(counts[s] ?? 0)} ${words(s)}`).join(', ');
}

/** CountsBar draws the states of commands as a stacked bar. */
export function CountsBar({ counts, total }: { counts: ShownCounts; total: number }) {
  const text = countText(counts) || 'no machines';
  return (
    <Tooltip label={text}>
      <div className="rf-bar" role="img" aria-label={text}>
        {order.filter((s) => s !== 'pending' && (counts[s] ?? 0) > 0).map((s) => (
          <span key={s} className={fills[toneOf(s)]} style={{ width: `${(100 * (counts[s] ?? 0)) / Math.max(1, total)}%` }} />
        ))}
      </div>
    </Tooltip>
  );
}

/** PartBar draws one share of a whole. */
export function PartBar({ part, whole, label, warn = false }: { part: number; whole: number; label: string; warn?: boolean }) {
  return (
    <Tooltip label={`${label}: ${percent(part, whole)}`}>
      <div className="rf-bar" role="img" aria-label={`${label}: ${percent(part, whole)}`}>
        <span className={warn ? 'rf-fill-warn' : 'rf-fill-busy'} style={{ width: `${whole > 0 ? Math.min(100, (100 * part) / whole) : 0}%` }} />
      </div>
    </Tooltip>
  );
}

/** GaugeBar draws successes from the left and failures from the right, with a mark at each threshold. */
export function GaugeBar({ good, bad, whole, goesOn, halts = 100 }: { good: number; bad: number; whole: number; goesOn: number; halts?: number }) {
  const share = (n: number) => `${whole > 0 ? Math.min(100, (100 * n) / whole) : 0}%`;
  const text = `${count(good)} succeeded and ${count(bad)} failed of ${count(whole)}; the next wave opens at ${goesOn} % succeeded${halts < 100 ? `, the rollout halts above ${halts} % failed` : ''}`;
  return (
    <Tooltip label={text}>
      <div className="rf-bar rf-gauge" role="img" aria-label={text}>
        <span className="rf-fill-ok" style={{ width: share(good) }} />
        <span className="rf-fill-bad" style={{ width: share(bad) }} />
        {goesOn < 100 && <i className="rf-mark" style={{ left: `${goesOn}%` }} />}
        {halts > 0 && halts < 100 && <i className="rf-mark" style={{ right: `${halts}%` }} />}
      </div>
    </Tooltip>
  );
}
