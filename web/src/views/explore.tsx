// One service or all of them, and one kind of measurement: its series, its flame graph and table.

import { useEffect } from 'react';
import type { Stacks } from '../data/api';
import { graphOf, graphWithOwnCode } from '../data/graph';
import { chartOf } from '../data/lines';
import { withoutIds } from '../data/overview';
import { describeNarrowed, useSelection } from '../data/selection';
import { ALL, serviceLabel } from '../data/selector';
import { copy, fileName } from '../data/share';
import { usePlaces } from '../data/sources';
import { usePage, type Update } from '../data/state';
import { dateTime, describeRange, resolve } from '../data/time';
import type { State } from '../data/url';
import { useQuery } from '../data/use-query';
import type { Theme } from '../flame/color';
import { isEmpty } from '../flame/tree';
import { GraphState } from '../ui/graph-state';
import { Icon } from '../ui/icons';
import { loadedOnUse } from '../ui/loaded-on-use';
import { Notes } from '../ui/notes';
import { Notice } from '../ui/notice';
import { RefusedHint } from '../ui/refusals';
import { StackTerms } from '../ui/stack-filter';
import { TraceLink } from '../ui/trace-link';
import { UnnamedBinaries } from '../ui/unnamed-binaries';
import { WhyEmpty } from '../ui/why-empty';
import { Analysis } from './analysis';
import { LINES_MAX, linesBy, SeriesCard } from './series-card';

const Trend = loadedOnUse(async () => (await import('./trend')).Trend);

const POINTS = 240;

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
  const title = `${service} · ${label} · ${describeNarrowed(narrowed) || describeRange(state, now)}`;
  const name = fileName(service, label, describeNarrowed(narrowed));
  // A single profile always covers little of the range, so that note is left out.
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
              onCallSite={(path) => update({ group: `stack:${JSON.stringify(path)}` })}
              trend={isNarrowed ? undefined : (open) => <Trend theme={theme} open={open} />}
            />
          </>
        )}
      </GraphState>
      {graph.data && !graph.loading && isEmpty(graph.data.tree) && (
        <EmptyGraph hasProfiles={graph.data.total.profiles > 0} isNarrowed={isNarrowed} />
      )}
    </>
  );
}

/** Says why the flame graph is empty. */
function EmptyGraph({ hasProfiles, isNarrowed }: { hasProfiles: boolean; isNarrowed: boolean }) {
  const { state, update } = usePage();
  const { query, label } = useSelection();
  if (hasProfiles && !isNarrowed)
    return state.stacks ? (
      <Notice
        title="No stack passes the filter"
        action={{ text: 'Show everything', run: () => update({ stacks: '' }) }}
      >
        Remove one of its terms above.
      </Notice>
    ) : (
      <Notice title="The profiles are empty">The profiles in this range have no samples, so the value is 0.</Notice>
    );
  const clearFilters = { text: 'Clear filters', run: () => update({ filter: '', profile: '', span: '', trace: '' }) };
  return (
    <Notice title="No profiles here" action={state.filter || isNarrowed ? clearFilters : lastDay(state, update)}>
      {state.service === ALL ? 'No service has' : `${state.service} has no`} {label} profiles in this range
      {state.filter ? ' with these labels' : ''}.
      <WhyEmpty query={query} narrowed={narrowedBy(state)} />
      <RefusedHint service={state.service} />
    </Notice>
  );
}

/** Offers a longer range, unless it is the one that is shown. */
export function lastDay(state: State, update: Update): { text: string; run: () => void } | undefined {
  const day = { from: 'now-24h', until: 'now' };
  return state.from === day.from && state.until === day.until
    ? undefined
    : { text: 'Last 24 hours', run: () => update(day) };
}

const list = (text: string) => text.split(',').filter(Boolean);

/** The profiles, spans and traces of the address. */
export function narrowedBy(state: State): Required<Omit<Stacks, 'maxNodes' | 'callSite'>> {
  // The server takes spans or traces, not both.
  return { profileIds: list(state.profile), spans: list(state.span), traces: state.span ? [] : list(state.trace) };
}

/** Describes a single profile for a link, such as `1766361600000 pod=a, version=2`. */
export function about(time: number, labels: Record<string, string>): string {
  const told = Object.entries(labels)
    .filter(([name]) => !name.startsWith('__') && name !== 'service_name')
    .map(([name, value]) => `${name}=${value}`);
  return [String(time), told.join(', ')].filter(Boolean).join(' ');
}

/** Shows the profiles, spans or traces to which the graph is narrowed. */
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
