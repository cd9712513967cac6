import { Group, Text } from '@mantine/core';
import { useMediaQuery } from '@mantine/hooks';
import type { ReactNode } from 'react';

/** Card is a titled part of a page. */
export function Card({ title, actions, children, flush = false, label }: {
  title?: ReactNode; actions?: ReactNode; children: ReactNode; flush?: boolean; label?: string;
}) {
  return (
    <section className="rf-card" aria-label={label ?? (typeof title === 'string' ? title : undefined)}>
      {title !== undefined && (
        <Group className="rf-card-head" justify="space-between" gap="xs">
          <h2 className="rf-card-title">{title}</h2>
          {actions}
        </Group>
      )}
      <div className={flush ? undefined : 'rf-card-body'}>{children}</div>
    </section>
  );
}

/** Fold is a Card that the user can open and close. Without open, it begins closed only on a phone. note says what is inside. */
export function Fold({ title, note, children, flush = false, open }: {
  title: string; note?: ReactNode; children: ReactNode; flush?: boolean; open?: boolean;
}) {
  const phone = useMediaQuery('(max-width: 47.99em)', false, { getInitialValueInEffect: false });
  return (
    <details className="rf-card" open={open ?? !phone} aria-label={title}>
      <summary className="rf-card-head">
        <h2 className="rf-card-title">{title}</h2>
        {note !== undefined && <Text span size="xs" c="dimmed" ml="auto">{note}</Text>}
      </summary>
      <div className={flush ? undefined : 'rf-card-body'}>{children}</div>
    </details>
  );
}

/** Facts is a list of names and values. */
export function Facts({ rows }: { rows: [string, ReactNode][] }) {
  return (
    <dl className="rf-facts">
      {rows.map(([name, value]) => [
        <dt key={`${name}-t`}>{name}</dt>,
        <dd key={`${name}-d`} className="rf-break">{value}</dd>,
      ])}
    </dl>
  );
}

/** Stat is one number with its name. */
export function Stat({ label, value, note }: { label: string; value: ReactNode; note?: ReactNode }) {
  return (
    <div className="rf-card rf-stat">
      <div className="rf-stat-label">{label}</div>
      <div className="rf-stat-value">{value}</div>
      <div className="rf-stat-label">{note ?? ' '}</div>
    </div>
  );
}
