// Two ranges, two sets of labels, or two services: side by side, or as a diff.

import { useCallback, useEffect, useMemo, useState } from 'react';
import { labelNames, profileTypes, series, type Query } from '../data/api';
import { compared, graphOf } from '../data/graph';
import { chartOf } from '../data/lines';
import { formatMatcher, selector, withoutLabel } from '../data/selector';
import { fileName } from '../data/share';
import { usePage } from '../data/state';
import { describeRange, earlier, resolve, type Instants, type Range } from '../data/time';
import { total } from '../data/totals';
import { closestType, isGauge, parseType, seriesValue, typeLabel } from '../data/types';
import { useQuery } from '../data/use-query';
import { formatValue } from '../data/units';
import type { Side, State } from '../data/url';
import type { Theme } from '../flame/color';
import { isEmpty, scaledSides } from '../flame/tree';
import { formatRelative } from '../ui/change-table';
import { GraphState } from '../ui/graph-state';
import { Icon } from '../ui/icons';
import { LabelFilter } from '../ui/label-filter';
import { Notice } from '../ui/notice';
import { Picker } from '../ui/picker';
import { Segmented } from '../ui/segmented';
import { TimeChart, type Line } from '../ui/time-chart';
import { TimePicker } from '../ui/time-picker';
import { Analysis, DiffLegend } from './analysis';
import { Changes } from './changes';
import { meanText, rateOf, savePprof } from './explore';

type Which = 'left' | 'right';

/** What a side asks, with its service. */
interface SideQuery extends Query {
  service: string;
}

/** Whether the sides differ by more than time. */
const differ = ({ left, right }: Pick<State, Which>) => [left, right].some((side) => side.filter || side.service || side.type);

/** The range of a side: what it does not say itself is the first half, or the second, of the whole one; all of it if the sides differ otherwise. */
export function sideRange(state: Pick<State, Which>, which: Which, whole: Instants, now: number): Instants {
  const side = state[which];
  if (side.from && side.until) return resolve(side, now);
  if (differ(state)) return whole;
  const middle = Math.floor((whole.start + whole.end) / 2);
  return which === 'left' ? { start: whole.start, end: middle } : { start: middle + 1, end: whole.end };
}

function sideQuery(state: State, which: Which, whole: Instants, now: number): SideQuery {
  const side = state[which];
  const service = side.service || state.service;
  return { ...sideRange(state, which, whole, now), service, type: side.type || state.type, selector: selector(service, [state.filter, side.filter].filter(Boolean).join(', ')) };
}

/** The sides the other way round. Where they are the halves of the range, each keeps its half by name. */
export function swapped(state: Pick<State, Which>, whole: Instants, now: number): Pick<State, Which> {
  const { left, right } = state;
  if (differ(state)) return { left: right, right: left };
  const fixed = (which: Which): Side => {
    const { start, end } = sideRange(state, which, whole, now);
    return state[which].from ? state[which] : { ...state[which], from: String(start), until: String(end) };
  };
  return { left: fixed('right'), right: fixed('left') };
}

/** What the whole range may be compared with. */
const BEFORE = [
  { value: 'before', text: 'With the time before', by: '' },
  { value: 'day', text: 'With a day before', by: '1d' },
  { value: 'week', text: 'With a week before', by: '1w' },
];

/** Which of these the ranges of the sides are: '' if they have none of their own, `own` for others. */
export function rangesOf({ left, right, ...whole }: Pick<State, Which | 'from' | 'until'>, now: number): string {
  if (!left.from && !right.from) return '';
  const is = (side: Range, wanted: Range) => side.from === wanted.from && side.until === wanted.until;
  return (is(right, whole) && BEFORE.find(({ by }) => is(left, earlier(whole, by, now)))?.value) || 'own';
}

