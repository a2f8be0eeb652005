// One service or all of them, and one kind of measurement: its series, its flame graph and table.

import { useEffect, useMemo, useState } from 'react';
import { labelNames, type Query, type Stacks } from '../data/api';
import { useBackdrop } from '../data/backdrop';
import { averagePprof, graphOf, graphWithOwnCode } from '../data/graph';
import { chartOf, type Chart } from '../data/lines';
import { withoutIds } from '../data/overview';
import { yearlyText } from '../data/readings';
import { useSelection } from '../data/selection';
import { ALL, selector, serviceLabel, withMatcher, withoutLabel } from '../data/selector';
import { copy, fileName, save, zip } from '../data/share';
import { usePlaces } from '../data/sources';
import { usePage, zoomedIn, zoomedOut, type Update } from '../data/state';
import { dateTime, describeRange, fixedRange, resolve, zoneName, zoomRange } from '../data/time';
import { useQuery, type QueryState } from '../data/use-query';
import { formatCount, formatValue, partTimeText, processesText, readingText } from '../data/units';
import type { Side, State } from '../data/url';
import type { Theme } from '../flame/color';
import { isEmpty } from '../flame/tree';
import { GraphState } from '../ui/graph-state';
import { Icon } from '../ui/icons';
import { Notes } from '../ui/notes';
import { Notice } from '../ui/notice';
import { RefusedHint } from '../ui/refusals';
import { Picker } from '../ui/picker';
import { StackTerms } from '../ui/stack-filter';
import { lineColor, TimeChart, type Line } from '../ui/time-chart';
import { TraceLink } from '../ui/trace-link';
import { UnnamedBinaries } from '../ui/unnamed-binaries';
import { WhyEmpty } from '../ui/why-empty';
import { Analysis } from './analysis';
import { Trend } from './trend';

const POINTS = 240;
/** Series of a grouping. */
const LINES_MAX = 20;

export function Explore({ theme }: { theme: Theme }) {
  const { state, update, now } = usePage();
  const { query, key, label } = useSelection();
  const narrowed = narrowedBy(state);
  const isNarrowed = Object.values(narrowed).some((ids) => ids.length > 0);
  // A request has a duration. The rate and the price of its whole service would be taken for its own.
  const isRequest = narrowed.spans.length + narrowed.traces.length > 0;
  // The call graph needs all the height.
  const hasChart = !isRequest && state.pane !== 'calls';
  useEffect(() => {
    const apart = withoutIds(state.filter);
    if (apart.span || apart.trace) update(apart, 'replace');
  }, [state.filter, update]);
  const graph = useQuery(
    'the flame graph',
    key && `graph|${key}|${state.nodes}|${state.profile}|${state.span}|${state.trace}`,
    (signal, progress) =>
      (state.stacks || state.service === ALL ? graphOf : graphWithOwnCode)(
        query,
        { maxNodes: state.nodes, ...narrowed },
        { tenant: state.tenant, signal, progress },
      ),
  );
  const series = useQuery(
    'the time series',
    hasChart ? key && `series|${key}|${state.group}` : null,
    (signal, progress) =>
      chartOf(query, POINTS, { ...linesBy(state.group), limit: LINES_MAX }, now, {
        tenant: state.tenant,
        signal,
        progress,
      }),
  );
  // The lines of all services are too many to read for their file names.
  const isDrawn = state.service !== ALL && graph.data !== undefined && !graph.stale && !isEmpty(graph.data.tree);
  const places = usePlaces(query, state.tenant, isDrawn);
  const ownPlaces = usePlaces(
    { ...query, stacks: 'own' },
    state.tenant,
    isDrawn && state.rows === 'own' && graph.data?.ownTable !== undefined,
  );
  const service = serviceLabel(state.service);
  const title = `${service} · ${label} · ${describeRange(state, now)}`;
  const name = fileName(service, label);
  // That a single profile covers little of the range goes without saying.
  const notes = [
    ...(series.data?.notes ?? []),
    ...(graph.data?.notes ?? []).filter(({ kind }) => !isNarrowed || kind !== 'partial_coverage'),
  ];
  return (
    <>
      {hasChart && <SeriesCard theme={theme} query={query} label={label} answer={series} />}
      <Notes notes={notes} />
      <Selection />
      <StackTerms />
      <GraphState query={graph}>
        {graph.data && (
          <>
            <UnnamedBinaries binaries={graph.data.binaries ?? []} isMostOfGraph={graph.data.nameless} />
            <Analysis
              graph={graph.data}
              theme={theme}
              title={title}
              name={name}
              stale={graph.stale}
              places={places}
              ownPlaces={ownPlaces}
              remarks={[describeSelection(query)]}
              pprof={(type, withLabels) => savePprof(name, { ...query, type }, narrowed, state.tenant, withLabels)}
              onCallSite={(path) => update({ group: `stack:${JSON.stringify(path)}` })}
              trend={isNarrowed ? undefined : (open) => <Trend theme={theme} open={open} />}
            />
          </>
        )}
      </GraphState>
      {graph.data &&
        !graph.loading &&
        isEmpty(graph.data.tree) &&
        graph.data.total.profiles > 0 &&
        !isNarrowed &&
        (state.stacks ? (
          <Notice
            title="No stack passes the filter"
            action={{ text: 'Show everything', run: () => update({ stacks: '' }) }}
          >
            Remove one of its terms above.
          </Notice>
        ) : (
          <Notice title="The profiles are empty">The profiles in this range have no samples, so the value is 0.</Notice>
        ))}
      {graph.data && !graph.loading && isEmpty(graph.data.tree) && (graph.data.total.profiles === 0 || isNarrowed) && (
        <Notice
          title="No profiles here"
          action={
            state.filter || isNarrowed
              ? { text: 'Clear filters', run: () => update({ filter: '', profile: '', span: '', trace: '' }) }
              : lastDay(state, update)
          }
        >
          {state.service === ALL ? 'No service has' : `${state.service} has no`} {label} profiles in this range
          {state.filter ? ' with these labels' : ''}.
          <WhyEmpty query={query} narrowed={narrowed} />
          <RefusedHint service={state.service} />
        </Notice>
      )}
    </>
  );
}

