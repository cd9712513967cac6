import { Text } from '@mantine/core';
import { useElementSize } from '@mantine/hooks';
import { useQuery } from '@tanstack/react-query';
import { queries } from '../../api/queries';
import type { SwarmMember } from '../../api/types';
import { Fold } from '../../ui/Card';
import { exactSpan } from '../../ui/format';
import { bits, rate } from '../../ui/rates';

/** Sample is the traffic of a swarm at one moment, in bit/s; the cap is undefined if any agent has none. */
interface Sample { at: number; agents: number; cap: number | undefined; nodes: number }

// The samples of each swarm since this page was loaded; the cluster stores no rates.
const seen = new Map<string, Sample[]>();
const most = 300;

const sum = (all: SwarmMember[], of: (m: SwarmMember) => number) => all.reduce((n, m) => n + of(m), 0);

function sampled(rollout: string, at: number, members: SwarmMember[]): Sample[] {
  const list = seen.get(rollout) ?? [];
  if (at <= (list.at(-1)?.at ?? 0)) return list;
  const agents = members.filter((m) => !m.node);
  const fetching = agents.filter((m) => m.transfer.done < m.transfer.total);
  const caps = fetching.map((m) => bits(m.download.cap));
  const next = [...list, {
    at, agents: sum(agents, (m) => bits(m.download.now) ?? 0), nodes: sum(members.filter((m) => m.node), (m) => bits(m.upload.now) ?? 0),
    cap: caps.length === 0 || caps.includes(undefined) ? undefined : caps.reduce<number>((n, c) => n + (c ?? 0), 0),
  }].slice(-most);
  seen.set(rollout, next);
  return next;
}

const height = 150;
const left = 76;
const foot = 18;

/** Rates draws the download rate of a swarm and its caps, since this page was loaded. */
export function Rates({ rollout }: { rollout: string }) {
  const swarm = useQuery(queries.swarm(rollout));
  const { ref, width } = useElementSize();
  if (swarm.data === undefined) return null;
  const samples = sampled(rollout, swarm.dataUpdatedAt, swarm.data.members ?? []);
  if (samples.every((s) => s.agents + s.nodes === 0 && s.cap === undefined)) return null;
  const first = samples[0]?.at ?? 0;
  const last = samples.at(-1)?.at ?? 0;
  const top = Math.max(1e5, ...samples.flatMap((s) => [s.agents, s.nodes, s.cap ?? 0]));
  const x = (at: number) => left + ((width - left) * (at - first)) / Math.max(1, last - first);
  const y = (n: number) => 6 + (height - foot - 6) * (1 - n / top);
  const line = (of: (s: Sample) => number | undefined) => samples.filter((s) => of(s) !== undefined).map((s) => `${x(s.at).toFixed(1)},${y(of(s) ?? 0).toFixed(1)}`).join(' ');
  const now = samples.at(-1);
  const words = now && `machines download ${rate(now.agents)}${now.cap === undefined ? '' : ` of the ${rate(now.cap)} that their rate limits allow`}, nodes upload ${rate(now.nodes)}`;
  return (
    <Fold title="Use of the rate limits over time" note={last > first ? `last ${exactSpan(last - first)}, recorded by this browser` : 'recording has started'}>
      <section ref={ref} aria-label="Use of the rate limits over time">
        <svg width="100%" height={height} display="block" role="img" aria-label={words}>
          {[0, top / 2, top].map((n) => (
            <g key={n}>
              <line x1={left} x2={width} y1={y(n)} y2={y(n)} className="rf-chart-line" />
              <text x={left - 6} y={y(n) + 4} textAnchor="end" className="rf-chart-axis">{rate(n)}</text>
            </g>
          ))}
          <polyline points={line((s) => s.cap)} fill="none" stroke="var(--rf-calm)" strokeWidth={1.5} strokeDasharray="6 4" />
          <polyline points={line((s) => s.nodes)} fill="none" stroke="var(--rf-warn)" strokeWidth={2} />
          <polyline points={line((s) => s.agents)} fill="none" stroke="var(--rf-busy)" strokeWidth={2} />
        </svg>
      </section>
      <Text size="xs" c="dimmed"><b className="rf-busy">—</b> downloads of machines <b className="rf-warn">—</b> uploads of nodes <b className="rf-calm">- -</b> sum of the limits of all downloading agents. Now: {words}.</Text>
    </Fold>
  );
}