/** The sides with such ranges. */
export function withRanges({ left, right, from, until }: Pick<State, Which | 'from' | 'until'>, value: string, now: number): Pick<State, Which> {
  const before = BEFORE.find((each) => each.value === value);
  if (!before) return { left: { ...left, from: '', until: '' }, right: { ...right, from: '', until: '' } };
  return { left: { ...left, ...earlier({ from, until }, before.by, now) }, right: { ...right, from, until } };
}

interface Props {
  theme: Theme;
  /** All services, and the types of the common one. */
  services: readonly string[];
  types: readonly string[];
}

export function Compare({ theme, services, types }: Props) {
  const { state, update, now } = usePage();
  // eslint-disable-next-line react-hooks/exhaustive-deps -- a range depends on these two of its fields
  const whole = useMemo(() => resolve(state, now), [state.from, state.until, now]);
  const left = sideQuery(state, 'left', whole, now);
  const right = sideQuery(state, 'right', whole, now);
  const asked = (each: Query) => [state.tenant, each.type, each.selector, each.start, each.end].join('|');
  const key = (each: Query) => `${asked(each)}|${state.nodes}`;
  const units = [left, right].map(({ type }) => parseType(type).unit);
  const known = left.type !== '' && right.type !== '';
  const alike = !known || units[0] === units[1];
  const ready = known && alike;
  const both = useQuery('the comparison', ready && state.side === 'diff' ? `diff|${key(left)}|${key(right)}` : null, (signal, progress) => compared(left, right, state.nodes, { tenant: state.tenant, signal, progress }));
  const byShare = state.scale === 'share';
  const tree = useMemo(() => both.data && scaledSides(both.data.tree, ...both.data.factors, byShare), [both.data, byShare]);
  const unit = both.data?.unit ?? '';
  const sides = tree?.sides;
  // One scale for both charts: what is twice as high costs twice as much.
  const [tops, setTops] = useState<Record<Which, number>>({ left: 0, right: 0 });
  const setTop = useCallback((which: Which, value: number) => setTops((before) => (before[which] === value ? before : { ...before, [which]: value })), []);
  const top = alike ? Math.max(tops.left, tops.right) : 0;
  const title = titleOf(left, right);
  const of = { whole, theme, services, types, top, setTop };
  return (
    <>
      <div className="sides">
        <SidePanel which="left" title="Baseline" query={left} other={right} {...of} />
        <SidePanel which="right" title="Comparison" query={right} other={left} {...of} />
      </div>
      <div className="compare-bar">
        <Segmented
          label="Show"
          value={state.side}
          options={[
            { value: 'diff', text: 'Diff' },
            { value: 'both', text: 'Side by side' },
          ]}
          choose={(side) => update({ side, focus: '' })}
        />
        <button type="button" className="button quiet" title="Swap baseline and comparison" onClick={() => update({ ...swapped(state, whole, now), focus: '' })}>
          <Icon name="swap" /> <span>Swap</span>
        </button>
        <Ranges />
        <Releases whole={whole} />
        <span className="spacer" />
        {state.side === 'diff' && (
          <>
            <Segmented
              label="Compare by"
              value={state.scale}
              options={[
                { value: 'value', text: 'Cost', title: isGauge(parseType(left.type)) ? 'Mean per profile' : 'Rate over each range' },
                { value: 'share', text: 'Share', title: 'Percentage of each side’s total. Use it when the sides have different load' },
              ]}
              choose={(scale) => update({ scale }, 'replace')}
            />
            <DiffLegend />
          </>
        )}
      </div>
      {state.side === 'diff' && sides && sides.leftTicks > 0 && sides.rightTicks > 0 && (
        <p className={both.stale ? 'headline stale' : 'headline'} role="status">
          <b>
            {isGauge(parseType(right.type)) ? '' : 'Total '}
            {typeLabel(right.type)} <span className={tone(sides.leftTicks, sides.rightTicks)}>{Math.abs(sides.rightTicks / sides.leftTicks - 1) < 0.0005 ? 'unchanged' : formatRelative(sides.rightTicks / sides.leftTicks - 1)}</span>
          </b>
          <span>
            {formatValue(sides.leftTicks, unit)} → {formatValue(sides.rightTicks, unit)}
          </span>
        </p>
      )}
      {state.side === 'both' ? (
        <div className="twins">
          <Twin query={left} name={key(left)} title="Baseline" theme={theme} />
          <Twin query={right} name={key(right)} title="Comparison" theme={theme} />
        </div>
      ) : alike ? (
        <GraphState query={both}>
          {tree &&
            (isEmpty(tree) ? (
              <Notice title="Nothing to compare">Neither side has profiles. Choose other ranges or labels above.</Notice>
            ) : sides?.leftTicks === 0 || sides?.rightTicks === 0 ? (
              <Notice title={`The ${sides.leftTicks === 0 ? 'baseline' : 'comparison'} has no profiles`} action={{ text: 'Side by side', run: () => update({ side: 'both' }) }}>
                Choose another range, other labels or another type for it, or view the other side on its own.
              </Notice>
            ) : (
              <Analysis
                tree={tree}
                unit={unit}
                theme={theme}
                title={title}
                name={fileName(title)}
                stale={both.stale}
                changes={(open) => <Changes left={left} right={right} base={`${asked(left)}|${asked(right)}`} sums={sides ? { left: sides.leftTicks, right: sides.rightTicks, unit } : null} open={open} />}
              />
            ))}
        </GraphState>
      ) : (
        <Notice title="These profile types have different units" action={{ text: 'Side by side', run: () => update({ side: 'both' }) }}>
          {typeLabel(left.type)} is measured in {units[0]}, {typeLabel(right.type)} in {units[1]}. Choose types of one unit for a diff.
        </Notice>
      )}
    </>
  );
}

