// One service, one type: its series, its flame graph and table.

import { useMemo, useState } from 'react';
import { labelNames, type Query, type Stacks } from '../data/api';
import { costOf, graphOf, isSum, meanPprof, type Graph } from '../data/graph';
import { chartOf, mean } from '../data/lines';
import { selector, withMatcher, withoutLabel } from '../data/selector';
import { copy, fileName, save, zip } from '../data/share';
import { usePlaces } from '../data/sources';
import { usePage, zoomedIn, zoomedOut, type Update } from '../data/state';
import { dateTime, describeRange, resolve, zoomRange } from '../data/time';
import { total, type Total } from '../data/totals';
import { isGauge, parseType, seriesValue, typeLabel } from '../data/types';
import { useQuery } from '../data/use-query';
import { formatCount, formatValue } from '../data/units';
import type { Side, State } from '../data/url';
import type { Theme } from '../flame/color';
import { isEmpty } from '../flame/tree';
import { GraphState } from '../ui/graph-state';
import { Icon } from '../ui/icons';
import { Notice } from '../ui/notice';
import { Picker } from '../ui/picker';
import { lineColor, TimeChart, type Line } from '../ui/time-chart';
import { Analysis } from './analysis';
import { Trend } from './trend';

const POINTS = 240;
/** Series of a grouping. */
const LINES_MAX = 20;

export function Explore({ theme }: { theme: Theme }) {
  const { state, update, now } = usePage();
  // eslint-disable-next-line react-hooks/exhaustive-deps -- a range depends on these two of its fields
  const range = useMemo(() => resolve(state, now), [state.from, state.until, now]);
  const query: Query = { ...range, type: state.type, selector: selector(state.service, state.filter) };
  const base = [state.tenant, query.type, query.selector, query.start, query.end].join('|');
  const narrowed = narrowedBy(state);
  const isNarrowed = Object.values(narrowed).some((ids) => ids.length > 0);
  const ready = state.type !== '';
  const graph = useQuery('the flame graph', ready ? `graph|${base}|${state.nodes}|${state.profile}|${state.span}|${state.trace}` : null, (signal, progress) =>
    graphOf(query, { maxNodes: state.nodes, ...narrowed }, { tenant: state.tenant, signal, progress }),
  );
  const places = usePlaces(query, graph.data?.total?.last || query.end, state.tenant, graph.data !== undefined && !graph.stale && !isEmpty(graph.data.tree));
  const title = `${state.service || 'All services'} · ${typeLabel(state.type)} · ${describeRange(state, now)}`;
  const name = fileName(state.service, typeLabel(state.type));
  return (
    <>
      <SeriesCard theme={theme} query={query} base={ready ? base : null} />
      <Selection />
      <GraphState query={graph}>
        {graph.data && (
          <>
            {graph.data.nameless && <Nameless />}
            <Analysis
              tree={graph.data.tree}
              unit={graph.data.unit}
              theme={theme}
              title={title}
              name={name}
              stale={graph.stale}
              rate={rateOf(graph.data)}
              places={places}
              pprof={() => savePprof(name, query, narrowed, state.tenant)}
              onCallSite={(path) => update({ group: `stack:${JSON.stringify(path)}` })}
              trend={isNarrowed ? undefined : (open) => <Trend theme={theme} query={query} base={base} total={graph.data?.total ?? null} open={open} />}
            />
          </>
        )}
      </GraphState>
      {graph.data && !graph.loading && isEmpty(graph.data.tree) && (
        <Notice title="No profiles here" action={state.filter || state.profile || state.span || state.trace ? { text: 'Clear filters', run: () => update({ filter: '', profile: '', span: '', trace: '' }) } : lastDay(state, update)}>
          {state.service || 'No service'} has no {typeLabel(state.type)} profiles in this range{state.filter ? ' with these labels' : ''}.
        </Notice>
      )}
    </>
  );
}

/** Offers a longer range, unless it is the one that is shown. */
export function lastDay(state: State, update: Update): { text: string; run: () => void } | undefined {
  const day = { from: 'now-24h', until: 'now' };
  return state.from === day.from && state.until === day.until ? undefined : { text: 'Last 24 hours', run: () => update(day) };
}

