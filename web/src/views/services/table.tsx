// The table of services. Only its visible rows are rendered.

import { useMemo, useRef, type CSSProperties, type KeyboardEvent } from 'react';
import { serviceKey } from '../../data/api';
import { kindLabel, NO_KINDS } from '../../data/kinds';
import type { Reading } from '../../data/readings';
import { usePage } from '../../data/state';
import type { Instants } from '../../data/time';
import { sortTypes } from '../../data/types';
import { formatShare, partTimeText, readingColumn } from '../../data/units';
import type { State } from '../../data/url';
import { formatRelative } from '../../ui/change-table';
import { PageLink } from '../../ui/page-link';
import { useWindow } from '../../ui/virtual-list';
import { relativeChange, type ServiceRow } from './rows';

const ROW_HEIGHT = 34;
/** A change below this fraction is shown in grey. */
const NOISE = 0.1;

interface Props {
  rows: ServiceRow[];
  total: Reading | undefined;
  /** The name of the kind whose costs are shown. */
  label: string;
  range: Instants;
  /** Returns the change of the state that opens a service. */
  patchOf: (row: ServiceRow) => Partial<State>;
}

/** Returns how many letters the longest name has with the texts beside it, so that the costs can follow closely. */
function measureNames(rows: ServiceRow[]): number {
  const lengthOf = ({ name, tenant = '', note = '' }: ServiceRow) => name.length + tenant.length + note.length;
  return rows.reduce((longest, row) => Math.max(longest, lengthOf(row)), 0);
}

export function ServiceTable({ rows, total, label, range, patchOf }: Props) {
  const { update } = usePage();
  const scroller = useRef<HTMLDivElement>(null);
  const nameLetters = useMemo(() => measureNames(rows), [rows]);
  const { first, last, top, height } = useWindow(scroller, rows.length, ROW_HEIGHT);
  const largestCost = rows.reduce((largest, { cost }) => Math.max(largest, cost ?? 0), Number.MIN_VALUE);
  const format = useMemo(() => costFormat(rows), [rows]);
  const isPriced = total?.cost_per_year !== undefined;
  return (
    <div
      className={isPriced ? 'service-table priced' : 'service-table'}
      style={{ '--name-letters': nameLetters } as CSSProperties}
      role="table"
      aria-label="Services"
      aria-rowcount={rows.length + 1}
      ref={scroller}
      tabIndex={0}
      onKeyDown={moveFocus}
    >
      <Head label={label} isPerProcess={total?.measure === 'average'} isPriced={isPriced} />
      <div style={{ height, position: 'relative' }} role="rowgroup">
        <div style={{ transform: `translateY(${top}px)` }} role="presentation">
          {rows.slice(first, last).map((row, i) => (
            <div
              key={serviceKey(row.name, row.tenant)}
              role="row"
              aria-rowindex={first + i + 2}
              className="service-row"
              onClick={() => update(patchOf(row))}
            >
              <NameCell row={row} total={total} patch={patchOf(row)} />
              <CostCell row={row} total={total} largestCost={largestCost} format={format} />
              {isPriced && (
                <div role="cell" className="cell yearly">
                  {row.group?.cost_per_year_text}
                </div>
              )}
              <ChangeCell row={row} />
              <div role="cell" className="cell line">
                <Spark times={row.times} values={row.values} range={range} />
              </div>
            </div>
          ))}
        </div>
      </div>
    </div>
  );
}

/** Lets the arrow keys move from service to service. */
function moveFocus(event: KeyboardEvent<HTMLElement>): void {
  const by = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (!by) return;
  const links = [...event.currentTarget.querySelectorAll<HTMLElement>('.service-row a')];
  const next = links[Math.max(0, links.indexOf(document.activeElement as HTMLElement) + by)];
  next?.focus();
  event.preventDefault();
  event.stopPropagation();
}

function Head({ label, isPerProcess, isPriced }: { label: string; isPerProcess: boolean; isPriced: boolean }) {
  return (
    <div className="service-head" role="row" aria-rowindex={1}>
      <SortingHeader order="name" text="Service" title="Sort by name" />
      <SortingHeader
        order="cost"
        text={isPerProcess ? `${label} per process` : label}
        title={isPerProcess ? 'Average over the profiles of a process' : 'Rate over the time that has profiles'}
      />
      {isPriced && (
        <div role="columnheader" className="cell yearly" title="What all its processes cost if this goes on for a year">
          Per year
        </div>
      )}
      <SortingHeader
        order="change"
        text="vs. yesterday"
        title="Compared with the same time yesterday. Sorts by the increase in cost"
      />
      <div role="columnheader" className="cell line">
        Over time
      </div>
    </div>
  );
}