/** Less than a hundredth is no news. */
const tone = (left: number, right: number) => (Math.abs(right / left - 1) < 0.01 ? '' : right > left ? 'more' : 'less');

/** Labels that say which build runs. */
const VERSIONS = ['version', 'service_version', 'service_git_ref', 'release', 'build', 'image_tag', 'commit'];

/** The last release and the one before it, of the versions and since when each was there. */
export function lastReleases(found: { value: string; first: number }[]): [string, string] | null {
  const order = (a: string, b: string) => a.localeCompare(b, 'en', { numeric: true });
  const sorted = found.filter(({ value }) => value).sort((a, b) => a.first - b.first || order(a.value, b.value));
  return sorted.length > 1 ? [sorted[sorted.length - 2].value, sorted[sorted.length - 1].value] : null;
}

/** One click to what most people come for: what the last release changed. */
function Releases({ whole }: { whole: Instants }) {
  const { state, update } = usePage();
  const about = `${state.tenant}|${state.service}|${state.type}|${whole.start}|${whole.end}`;
  const answer = useQuery('', state.service && state.type ? `releases|${about}` : null, async (signal) => {
    const call = { tenant: state.tenant, signal };
    const of = selector(state.service, '');
    const names = await labelNames([of], whole, call);
    const label = VERSIONS.find((each) => names.includes(each));
    if (!label) return null;
    const every = Math.max(1, Math.ceil((whole.end - whole.start) / 48_000));
    const found = await series({ ...whole, type: state.type, selector: of }, { step: every, groupBy: [label], average: false, limit: 100 }, call);
    const last = lastReleases(found.map(({ labels, times }) => ({ value: labels[label] ?? '', first: times[0] ?? 0 })));
    return last && { label, last };
  });
  if (!answer.data || answer.stale) return null;
  const { label, last: [before, after] } = answer.data;
  const side = (value: string): Side => ({ service: '', type: '', from: '', until: '', filter: formatMatcher({ name: label, op: '=', value }) });
  const isShown = state.left.filter === side(before).filter && state.right.filter === side(after).filter;
  return (
    <button type="button" className="button small" aria-pressed={isShown} title={`${label} ${before} with ${after}`} onClick={() => update({ filter: withoutLabel(state.filter, label), left: side(before), right: side(after), focus: '' })}>
      <span>
        Last release: {before} → {after}
      </span>
    </button>
  );
}

