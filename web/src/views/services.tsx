// Lists all services with their cost, its course over time, and its change since the day before. This is the start
// page.

import { useDeferredValue, useMemo, useRef } from 'react';
import { inventory } from '../data/api';
import { filterNames } from '../data/filter';
import { chosenKind, kindLabel, NO_KINDS, typeFields, type Kind } from '../data/kinds';
import { stepsOf, unfinished, type Steps } from '../data/lines';
import { marksOf, type Mark } from '../data/overview';
import { readings, ROWS_MAX, yearlyText, type GroupRow, type Reading, type Report } from '../data/readings';
import { queryKey } from '../data/selection';
import { ALL, formatMatcher } from '../data/selector';
import { usePage } from '../data/state';
import { daysBefore, describeRange, resolve, step, type Instants } from '../data/time';
import { preferredType, sortTypes } from '../data/types';
import { OF_SERVICE, type State } from '../data/url';
import { useQuery } from '../data/use-query';
import { formatCount, formatShare, formatValue, partTimeText } from '../data/units';
import { quoteRegex } from '../flame/search';
import { formatRelative } from '../ui/change-table';
import { GraphState } from '../ui/graph-state';
import { Icon } from '../ui/icons';
import { KindPicker } from '../ui/kind-picker';
import { Notes } from '../ui/notes';
import { Notice } from '../ui/notice';
import { useWindow } from '../ui/virtual-list';

/**
 * The number of points of each small chart. With many services, the next two constants limit their sum and set their
 * minimum.
 */
const POINTS = 40;
const POINTS_ALL = 60_000;
const POINTS_FEW = 8;
const ROW = 34;
/** A change below this fraction is shown in grey. */
const NOISE = 0.1;
const MARKS: Partial<Record<string, string>> = {
  rise: 'above usual',
  fall: 'almost idle',
  silence: 'silent',
  pod: 'odd pod',
};

export interface ServiceRow {
  name: string;
  types: string[];
  /** The server's value; null where there are no profiles of the kind. */
  cost: number | null;
  /** The cost in the same range a day earlier. */
  before: number | null;
  times: number[];
  values: number[];
  group?: GroupRow;
  /** The wall clock in own code, which stands in for the CPU time of a service that does not send any. */
  wall?: GroupRow;
  /** What is unusual about the service now. */
  mark?: Mark;
}

/** The small chart of a service. A step that can still change would look like a fall, so it is left out. */
export function sparkOf(
  report: Pick<Report, 'total' | 'timestamps' | 'step_ms' | 'until_ms'>,
  { series = [] }: Pick<GroupRow, 'series'>,
  now: number,
): Steps {
  const end = unfinished(report, now) ?? Number.POSITIVE_INFINITY;
  return stepsOf(
    report,
    series.map((value, i) => (report.timestamps[i] < end ? value : null)),
  );
}

const byService = (report: Report | undefined) =>
  new Map(report?.groups.map((group) => [group.labels.service_name, group]));

/** Lists the services that send wall-clock time but no CPU time, as the SDK for Node.js does by default. */
function listWallOnly(inventory: Map<string, string[]> | undefined, kinds: readonly Kind[]): string[] {
  const sends = (types: string[], name: string) =>
    kinds.some((kind) => kind.name === name && kind.types.some((type) => types.includes(type)));
  return [...(inventory ?? [])].flatMap(([name, types]) =>
    sends(types, 'wall') && !sends(types, 'cpu') ? [name] : [],
  );
}

const selectServices = (names: string[]) =>
  `{${formatMatcher({ name: 'service_name', op: '=~', value: names.map(quoteRegex).join('|') })}}`;

const change = ({ cost, before }: ServiceRow) => (cost !== null && before ? cost / before - 1 : null);

