// Functions with self and total: a real table for eyes and for screen readers, of which only visible rows exist.

import { useLayoutEffect, useMemo, useRef, useState } from 'react';
import type { Place } from '../data/readings';
import { columnFormat, columnName, formatChange, formatShare, formatSigned, formatValue } from '../data/units';
import { confirmedChanges } from '../flame/color';
import { callersWithSameCosts, change, sortRows, type FunctionRow, type SortKey } from '../flame/functions';
import { matcher } from '../flame/search';
import { wholes, type FlameTree } from '../flame/tree';
import { formatRelative } from './change-table';
import { fileLine, Name } from './name';
import { reveal, useWindow } from './virtual-list';

interface Props {
  tree: FlameTree;
  /** Shares are of this node. */
  root: number;
  all: FunctionRow[];
  /** What a row stands for. */
  heading: string;
  stale: boolean;
  unit: string;
  /** Whether each value is written as the server writes it. Otherwise a column has one unit. */
  isReading: boolean;
  isPerProcess: boolean;
  /** Whether there is room for a column of costs per year. Otherwise they show on hover. */
  isWide: boolean;
  search: string;
  sort: SortKey;
  ascending: boolean;
  setSort: (sort: SortKey, ascending: boolean) => void;
  marked: string;
  places?: ReadonlyMap<string, Place>;
  choose: (row: FunctionRow) => void;
  open: (row: FunctionRow) => void;
}

const ROW = 26;
const HEAD = 28;

const SINGLE: { key: SortKey; text: string }[] = [
  { key: 'name', text: 'Function' },
  { key: 'self', text: 'Self' },
  { key: 'total', text: 'Total' },
];
const DOUBLE: { key: SortKey; text: string }[] = [
  { key: 'name', text: 'Function' },
  { key: 'left', text: 'Baseline' },
  { key: 'right', text: 'Comparison' },
  { key: 'change', text: 'Change' },
];

export function FunctionTable({
  tree,
  root,
  all,
  heading,
  stale,
  unit,
  isReading,
  isPerProcess,
  isWide,
  search,
  sort,
  ascending,
  setSort,
  marked,
  places,
  choose,
  open,
}: Props) {
  const scroller = useRef<HTMLDivElement>(null);
  const sides = tree.sides;
  const confirmed = useMemo(() => confirmedChanges(tree), [tree]);
  const columns = sides ? DOUBLE : SINGLE;
  const key = columns.some((column) => column.key === sort) ? sort : sides ? 'change' : 'self';
  const [left, right] = sides ? wholes(sides) : [0, 0];
  const foldsCallers = key === 'change' && !search;
  const sameCallers = useMemo(() => (foldsCallers ? callersWithSameCosts(tree, all) : null), [foldsCallers, tree, all]);
  const rows = useMemo(() => {
    const matches = matcher(search, places);
    const folded = new Set([...(sameCallers?.values() ?? [])].flat());
    const found = all.filter((row) => !folded.has(row.label) && (!matches || matches(row.label)));
    const sorted = sortRows(found, key, !ascending, left, right);
    // The largest changes first, whichever way they go.
    if (key !== 'change' || ascending) return sorted;
    const size = (row: FunctionRow, by?: 'self') => Math.abs(change(row, left, right, by));
    // A function comes before the callers that only pass its change on.
    return sorted.sort((a, b) => size(b) - size(a) || size(b, 'self') - size(a, 'self'));
  }, [places, all, sameCallers, search, key, ascending, left, right]);
  const { first, last, top, height } = useWindow(scroller, rows.length, ROW);
  const [active, setActive] = useState(0);
  useLayoutEffect(() => setActive(0), [rows]);
  const whole = tree.total[root] || 1;
  const showsYearly = isWide && all.some((row) => row.yearly);
  const priced = key === 'total' ? 'total' : 'self';
  const format = useMemo(
    () =>
      isReading
        ? (value: number) => formatValue(value, unit)
        : columnFormat(sides ? Math.max(sides.leftTicks, sides.rightTicks) : whole, unit, !sides),
    [isReading, sides, whole, unit],
  );
  const go = (index: number) => {
    const next = Math.max(0, Math.min(rows.length - 1, index));
    setActive(next);
    reveal(scroller.current, next, ROW, HEAD);
  };
  return (
    <div
      className={`table${sides ? (sides.byShare ? ' double' : ' double values') : ''}${unit === 'bytes/s' ? ' long-values' : ''}${stale ? ' stale' : ''}`}
      ref={scroller}
      tabIndex={0}
      role="table"
      aria-label="Functions"
      aria-rowcount={rows.length + 1}
      aria-colcount={columns.length + Number(showsYearly)}
      onCopy={copyNames}
      onKeyDown={(event) => {
        const steps: Record<string, number> = { ArrowDown: 1, ArrowUp: -1, PageDown: 15, PageUp: -15 };
        if (event.ctrlKey || event.metaKey || event.altKey) return;
        if (event.target instanceof HTMLButtonElement && event.key === 'Enter') return;
        if (event.key in steps) go(active + steps[event.key]);
        else if (event.key === 'Home') go(0);
        else if (event.key === 'End') go(rows.length - 1);
        else if (event.key === 'Enter' && rows[active]) choose(rows[active]);
        else if (event.key === 's' && rows[active]) open(rows[active]);
        else return;
        event.preventDefault();
        event.stopPropagation();
      }}
    >
      <div className="table-head" role="row" aria-rowindex={1}>
        {columns.map((column) => (
          <div
            key={column.key}
            role="columnheader"
            aria-sort={key === column.key ? (ascending ? 'ascending' : 'descending') : 'none'}
            className={column.key === 'name' ? 'cell name' : 'cell number'}
          >
            <button
              type="button"
              tabIndex={-1}
              onClick={() => setSort(column.key, key === column.key ? !ascending : column.key === 'name')}
            >
              {column.key === 'name' ? heading : column.text}
              {column.key === 'name' && sides && !sides.byShare && (
                <span className="column-unit">in {columnName(Math.max(sides.leftTicks, sides.rightTicks), unit)}</span>
              )}
              {column.key === 'name' && !sides && (unit === 'cores' || isPerProcess) && (
                <span className="column-unit">{isPerProcess ? 'per process' : 'in cores'}</span>
              )}
              <span className="sort" aria-hidden="true">
                {key === column.key ? (ascending ? '↑' : '↓') : ''}
              </span>
            </button>
          </div>
        ))}
        {showsYearly && (
          <div role="columnheader" className="cell number yearly">
            {priced === 'self' ? 'Self' : 'Total'} per year
          </div>
        )}
      </div>
      <div style={{ height, position: 'relative' }} role="rowgroup">
        <div style={{ transform: `translateY(${top}px)` }} role="presentation">
          {rows.slice(first, last).map((row, i) => {
            const index = first + i;
            const className = `table-row${index === active ? ' active' : ''}${row.label === marked ? ' marked' : ''}`;
            const place = places?.get(row.label);
            return (
              <div
                key={row.label}
                role="row"
                aria-rowindex={index + 2}
                className={className}
                onClick={() => {
                  setActive(index);
                  choose(row);
                }}
                onDoubleClick={() => open(row)}
              >
                <div
                  role="cell"
                  className="cell name"
                  title={place ? `${row.label}\n${place.file}${place.line ? `:${place.line}` : ''}` : row.label}
                >
                  <Name of={row.label} file={place && fileLine(place)}>
                    <FoldedCallers names={sameCallers?.get(row.label)} />
                  </Name>
                </div>
                {sides ? (
                  <Compared
                    row={row}
                    wholes={[left, right]}
                    format={sides.byShare ? null : format}
                    confirmed={confirmed && (confirmed.get(row.label) ?? 0)}
                  />
                ) : (
                  <>
                    <Value value={row.self} whole={whole} text={format(row.self)} yearly={row.yearly?.self} />
                    <Value value={row.total} whole={whole} text={format(row.total)} yearly={row.yearly?.total} />
                    {showsYearly && (
                      <div role="cell" className="cell number yearly">
                        {row.yearly?.[priced]}
                      </div>
                    )}
                  </>
                )}
              </div>
            );
          })}
        </div>
      </div>
      {rows.length === 0 && <p className="nothing">No function matches</p>}
    </div>
  );
}