/** What is compared in time. */
function Ranges() {
  const { state, update, now } = usePage();
  const value = rangesOf(state, now);
  return (
    <select className="input small" aria-label="Ranges" value={value} onChange={(event) => update({ ...withRanges(state, event.target.value, now), focus: '' })}>
      <option value="">{differ(state) ? 'At the same time' : 'Halves of the range'}</option>
      {BEFORE.map((each) => (
        <option key={each.value} value={each.value}>
          {each.text}
        </option>
      ))}
      {value === 'own' && <option value="own">Separate ranges</option>}
    </select>
  );
}

/** `shop · CPU · diff`, `shop · CPU → cart · CPU`. */
export function titleOf(left: Pick<SideQuery, 'service' | 'type'>, right: Pick<SideQuery, 'service' | 'type'>): string {
  const name = ({ service, type }: Pick<SideQuery, 'service' | 'type'>) => `${service} · ${typeLabel(type)}`;
  return left.service === right.service && left.type === right.type ? `${name(left)} · diff` : `${name(left)} → ${name(right)}`;
}

function Twin({ query, name, title, theme }: { query: SideQuery; name: string; title: string; theme: Theme }) {
  const { state } = usePage();
  const graph = useQuery(`the flame graph (${title.toLowerCase()})`, query.type ? `graph|${name}` : null, (signal, progress) =>
    graphOf(query, { maxNodes: state.nodes }, { tenant: state.tenant, signal, progress }),
  );
  const file = fileName(query.service, typeLabel(query.type), title);
  return (
    <div className="twin">
      <h2>{title}</h2>
      <GraphState query={graph}>
        {graph.data &&
          (isEmpty(graph.data.tree) ? (
            <Notice title="No profiles">This side has no profiles in its range.</Notice>
          ) : (
            <Analysis tree={graph.data.tree} unit={graph.data.unit} rate={rateOf(graph.data)} theme={theme} title={`${query.service} · ${title}`} name={file} stale={graph.stale} second={title === 'Comparison'} pprof={() => savePprof(file, query, {}, state.tenant)} />
          ))}
      </GraphState>
    </div>
  );
}

interface PanelProps extends Props {
  which: Which;
  title: string;
  query: SideQuery;
  /** What the other side asks. */
  other: SideQuery;
  whole: Instants;
  /** The largest value of both charts; each says its own. */
  top: number;
  setTop: (which: Which, value: number) => void;
}

const SIDE_POINTS = 120;

