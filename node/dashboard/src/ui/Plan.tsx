import type { Gates, Plan, Rollout, Wave } from '../api/types';
import { GaugeBar } from './Bar';
import { bytes, count } from './format';
import { works } from './RolloutTable';
import { Status } from './Status';
import { Table } from './Table';
import { windowText } from './window';

export const waveText = (w: Wave) => (w.labels ? Object.entries(w.labels).map(([k, v]) => `label:${k}=${v}`).join(' ') : w.percent ? `${w.percent}%` : String(w.agents ?? 0));

/** parseWaves parses "ring=canary, 10, 25%": the total number of agents that are released once each wave is open. */
export function parseWaves(text: string): Wave[] | undefined {
  const waves: Wave[] = [];
  // A comma before a word separates the values of one label: site=berlin,paris.
  for (const part of text.replace(/\s*=\s*/g, '=').replace(/\s+%/g, '%').split(/\s*,\s+|\s+|,(?=[^,\s]*=|\d+%?(?:[,\s]|$)|$)/).filter((t) => t !== '')) {
    const label = /^(?:label:|(?!region=|agent=))([^=:]+)=([^=]+)$/.exec(part);
    if (label?.[1] && label[2]) {
      waves.push({ labels: { [label[1]]: label[2] } });
      continue;
    }
    const n = /^(\d+)(%?)$/.exec(part);
    const value = Number(n?.[1] ?? 0);
    if (value < 1 || (n?.[2] === '%' && value > 100)) return undefined;
    waves.push(n?.[2] === '%' ? { percent: value } : { agents: value });
  }
  return waves;
}

const released = (w: Wave, total: number) => Math.min(total, w.percent ? Math.ceil((total * w.percent) / 100) : (w.agents ?? 0));

export interface WaveRow { n: number; text: string; agents: number; upTo: number }

/** waveRows returns the waves of a plan: its own or one per region, and then the rest. */
export function waveRows(plan: Plan, total: number, inRegion: (region: string) => number): WaveRow[] {
  const rows: WaveRow[] = [];
  let labelled = -1; // the number of the last wave by label: its size is not known here, so neither is that of the next
  const add = (text: string, upTo: number) => {
    const before = rows.at(-1)?.upTo ?? 0;
    if (upTo > before) rows.push({ n: rows.length + 1, text, agents: rows.length === labelled ? 0 : upTo - before, upTo });
  };
  for (const w of plan.waves ?? []) {
    if (w.labels) labelled = rows.push({ n: rows.length + 1, text: waveText(w), agents: 0, upTo: rows.at(-1)?.upTo ?? 0 }); // the cluster counts them
    else add(waveText(w), released(w, total));
  }
  if (rows.length === 0) {
    let sum = 0;
    for (const region of plan.region_order ?? []) add(region, Math.min(total, sum += inRegion(region)));
  }
  add('the rest', total);
  return rows;
}

/** short renders a duration such as 2h0m0s as 2h. */
const short = (duration: string) => duration.replace(/(?<=\D)0[ms]/g, '');

/** turnTexts describes how many machines of a plan change at a time. */
export const turnTexts = (p: Plan) => [...(p.per_site ? [['site', p.per_site]] : []), ...Object.entries(p.per_label ?? {})].map(([key, n]) => `${n} per ${key} at a time`);

/** termTexts describes when the machines of a plan fetch and change, where that differs from the default. */
export function termTexts(p: Plan): string[] {
  return [
    p.urgent && 'urgent',
    p.fetch_ahead && (p.fetch_windows ? `fetches ahead within ${p.fetch_windows.map(windowText).join(' or ')}` : 'fetches ahead'),
    p.download_early && !p.fetch_ahead && 'downloads before the window',
    ...turnTexts(p),
    p.no_turns && turnTexts(p).length === 0 && 'without the concurrency limits of the install',
    p.keep_earlier && 'keeps earlier versions',
    p.override_holds_after && `overrides holds after ${short(p.override_holds_after)}`,
  ].filter((t) => typeof t === 'string');
}

/** thresholds describes when the next wave opens and when the rollout halts. */
export function thresholds(p: Plan): string {
  const failed = p.max_failure_percent ? `more than ${p.max_failure_percent} % of a wave have failed` : '';
  const time = p.soak && short(p.soak);
  const soak = time ? ` and stayed healthy for ${time}` : '';
  if ((p.waves ?? p.region_order ?? []).length === 0) return ['all machines at once', time && `with a soak of ${time}`, failed && `halts when ${failed}`].filter(Boolean).join(', ');
  return `the next wave opens when ${p.success_percent || 100} % have succeeded${soak}; the rollout halts when a wave finishes below that${failed && `, or when ${failed}`}`;
}

export const GB = 10 ** 9;

/** gateTerms renders gates as the command line reads them. */
export function gateTerms({ disk_free: disk, load_percent: load, ...g }: Gates = {}): string[] {
  return [
    disk && `disk=${disk % GB === 0 ? `${disk / GB}GB` : bytes(disk).replace(' ', '')}`, load && `load=${load}`, g.power && (g.battery ? `battery=${g.battery}` : 'power'), g.package_lock && 'lock', g.unmetered && 'unmetered',
  ].filter((t) => typeof t === 'string');
}

function WaveState({ rollout: r, wave }: { rollout: Rollout; wave: number }) {
  if (wave === r.wave && r.state === 'done' && r.open_wave.failed > 0) return <Status state="warn" label={`finished, ${count(r.open_wave.failed)} failed`} />;
  if (wave < r.wave || (wave === r.wave && r.state === 'done')) return <Status state="done" label="finished" />;
  if (wave === r.wave) return <Status state={r.state === 'running' && r.wait ? 'waiting' : r.state} label={r.state === 'running' ? (r.soaking ? 'soaking' : 'open') : undefined} />;
  return <Status state="pending" label={works(r) ? 'waiting' : 'not opened'} />;
}

/** WaveTable shows which agents are released, wave by wave. */
export function WaveTable({ rollout: r }: { rollout: Rollout }) {
  const there = (region: string) => Object.values(r.regions?.find((g) => g.region === region)?.counts ?? {}).reduce((sum, n) => sum + n, 0);
  const rows = waveRows(r.plan, r.agents, there).map((w) => (w.n === r.wave ? { ...w, agents: r.open_wave.agents, upTo: r.released } : w));
  const { wave: at, open_wave: open } = r;
  return (
    <Table
      label="Waves" rows={rows} rowKey={(w) => String(w.n)} faded={(w) => w.n > at}
      columns={[
        { name: 'Wave', cell: (w) => <b>{w.n}</b> },
        { name: 'State', cell: (w) => <WaveState rollout={r} wave={w.n} /> },
        {
          name: 'Progress', width: '30%', cell: (w) => w.n === at && (
            <GaugeBar good={open.succeeded} bad={open.failed} whole={open.agents} goesOn={r.plan.success_percent || 100} halts={r.plan.max_failure_percent ?? 0} />
          ),
        },
        { name: 'Up to', cell: (w) => w.text },
        { name: 'Machines', right: true, cell: (w) => (w.agents > 0 ? count(w.agents) : '') },
        { name: 'Total', right: true, cell: (w) => (w.upTo > 0 ? count(w.upTo) : '') },
      ]}
    />
  );
}
