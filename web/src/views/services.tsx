// All services: what each costs, how that went, and whether it is more than a day before. The way in for who does not know yet where to look.

import { useDeferredValue, useMemo, useRef } from 'react';
import { inventory, series, type Series } from '../data/api';
import { costOf, isSum } from '../data/graph';
import { asked, gridOf, states, type Grid } from '../data/grid';
import { filterNames } from '../data/filter';
import type { Rhythm } from '../data/interval';
import { usePage } from '../data/state';
import { describeRange, resolve, type Instants } from '../data/time';
import { totals } from '../data/totals';
import { isGauge, parseType, preferredType, seriesValue, sortTypes, typeLabel } from '../data/types';
import { OF_SERVICE, type State } from '../data/url';
import { useQuery } from '../data/use-query';
import { columnFormat, formatCount, formatShare } from '../data/units';
import { formatRelative } from '../ui/change-table';
import { GraphState } from '../ui/graph-state';
import { Icon } from '../ui/icons';
import { Notice } from '../ui/notice';
import { Picker } from '../ui/picker';
import { useWindow } from '../ui/virtual-list';

const DAY_MS = 8.64e7;
/** Points of the small charts, of all of them together, and the fewest. */
const POINTS = 40;
const POINTS_ALL = 60_000;
const POINTS_FEW = 8;
/** Most services send at least so often. */
const USUAL: Rhythm = { seconds: 30, steady: true };
const ROW = 34;
/** Services that a server is asked for at most. */
const MANY = 20_000;
/** Changes below it are told in grey. */
const NOISE = 0.1;

export interface ServiceRow {
  name: string;
  types: string[];
  /** What a second costs, or a profile of a state; null where there is none of the type. */
  cost: number | null;
  /** The same a day before. */
  before: number | null;
  times: number[];
  values: number[];
}

/** Types that mean the same to people: profilers write them in several ways. */
export function typesByLabel(inventory: ReadonlyMap<string, readonly string[]>): Map<string, string[]> {
  const found = new Map<string, string[]>();
  for (const id of new Set([...inventory.values()].flat())) found.set(typeLabel(id), [...(found.get(typeLabel(id)) ?? []), id]);
  return found;
}

/** The small chart of each service. It may have several types of one label: the first one is drawn. */
export function lines(grid: Grid, answers: Series[][]): Map<string, Pick<ServiceRow, 'times' | 'values'>> {
  const found = new Map<string, Pick<ServiceRow, 'times' | 'values'>>();
  for (const { labels, times, values } of answers.flat()) {
    const steps = states(grid, times, values);
    if (!steps.values.length || found.has(labels.service_name)) continue;
    // The last step is not over: as a point of a line it would look like a fall.
    const isWhole = (time: number) => time + grid.step * 500 <= grid.known;
    found.set(labels.service_name, { times: steps.times.filter(isWhole), values: steps.values.filter((_, i) => isWhole(steps.times[i])) });
  }
  return found;
}

const change = ({ cost, before }: ServiceRow) => (cost !== null && before ? cost / before - 1 : null);

export function sortServices(rows: readonly ServiceRow[], order: State['order'], ascending: boolean): ServiceRow[] {
  const byName = (a: ServiceRow, b: ServiceRow) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0);
  const sign = ascending ? 1 : -1;
  if (order === 'name') return [...rows].sort((a, b) => -sign * byName(a, b));
  // What a service costs more than yesterday, not how many times as much: a small one that doubled is no news.
  const value = (row: ServiceRow) => (order === 'cost' ? row.cost : change(row) === null ? null : (row.cost ?? 0) - (row.before ?? 0));
  return [...rows].sort((a, b) => {
    const [one, two] = [value(a), value(b)];
    // Those without a value come last, whichever way.
    if (one === null || two === null) return one === two ? byName(a, b) : one === null ? 1 : -1;
    return sign * (one - two) || byName(a, b);
  });
}

/** The field, which stands where other views choose a service. */
export function ServiceSearch() {
  const { state, update } = usePage();
  return (
    <div className="search wide-search">
      <Icon name="search" />
      <input
        id="search"
        type="search"
        aria-label="Find a service"
        aria-keyshortcuts="/"
        placeholder="Find a service"
        spellCheck={false}
        autoCapitalize="off"
        value={state.find}
        onChange={(event) => update({ find: event.target.value }, 'replace')}
        onKeyDown={(event) => {
          if (event.key === 'Enter') document.querySelector<HTMLElement>('.service-row button')?.click();
          else if (event.key === 'Escape' && state.find) update({ find: '' }, 'replace');
          else if (event.key === 'Escape') event.currentTarget.blur();
          else return;
          event.preventDefault();
          event.stopPropagation();
        }}
      />
      <kbd>/</kbd>
    </div>
  );
}

