// The two sides of a comparison: which profiles each one selects, and the ways to change that.

import type { Query } from './api';
import { serviceLabel } from './selector';
import { earlier, fixedRange, resolve, type Instants, type Range } from './time';
import { typeLabel } from './types';
import { sideRangeOf, type Side, type State } from './url';

export type Which = 'left' | 'right';

/** What a side asks, with its service. */
export interface SideQuery extends Query {
  service: string;
}

/** Whether the sides differ by more than time. */
export const differ = ({ left, right }: Pick<State, Which>): boolean => [left, right].some((side) => side.filter || side.service || side.type);

/** The range of a side: what it does not say itself is the first half, or the second, of the whole one; all of it if the sides differ otherwise. */
export function sideRange(state: Pick<State, Which>, which: Which, whole: Instants, now: number): Instants {
  const own = sideRangeOf(state[which], fixedRange(whole));
  if (own) return resolve(own, now);
  if (differ(state)) return whole;
  const middle = Math.floor((whole.start + whole.end) / 2);
  return which === 'left' ? { start: whole.start, end: middle } : { start: middle + 1, end: whole.end };
}

/** The sides the other way round. Where they are the halves of the range, each keeps its half by name. */
export function swapped(state: Pick<State, Which>, whole: Instants, now: number): Pick<State, Which> {
  const { left, right } = state;
  if (differ(state)) return { left: right, right: left };
  const fixed = (which: Which): Side => (state[which].from || state[which].until ? state[which] : { ...state[which], ...fixedRange(sideRange(state, which, whole, now)) });
  return { left: fixed('right'), right: fixed('left') };
}

/** What the whole range may be compared with. */
export const BEFORE = [
  { value: 'before', text: 'With the time before', by: '' },
  { value: 'day', text: 'With a day before', by: '1d' },
  { value: 'week', text: 'With a week before', by: '1w' },
];

/** Which of these the ranges of the sides are: '' if they have none of their own, `own` for others. */
export function rangesOf({ left, right, ...whole }: Pick<State, Which | 'from' | 'until'>, now: number): string {
  if (!sideRangeOf(left, whole) && !sideRangeOf(right, whole)) return '';
  const is = (side: Range, wanted: Range) => side.from === wanted.from && side.until === wanted.until;
  return (is(right, whole) && BEFORE.find(({ by }) => is(left, earlier(whole, by, now)))?.value) || 'own';
}

/** The sides with such ranges. */
export function withRanges({ left, right, from, until }: Pick<State, Which | 'from' | 'until'>, value: string, now: number): Pick<State, Which> {
  const before = BEFORE.find((each) => each.value === value);
  if (!before) return { left: { ...left, from: '', until: '' }, right: { ...right, from: '', until: '' } };
  return { left: { ...left, ...earlier({ from, until }, before.by, now) }, right: { ...right, from, until } };
}

/** `shop · CPU · diff`, `shop · CPU → cart · CPU`. */
export function titleOf(left: Pick<SideQuery, 'service' | 'type'>, right: Pick<SideQuery, 'service' | 'type'>): string {
  const name = ({ service, type }: Pick<SideQuery, 'service' | 'type'>) => `${serviceLabel(service)} · ${typeLabel(type)}`;
  return left.service === right.service && left.type === right.type ? `${name(left)} · diff` : `${name(left)} → ${name(right)}`;
}
