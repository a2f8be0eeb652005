// The table of functions with their self and total cost. Screen readers can use it, although only its visible rows are
// rendered.

import { useLayoutEffect, useMemo, useRef, useState, type KeyboardEvent, type RefObject } from 'react';
import { nameBusyUnit } from '../data/amount';
import type { Place } from '../data/readings';
import { usePage } from '../data/state';
import {
  columnFormat,
  columnName,
  formatChange,
  formatFactor,
  formatShare,
  formatSigned,
  formatValue,
  readingColumn,
  splitBusyUnit,
} from '../data/units';
import { confirmedChanges } from '../flame/color';
import { callersWithSameCosts, change, sortRows, type FunctionRow, type SortKey } from '../flame/functions';
import { putJavaFirst } from '../flame/java-first';
import { matcher } from '../flame/search';
import { wholes, type FlameTree } from '../flame/tree';
import { classNames } from './class-names';
import { fileLine, Name, rowsAround } from './name';
import { reveal, useWindow } from './virtual-list';

export interface TableContent {
  tree: FlameTree;
  /** The node of which the shares are computed. */
  root: number;
  rows: FunctionRow[];
  /** The heading of the first column, which says what a row stands for. */
  heading: string;
  places?: ReadonlyMap<string, Place>;
}

export interface ValueStyle {
  unit: string;
  /** Whether each value has the digits that the server writes. Otherwise all have the same decimals. */
  isReading: boolean;
  /** Whose costs the values are, such as `per process`. It can be empty. */
  scope: string;
  /** The heading of the self cost, which says whether it includes libraries. */
  selfHeading: string;
  /** Whether there is room for a column of costs per year. Otherwise they show on hover. */
  isWide: boolean;
}

interface Props {
  content: TableContent;
  values: ValueStyle;
  stale: boolean;
  search: string;
  choose: (row: FunctionRow) => void;
  open: (row: FunctionRow) => void;
}

/** The heights of a row and of the head, in pixels. */
const ROW = 26;
const HEAD = 28;
/** By how many rows each key moves. */
const KEY_STEPS: Record<string, number> = { ArrowDown: 1, ArrowUp: -1, PageDown: 15, PageUp: -15 };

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

/** Filters and sorts the rows. Also returns the callers that were left out because another row has their numbers. */
function useSortedRows({ tree, rows: all, places }: TableContent, search: string, key: SortKey, ascending: boolean) {
  const [left, right] = tree.sides ? wholes(tree.sides) : [0, 0];
  const foldsCallers = key === 'change' && !search;
  const sameCallers = useMemo(() => (foldsCallers ? callersWithSameCosts(tree, all) : null), [foldsCallers, tree, all]);
  const rows = useMemo(() => {
    const matches = matcher(search, places);
    const folded = new Set([...(sameCallers?.values() ?? [])].flat());
    const found = all.filter((row) => !folded.has(row.label) && (!matches || matches(row.label)));
    const sorted = sortRows(found, key, !ascending, left, right);
    // The largest changes come first, whichever way they go.
    if (key !== 'change' || ascending) return sorted;
    const size = (row: FunctionRow, by?: 'self') => Math.abs(change(row, left, right, by));
    // A function comes before the callers that only pass its change on.
    sorted.sort((a, b) => size(b) - size(a) || size(b, 'self') - size(a, 'self'));
    return putJavaFirst(sorted, size);
  }, [places, all, sameCallers, search, key, ascending, left, right]);
  return { rows, sameCallers };
}

/** Holds the index of the row that the keys act on, and keeps that row visible. */
function useActiveRow(
  rows: FunctionRow[],
  scroller: RefObject<HTMLDivElement | null>,
  { choose, open }: Pick<Props, 'choose' | 'open'>,
) {
  const [active, setActive] = useState(0);
  useLayoutEffect(() => setActive(0), [rows]);
  const go = (index: number) => {
    const next = Math.max(0, Math.min(rows.length - 1, index));
    setActive(next);
    reveal(scroller.current, next, ROW, HEAD);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    if (event.target instanceof HTMLButtonElement && event.key === 'Enter') return;
    if (event.key in KEY_STEPS) go(active + KEY_STEPS[event.key]);
    else if (event.key === 'Home') go(0);
    else if (event.key === 'End') go(rows.length - 1);
    else if (event.key === 'Enter' && rows[active]) choose(rows[active]);
    else if (event.key === 's' && rows[active]) open(rows[active]);
    else return;
    event.preventDefault();
    event.stopPropagation();
  };
  return { active, setActive, onKeyDown };
}