/** Says how many callers with the same numbers a row stands for. */
function FoldedCallers({ names }: { names: string[] | undefined }) {
  if (!names) return null;
  return (
    <span className="folded-callers" title={`The same numbers as:\n${names.join('\n')}`}>
      +{names.length} {names.length === 1 ? 'caller' : 'callers'}
    </span>
  );
}

/** Whoever copies a name wants all of it. */
function copyNames(event: React.ClipboardEvent): void {
  const chosen = getSelection();
  const name = chosen?.anchorNode?.parentElement?.closest<HTMLElement>('[data-name]');
  if (!name || !chosen?.toString() || name !== chosen.focusNode?.parentElement?.closest('[data-name]')) return;
  event.clipboardData.setData('text/plain', name.dataset.name ?? '');
  event.preventDefault();
}

function Value({ value, whole, text, yearly }: { value: number; whole: number; text: string; yearly?: string }) {
  // The head of the table says "in cores", which leaves more room for names.
  const isTiny = text.endsWith(' microcores');
  const [shown, unit] = (isTiny ? '<0.001 cores' : text).split(/(?= cores$)/);
  return (
    <div role="cell" className="cell number" title={yearly && `About ${yearly} a year`}>
      <span className="share-bar" style={{ transform: `scaleX(${Math.min(1, value / whole)})` }} aria-hidden="true" />
      <span className="value">
        {isTiny ? <span title={text}>{shown}</span> : shown}
        {unit && <span className="said-above">{unit}</span>}
      </span>
      <span className="share">{formatShare(value, whole)}</span>
    </div>
  );
}

interface ComparedProps {
  row: FunctionRow;
  wholes: [number, number];
  /** Of costs; null for shares. */
  format: ((value: number) => string) | null;
  /** The change that the server's test confirmed, or null without a test. A difference within the noise has no colour, as in the graph. */
  confirmed: number | null;
}

function Compared({ row, wholes: [left, right], format, confirmed }: ComparedProps) {
  const points = change(row, left, right);
  const tone = Math.abs(points) < 0.005 ? '' : points > 0 ? 'more' : 'less';
  const by = row.rightTotal - row.leftTotal;
  return (
    <>
      <div role="cell" className="cell number">
        {format ? format(row.leftTotal) : formatShare(row.leftTotal, left)}
      </div>
      <div role="cell" className="cell number">
        {format ? format(row.rightTotal) : formatShare(row.rightTotal, right)}
      </div>
      <div role="cell" className={`cell number ${confirmed === null || confirmed * points > 0 ? tone : ''}`}>
        {format ? formatSigned(tone ? by : 0, format) : formatChange(points)}
        {format && (
          <span className="relative">{tone && formatRelative(row.leftTotal > 0 ? by / row.leftTotal : null)}</span>
        )}
      </div>
    </>
  );
}

/** `0.42 cores → 0.74 cores, +77 %`. */
export function sumChange(left: number, right: number, unit: string): string {
  return `${formatValue(left, unit)} → ${formatValue(right, unit)}${left > 0 ? `, ${formatRelative(right / left - 1)}` : ''}`;
}