/** The selector and the times of a query, for people who do not have its link. */
export const describeSelection = ({ selector: labels, start, end }: Query): string =>
  `${labels}, ${dateTime(start)} to ${dateTime(end)} ${zoneName(end)}`;

/** Offers a longer range, unless it is the one that is shown. */
export function lastDay(state: State, update: Update): { text: string; run: () => void } | undefined {
  const day = { from: 'now-24h', until: 'now' };
  return state.from === day.from && state.until === day.until
    ? undefined
    : { text: 'Last 24 hours', run: () => update(day) };
}

const list = (text: string) => text.split(',').filter(Boolean);

/** The profiles, spans and traces of the address. */
export function narrowedBy(state: State): Required<Omit<Stacks, 'maxNodes'>> {
  // The server takes spans or traces, not both.
  return { profileIds: list(state.profile), spans: list(state.span), traces: state.span ? [] : list(state.trace) };
}

/** The pprof of what is shown, as a file. */
export async function savePprof(
  name: string,
  query: Query,
  narrowed: Omit<Stacks, 'maxNodes'>,
  tenant: string,
  withLabels: boolean,
): Promise<void> {
  const bytes = await averagePprof(query, narrowed, { tenant }, withLabels);
  save(`${name}.pb.gz`, await zip(bytes), 'application/gzip');
}

/** What a link says of a single profile: `1766361600000 pod=a, version=2`. */
export function about(time: number, labels: Record<string, string>): string {
  const told = Object.entries(labels)
    .filter(([name]) => !name.startsWith('__') && name !== 'service_name')
    .map(([name, value]) => `${name}=${value}`);
  return [String(time), told.join(', ')].filter(Boolean).join(' ');
}