export function FunctionTable({ content, values, stale, search, choose, open }: Props) {
  const { state } = usePage();
  const { tree, root, places } = content;
  const { sides } = tree;
  const { unit, isReading } = values;
  const columns = sides ? DOUBLE : SINGLE;
  const wantedKey = state.sort === 'p' ? 'change' : state.sort;
  const defaultKey = sides ? 'change' : 'self';
  const sortKey = columns.some(({ key }) => key === wantedKey) ? wantedKey : defaultKey;
  const { rows, sameCallers } = useSortedRows(content, search, sortKey, state.ascending);

  const scroller = useRef<HTMLDivElement>(null);
  const { first, last, top, height } = useWindow(scroller, rows.length, ROW);
  const { active, setActive, onKeyDown } = useActiveRow(rows, scroller, { choose, open });

  const whole = tree.total[root] || 1;
  const confirmed = useMemo(() => confirmedChanges(tree), [tree]);
  const pricedCost = sortKey === 'total' ? 'total' : 'self';
  const yearly = values.isWide && content.rows.some((row) => row.yearly) ? pricedCost : null;
  const format = useMemo(
    () =>
      isReading
        ? readingColumn([whole], unit)
        : columnFormat(sides ? Math.max(sides.leftTicks, sides.rightTicks) : whole, unit, !sides),
    [isReading, sides, whole, unit],
  );
  const classes = classNames('table', {
    double: sides !== null,
    values: sides !== null && !sides.byShare,
    'long-values': unit === 'bytes/s',
    stale,
  });
  return (
    <div
      className={classes}
      ref={scroller}
      tabIndex={0}
      role="table"
      aria-label="Functions"
      aria-rowcount={rows.length + 1}
      aria-colcount={columns.length + (yearly ? 1 : 0)}
      onCopy={copyNames}
      onKeyDown={onKeyDown}
    >
      <Head content={content} values={values} sortKey={sortKey} yearly={yearly} />
      <div style={{ height, position: 'relative' }} role="rowgroup">
        <div style={{ transform: `translateY(${top}px)` }} role="presentation">
          {rows.slice(first, last).map((row, i) => (
            <div
              key={row.label}
              role="row"
              aria-rowindex={first + i + 2}
              className={classNames('table-row', { active: first + i === active, marked: row.label === state.func })}
              onClick={() => {
                setActive(first + i);
                choose(row);
              }}
              onDoubleClick={() => open(row)}
            >
              <NameCell
                name={row.label}
                among={rowsAround(rows, first + i).map(({ label }) => label)}
                place={places?.get(row.label)}
                sameCallers={sameCallers?.get(row.label)}
                isNew={sides !== null && row.leftTotal === 0}
              />
              {sides ? (
                <Compared
                  row={row}
                  wholes={wholes(sides)}
                  format={sides.byShare ? null : format}
                  confirmed={confirmed && (confirmed.get(row.label) ?? 0)}
                />
              ) : (
                <Costs row={row} whole={whole} unit={unit} format={format} yearly={yearly} />
              )}
            </div>
          ))}
        </div>
      </div>
      {rows.length === 0 && <p className="nothing">No function matches</p>}
    </div>
  );
}

/** The cost whose price per year has a column, or null if there is no such column. */
type YearlyColumn = 'self' | 'total' | null;

/** Returns what the head says about all values, so that the cells need not repeat it. */
function unitRemark({ tree: { sides } }: TableContent, { unit, scope, isWide }: ValueStyle): string {
  if (sides) return sides.byShare ? '' : `in ${columnName(Math.max(sides.leftTicks, sides.rightTicks), unit)}`;
  // Beside a flame graph, the head has no room for both a long unit and the scope.
  const [shortUnit] = nameBusyUnit(unit).split(' ');
  return [scope && !isWide ? shortUnit : nameBusyUnit(unit), scope].filter(Boolean).join(', ');
}

interface HeadProps {
  content: TableContent;
  values: ValueStyle;
  sortKey: SortKey;
  yearly: YearlyColumn;
}

