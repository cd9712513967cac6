import { UnstyledButton } from '@mantine/core';
import { IconArrowDown, IconArrowUp, IconSelector } from '@tabler/icons-react';
import type { ReactNode } from 'react';

export interface Column<T> {
  name: string;
  cell: (row: T) => ReactNode;
  right?: boolean;
  /** Hidden on narrow screens. */
  wide?: boolean;
  /** Hidden unless the screen is very wide. */
  extra?: boolean;
  /** Takes the space that the other columns leave. They do not wrap then. */
  fill?: boolean;
  width?: number | string;
  /** Replaces the name in the heading. */
  head?: ReactNode;
  /** The order that the first click on the heading selects. */
  sort?: string;
}

/** Order is the sort key of a table, with a leading "-" if it descends. */
export interface Order { by: string; set: (by: string) => void }

/** most is the number of columns that fit on a phone. */
const most = 4;

/**
 * Table is a dense table. The first column links to the subject of the row. On a phone,
 * tables with many columns show each row as a block. With fixed, it stays a table on every
 * screen, and the width of the columns does not depend on the rows.
 */
export function Table<T>({ label, columns, rows, rowKey, faded, order, fixed = false, stack = !fixed && columns.length > most }: {
  label: string; columns: Column<T>[]; rows: T[]; rowKey: (row: T) => string; faded?: (row: T) => boolean; order?: Order; fixed?: boolean; stack?: boolean;
}) {
  const classOf = (c: Column<T>) => [c.wide && 'rf-wide', c.extra && 'rf-extra', c.fill && 'rf-fill', c.right && 'rf-right'].filter(Boolean).join(' ') || undefined;
  return (
    // A region that scrolls must be reachable with the keyboard. It is no landmark, because its card is one.
    // oxlint-disable-next-line jsx-a11y/no-noninteractive-tabindex
    <section className={`rf-table${stack ? ' rf-stack' : ''}${fixed ? ' rf-fixed' : ''}`} role="group" aria-label={label} tabIndex={0}>
      <table>
        <thead>
          <tr>{columns.map((c) => <Heading key={c.name} column={c} order={order} className={classOf(c)} />)}</tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={rowKey(row)} className={faded?.(row) ? 'rf-dimmed' : undefined}>
              {columns.map((c) => <td key={c.name} className={classOf(c)} data-name={c.name}>{c.cell(row)}</td>)}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}

const reversed = (by: string) => (by.startsWith('-') ? by.slice(1) : `-${by}`);

function Heading<T>({ column: { name, head = name, sort, width }, order, className }: { column: Column<T>; order?: Order; className?: string }) {
  if (sort === undefined || order === undefined) return <th scope="col" className={className} style={{ width }}>{head}</th>;
  const active = order.by === sort || order.by === reversed(sort);
  const [direction, Arrow] = order.by.startsWith('-') ? ['descending' as const, IconArrowDown] : ['ascending' as const, IconArrowUp];
  const Shape = active ? Arrow : IconSelector;
  return (
    <th scope="col" className={className} style={{ width }} aria-sort={active ? direction : undefined}>
      <UnstyledButton className="rf-sort" onClick={() => order.set(active ? reversed(order.by) : sort)}>{head}<Shape size={13} aria-hidden /></UnstyledButton>
    </th>
  );
}
