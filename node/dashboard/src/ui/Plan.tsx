import type { Gates, Plan, Rollout, Wave } from '../api/types';
import { GaugeBar } from './Bar';
import { bytes, count } from './format';
import { works } from './RolloutTable';
import { Status } from './Status';
import { Table } from './Table';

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

interface WaveRow { n: number; text: string; agents: number; upTo: number }

/** waveRows returns the waves of a plan: its own or one per region, and then the rest. */
function waveRows(plan: Plan, total: number, inRegion: (region: string) => number): WaveRow[] {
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

/** successNeeded returns the percentage of a wave that must succeed before the next one opens, like Plan.SuccessNeededIn in Go. */
export function successNeeded(p: Plan, wave: number): number {
  const areCanaries = wave <= 1 || p.waves?.[wave - 1]?.labels !== undefined;
  return p.success_percent ?? (areCanaries || !p.completed ? 100 : 90);
}

export const GB = 10 ** 9;

/** gateTerms renders gates as the command line reads them. */
export function gateTerms({ disk_free: disk, load_percent: load, ...g }: Gates = {}): string[] {
  return [
    disk && `disk=${disk % GB === 0 ? `${disk / GB}GB` : bytes(disk).replace(' ', '')}`, load && `load=${load}`, g.power && (g.battery ? `battery=${g.battery}` : 'power'), g.package_lock && 'lock', g.unmetered && 'unmetered',
  ].filter((t) => typeof t === 'string');
}

function WaveState({ rollout: r, wave }: { rollout: Rollout; wave: number }) {
  if (wave === r.wave && r.state === 'done' && r.soaking) return <Status state="waiting" label="soaking" />;
  if (wave === r.wave && r.state === 'done' && r.open_wave.failed > 0) return <Status state="warn" label={`finished, ${count(r.open_wave.failed)} failed`} />;
  if (wave < r.wave || (wave === r.wave && r.state === 'done')) return <Status state="done" label="finished" />;
  if (wave === r.wave) return <Status state={r.state === 'running' && r.wait ? 'waiting' : r.state} label={r.state === 'running' ? (r.soaking ? 'soaking' : 'open') : undefined} />;
  return <Status state="pending" label={works(r) ? 'waiting' : 'not opened'} />;
}

/** WaveTable shows which agents are released, wave by wave. */
export function WaveTable({ rollout: r }: { rollout: Rollout }) {
  const there = (region: string) => Object.values(r.regions?.find((g) => g.region === region)?.counts ?? {}).reduce((sum, n) => sum + n, 0);
  // The cluster skips the waves that have no more machines than the canaries before them.
  const skipped = waveRows(r.plan, r.agents, there).length - r.waves;
  const waves = r.plan.waves?.toSpliced(r.plan.waves.filter((w) => w.labels).length, skipped);
  const rows = waveRows({ ...r.plan, waves }, r.agents, there).map((w) => (w.n === r.wave ? { ...w, agents: r.open_wave.agents, upTo: r.released } : w));
  const { wave: at, open_wave: open } = r;
  return (
    <Table
      label="Waves" rows={rows} rowKey={(w) => String(w.n)} faded={(w) => w.n > at}
      columns={[
        { name: 'Wave', cell: (w) => <b>{w.n}</b> },
        { name: 'State', cell: (w) => <WaveState rollout={r} wave={w.n} /> },
        {
          name: 'Progress', width: '30%', cell: (w) => w.n === at && (
            <GaugeBar good={open.succeeded} bad={open.failed} whole={open.agents} goesOn={successNeeded(r.plan, at)} halts={r.plan.max_failure_percent} />
          ),
        },
        { name: 'Up to', cell: (w) => w.text },
        { name: 'Machines', right: true, cell: (w) => (w.agents > 0 ? count(w.agents) : '') },
        { name: 'Total', right: true, cell: (w) => (w.upTo > 0 ? count(w.upTo) : '') },
      ]}
    />
  );
}
