import { Title } from '@mantine/core';
import type { ReactNode } from 'react';
import type { Price } from '../../api/types';
import { Facts } from '../../ui/Card';
import { isTime, plural } from '../../ui/format';
import { Status } from '../../ui/Status';
import { At } from '../../ui/Wait';

const earliest = (time: string | undefined) => (isTime(time) ? <>not before <At time={time} /></> : <Status state="warn" label="never" />);

/** Forecast shows the earliest time of each wave, and of the end. */
export function Forecast({ price: { waves, end } }: { price: Price }) {
  if (waves === undefined) return null;
  const rows = waves.map((w, i): [string, ReactNode] => [waves.length > 1 ? `Wave ${i + 1}, ${plural(w.machines, 'machine')}` : 'First change', earliest(w.not_before)]);
  return (
    <>
      <Title order={3} size="sm">Earliest times</Title>
      <Facts rows={[...rows, ['Last change', earliest(end)]]} />
    </>
  );
}
