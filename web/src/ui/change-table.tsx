// The table of functions that changed, with their costs before and after for the same work. Each row plots its change
// as a dot, and the confidence interval as a bar.

import { useMemo, useRef, useState, type KeyboardEvent } from 'react';
import type { FunctionChange } from '../data/comparison';
import { columnFormat, columnName, formatChance, formatChange, formatFactor, formatSigned } from '../data/units';
import { niceStep } from './axis';
import { Name, rowsAround } from './name';

export type ChangeKey = 'name' | 'left' | 'right' | 'change' | 'p';

interface Props {
  rows: FunctionChange[];
  /** The confidence of the intervals, in percent. */
  sure: number;
  /** The baseline's total, of which the values of the rows are fractions. */
  baseline: number;
  unit: string;
  sort: ChangeKey;
  ascending: boolean;
  setSort: (sort: ChangeKey, ascending: boolean) => void;
  /** The name of the chosen function. */
  marked: string;
  choose: (name: string) => void;
}

/** About how many numbers the axis has. */
const TICKS = 4;
/** The margin at each end of the axis, as a fraction of its span. */
const EDGE = 0.04;
/** By how many rows each key moves. */
const KEY_STEPS: Record<string, number> = {
  ArrowDown: 1,
  ArrowUp: -1,
  PageDown: 10,
  PageUp: -10,
  Home: -Infinity,
  End: Infinity,
};

export function ChangeTable({ rows, sure, baseline, unit, sort, ascending, setSort, marked, choose }: Props) {
  const body = useRef<HTMLDivElement>(null);
  const [active, setActive] = useState(0);
  const scale = useMemo(() => scaleOf(rows), [rows]);
  const sorted = useMemo(() => sortChanges(rows, sort, ascending), [rows, sort, ascending]);
  const largest = baseline * Math.max(0, ...rows.flatMap(({ before, after }) => [before, after]));
  const column = useMemo(() => columnFormat(largest, unit, false), [largest, unit]);
  const format = (fraction: number): string => column(fraction * baseline);
  const reachable = Math.min(active, sorted.length - 1);
  const go = (index: number) => {
    const next = Math.max(0, Math.min(sorted.length - 1, index));
    setActive(next);
    body.current?.querySelectorAll('button')[next]?.focus();
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (!(event.key in KEY_STEPS)) return;
    event.preventDefault();
    event.stopPropagation();
    go(reachable + KEY_STEPS[event.key]);
  };
  return (
    <div className="changes" role="table" aria-label="Functions that changed" aria-rowcount={sorted.length + 1}>
      <Head order={{ sort, ascending, setSort }} unitName={columnName(largest, unit)} sure={sure} scale={scale} />
      <div role="rowgroup" ref={body} onKeyDown={onKeyDown}>
        {sorted.map((row, i) => (
          <div
            key={row.name}
            role="row"
            className={row.name === marked ? 'changes-row marked' : 'changes-row'}
            onClick={() => {
              setActive(i);
              choose(row.name);
            }}
          >
            <div role="cell" className="cell name">
              <button
                type="button"
                className="link plain"
                tabIndex={i === reachable ? 0 : -1}
                title={row.name}
                aria-pressed={row.name === marked}
                onFocus={() => setActive(i)}
              >
                <Name of={row.name} among={rowsAround(sorted, i).map(({ name }) => name)} />
              </button>
              {row.relative === null && <span className="new-function">new</span>}
            </div>
            <div role="cell" className="cell left">
              {format(row.before)}
            </div>
            <div role="cell" className="cell right">
              {format(row.after)}
            </div>
            <div role="cell" className={`cell change ${row.change > 0 ? 'more' : 'less'}`}>
              {formatSigned(row.change, format)}{' '}
              <span className="relative">{row.relative !== null && formatFactor(1 + row.relative)}</span>
            </div>
            <Interval row={row} x={scale.x} />
            <div role="cell" className="cell p">
              {formatChance(row.p)}
            </div>
          </div>
        ))}
      </div>
    </div>
  );
}

interface HeadProps {
  order: Pick<Props, 'sort' | 'ascending' | 'setSort'>;
  /** The unit of all costs, or '' if they have none. */
  unitName: string;
  sure: number;
  scale: Scale;
}