/** What the graph is narrowed to besides labels. */
export function Selection() {
  const { state, update, notify, now } = usePage();
  const { profileIds, spans, traces } = narrowedBy(state);
  const ids = [...profileIds, ...spans, ...traces];
  if (!ids.length) return null;
  const what = profileIds.length
    ? ['Single profile', 'profiles']
    : spans.length
      ? ['Span', 'spans']
      : ['Trace', 'traces'];
  const [, time, labels] = (profileIds.length === 1 && state.about.match(/^(\d{13})(?: ([\s\S]*))?$/)) || [];
  return (
    <p className="selection" role="status">
      {time ? (
        <span title={ids[0]}>
          Single profile of <b>{dateTime(Number(time))}</b> {labels && <span className="muted">{labels}</span>}
        </span>
      ) : (
        <span>
          {ids.length === 1 ? what[0] : `${ids.length} ${what[1]}`}{' '}
          <code>
            {ids.slice(0, 3).join(', ')}
            {ids.length > 3 && ' …'}
          </code>
        </span>
      )}
      <button
        type="button"
        className="button quiet"
        onClick={() => update({ profile: '', span: '', trace: '', focus: '' })}
      >
        <Icon name="close" /> <span>Show all</span>
      </button>
      <button
        type="button"
        className="button quiet"
        onClick={() => {
          void copy(ids.join(',')).then(() => notify('Copied'));
        }}
      >
        <Icon name="copy" /> <span>Copy id</span>
      </button>
      {ids.length === 1 && !profileIds.length && (
        <button type="button" className="button quiet" onClick={() => update({ view: 'services', find: ids[0] })}>
          <Icon name="search" /> <span>In all services</span>
        </button>
      )}
      {traces.length === 1 && <TraceLink request={{ traceId: traces[0], time: resolve(state, now).end }} />}
    </p>
  );
}

/** The lines of the chart: one per value of a label, or one for a call path. */
function linesBy(group: string): { groupBy: string[]; callSite: string[] } {
  const callSite = callSiteOf(group);
  return { groupBy: group && !callSite.length ? [group] : [], callSite };
}

function callSiteOf(group: string): string[] {
  if (!group.startsWith('stack:')) return [];
  try {
    const path: unknown = JSON.parse(group.slice(6));
    return Array.isArray(path) ? path.map(String) : [];
  } catch {
    return [];
  }
}

/** Both sides of a comparison, narrowed by these filters. */
export function sidesBy(left: string, right: string): Pick<State, 'left' | 'right'> {
  const side = (filter: string): Side => ({ service: '', type: '', filter, from: '', until: '' });
  return { left: side(left), right: side(right) };
}