/** Beside a sum what it is a second; beside a state of how many profiles it is the mean. */
export function rateOf({ total, type }: Graph): ((value: number) => string) | undefined {
  if (!total) return undefined;
  if (isGauge(parseType(type))) return () => (total.profiles > 1 ? `mean of ${formatCount(total.profiles)} profiles` : 'one profile');
  if (isSum(type, total)) return undefined;
  return (value) => {
    const cost = costOf(type, { ...total, sum: value });
    return formatValue(cost.value, cost.unit);
  };
}

/** Where only addresses are known. */
function Nameless() {
  return (
    <Notice title="This program has no symbols yet" line>
      Frames are shown as addresses. Upload each build before you strip it: <code>flamelake debuginfo upload ./program</code>. Function names then appear within seconds, in existing profiles too.
    </Notice>
  );
}

const list = (text: string) => text.split(',').filter(Boolean);

/** The profiles, spans and traces of the address. */
export function narrowedBy(state: State): Required<Omit<Stacks, 'maxNodes'>> {
  // The server takes spans or traces, not both.
  return { profileIds: list(state.profile), spans: list(state.span), traces: state.span ? [] : list(state.trace) };
}

/** The pprof of what is shown, as a file. */
export async function savePprof(name: string, query: Query, narrowed: Omit<Stacks, 'maxNodes'>, tenant: string): Promise<void> {
  const bytes = await meanPprof(query, narrowed, { tenant });
  save(`${name}.pb.gz`, await zip(bytes), 'application/gzip');
}

/** What a link says of a single profile: `1766361600000 pod=a, version=2`. */
export function about(time: number, labels: Record<string, string>): string {
  const told = Object.entries(labels).filter(([name]) => !name.startsWith('__') && name !== 'service_name').map(([name, value]) => `${name}=${value}`);
  return [String(time), told.join(', ')].filter(Boolean).join(' ');
}

