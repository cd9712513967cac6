import { Text } from '@mantine/core';
import type { NoDelta } from '../api/types';
import { Card } from './Card';
import { bytes, plural } from './format';

const reasons: [keyof NoDelta, string][] = [
  ['off', 'agent.deltas is never'],
  ['fast_link', 'the link is quicker'],
  ['no_base', 'the earlier version is missing or changed'],
  ['no_gain', 'too much has changed'],
  ['unable', 'the machine has no xz or zstd, or too little memory, disk space or time'],
  ['failed', 'a delta failed'],
  ['compressor', 'the compression cannot be reproduced'],
];

/** cameWhole returns a sentence for each reason why files have not come as deltas. */
export const cameWhole = (of: { no_delta?: NoDelta }[]) => reasons
  .map(([key, why]) => ({ why, files: of.reduce((sum, x) => sum + (x.no_delta?.[key] ?? 0), 0) }))
  .filter((r) => r.files > 0)
  .map((r) => `${plural(r.files, 'file')} came whole, because ${r.why}.`);

/** Savings says what deltas have saved on the links of the sites, and why they have not saved more. by names what has saved it. */
export function Savings({ by, of }: { by: string; of: { saved?: number; no_delta?: NoDelta }[] }) {
  const saved = of.reduce((sum, x) => sum + (x.saved ?? 0), 0);
  const whole = cameWhole(of);
  if (saved === 0 && whole.length === 0) return null;
  return (
    <Card title="Saved on the links of the sites">
      <Text size="sm">{by} saved {saved > 0 ? bytes(saved) : 'nothing'}.</Text>
      {whole.map((line) => <Text key={line} size="sm" c="dimmed">{line}</Text>)}
    </Card>
  );
}
