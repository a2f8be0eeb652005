// The client of overviews, traces and the reasons for empty results, and the address of what they point to.

import { get, type Call } from './api';
import { ALL, formatMatcher, parseMatchers } from './selector';
import { fixedRange, timeText, type Instants } from './time';
import { DEFAULTS, type State } from './url';
import type { Destination, EmptyReason, Lead, MarkList, Overview, TraceReport } from './wire';

export type {
  Destination,
  KindCost,
  KindOverview,
  LabelCosts,
  Lead,
  Mark,
  MissingKind,
  Overview,
  PlacedFunction,
  TracePart,
} from './wire';

/** These leads explain a higher cost, and blame nothing. */
export const isHarmless = ({ kind }: Pick<Lead, 'kind'>): boolean => ['work', 'warm_up'].includes(kind);

const within = ({ start, end }: Instants) => ({ from: timeText(start), until: timeText(end) });

export const overviewOf = (selector: string, range: Instants, call: Call): Promise<Overview> =>
  get('api/v1/overview', { query: selector, ...within(range) }, call);

export const marksOf = (range: Instants, call: Call): Promise<MarkList> =>
  get('api/v1/overview/marks', within(range), call);

export const traceOf = (id: string, range: Instants, call: Call): Promise<TraceReport> =>
  get('api/v1/traces', { id, ...within(range) }, call);

export const whyEmpty = (query: string, range: Instants, call: Call): Promise<EmptyReason> =>
  get('api/v1/readings/why-empty', { query, ...within(range) }, call);

/** Moves matchers on span and trace ids out of a label filter, because the address has its own fields for them. */
export function withoutIds(labels: string): Pick<State, 'filter' | 'span' | 'trace'> {
  const parsed = parseMatchers(labels);
  const matchers = 'matchers' in parsed ? parsed.matchers : [];
  const [span, trace] = ['span_id', 'trace_id'].map((label) =>
    matchers.find(({ name, op, value }) => name === label && op === '=' && /^([0-9a-f]{16}){1,2}$/i.test(value)),
  );
  const id = span ?? trace;
  if (!id) return { filter: labels, span: '', trace: '' };
  return {
    filter: matchers
      .filter((each) => each !== id)
      .map(formatMatcher)
      .join(', '),
    span: span?.value ?? '',
    trace: span ? '' : id.value,
  };
}

/**
 * The address of a destination. If it has the `range` of the present address, a range such as "last hour" stays as it
 * is.
 */
export function destinationState(to: Destination, { tenant, among, from, until }: State, range: Instants): State {
  const times =
    to.from_ms === range.start && to.until_ms === range.end
      ? { from, until }
      : fixedRange({ start: to.from_ms, end: to.until_ms });
  const common = {
    ...DEFAULTS,
    tenant,
    among,
    ...times,
    service: to.service || ALL,
    type: to.kind,
    stacks: to.stacks,
    func: to.function,
  };
  const { baseline_from_ms: start, baseline_until_ms: end } = to;
  if (typeof start === 'number' && typeof end === 'number') {
    return {
      ...common,
      ...fixedRange({ start, end: to.until_ms }),
      view: 'compare',
      sort: 'change',
      filter: to.labels,
      left: { ...DEFAULTS.left, ...fixedRange({ start, end }) },
      right: { ...DEFAULTS.right, ...fixedRange({ start: to.from_ms, end: to.until_ms }) },
    };
  }
  if (!to.baseline) return { ...common, ...withoutIds(to.labels) };
  return {
    ...common,
    view: 'compare',
    sort: 'change',
    left: { ...DEFAULTS.left, filter: to.baseline },
    right: { ...DEFAULTS.right, filter: to.labels },
  };
}
