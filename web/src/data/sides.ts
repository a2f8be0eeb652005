// The two sides of a comparison: which profiles each one selects, and the ways to change that.

import type { Call, Query } from './api';
import { readings } from './readings';
import { lastReleases, versionsOf } from './releases';
import { formatMatcher, serviceLabel } from './selector';
import { describeRange, earlier, fixedRange, parseTime, resolve, type Instants, type Range } from './time';
import { typeLabel } from './types';
import { DEFAULTS, sideRangeOf, type Side, type State } from './url';

export type Which = 'left' | 'right';

/** The query of one side, with the name of its service. */
export interface SideQuery extends Query {
  service: string;
}

/** Whether the sides differ by more than time. */
export const differ = ({ left, right }: Pick<State, Which>): boolean =>
  [left, right].some((side) => side.filter || side.service || side.type);

/**
 * Returns the range of a side. By default, the baseline has the first half of the page's range and the comparison has
 * the second. If the sides differ in more than time, both have all of it.
 */
export function sideRange(state: Pick<State, Which>, which: Which, whole: Instants, now: number): Instants {
  const own = sideRangeOf(state[which], fixedRange(whole));
  if (own) return resolve(own, now);
  if (differ(state)) return whole;
  const middle = Math.floor((whole.start + whole.end) / 2);
  return which === 'left' ? { start: whole.start, end: middle } : { start: middle + 1, end: whole.end };
}

type FirstSides = Pick<State, Which | 'sides'>;

/** The halves of a range are worth comparing if profiles span this much of it. */
const SPANNED_MIN = 0.75;

/**
 * The sides that a comparison opens on: those of the last release in the range, or else the halves of the time that has
 * profiles. Null means the halves of the range.
 */
export async function firstSides(query: Query, isOneService: boolean, call: Call): Promise<FirstSides | null> {
  const all = { ...query, stacks: '' };
  const [versions, { total }] = await Promise.all([
    isOneService ? versionsOf(all, call) : null,
    readings(all, {}, call),
  ]);
  const last = versions?.releases.length ? lastReleases(versions.found) : null;
  const sides = (left: Partial<Side>, right: Partial<Side>) => ({
    left: { ...DEFAULTS.left, ...left },
    right: { ...DEFAULTS.right, ...right },
  });
  if (versions && last) {
    const [before, after] = last.map((value) => ({ filter: formatMatcher({ name: versions.label, op: '=', value }) }));
    return { ...sides(before, after), sides: 'release' };
  }
  const { first_ms: first, last_ms: end } = total;
  if (!(end > first) || end - first >= SPANNED_MIN * (query.end - query.start)) return null;
  const middle = Math.floor((first + end) / 2);
  const halves = sides(fixedRange({ start: first - 1, end: middle }), fixedRange({ start: middle + 1, end: end + 1 }));
  return { ...halves, sides: 'profiled' };
}

/** Says how a side differs from the common selection, such as `version="1.4.0"` or `cart, 10:00 – 10:30`. */
export function describeSide(state: State, which: Which, query: SideQuery, now: number): string {
  const side = state[which];
  const hasOwnTime = sideRangeOf(side, state) !== null || !differ(state);
  return (
    [side.service, side.type && typeLabel(side.type), side.filter, hasOwnTime && describeRange(fixedRange(query), now)]
      .filter(Boolean)
      .join(', ') || 'all of the selection'
  );
}

/**
 * Swaps the sides. If they are the halves of the range, their times are written out, so that the halves are swapped
 * too.
 */
export function swapped(state: Pick<State, Which>, whole: Instants, now: number): Pick<State, Which> {
  const { left, right } = state;
  if (differ(state)) return { left: right, right: left };
  const fixed = (which: Which): Side =>
    state[which].from || state[which].until
      ? state[which]
      : { ...state[which], ...fixedRange(sideRange(state, which, whole, now)) };
  return { left: fixed('right'), right: fixed('left') };
}

/** The earlier ranges with which the page's range can be compared. */
export const BEFORE = [
  { value: 'before', text: 'With the time before', days: 0 },
  { value: 'day', text: 'With a day before', days: 1 },
  { value: 'week', text: 'With a week before', days: 7 },
];

/**
 * Returns the entry of `BEFORE` that matches the ranges of the sides. It is '' if they have no ranges of their own, and
 * `own` for any other ranges.
 */
export function rangesOf({ left, right, ...whole }: Pick<State, Which | 'from' | 'until'>, now: number): string {
  if (!sideRangeOf(left, whole) && !sideRangeOf(right, whole)) return '';
  const isSame = (text: string, wanted: string) => parseTime(text, now) === parseTime(wanted, now);
  const is = (side: Range, wanted: Range) => isSame(side.from, wanted.from) && isSame(side.until, wanted.until);
  return (is(right, whole) && BEFORE.find(({ days }) => is(left, earlier(whole, days, now)))?.value) || 'own';
}

/** Sets the ranges of the sides to a choice that `rangesOf` returns. */
export function withRanges(
  { left, right, from, until }: Pick<State, Which | 'from' | 'until'>,
  value: string,
  now: number,
): Pick<State, Which> {
  const before = BEFORE.find((each) => each.value === value);
  if (!before) return { left: { ...left, from: '', until: '' }, right: { ...right, from: '', until: '' } };
  return { left: { ...left, ...earlier({ from, until }, before.days, now) }, right: { ...right, from, until } };
}

/** Returns the change to another range of the page. Sides that are an entry of `BEFORE` move with it. */
export function withPageRange(state: State, range: Range, now: number): Partial<State> {
  const choice = state.view === 'compare' ? rangesOf(state, now) : '';
  const follows = BEFORE.some(({ value }) => value === choice);
  return { ...range, ...(follows ? withRanges({ ...state, ...range }, choice, now) : {}) };
}

/** Returns the title of a comparison, such as `shop · CPU · diff` or `shop · CPU → cart · CPU`. */
export function titleOf(left: Pick<SideQuery, 'service' | 'type'>, right: Pick<SideQuery, 'service' | 'type'>): string {
  const name = ({ service, type }: Pick<SideQuery, 'service' | 'type'>) =>
    `${serviceLabel(service)} · ${typeLabel(type)}`;
  return left.service === right.service && left.type === right.type
    ? `${name(left)} · diff`
    : `${name(left)} → ${name(right)}`;
}