export function Services() {
  const { state, update, now } = usePage();
  // eslint-disable-next-line react-hooks/exhaustive-deps -- a range depends on these two of its fields
  const range = useMemo(() => resolve(state, now), [state.from, state.until, now]);
  const span = `${state.tenant}|${range.start}|${range.end}`;
  const known = useQuery('the services', `inventory|${span}`, (signal) => inventory(range, { tenant: state.tenant, signal }));
  const labels = useMemo(() => typesByLabel(known.data ?? new Map()), [known.data]);
  const all = useMemo(() => [...labels.values()].flat(), [labels]);
  const type = all.includes(state.type) ? state.type : preferredType(all);
  const ids = labels.get(typeLabel(type)) ?? [];
  const asks = (which: string) => (ids.length ? `services|${which}|${span}|${ids.join(',')}` : null);
  const points = Math.max(POINTS_FEW, Math.min(POINTS, Math.floor(POINTS_ALL / Math.max(1, known.data?.size ?? 1))));
  /** As the flame graph of each service has it; types of one label add up. */
  const costs = async (of: Instants, signal: AbortSignal) => {
    const found = new Map<string, number>();
    const count = known.data?.size ?? 1;
    const answers = await Promise.all(ids.map((id) => totals({ ...of, type: id, selector: '{}' }, 'service_name', isGauge(parseType(id)), MANY, count, { tenant: state.tenant, signal })));
    answers.forEach((totals, i) => totals.forEach((total, name) => total.sum && !isSum(ids[i], total) && found.set(name, (found.get(name) ?? 0) + costOf(ids[i], total).value)));
    return found;
  };
  const charts = async (signal: AbortSignal) => {
    const grid = gridOf(range, points, USUAL, now, 1);
    const options = (id: string) => ({ step: grid.step, groupBy: ['service_name'], average: isGauge(parseType(id)), limit: MANY });
    return lines(grid, await Promise.all(ids.map((id) => series({ ...asked(grid), type: id, selector: '{}' }, options(id), { tenant: state.tenant, signal }))));
  };
  // Names are there at once; of thousands of services the costs take the server a while, and nobody has to wait for them.
  const current = useQuery('', asks('now'), (signal) => costs(range, signal));
  const chart = useQuery('', asks('charts'), charts);
  const past = useQuery('', current.data && !current.stale ? asks('before') : null, (signal) => costs({ start: range.start - DAY_MS, end: range.end - DAY_MS }, signal));
  const rows = useMemo<ServiceRow[]>(
    () => [...(known.data ?? [])].map(([name, types]) => ({ name, types, times: [], values: [], ...chart.data?.get(name), cost: current.data?.get(name) ?? null, before: past.data?.get(name) ?? null })),
    [known.data, current.data, chart.data, past.data],
  );
  const search = useDeferredValue(state.find.trim());
  const shown = useMemo(() => {
    const names = search ? new Set(filterNames(rows.map(({ name }) => name), search)) : null;
    return sortServices(names ? rows.filter(({ name }) => names.has(name)) : rows, state.order, state.ascending);
  }, [rows, search, state.order, state.ascending]);
  const open = (row: ServiceRow) => {
    const own = ids.find((id) => row.types.includes(id)) ?? preferredType(row.types);
    update({ ...OF_SERVICE, view: state.view === 'services' ? 'explore' : state.view, service: row.name, type: own, find: '' });
  };
  const whole = rows.reduce((sum, { cost }) => sum + (cost ?? 0), 0);
  const unit = seriesValue(parseType(type), 0, 1).unit;
  return (
    <section className={current.stale ? 'card services stale' : 'card services'} aria-label="Services">
      <div className="card-head services-head">
        <h1>Services</h1>
        <span className="muted" role="status">
          {search ? `${formatCount(shown.length)} of ${formatCount(rows.length)}` : formatCount(rows.length)} · {describeRange(state, now).toLowerCase()}
          {current.loading && ' · loading costs…'}
        </span>
        <span className="spacer" />
        <Picker id="type" label="Cost" shortcut="t" align="right" placeholder="choose" value={type} options={sortTypes([...labels.values()].map(([id]) => id))} text={typeLabel} choose={(id) => update({ type: id }, 'replace')} />
      </div>
      <GraphState query={known}>
        {known.data && (
          <>
            {current.error && <Notice tone="error" title="The costs could not be loaded" line action={{ text: 'Try again', run: current.retry }}>{current.error}</Notice>}
            {shown.length ? <Table rows={shown} whole={whole} unit={unit} type={type} range={range} open={open} /> : <p className="nothing">{search ? `No service name contains “${search}”` : 'None'}</p>}
          </>
        )}
      </GraphState>
    </section>
  );
}