function Head({ content, values, sortKey, yearly }: HeadProps) {
  const { tree, heading } = content;
  const { state, update } = usePage();
  const remark = unitRemark(content, values);
  const texts: Partial<Record<SortKey, string>> = { name: heading, self: values.selfHeading };
  const [direction, arrow] = state.ascending ? (['ascending', '↑'] as const) : (['descending', '↓'] as const);
  // Names begin at A, and numbers with the largest. A second click reverses the order.
  const sortBy = (key: SortKey) =>
    update({ sort: key, ascending: key === sortKey ? !state.ascending : key === 'name' }, 'replace');
  return (
    <div className="table-head" role="row" aria-rowindex={1}>
      {(tree.sides ? DOUBLE : SINGLE).map(({ key, text }) => (
        <div
          key={key}
          role="columnheader"
          aria-sort={key === sortKey ? direction : 'none'}
          className={key === 'name' ? 'cell name' : 'cell number'}
        >
          <button type="button" tabIndex={-1} onClick={() => sortBy(key)}>
            {texts[key] ?? text}
            {key === 'name' && remark && (
              <span className="column-unit" title={remark}>
                {remark}
              </span>
            )}
            <span className="sort" aria-hidden="true">
              {key === sortKey ? arrow : ''}
            </span>
          </button>
        </div>
      ))}
      {yearly && (
        <div role="columnheader" className="cell number yearly">
          {texts[yearly] ?? 'Total'} per year
        </div>
      )}
    </div>
  );
}

interface NameCellProps {
  name: string;
  among: string[];
  place?: Place;
  sameCallers?: string[];
  /** Whether the baseline of a diff lacks the function. */
  isNew: boolean;
}

function NameCell({ name, among, place, sameCallers, isNew }: NameCellProps) {
  const line = place?.line ? `:${place.line}` : '';
  return (
    <div role="cell" className="cell name" title={place ? `${name}\n${place.file}${line}` : name}>
      {isNew && <span className="new-function">new</span>}
      <FoldedCallers names={sameCallers} />
      <Name of={name} among={among} file={place && fileLine(place)} />
    </div>
  );
}

interface CostsProps {
  row: FunctionRow;
  whole: number;
  unit: string;
  format: (value: number) => string;
  yearly: YearlyColumn;
}

function Costs({ row, whole, unit, format, yearly }: CostsProps) {
  return (
    <>
      <Value value={row.self} whole={whole} unit={unit} text={format(row.self)} yearly={row.yearly?.self} />
      <Value value={row.total} whole={whole} unit={unit} text={format(row.total)} yearly={row.yearly?.total} />
      {yearly && (
        <div role="cell" className="cell number yearly">
          {row.yearly?.[yearly]}
        </div>
      )}
    </>
  );
}

/** Says how many callers with the same numbers a row stands for. */
function FoldedCallers({ names }: { names: string[] | undefined }) {
  if (!names) return null;
  return (
    <span
      className="folded-callers"
      title={`Also stands for these callers, which have nearly the same numbers:\n${names.join('\n')}`}
    >
      +{names.length}
    </span>
  );
}

/** Copies the full name of a function when the user has selected a part of its shortened name. */
function copyNames(event: React.ClipboardEvent): void {
  const chosen = getSelection();
  const name = chosen?.anchorNode?.parentElement?.closest<HTMLElement>('[data-name]');
  if (!name || !chosen?.toString() || name !== chosen.focusNode?.parentElement?.closest('[data-name]')) return;
  event.clipboardData.setData('text/plain', name.dataset.name ?? '');
  event.preventDefault();
}

interface ValueProps {
  value: number;
  whole: number;
  unit: string;
  text: string;
  yearly?: string;
}

function Value({ value, whole, unit, text, yearly }: ValueProps) {
  // The head of the table names cores and threads, which leaves more room for names.
  const [shown, saidAbove] = splitBusyUnit(text);
  return (
    <div role="cell" className="cell number" title={yearly && `About ${yearly} a year`}>
      <span className="share-bar" style={{ transform: `scaleX(${Math.min(1, value / whole)})` }} aria-hidden="true" />
      <span className="value">
        {text.startsWith('<') ? <span title={formatValue(value, unit)}>{shown}</span> : shown}
        {saidAbove && <span className="said-above">{saidAbove}</span>}
      </span>
      <span className="share">{formatShare(value, whole)}</span>
    </div>
  );
}

interface ComparedProps {
  row: FunctionRow;
  wholes: [number, number];
  /** Writes a cost. It is null if shares are compared. */
  format: ((value: number) => string) | null;
  /**
   * The change that the server's test confirmed, or null without a test. A difference within the noise has no colour,
   * as in the graph.
   */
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
          <span className="relative">{tone && row.leftTotal > 0 && formatFactor(row.rightTotal / row.leftTotal)}</span>
        )}
      </div>
    </>
  );
}
