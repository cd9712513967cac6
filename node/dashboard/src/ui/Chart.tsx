import { count, dayText, exactTime, localTime, plural } from './format';

/** Column counts the commands that finished in one interval. */
export interface Column { at: number; good: number; bad: number }

/** Pile is one column of a chart: its parts from the bottom up, and its tooltip. */
interface Pile { at: number; title: string; parts: { value: number; fill: string }[] }

const foot = 22;
/** fewest is the number of columns for which a chart has room in any case. */
const fewest = 7;

/** tidy returns the smallest even, round number that is at least n. */
function tidy(n: number): number {
  const unit = 10 ** Math.floor(Math.log10(Math.max(2, n)));
  return ([2, 4, 6, 8, 10].map((m) => m * unit).find((v) => v >= n)) ?? n;
}

const sum = (parts: Pile['parts']) => parts.reduce((all, p) => all + p.value, 0);

/** Columns draws successes and failures over time. */
export function Columns({ columns, step, label }: { columns: Column[]; step: number; label: string }) {
  const good = columns.reduce((all, c) => all + c.good, 0);
  const bad = columns.reduce((all, c) => all + c.bad, 0);
  const piles = columns.map((c) => ({
    at: c.at, title: `${localTime(c.at)}: ${plural(c.good, 'command')} succeeded, ${count(c.bad)} failed`,
    parts: [{ value: c.good, fill: 'var(--rf-chart-ok)' }, { value: c.bad, fill: 'url(#chart-bad)' }],
  }));
  return <Stacked piles={piles} step={step} label={label} summary={`${count(good)} succeeded, ${count(bad)} failed`} format={count} />;
}

/** axisText names the start of a step. A whole day is one of UTC, as the nodes count it. */
function axisText(t: number, step: number): string {
  if (step >= 86_400_000) return dayText(new Date(t).toISOString().slice(0, 10)).replace(/ \d{4}$/, '');
  return exactTime(t).slice(step < 3 * 3_600_000 ? 11 : 5, 16);
}

/** Stacked draws a stacked column for each step of time, in ms. */
export function Stacked({ piles, step, label, summary, format, height = 190, left = 50 }: {
  piles: Pile[]; step: number; label: string; summary: string; format: (n: number) => string; height?: number; left?: number;
}) {
  const most = tidy(Math.max(2, ...piles.map((c) => sum(c.parts))));
  const x = (columns: number) => `${(100 * columns) / Math.max(fewest, piles.length)}%`;
  const y = (n: number) => (height - foot) * (1 - n / most) + 6 * (n / most);
  const every = Math.ceil(piles.length / 4);
  return (
    <section aria-label={label} style={{ paddingLeft: left }}>
      <svg width="100%" height={height} display="block" overflow="visible" role="img" aria-label={`${label}: ${summary}`}>
        <defs>
          <pattern id="chart-bad" width="5" height="5" patternUnits="userSpaceOnUse" patternTransform="rotate(45)">
            <rect width="5" height="5" className="rf-chart-bad" /><rect width="2" height="5" fill="rgb(255 255 255 / 45%)" />
          </pattern>
        </defs>
        {[0, most / 2, most].map((n) => (
          <g key={n}>
            <line x1={0} x2="100%" y1={y(n)} y2={y(n)} className="rf-chart-line" />
            <text x={-6} y={y(n) + 4} textAnchor="end" className="rf-chart-axis">{format(n)}</text>
          </g>
        ))}
        {piles.map((c, i) => (
          <g key={c.at}>
            <title>{c.title}</title>
            <rect x={x(i)} y={0} width={x(1)} height={height - foot} fill="transparent" />
            {c.parts.map(({ value, fill }, k) => value > 0 && (
              <rect key={fill} x={x(i + 0.05)} y={y(sum(c.parts.slice(0, k + 1)))} width={x(0.9)} height={Math.max(1, y(0) - y(value))} style={{ fill }} />
            ))}
            {i % every === 0 && i < Math.max(fewest, piles.length) - 1 && <text x={x(i + 0.5)} y={height - 5} textAnchor="middle" className="rf-chart-axis">{axisText(c.at, step)}</text>}
          </g>
        ))}
      </svg>
    </section>
  );
}