/** What the graph is narrowed to besides labels. */
export function Selection() {
  const { state, update, notify } = usePage();
  const { profileIds, spans, traces } = narrowedBy(state);
  const ids = [...profileIds, ...spans, ...traces];
  if (!ids.length) return null;
  const what = profileIds.length ? ['Single profile', 'profiles'] : spans.length ? ['Span', 'spans'] : ['Trace', 'traces'];
  const [, time, labels] = (profileIds.length === 1 && state.about.match(/^(\d{13})(?: ([\s\S]*))?$/)) || [];
  return (
    <p className="selection" role="status">
      {time ? (
        <span title={ids[0]}>
          Single profile of <b>{dateTime(Number(time))}</b> {labels && <span className="muted">{labels}</span>}
        </span>
      ) : (
        <span>
          {ids.length === 1 ? what[0] : `${ids.length} ${what[1]}`} <code>{ids.slice(0, 3).join(', ')}{ids.length > 3 && ' …'}</code>
        </span>
      )}
      <button type="button" className="button quiet" onClick={() => update({ profile: '', span: '', trace: '', focus: '' })}>
        <Icon name="close" /> <span>Show all</span>
      </button>
      <button type="button" className="button quiet" onClick={() => { void copy(ids.join(',')).then(() => notify('Copied')); }}>
        <Icon name="copy" /> <span>Copy id</span>
      </button>
    </p>
  );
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

/** `mean 0.42 cores`; the sum where nobody knows how long the profiles took. */
export function meanText(type: string, total: Total): string {
  const { value, unit } = costOf(type, total);
  return `${isSum(type, total) ? 'sum' : 'mean'} ${formatValue(value, unit)}`;
}

function SeriesCard({ theme, query, base }: { theme: Theme; query: Query; base: string | null }) {
  const { state, update, now } = usePage();
  const callSite = callSiteOf(state.group);
  const groupBy = state.group && !callSite.length ? [state.group] : [];
  const [over, setOver] = useState(-1);
  const lit = useMemo(() => (over < 0 ? null : new Set([over])), [over]);
  const answer = useQuery('the time series', base && `series|${base}|${state.group}`, (signal, progress) =>
    chartOf(query, POINTS, { groupBy, limit: LINES_MAX, callSite }, now, { tenant: state.tenant, signal, progress }),
  );
  const names = useQuery('labels', state.service ? `groups|${state.tenant}|${state.service}|${Math.floor(query.start / 6e4)}|${Math.floor(query.end / 6e4)}` : null, (signal) =>
    labelNames([selector(state.service, '')], query, { tenant: state.tenant, signal }),
  );
  // The same total as that of the flame graph and of comparisons, so that all say one number.
  const sum = useQuery('the total', base && !callSite.length ? `total|${base}` : null, (signal) => total(query, isGauge(parseType(query.type)), { tenant: state.tenant, signal }));
  const chart = answer.data;
  const unit = chart?.unit ?? seriesValue(parseType(state.type), 0, 1).unit;
  const lines: Line[] = useMemo(
    () => (chart?.lines ?? []).map(({ labels, ...each }) => ({ ...each, label: groupBy.length ? labels[groupBy[0]] || '(none)' : callSite.length ? callSite[callSite.length - 1] : typeLabel(state.type) })),
    // eslint-disable-next-line react-hooks/exhaustive-deps -- an answer belongs to the group and type that were asked for
    [chart],
  );
  const here = { from: state.from, until: state.until };
  const brush = ({ start, end }: { start: number; end: number }) => update(zoomedIn(state, { from: String(Math.round(start)), until: String(Math.round(end)) }));
  const zoomOut = () => update(zoomedOut(state) ?? zoomRange(query, 2, now));
  const options = ['', ...(names.data ?? []).filter((name) => name !== 'service_name')];
  const isZoomed = state.zoomed !== '' && !state.until.startsWith('now');
  return (
    <section className={answer.stale ? 'card series stale' : 'card series'} aria-label="Time series">
      <div className="card-head">
        <h2>{typeLabel(state.type) || 'Series'}</h2>
        <span className="muted">
          {sum.data && !sum.stale && sum.data.sum > 0 ? meanText(query.type, sum.data) : unit}
          {lines.length >= LINES_MAX ? ` · top ${LINES_MAX}` : ''}
        </span>
        <span className="spacer" />
        {isZoomed && (
          <>
            <button type="button" className="button quiet" title="Compare this range with the range just before it" onClick={() => update({ view: 'compare', left: { ...sidesBy('', '').left, from: String(2 * query.start - query.end), until: String(query.start) }, right: { ...sidesBy('', '').right, ...here }, focus: '' })}>
              <Icon name="swap" /> <span>Compare with previous</span>
            </button>
            <button type="button" className="button quiet" title="Back to the previous range (or double-click the chart)" onClick={zoomOut}>
              <Icon name="out" /> <span>Zoom out</span>
            </button>
          </>
        )}
        {callSite.length > 0 ? (
          <button type="button" className="button quiet" title={callSite.join(' › ')} onClick={() => update({ group: '' })}>
            <span>Stack: {callSite[callSite.length - 1]}</span> <Icon name="close" />
          </button>
        ) : (
          <Picker label="Group by" className="quiet" placeholder="none" align="right" value={state.group} options={options} text={(option) => option || 'none'} choose={(group) => update({ group })} />
        )}
      </div>
      {answer.error && <Notice tone="error" title="The series could not be read" line action={{ text: 'Try again', run: answer.retry }}>{answer.error}</Notice>}
      {(chart || !answer.error) && (
        <TimeChart lines={lines} unit={unit} range={query} step={chart?.grid.step ?? 60} theme={theme} label={`${typeLabel(state.type)} over time`} height={124} brush={brush} lit={lit} unfinished={chart?.unfinished} zoomOut={zoomOut} />
      )}
      {groupBy.length > 0 && (
        <ul className="legend" aria-label={`Series by ${groupBy[0]}`}>
          {lines.slice(0, LINES_MAX).map((line, i) => {
            const value = line.label === '(none)' ? '' : line.label;
            return (
              <li key={line.label} onPointerEnter={() => setOver(i)} onPointerLeave={() => setOver(-1)}>
                <button type="button" title="Show only this" onFocus={() => setOver(i)} onBlur={() => setOver(-1)} onClick={() => update({ filter: withMatcher(state.filter, { name: groupBy[0], op: '=', value }) })}>
                  <i style={{ background: lineColor(i, lines.length, theme) }} />
                  {line.label}
                  <span className="muted">{formatValue(mean(line.values), unit)}</span>
                </button>
                {lines.length > 1 && (
                  <button
                    type="button"
                    className="tiny"
                    aria-label={`Compare ${line.label} with the others`}
                    title="Compare with the others"
                    onClick={() => {
                      const matcher = (op: '=' | '!=') => withMatcher('', { name: groupBy[0], op, value });
                      update({ view: 'compare', filter: withoutLabel(state.filter, groupBy[0]), ...sidesBy(matcher('!='), matcher('=')), scale: 'share', focus: '' });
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
