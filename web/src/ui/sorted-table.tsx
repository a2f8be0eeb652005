// A table that can be sorted by any column. It shows a page of rows at a time, so it stays quick with 10,000 of them.

import { useMemo, useState, type ReactNode } from 'react';
import { dateTime } from '../data/time';
import { formatCount, formatValue } from '../data/units';

export interface Column<Row> {
  title: string;
  /**
   * Returns the value by which the column is sorted, or null if it is unknown. It is also shown, unless the column has
   * `show`.
   */
  value: (row: Row) => string | number | null;
  /** Makes it a column of numbers, which is first sorted in descending order. */
  unit?: keyof typeof FORMATS;
  show?: (row: Row) => ReactNode;
}

const PAGE_ROWS = 100;
const FORMATS = {
  count: formatCount,
  bytes: (bytes: number) => formatValue(bytes, 'bytes'),
  time: dateTime,
  ms: (ms: number) => formatValue(ms * 1e6, 'nanoseconds'),
};
const BY_NAME = new Intl.Collator(undefined, { numeric: true });

function cellOf<Row>({ value, unit, show }: Column<Row>, row: Row): ReactNode {
  const own = value(row);
  return show ? show(row) : own === null ? '–' : unit ? FORMATS[unit](Number(own)) : own;
}

interface Props<Row> {
  title: string;
  rows: Row[];
  columns: Column<Row>[];
  /** Shown if it has no rows. */
  empty: string;
  /** The controls beside the title. */
  children?: ReactNode;
}

export function SortedTable<Row>({ title, rows, columns, empty, children }: Props<Row>) {
  const [order, setOrder] = useState<{ column: Column<Row>; sign: number } | null>(null);
  const [shown, setShown] = useState(PAGE_ROWS);
  const sorted = useMemo(() => {
    if (!order) return rows;
    const { value, unit } = order.column;
    // Empty cells come last in both directions.
    const isEmpty = (row: Row) => Number((value(row) ?? '') === '');
    return [...rows].sort(
      (a, b) =>
        isEmpty(a) - isEmpty(b) ||
        order.sign * (unit ? Number(value(a)) - Number(value(b)) : BY_NAME.compare(String(value(a)), String(value(b)))),
    );
  }, [rows, order]);
  const signOf = (column: Column<Row>) => (order?.column.title === column.title ? order.sign : 0);
  return (
    <section className="card sorted" aria-label={title}>
      <div className="sorted-head">
        <h2>{title}</h2>
        {children}
      </div>
      {rows.length === 0 ? (
        <p className="muted">{empty}</p>
      ) : (
        <div className="sorted-scroll">
          <table>
            <thead>
              <tr>
                {columns.map((column) => (
                  <th
                    key={column.title}
                    scope="col"
                    className={column.unit && 'number'}
                    aria-sort={(['descending', undefined, 'ascending'] as const)[signOf(column) + 1]}
                  >
                    <button
                      type="button"
                      onClick={() => setOrder({ column, sign: -signOf(column) || (column.unit ? -1 : 1) })}
                    >
                      {column.title}
                    </button>
                  </th>
                ))}
              </tr>
            </thead>
            <tbody>
              {sorted.slice(0, shown).map((row, i) => (
                <tr key={i}>
                  {columns.map((column) => (
                    <td key={column.title} className={column.unit && 'number'}>
                      {cellOf(column, row)}
                    </td>
                  ))}
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
      {rows.length > shown && (
        <p>
          <button type="button" className="button" onClick={() => setShown(shown * 2)}>
            Show more than {formatCount(shown)} of {formatCount(rows.length)}
          </button>
        </p>
      )}
    </section>
  );
}