interface TableProps {
  rows: ServiceRow[];
  whole: number;
  unit: string;
  type: string;
  range: Instants;
  open: (row: ServiceRow) => void;
}

function Table({ rows, whole, unit, type, range, open }: TableProps) {
  const { state, update } = usePage();
  const scroller = useRef<HTMLDivElement>(null);
  const { first, last, top, height } = useWindow(scroller, rows.length, ROW);
  const most = Math.max(1e-12, ...rows.map(({ cost }) => cost ?? 0));
  const format = columnFormat(most, unit);
  const isState = isGauge(parseType(type));
  const head = (order: State['order'], text: string, title: string) => (
    <div role="columnheader" className={`cell ${order}`} aria-sort={state.order === order ? (state.ascending ? 'ascending' : 'descending') : 'none'}>
      <button type="button" title={title} onClick={() => update({ order, ascending: state.order === order && !state.ascending }, 'replace')}>
        {text}
        <span className="sort" aria-hidden="true">{state.order === order ? (state.ascending !== (order === 'name') ? '↑' : '↓') : ''}</span>
      </button>
    </div>
  );
  return (
    <div
      className="service-table"
      role="table"
      aria-label="Services"
      aria-rowcount={rows.length + 1}
      ref={scroller}
      tabIndex={0}
      onKeyDown={(event) => {
        // Arrows go from service to service.
        const by = { ArrowDown: 1, ArrowUp: -1 }[event.key];
        if (!by) return;
        const buttons = [...event.currentTarget.querySelectorAll<HTMLElement>('.service-row button')];
        const next = buttons[Math.max(0, buttons.indexOf(document.activeElement as HTMLElement) + by)];
        next?.focus();
        event.preventDefault();
        event.stopPropagation();
      }}
    >
      <div className="service-head" role="row" aria-rowindex={1}>
        {head('name', 'Service', 'Sort by name')}
        {head('cost', typeLabel(type), isState ? 'Mean per profile' : 'Rate over the range')}
        <div role="columnheader" className="cell line">Over time</div>
        {head('change', 'vs. yesterday', 'Compared with the same time yesterday. Sorts by the increase in cost')}
        <div role="columnheader" className="cell types">Profiles</div>
      </div>
      <div style={{ height, position: 'relative' }} role="rowgroup">
        <div style={{ transform: `translateY(${top}px)` }} role="presentation">
          {rows.slice(first, last).map((row, i) => {
            const by = change(row);
            return (
              <div key={row.name} role="row" aria-rowindex={first + i + 2} className="service-row" onClick={() => open(row)}>
                <div role="cell" className="cell name">
                  <button type="button" className="link plain" title={row.name} onClick={(event) => { event.stopPropagation(); open(row); }}>
                    {row.name}
                  </button>
                </div>
                <div role="cell" className="cell cost">
                  {row.cost !== null && (
                    <>
                      <span className="share-bar" style={{ transform: `scaleX(${row.cost / most})` }} aria-hidden="true" />
                      <span className="value">{format(row.cost)}</span>
                      {!isState && <span className="share">{formatShare(row.cost, whole)}</span>}
                    </>
                  )}
                </div>
                <div role="cell" className="cell line">
                  <Spark times={row.times} values={row.values} range={range} />
                </div>
                <div role="cell" className={`cell change ${by === null || Math.abs(by) < NOISE ? 'muted' : by > 0 ? 'more' : 'less'}`}>{by === null ? (row.cost !== null ? '–' : '') : formatRelative(by)}</div>
                <div role="cell" className="cell types muted" title={row.types.map(typeLabel).join(', ')}>
                  {[...new Set(sortTypes(row.types).map(typeLabel))].join(', ')}
                </div>
              </div>
            );
          })}
        </div>
      </div>
    </div>
  );
}

const SPARK = { width: 120, height: 22 };

/** A line that says how it went: each has a scale of its own, from zero. */
function Spark({ times, values, range }: { times: number[]; values: number[]; range: Instants }) {
  const most = Math.max(...values);
  if (!(most > 0)) return null;
  const x = (time: number) => (((time - range.start) / (range.end - range.start)) * SPARK.width).toFixed(1);
  const points = values.map((value, i) => `${x(times[i])},${(SPARK.height - 1 - (value / most) * (SPARK.height - 3)).toFixed(1)}`);
  return (
    <svg className="spark" viewBox={`0 0 ${SPARK.width} ${SPARK.height}`} preserveAspectRatio="none" height={SPARK.height} aria-hidden="true">
      {points.length === 1 ? <circle cx={x(times[0])} cy="4" r="1.5" /> : <polyline points={points.join(' ')} />}
    </svg>
  );
}