function SeriesCard({
  theme,
  query,
  label,
  answer,
}: {
  theme: Theme;
  query: Query;
  label: string;
  answer: QueryState<Chart>;
}) {
  const { state, update, now } = usePage();
  const { groupBy, callSite } = linesBy(state.group);
  const [over, setOver] = useState(-1);
  const lit = useMemo(() => (over < 0 ? null : new Set([over])), [over]);
  const names = useQuery(
    'labels',
    state.service
      ? `groups|${state.tenant}|${state.service}|${Math.floor(query.start / 6e4)}|${Math.floor(query.end / 6e4)}`
      : null,
    (signal) => labelNames([selector(state.service, '')], query, { tenant: state.tenant, signal }),
  );
  const chart = answer.data;
  const unit = chart?.unit ?? '';
  const backdrop = useBackdrop(query, { step: chart?.step, showsTotal: !groupBy.length, callSite });
  const lines: Line[] = useMemo(
    () =>
      (chart?.lines ?? []).map(({ labels, times, values }) => ({
        times,
        values,
        label: groupBy.length
          ? labels[groupBy[0]] || '(none)'
          : callSite.length
            ? callSite[callSite.length - 1]
            : label,
      })),
    // eslint-disable-next-line react-hooks/exhaustive-deps -- an answer belongs to the group and type that were asked for
    [chart],
  );
  const here = { from: state.from, until: state.until };
  const brush = ({ start, end }: { start: number; end: number }) => update(zoomedIn(state, fixedRange({ start, end })));
  const zoomOut = () => update(zoomedOut(state) ?? zoomRange(query, 2, now));
  const options = ['', ...(names.data ?? []).filter((name) => name !== 'service_name' || state.service === ALL)];
  const isZoomed = state.zoomed !== '' && !state.until.startsWith('now');
  return (
    <section className={answer.stale ? 'card series stale' : 'card series'} aria-label="Time series">
      <div className="card-head">
        <h2>{label || 'Series'}</h2>
        <span className="muted">
          {chart &&
            !answer.stale &&
            chart.total.profiles > 0 &&
            [
              readingText(chart.total),
              processesText(chart.total),
              chart.found > LINES_MAX && `top ${LINES_MAX} of ${formatCount(chart.found)}`,
            ]
              .filter(Boolean)
              .join(' · ')}
        </span>
        {chart?.prices && !answer.stale && (
          <span className="price-note" title={yearlyText(chart)}>
            {yearlyText(chart)}
          </span>
        )}
        <span className="spacer" />
        {isZoomed && (
          <>
            <button
              type="button"
              className="button quiet"
              title="Compare this range with the range just before it"
              onClick={() =>
                update({
                  view: 'compare',
                  left: {
                    ...sidesBy('', '').left,
                    ...fixedRange({ start: 2 * query.start - query.end, end: query.start }),
                  },
                  right: { ...sidesBy('', '').right, ...here },
                  focus: '',
                })
              }
            >
              <Icon name="swap" /> <span>Compare with previous</span>
            </button>
            <button
              type="button"
              className="button quiet"
              title="Back to the previous range (or double-click the chart)"
              onClick={zoomOut}
            >
              <Icon name="out" /> <span>Zoom out</span>
            </button>
          </>
        )}
        {callSite.length > 0 ? (
          <button
            type="button"
            className="button quiet"
            title={callSite.join(' › ')}
            onClick={() => update({ group: '' })}
          >
            <span>Stack: {callSite[callSite.length - 1]}</span> <Icon name="close" />
          </button>
        ) : (
          <Picker
            label="Group by"
            className="quiet"
            placeholder="none"
            align="right"
            value={state.group}
            options={options}
            text={(option) => option || 'none'}
            choose={(group) => update({ group })}
          />
        )}
      </div>
      {answer.error && (
        <Notice
          tone="error"
          title="The series could not be read"
          line
          action={{ text: 'Try again', run: answer.retry }}
        >
          {answer.error}
        </Notice>
      )}
      {(chart || !answer.error) && (
        <TimeChart
          lines={lines}
          unit={unit}
          type={query.type}
          range={query}
          step={chart?.step ?? 60}
          theme={theme}
          label={`${label} over time`}
          height={124}
          brush={brush}
          lit={lit}
          unfinished={chart?.unfinished}
          zoomOut={zoomOut}
          backdrop={backdrop}
        />
      )}
      {chart && groupBy.length > 0 && (
        <ul className="legend" aria-label={`Series by ${groupBy[0]}`}>
          {lines.slice(0, LINES_MAX).map((line, i) => {
            const value = line.label === '(none)' ? '' : line.label;
            const { reading } = chart.lines[i];
            return (
              <li key={line.label} onPointerEnter={() => setOver(i)} onPointerLeave={() => setOver(-1)}>
                <button
                  type="button"
                  title="Show only this"
                  onFocus={() => setOver(i)}
                  onBlur={() => setOver(-1)}
                  onClick={() =>
                    update(
                      groupBy[0] === 'service_name' && value
                        ? { service: value, group: '', focus: '' }
                        : { filter: withMatcher(state.filter, { name: groupBy[0], op: '=', value }) },
                    )
                  }
                >
                  <i style={{ background: lineColor(i, lines.length, theme) }} />
                  {line.label}
                  <span className="muted">
                    {[
                      formatValue(reading.value, reading.value_unit),
                      partTimeText(reading, chart.total),
                      reading.cost_per_year_text && `${reading.cost_per_year_text} a year`,
                    ]
                      .filter(Boolean)
                      .join(', ')}
                  </span>
                </button>
                {lines.length > 1 && (
                  <button
                    type="button"
                    className="tiny"
                    aria-label={`Compare ${line.label} with the others`}
                    title="Compare with the others"
                    onClick={() => {
                      const matcher = (op: '=' | '!=') => withMatcher('', { name: groupBy[0], op, value });
                      update({
                        view: 'compare',
                        filter: withoutLabel(state.filter, groupBy[0]),
                        ...sidesBy(matcher('!='), matcher('=')),
                        focus: '',
                      });
                    }}
                  >
                    <Icon name="swap" />
                  </button>
                )}
              </li>
            );
          })}
        </ul>
      )}
    </section>
  );
}