export function sortServices(rows: readonly ServiceRow[], order: State['order'], ascending: boolean): ServiceRow[] {
  const byName = (a: ServiceRow, b: ServiceRow) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0);
  const sign = ascending ? 1 : -1;
  if (order === 'name') return [...rows].sort((a, b) => -sign * byName(a, b));
  // Changes are sorted by their absolute size, because a small service that has doubled matters little.
  const value = (row: ServiceRow) =>
    order === 'cost' ? row.cost : change(row) === null ? null : (row.cost ?? 0) - (row.before ?? 0);
  return [...rows].sort((a, b) => {
    const [one, two] = [value(a), value(b)];
    // Services without a value come last in both directions.
    if (one === null || two === null) return one === two ? byName(a, b) : one === null ? 1 : -1;
    return sign * (one - two) || byName(a, b);
  });
}

/** Gives the rows their marks. A service that is silent in the whole range has a mark, but no row yet. */
function addMarks(rows: ServiceRow[], marks: readonly Mark[] = []): ServiceRow[] {
  const byName = new Map(rows.map((row) => [row.name, row]));
  for (const mark of marks) {
    const empty = { name: mark.service, types: [], cost: null, before: null, times: [], values: [] };
    byName.set(mark.service, { ...(byName.get(mark.service) ?? empty), mark });
  }
  return [...byName.values()];
}

