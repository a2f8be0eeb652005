// Keeps the state of the page in its address. A change adds an entry to the browser's history, unless it is a small one
// such as typing.

import { createContext, useCallback, useContext, useEffect, useState } from 'react';
import { findToken } from './auth';
import type { Kind } from './kinds';
import { fixedRange, rangeProblem, resolve, type Range } from './time';
import { closestType } from './types';
import { format, isBlank, parse, sideRangeOf, type Side, type State } from './url';

export type Update = (patch: Partial<State>, how?: 'push' | 'replace') => void;

export interface Page {
  state: State;
  update: Update;
  /** The time that `now` stands for. It advances when the page is refreshed. */
  now: number;
  /**
   * The kinds of measurement of the chosen service, or of all services in the views that list them. Null until they are
   * known.
   */
  kinds: readonly Kind[] | null;
  refresh: () => void;
  notify: (message: string) => void;
}

/**
 * Returns the fields that must be reset because of a change. For example, a new range forgets the earlier zooms, and a
 * new function forgets the focused blocks among its callers and callees.
 */
export function impliedBy(patch: Partial<State>, before: State): Partial<State> {
  // The page replaces the name of a kind, or another profiler's id, with the stored id. That is no change of type.
  const otherType = patch.type !== undefined && before.type.includes(':') && !closestType([patch.type], before.type);
  const emptiesSides =
    ('left' in patch || 'right' in patch) && isBlank(patch.left ?? before.left) && isBlank(patch.right ?? before.right);
  return {
    ...('from' in patch || 'until' in patch ? { zoomed: '', home: '' } : homeRange(patch, before)),
    ...('focus' in patch ? { part: '' } : {}),
    ...('func' in patch ? { above: '', below: '' } : {}),
    ...('file' in patch || 'against' in patch ? { thread: '' } : {}),
    ...('profile' in patch ? { about: '' } : {}),
    ...('view' in patch || 'type' in patch || 'filter' in patch ? { cell: '' } : {}),
    ...(before.finding && ('view' in patch || 'service' in patch) ? { finding: '' } : {}),
    ...(before.alert && leavesPlace(patch, before) ? { alert: '', since: '' } : {}),
    ...(before.sides === 'profiled' && ('left' in patch || 'right' in patch) ? { sides: 'release' as const } : {}),
    ...(emptiesSides ? { sides: 'halves' as const } : {}),
    ...(otherType ? { left: { ...before.left, type: '' }, right: { ...before.right, type: '' } } : {}),
  };
}

const leavesPlace = (patch: Partial<State>, before: State): boolean =>
  (['view', 'service', 'tenant'] as const).some((field) => field in patch && patch[field] !== before[field]);

/** Returns the state after a change. */
export function patched(before: State, patch: Partial<State>): State {
  return { ...before, ...impliedBy(patch, before), ...patch };
}

/**
 * Returns to the user's own range when a list of findings or leads is opened. The search for an id stays in the range
 * where it was seen.
 */
function homeRange({ view, find }: Partial<State>, { home }: State): Partial<State> {
  const isLeaving = (view === 'services' || view === 'overview') && !find;
  const [range] = isLeaving ? parseZooms(home) : [];
  return range ? { ...range, zoomed: '', home: '' } : {};
}

/** Makes the target of a link remember the user's range, if the link leads to another one. */
export function withHome(target: State, { from, until, home }: State): State {
  const isSameRange = target.from === from && target.until === until;
  return { ...target, home: home || (isSameRange ? '' : formatZooms([{ from, until }])) };
}

/** How many earlier ranges are remembered for zooming out. */
const ZOOMS = 8;

/** Commas separate the ranges in `zoomed`, so a comma within a time is escaped. */
const formatZooms = (ranges: Range[]): string =>
  ranges.map(({ from, until }) => `${from}~${until}`.replaceAll(',', '%2C')).join(',');

function parseZooms(zoomed: string): Range[] {
  const ends = zoomed.split(',').map((range) => range.replaceAll('%2C', ',').split('~'));
  return ends.flatMap(([from, until]) => (from && until ? [{ from, until }] : []));
}

/** Zooms in on a part of the range, and remembers the range for zooming out. */
export function zoomedIn({ from, until, zoomed }: State, part: Range): Partial<State> {
  return { ...part, zoomed: formatZooms([...parseZooms(zoomed), { from, until }].slice(-ZOOMS)) };
}

/** The range before the last zoom; null if there is none. */
export function zoomedOut({ zoomed }: State): Partial<State> | null {
  const ranges = parseZooms(zoomed);
  const last = ranges.pop();
  return last ? { ...last, zoomed: formatZooms(ranges) } : null;
}

/** Reads the state from the address. A token in place of the tenant, as old links can have it, is removed from both. */
function readAddress(): State {
  const state = parse(location.search);
  if (!findToken(state.tenant)) return state;
  const cleaned = { ...state, tenant: '' };
  history.replaceState(null, '', `${location.pathname}${format(cleaned)}`);
  return cleaned;
}

export function useUrlState(): [State, Update] {
  const [state, setState] = useState(readAddress);
  useEffect(() => {
    const back = () => setState(readAddress());
    addEventListener('popstate', back);
    return () => removeEventListener('popstate', back);
  }, []);
  const update = useCallback<Update>((patch, how = 'push') => {
    setState(() => {
      // The state is read from the address, so that two changes within one event both apply.
      const next = patched(parse(location.search), patch);
      const link = `${location.pathname}${format(next)}`;
      if (link !== location.pathname + location.search)
        history[how === 'push' ? 'pushState' : 'replaceState'](null, '', link);
      return next;
    });
  }, []);
  return [state, update];
}

/** Returns the query string of a link to share. Its times are absolute, so that others see the same profiles later. */
export function fixedLink(state: State, now: number): string {
  const moments = ({ from, until }: Range): Range =>
    rangeProblem(from, until, now) ? { from, until } : fixedRange(resolve({ from, until }, now));
  const side = (of: Side): Side => {
    const range = sideRangeOf(of, state);
    return range ? { ...of, ...moments(range) } : of;
  };
  return format({
    ...state,
    ...moments(state),
    zoomed: formatZooms(parseZooms(state.zoomed).map(moments)),
    home: '',
    left: side(state.left),
    right: side(state.right),
  });
}

export const PageContext = createContext<Page | null>(null);

export function usePage(): Page {
  const page = useContext(PageContext);
  if (!page) throw new Error('no page around this component');
  return page;
}
