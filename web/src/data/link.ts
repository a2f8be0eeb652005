// Finds the parts of a link that the web UI cannot use, so that no parameter is replaced silently.

import { parseSpan } from '../flame/zoom';
import { parseMatchers } from './selector';
import { termsOfOldLink } from './stacks';
import { parseTime, type Range } from './time';
import { acceptedValues, isAccepted, isParameter, sideRangeOf, type State } from './url';

/** Why the page cannot show what its address selects, and the change that repairs it. */
export interface Obstacle {
  title: string;
  text: string;
  repair: { text: string; patch: Partial<State> };
}

/** How many characters of a name or value a message quotes. */
const QUOTED_MAX = 80;
const TIME_FORMS =
  'Write it as on the command line: 2h ago, yesterday 14:00, now-1.5h, 2026-11-22T15:00:00Z or Unix seconds.';

const clip = (text: string): string => (text.length > QUOTED_MAX ? `${text.slice(0, QUOTED_MAX)}…` : text);
const quote = (name: string, value: string): string => `“${clip(name)}=${clip(value)}”`;

/**
 * The first time or label filter that cannot be read. No view is shown then, because any substitute would show other
 * profiles.
 */
export function findObstacle(state: State, now: number): Obstacle | null {
  if (state.view === 'files' || state.view === 'cardinality' || state.view === 'usage' || state.view === 'finding')
    return null;
  const whole = checkRange('', state, now, { text: 'Last hour', patch: { from: 'now-1h', until: 'now' } });
  const usesFilter = state.service !== '' && state.view !== 'services' && state.view !== 'functions';
  const common = whole ?? (usesFilter ? checkFilter('filter', state.filter, { filter: '' }) : null);
  if (common || state.view !== 'compare') return common;
  for (const which of ['left', 'right'] as const) {
    const side = state[which];
    const range = sideRangeOf(side, state);
    const repair = { text: 'Use the common range', patch: { [which]: { ...side, from: '', until: '' } } };
    const found =
      (range && checkRange(`${which}.`, range, now, repair)) ??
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
      title: 'A time in this link cannot be read',
      text: `${Number.isNaN(start) ? first : last} is not a valid time. ${TIME_FORMS}`,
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