function SidePanel({ which, title, query, other, whole, theme, services, types, top, setTop }: PanelProps) {
  const { state, update, now } = usePage();
  const side = state[which];
  const set = (patch: Partial<Side>, how?: 'replace') => update({ [which]: { ...side, ...patch }, focus: '' }, how);
  const type = parseType(query.type);
  // Of a side that lies elsewhere in time, its own range.
  const charted = query.start >= whole.start && query.end <= whole.end ? whole : { start: query.start, end: query.end };
  const answer = useQuery('the time series', query.type ? `side|${state.tenant}|${query.type}|${query.selector}|${charted.start}|${charted.end}` : null, (signal) =>
    chartOf({ ...query, ...charted }, SIDE_POINTS, { groupBy: [], limit: 1 }, now, { tenant: state.tenant, signal }),
  );
  // The mean of the side's own range, which need not be what the chart shows.
  const sum = useQuery('the total', query.type ? `total|${state.tenant}|${query.type}|${query.selector}|${query.start}|${query.end}` : null, (signal) => total(query, isGauge(type), { tenant: state.tenant, signal }));
  const chart = answer.data;
  const unit = chart?.unit ?? seriesValue(type, 0, 1).unit;
  const lines: Line[] = useMemo(() => (chart?.lines ?? []).slice(0, 1).map(({ times, values }) => ({ label: title, times, values })), [chart, title]);
  const highest = lines.reduce((most, line) => Math.max(most, ...line.values), 0);
  useEffect(() => setTop(which, highest), [setTop, which, highest]);
  const color = which === 'left' ? (theme === 'light' ? '#4468b8' : '#82a4f0') : theme === 'light' ? '#a2429a' : '#dd86d5';
  const isWhole = query.start === whole.start && query.end === whole.end;
  const value = side.from && side.until ? { from: side.from, until: side.until } : isWhole ? { from: state.from, until: state.until } : { from: String(query.start), until: String(query.end) };
  const span = charted.end - charted.start || 1;
  const known = useTypes(query.service, types, whole);
  // What the common type is called in a service of another profiler.
  const closest = known && !side.type ? closestType(known, state.type) : '';
  useEffect(() => {
    if (closest && closest !== state.type) set({ type: closest }, 'replace');
  // eslint-disable-next-line react-hooks/exhaustive-deps -- it is new at each render
  }, [closest, state.type]);
  const choices = (known ?? []).filter((id) => parseType(id).unit === parseType(other.type).unit);
  return (
    <section className={`card side ${which}`} aria-label={title}>
      <div className="card-head">
        <h2>
          <i className={`dot ${which}`} />
          {title}
        </h2>
        <span className="muted">{sum.data && !sum.stale && sum.data.sum > 0 ? meanText(query.type, sum.data) : ''}</span>
        <span className="spacer" />
        <TimePicker value={value} now={now} label={`${title} time`} align={which === 'left' ? 'left' : 'right'} apply={(range) => set(range)} />
      </div>
      <div className="side-what">
        <Picker label="Service" className="quiet" placeholder="choose" value={query.service} options={services} choose={(service) => set({ service: service === state.service ? '' : service, type: '', filter: '' })} />
        <Picker label="Type" className="quiet" placeholder="choose" value={query.type} options={choices} text={typeLabel} choose={(id) => set({ type: id === state.type ? '' : id })} />
        <LabelFilter label={`${title} label filter`} value={side.filter} service={query.service} tenant={state.tenant} range={whole} apply={(filter) => set({ filter })} />
      </div>
      {known && !known.includes(query.type) && query.type && (
        <p className="hint" role="status">
          {query.service} has no {typeLabel(query.type)} profiles here. {choices.length ? 'Choose another type of this unit.' : 'It has no other profile types with this unit.'}
        </p>
      )}
      <div className="side-chart" title={describeRange(value, now)}>
        <TimeChart lines={lines} unit={unit} range={charted} step={chart?.grid.step ?? 60} top={top} unfinished={chart?.unfinished} theme={theme} label={`${title} over time`} height={92} color={color} brush={({ start, end }) => set({ from: String(start), until: String(end) })} />
        <div className="side-range">
          <i style={{ left: `${Math.max(0, ((query.start - charted.start) / span) * 100)}%`, right: `${Math.max(0, ((charted.end - query.end) / span) * 100)}%`, background: color }} />
        </div>
      </div>
    </section>
  );
}

/** The types of a service, null until they are known; `common` are those of the page's own. */
function useTypes(service: string, common: readonly string[], range: Instants): readonly string[] | null {
  const { state } = usePage();
  const isOther = service !== '' && service !== state.service;
  const answer = useQuery('profile types', isOther ? `types|${state.tenant}|${range.start}|${range.end}|${service}` : null, (signal) => profileTypes(selector(service, ''), range, { tenant: state.tenant, signal }));
  if (!isOther) return common.length ? common : null;
  return answer.stale ? null : (answer.data ?? null);
}