function SortingHeader({ order, text, title }: { order: State['order']; text: string; title: string }) {
  const { state, update } = usePage();
  const isSorted = state.order === order;
  const direction = state.ascending ? 'ascending' : 'descending';
  // Without `ascending`, numbers begin with the largest, but names begin at A.
  const pointsUp = order === 'name' ? !state.ascending : state.ascending;
  return (
    <div role="columnheader" className={`cell ${order}`} aria-sort={isSorted ? direction : 'none'}>
      <button
        type="button"
        title={title}
        onClick={() => update({ order, ascending: isSorted && !state.ascending }, 'replace')}
      >
        {text}
        <span className="sort" aria-hidden="true">
          {isSorted && (pointsUp ? '↑' : '↓')}
        </span>
      </button>
    </div>
  );
}

interface CellProps {
  row: ServiceRow;
  /** The total of all services. */
  total: Reading | undefined;
}

function FaultDot({ hasHarm }: { hasHarm?: boolean }) {
  const label = hasHarm ? 'Has a finding with harm' : 'Has a finding';
  return <span className={hasHarm ? 'fault-dot harm' : 'fault-dot'} role="img" aria-label={label} title={label} />;
}

function NameCell({
  row: { name, tenant, types, group, hasFault, hasHarm, note },
  total,
  patch,
}: CellProps & { patch: Partial<State> }) {
  const kinds = usePage().kinds ?? NO_KINDS;
  const sent = new Set(sortTypes(types).map((id) => kindLabel(kinds, id)));
  const partTime = group && total && partTimeText(group, total);
  return (
    <div role="cell" className="cell name">
      <PageLink className="link plain" title={`${name}\nProfiles: ${[...sent].join(', ')}`} patch={patch}>
        {name}
      </PageLink>
      {tenant && <span className="owner">{tenant}</span>}
      {hasFault && <FaultDot hasHarm={hasHarm} />}
      {note && <span className="service-note">{note}</span>}
      {partTime && !note && (
        <span className="part-time" title="The rate is spread over the time of all services, so that the rows add up">
          {partTime}
        </span>
      )}
    </div>
  );
}

type CostFormat = (reading: Reading) => string;

/** Rates, sums and wall-clock times can share the column. Each of them has one unit in all rows. */
function costFormat(rows: ServiceRow[]): CostFormat {
  const readings = rows.flatMap(({ group, wall }) => [group ?? [], wall ?? []].flat());
  const valuesIn = (unit: string) => readings.filter((each) => each.value_unit === unit).map(({ value }) => value);
  const units = [...new Set(readings.map((each) => each.value_unit))];
  const formats = new Map(units.map((unit) => [unit, readingColumn(valuesIn(unit), unit)]));
  return ({ value, value_unit: unit }) => formats.get(unit)!(value);
}

interface CostCellProps extends CellProps {
  largestCost: number;
  format: CostFormat;
}

function CostCell({ row: { cost, group, wall }, total, largestCost, format }: CostCellProps) {
  return (
    <div role="cell" className="cell cost">
      {group && (
        <>
          <span
            className="share-bar"
            style={{ transform: `scaleX(${(cost ?? 0) / largestCost})` }}
            aria-hidden="true"
          />
          <span className="value">{format(group)}</span>
          {total?.measure !== 'average' && (
            <span className="share">{group.measure === total?.measure && formatShare(group.share, 1)}</span>
          )}
        </>
      )}
      {wall && (
        <>
          {/* This time replaces CPU time, so its threads do not only wait. */}
          <span className="value">{format(wall).replace(' waiting', '')}</span>
          <span className="share" title="Wall clock in own code. This service does not send CPU time">
            wall
          </span>
        </>
      )}
    </div>
  );
}

function ChangeCell({ row }: { row: ServiceRow }) {
  const change = relativeChange(row);
  if (change === null)
    return (
      <div role="cell" className="cell change muted">
        {row.cost !== null && '–'}
      </div>
    );
  // A higher cost is not a fault, so it does not have that colour.
  return (
    <div role="cell" className={Math.abs(change) < NOISE ? 'cell change muted' : 'cell change'}>
      {formatRelative(change)}
    </div>
  );
}

const SPARK = { width: 120, height: 22 };

/** A small chart of a service's cost over time. Each has its own scale, which starts at zero. */
function Spark({ times, values, range }: { times: number[]; values: number[]; range: Instants }) {
  const most = Math.max(...values);
  if (!(most > 0)) return null;
  const x = (time: number) => (((time - range.start) / (range.end - range.start)) * SPARK.width).toFixed(1);
  const points = values.map(
    (value, i) => `${x(times[i])},${(SPARK.height - 1 - (value / most) * (SPARK.height - 3)).toFixed(1)}`,
  );
  return (
    <svg
      className="spark"
      viewBox={`0 0 ${SPARK.width} ${SPARK.height}`}
      preserveAspectRatio="none"
      height={SPARK.height}
      aria-hidden="true"
    >
      {points.length === 1 ? <circle cx={x(times[0])} cy="4" r="1.5" /> : <polyline points={points.join(' ')} />}
    </svg>
  );
}