function Head({ order: { sort, ascending, setSort }, unitName, sure, scale }: HeadProps) {
  const direction = ascending ? 'ascending' : 'descending';
  // Names and probabilities begin with the smallest, and costs with the largest. A second click reverses the order.
  const sortBy = (key: ChangeKey) => setSort(key, sort === key ? !ascending : key === 'name' || key === 'p');
  const head = (key: ChangeKey, text: string, title: string) => (
    <div role="columnheader" className={`cell ${key}`} aria-sort={sort === key ? direction : 'none'}>
      <button type="button" title={title} onClick={() => sortBy(key)}>
        {text}
        <span className="sort" aria-hidden="true">
          {sort === key && (ascending ? '↑' : '↓')}
        </span>
      </button>
    </div>
  );
  return (
    <div className="changes-head" role="row">
      {head('name', unitName ? `Function, in ${unitName}` : 'Function', 'Sort by name')}
      {head('left', 'Before', 'What it costs in the baseline')}
      {head('right', 'After', 'What it costs in the comparison, for the same work')}
      {head('change', 'Change', 'Change of its cost for the same work, and as a multiple of its cost in the baseline')}
      <div
        role="columnheader"
        className="cell plot"
        title={`The change with its ${sure} % confidence interval, in percent of the baseline’s total`}
      >
        <span className="sr-only">{sure} % interval</span>
        {scale.ticks.map((tick) => (
          <span key={tick} className="tick" style={{ left: `${scale.x(tick)}%` }} aria-hidden="true">
            {formatTick(tick)}
          </span>
        ))}
      </div>
      {head(
        'p',
        'p',
        'Probability that chance alone causes such a change, corrected for the number of tested functions',
      )}
    </div>
  );
}

function Interval({ row, x }: { row: FunctionChange; x: (change: number) => number }) {
  const text = `${formatChange(row.low * 100)} to ${formatChange(row.high * 100)}`;
  return (
    <div
      role="cell"
      className={`cell plot ${row.change > 0 ? 'more' : 'less'}`}
      title={`${text} % of the baseline’s total`}
    >
      <span className="sr-only">{text}</span>
      <i className="zero" style={{ left: `${x(0)}%` }} aria-hidden="true" />
      <i className="interval" style={{ left: `${x(row.low)}%`, right: `${100 - x(row.high)}%` }} aria-hidden="true" />
      <i className="point" style={{ left: `${x(row.change)}%` }} aria-hidden="true" />
    </div>
  );
}

/** Writes a relative change, such as `+117 %`, `×12` or `new`. */
export function formatRelative(relative: number | null): string {
  if (relative === null) return 'new';
  if (relative >= 9.995) return `×${Math.round(relative + 1)}`;
  return `${relative < 0 ? '−' : '+'}${Math.abs(relative * 100).toFixed(Math.abs(relative) < 0.0995 ? 1 : 0)} %`;
}

/** Percent of the baseline's total on the axis: `+2%`, `−0.5%`, `0`. */
const formatTick = (change: number) =>
  change === 0 ? '0' : `${change < 0 ? '−' : '+'}${Number(Math.abs(change * 100).toPrecision(3))}%`;

export interface Scale {
  /** The place of a change, in percent of the width. */
  x: (change: number) => number;
  ticks: number[];
}

/** One scale for all rows, with zero on it. */
export function scaleOf(rows: FunctionChange[]): Scale {
  const least = Math.min(0, ...rows.map((row) => row.low));
  const most = Math.max(0, ...rows.map((row) => row.high));
  const span = most - least || 1;
  const [from, width] = [least - span * EDGE, span * (1 + 2 * EDGE)];
  const step = niceStep(span / TICKS);
  const first = Math.ceil(least / step);
  const ticks = Array.from({ length: Math.floor(most / step) - first + 1 }, (_, i) => (first + i) * step || 0);
  return { x: (change) => ((change - from) / width) * 100, ticks };
}

/**
 * Sorts the rows. In descending order, changes are sorted by size, ignoring their sign. In ascending order, they go
 * from the largest decrease to the largest increase.
 */
export function sortChanges(rows: FunctionChange[], key: ChangeKey, ascending: boolean): FunctionChange[] {
  const size = (row: FunctionChange) => (ascending ? row.change : Math.abs(row.change));
  const value = {
    name: () => 0,
    left: (row: FunctionChange) => row.before,
    right: (row: FunctionChange) => row.after,
    change: size,
    p: (row: FunctionChange) => row.p,
  }[key];
  const sign = ascending ? 1 : -1;
  const byName = (a: FunctionChange, b: FunctionChange) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0);
  return [...rows].sort((a, b) =>
    key === 'name'
      ? sign * byName(a, b)
      : sign * (value(a) - value(b)) || Math.abs(b.change) - Math.abs(a.change) || byName(a, b),
  );
}
