// Finds the parts of a link that the web UI cannot use, so that no parameter is replaced silently.

import { parseSpan } from '../flame/zoom';
import { parseMatchers } from './selector';
import { termsOfOldLink } from './stacks';
import { isLinkTime, parseTime, type Range } from './time';
import { acceptedValues, isAccepted, isParameter, sideRangeOf, type State } from './url';

/** Why the page cannot show what its address selects, and the change that repairs it. */
export interface Obstacle {
  title: string;
  text: string;
  repair: { text: string; patch: Partial<State> };
}

/** How many characters of a name or value a message quotes. */
const QUOTED_MAX = 80;
const UNREADABLE_TIME = 'A time in this link cannot be read';

const clip = (text: string): string => (text.length > QUOTED_MAX ? `${text.slice(0, QUOTED_MAX)}…` : text);
const quote = (name: string, value: string): string => `“${clip(name)}=${clip(value)}”`;

/** A range of the address, and the side of a comparison to which it belongs. */
export interface LinkRange {
  which: 'left' | 'right' | null;
  range: Range;
}

const usesRange = ({ view }: State): boolean =>
  !['files', 'cardinality', 'usage', 'receivers', 'finding'].includes(view);

/** The first range that the view uses, and that the server must read first. */
export function findUnreadRange(state: State): LinkRange | null {
  if (!usesRange(state)) return null;
  const isUnread = ({ from, until }: Range) => !isLinkTime(from) || !isLinkTime(until);
  if (isUnread(state)) return { which: null, range: { from: state.from, until: state.until } };
  if (state.view !== 'compare') return null;
  for (const which of ['left', 'right'] as const) {
    const range = sideRangeOf(state[which], state);
    if (range && isUnread(range)) return { which, range };
  }
  return null;
}

/** The change that puts a range into the address after the server has read it. All else stays as it is. */
export function withReadRange(state: State, { which, range }: LinkRange): Partial<State> {
  if (!which) return { ...range, zoomed: state.zoomed, home: state.home };
  const side = state[which];
  // An end that the side lacks goes on following the common range.
  return { [which]: { ...side, from: side.from && range.from, until: side.until && range.until } };
}

/**
 * The first time or label filter that cannot be read. No view is shown then, because any substitute would show other
 * profiles. `refusal` is what the server has said about the range of `findUnreadRange`.
 */
export function findObstacle(state: State, now: number, refusal: string | null = null): Obstacle | null {
  if (!usesRange(state)) return null;
  const unread = findUnreadRange(state);
  const check = (which: LinkRange['which'], range: Range, repair: Obstacle['repair']): Obstacle | null => {
    const prefix = which ? `${which}.` : '';
    if (!refusal || unread?.which !== which) return checkRange(prefix, range, now, repair);
    // The server begins its message with the name of the parameter, which has a prefix in the link.
    return { title: UNREADABLE_TIME, text: refusal.replace(/^(?=from |until )/, prefix), repair };
  };
  const whole = check(null, state, { text: 'Last hour', patch: { from: 'now-1h', until: 'now' } });
  const usesFilter = state.service !== '' && state.view !== 'services' && state.view !== 'functions';
  const common = whole ?? (usesFilter ? checkFilter('filter', state.filter, { filter: '' }) : null);
  if (common || state.view !== 'compare') return common;
  for (const which of ['left', 'right'] as const) {
    const side = state[which];
    const range = sideRangeOf(side, state);
    const repair = { text: 'Use the common range', patch: { [which]: { ...side, from: '', until: '' } } };
    const found =
      (range && check(which, range, repair)) ??
      checkFilter(`${which}.filter`, side.filter, { [which]: { ...side, filter: '' } });
    if (found) return found;
  }
  return null;
}

function checkRange(prefix: string, { from, until }: Range, now: number, repair: Obstacle['repair']): Obstacle | null {
  const [start, end] = [parseTime(from, now), parseTime(until, now)];
  const [first, last] = [quote(`${prefix}from`, from), quote(`${prefix}until`, until)];
  if (Number.isNaN(start) || Number.isNaN(end))
    return {
      title: UNREADABLE_TIME,
      text: `${Number.isNaN(start) ? first : last} is not a valid time.`,
      repair,
    };
  return Math.max(0, start) < end
    ? null
    : {
        title: 'The range in this link is empty',
        text: `${first} is not before ${last}. Choose another range.`,
        repair,
      };
}

function checkFilter(name: string, filter: string, patch: Partial<State>): Obstacle | null {
  const parsed = parseMatchers(filter);
  if (!('error' in parsed)) return null;
  return {
    title: 'A label filter in this link cannot be read',
    text: `In ${quote(name, filter)}, ${clip(parsed.error)}.`,
    repair: { text: 'Remove the filter', patch },
  };
}

const isBlockKey = (text: string): boolean => /^[0-9a-z]+\.[0-9a-z]+$/.test(text);

function isCallSite(text: string): boolean {
  try {
    return Array.isArray(JSON.parse(text));
  } catch {
    return false;
  }
}

/** Checks of the parameters that have a syntax of their own. */
const SYNTAX: Partial<Record<string, (text: string) => boolean>> = {
  focus: isBlockKey,
  above: isBlockKey,
  below: isBlockKey,
  part: (text) => parseSpan(text, { from: 0, to: 1 }) !== null,
  frames: (text) => termsOfOldLink(text).length === text.split('\n').length,
  group: (text) => !text.startsWith('stack:') || isCallSite(text.slice('stack:'.length)),
  cell: (text) => /^\d+\.\d+$/.test(text),
  thread: (text) => /^\d+$/.test(text),
  zoomed: (text) => text.split(',').every((range) => /^[^~]+~[^~]+$/.test(range)),
};

/** One sentence for each parameter of a link that the page ignores. */
export function ignoredParameters(query: string): string[] {
  const parameters = new URLSearchParams(query);
  const reasonToIgnore = (name: string, value: string): string | null => {
    if (!isParameter(name))
      return name === 'to' ? 'is not a parameter; the end of the range is called “until”' : 'is not a parameter';
    if (value !== parameters.get(name)) return 'repeats a parameter; the first value is used';
    if (!value) return null;
    if (!isAccepted(name, value)) return `must be one of ${acceptedValues(name)?.join(', ')}`;
    if (name === 'trace' && parameters.get('span')) return 'cannot be combined with “span”';
    return SYNTAX[name]?.(value) === false ? 'cannot be read' : null;
  };
  return [...parameters].flatMap(([name, value]) => {
    const reason = reasonToIgnore(name, value);
    return reason ? [`${quote(name, value)} ${reason}.`] : [];
  });
}