/** The search field, which replaces the choice of a service in this view. */
export function ServiceSearch() {
  const { state, update } = usePage();
  return (
    <div className="search wide-search">
      <Icon name="search" />
      <input
        id="search"
        type="search"
        aria-label="Find a service or a trace"
        aria-keyshortcuts="/"
        placeholder="Find a service, or paste a trace id"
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
  const { state, update, now, kinds: knownKinds } = usePage();
  const kinds = knownKinds ?? NO_KINDS;
  // eslint-disable-next-line react-hooks/exhaustive-deps -- a range depends on these two of its fields
  const range = useMemo(() => resolve(state, now), [state.from, state.until, now]);
  const span = `${state.tenant}|${range.start}|${range.end}`;
  const known = useQuery('the services', `inventory|${span}`, (signal) =>
    inventory(range, { tenant: state.tenant, signal }),
  );
  const kind = chosenKind(kinds, state.type);
  const query = { ...range, ...typeFields(kinds, kind?.id ?? ''), selector: '{}' };
  const key = kind && known.data ? queryKey(state.tenant, query) : null;
  const points = Math.max(POINTS_FEW, Math.min(POINTS, Math.floor(POINTS_ALL / Math.max(1, known.data?.size ?? 1))));
  const byName = { groupBy: ['service_name'], limit: ROWS_MAX };
  // The names are shown at once. With thousands of services the costs take a while, so they load in the background.
  const current = useQuery('', key && `services|now|${key}`, (signal) =>
    readings(query, { ...byName, include: ['series'], step: step(range, points) }, { tenant: state.tenant, signal }),
  );
  const past = useQuery('', key && current.data && !current.stale ? `services|before|${key}` : null, (signal) =>
    readings({ ...query, start: daysBefore(range.start, 1), end: daysBefore(range.end, 1) }, byName, {
      tenant: state.tenant,
      signal,
    }),
  );
  const wallOnly = kind?.name === 'cpu' ? listWallOnly(known.data, kinds) : [];
  const wall = useQuery('', key && wallOnly.length ? `services|wall|${key}` : null, (signal) =>
    readings(
      {
        ...range,
        ...typeFields(kinds, chosenKind(kinds, 'wall')?.id ?? ''),
        selector: selectServices(wallOnly),
        stacks: 'own',
      },
      { ...byName, include: ['series'], step: step(range, points) },
      { tenant: state.tenant, signal },
    ),
  );
  const marks = useQuery('', key && current.data && !current.stale ? `services|marks|${span}` : null, (signal) =>
    marksOf(range, { tenant: state.tenant, signal }),
  );
  const costs = useMemo(() => {
    const [today, yesterday, walls] = [current.data, past.data, wall.data].map(byService);
    return [...(known.data ?? [])].map(([name, types]): ServiceRow => {
      const [group, before] = [today.get(name), yesterday.get(name)];
      const wallGroup = wall.stale ? undefined : walls.get(name);
      if (!group && wall.data && wallGroup)
        return { name, types, cost: null, before: null, wall: wallGroup, ...sparkOf(wall.data, wallGroup, now) };
      if (!current.data || !group) return { name, types, cost: null, before: null, times: [], values: [] };
      // A sum grows with the number of profiles, so it does not compare with another day.
      const compares = before !== undefined && before.measure === group.measure && group.measure !== 'sum';
      return {
        name,
        types,
        group,
        cost: group.measure === current.data.total.measure ? group.value : 0,
        before: compares ? before.value : null,
        ...sparkOf(current.data, group, now),
      };
    });
  }, [known.data, current.data, past.data, wall.data, wall.stale, now]);
  const rows = useMemo(() => addMarks(costs, marks.data?.marks), [costs, marks.data]);
  const search = useDeferredValue(state.find.trim());
  const shown = useMemo(() => {
    const names = search
      ? new Set(
          filterNames(
            rows.map(({ name }) => name),
            search,
          ),
        )
      : null;
    const sorted = sortServices(
      names ? rows.filter(({ name }) => names.has(name)) : rows,
      state.order,
      state.ascending,
    );
    // The marked services come first, unless the user has chosen an order.
    const isDefaultOrder = state.order === 'cost' && !state.ascending;
    return isDefaultOrder ? [...sorted.filter(({ mark }) => mark), ...sorted.filter(({ mark }) => !mark)] : sorted;
  }, [rows, search, state.order, state.ascending]);
  // A link to another view, without a service, leads to that view.
  const isStartPage = ['services', 'overview', 'explore'].includes(state.view);
  const open = (row: ServiceRow) => {
    const own = kind?.types.find((id) => row.types.includes(id)) ?? preferredType(row.types);
    update({ ...OF_SERVICE, view: isStartPage ? 'overview' : state.view, service: row.name, type: own, find: '' });
  };
  const total = current.data?.total;
  const openAll = () =>
    update({
      ...OF_SERVICE,
      view: isStartPage ? 'explore' : state.view,
      service: ALL,
      type: kind?.id ?? '',
      group: 'service_name',
      find: '',
    });
  return (
    <section className={current.stale ? 'card services stale' : 'card services'} aria-label="Services">
      <div className="card-head services-head">
        <h1>Services</h1>
        <span className="muted" role="status">
          {search ? `${formatCount(shown.length)} of ${formatCount(rows.length)}` : formatCount(rows.length)} ·{' '}
          {describeRange(state, now).toLowerCase()}
          {total &&
            total.profiles > 0 &&
            !current.stale &&
            ` · ${formatValue(total.together, total.value_unit)} together`}
          {current.loading && ' · loading costs…'}
        </span>
        {current.data?.prices && !current.stale && (
          <span className="price-note" title={yearlyText(current.data)}>
            {yearlyText(current.data)}
          </span>
        )}
        <span className="spacer" />
        <button type="button" className="button quiet" title="One flame graph of all services" onClick={openAll}>
          All services
        </button>
        <KindPicker
          label="Cost"
          align="right"
          kinds={kinds}
          value={kind?.id ?? ''}
          choose={(id) => update({ type: id }, 'replace')}
        />
      </div>
      <Notes notes={[...(current.data?.notes ?? []), ...(marks.data?.notes ?? [])]} />
      <GraphState query={known}>
        {known.data && (
          <>
            {current.error && (
              <Notice
                tone="error"
                title="The costs could not be loaded"
                line
                action={{ text: 'Try again', run: current.retry }}
              >
                {current.error}
              </Notice>
            )}
            {shown.length ? (
              <Table rows={shown} total={total} kinds={kinds} label={kind?.label ?? ''} range={range} open={open} />
            ) : (
              <p className="nothing">{search ? `No service name contains “${search}”` : 'None'}</p>
            )}
          </>
        )}
      </GraphState>
    </section>
  );
}

interface TableProps {
  rows: ServiceRow[];
  total: Reading | undefined;
  kinds: readonly Kind[];
  /** The name of the kind whose costs are shown. */
  label: string;
  range: Instants;
  open: (row: ServiceRow) => void;
}

function Table({ rows, total, kinds, label, range, open }: TableProps) {
  const { state, update } = usePage();
  const scroller = useRef<HTMLDivElement>(null);
  const { first, last, top, height } = useWindow(scroller, rows.length, ROW);
  const most = rows.reduce((largest, { cost }) => Math.max(largest, cost ?? 0), Number.MIN_VALUE);
  const isState = total?.measure === 'average';
  const isPriced = total?.cost_per_year !== undefined;
  const head = (order: State['order'], text: string, title: string) => (
    <div
      role="columnheader"
      className={`cell ${order}`}
      aria-sort={state.order === order ? (state.ascending ? 'ascending' : 'descending') : 'none'}
    >
      <button
        type="button"
        title={title}
        onClick={() => update({ order, ascending: state.order === order && !state.ascending }, 'replace')}
      >
        {text}
        <span className="sort" aria-hidden="true">
          {state.order === order ? (state.ascending !== (order === 'name') ? '↑' : '↓') : ''}
        </span>
      </button>
    </div>
  );
  return (
    <div
      className={isPriced ? 'service-table priced' : 'service-table'}
      role="table"
      aria-label="Services"
      aria-rowcount={rows.length + 1}
      ref={scroller}
      tabIndex={0}
      onKeyDown={(event) => {
        // The arrow keys move from service to service.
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
        {head(
          'cost',
          isState ? `${label} per process` : label,
          isState ? 'Average over the profiles of a process' : 'Rate over the time that has profiles',
        )}
        {isPriced && (
          <div
            role="columnheader"
            className="cell yearly"
            title="What all its processes cost if this goes on for a year"
          >
            Per year
          </div>
        )}
        <div role="columnheader" className="cell line">
          Over time
        </div>
        {head('change', 'vs. yesterday', 'Compared with the same time yesterday. Sorts by the increase in cost')}
        <div role="columnheader" className="cell types">
          Profiles
        </div>
      </div>
      <div style={{ height, position: 'relative' }} role="rowgroup">
        <div style={{ transform: `translateY(${top}px)` }} role="presentation">
          {rows.slice(first, last).map((row, i) => {
            const by = change(row);
            const { group } = row;
            const partTime = group && total && partTimeText(group, total);
            const labels = [...new Set(sortTypes(row.types).map((id) => kindLabel(kinds, id)))].join(', ');
            return (
              <div
                key={row.name}
                role="row"
                aria-rowindex={first + i + 2}
                className="service-row"
                onClick={() => open(row)}
              >
                <div role="cell" className="cell name">
                  <button
                    type="button"
                    className="link plain"
                    title={row.name}
                    onClick={(event) => {
                      event.stopPropagation();
                      open(row);
                    }}
                  >
                    {row.name}
                  </button>
                  {row.mark && (
                    <span className="mark" title={row.mark.text}>
                      {MARKS[row.mark.kind] ?? row.mark.kind}
                    </span>
                  )}
                  {partTime && !row.mark && (
                    <span
                      className="part-time"
                      title="The rate is spread over the time of all services, so that the rows add up"
                    >
                      {partTime}
                    </span>
                  )}
                </div>
                <div role="cell" className="cell cost">
                  {group && (
                    <>
                      <span
                        className="share-bar"
                        style={{ transform: `scaleX(${(row.cost ?? 0) / most})` }}
                        aria-hidden="true"
                      />
                      <span className="value">{formatValue(group.value, group.value_unit)}</span>
                      {!isState && (
                        <span className="share">{group.measure === total?.measure && formatShare(group.share, 1)}</span>
                      )}
                    </>
                  )}
                  {row.wall && (
                    <>
                      <span className="value">{formatValue(row.wall.value, row.wall.value_unit)}</span>
                      <span className="share" title="Wall clock in own code. This service does not send CPU time">
                        wall
                      </span>
                    </>
                  )}
                </div>
                {isPriced && (
                  <div role="cell" className="cell yearly">
                    {group?.cost_per_year_text}
                  </div>
                )}
                <div role="cell" className="cell line">
                  <Spark times={row.times} values={row.values} range={range} />
                </div>
                <div
                  role="cell"
                  className={`cell change ${by === null || Math.abs(by) < NOISE ? 'muted' : by > 0 ? 'more' : 'less'}`}
                >
                  {by === null ? (row.cost !== null ? '–' : '') : formatRelative(by)}
                </div>
                <div role="cell" className="cell types muted" title={labels}>
                  {labels}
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
