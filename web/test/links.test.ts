import { describe, expect, it } from 'vitest';
import moments from '../../crates/values/analysis/testdata/moments.json?raw';
import { findObstacle, ignoredParameters } from '../src/data/link';
import { parseMoment, type AheadOfUtc } from '../src/data/moment';
import { fixedLink, zoomedIn, zoomedOut } from '../src/data/state';
import { describeRange, earlier, fixed, parseTime, PRESETS, resolve, timeText } from '../src/data/time';
import { DEFAULTS, format, parse } from '../src/data/url';

interface Case {
  text: string;
  ms: number | null;
}

const {
  now_ms: NOW,
  local,
  ...inUtc
} = JSON.parse(moments) as { now_ms: number } & Record<
  'offsets' | 'numbers' | 'dates' | 'words' | 'local' | 'invalid',
  Case[]
>;
const HOUR = 3.6e6;
const DAY = 24 * HOUR;

describe('a time means what it means on the command line', () => {
  it.each(Object.values(inUtc).flat())('$text', ({ text, ms }) => expect(parseMoment(text, NOW, () => 0)).toBe(ms));
  // The offset changes from two hours to one hour, as at the end of European summer time.
  const changing: AheadOfUtc = (ms) => (ms < NOW - 10 * HOUR ? 2 * HOUR : HOUR);
  it.each(local)('$text in a local zone', ({ text, ms }) => expect(parseMoment(text, NOW, changing)).toBe(ms));
});

describe('a range', () => {
  it('may be a fraction of a unit', () => {
    const state = parse('?from=now-1.5h');
    expect(resolve(state, NOW)).toEqual({ start: NOW - 1.5 * HOUR, end: NOW });
    expect(describeRange(state, NOW)).toBe('Last 1.5 hours');
  });
  it('keeps a plus that the address turned into a space', () =>
    expect(resolve(parse('?from=2026-11-22T15:00+01:00&until=now+5m'), NOW)).toEqual({
      start: NOW - HOUR,
      end: NOW + 3e5,
    }));
  it('of 7 and of 30 days is offered', () =>
    expect(PRESETS.slice(-2).map(({ from }) => (NOW - parseTime(from, NOW)) / DAY)).toEqual([7, 30]));
  it.each([0, 51, 946_684_800_000, NOW])('reads %d back as milliseconds', (time) =>
    expect(parseTime(timeText(time), NOW)).toBe(time),
  );
  it('that was typed stays relative only if it moves with the clock', () => {
    expect(['2h ago', '-1d', 'NOW'].map((text) => fixed(text, NOW))).toEqual(['2h ago', '-1d', 'NOW']);
    for (const text of ['yesterday', '10:30']) expect(fixed(text, NOW)).toBe(String(parseTime(text, NOW)));
  });
  it.each([
    ['2h ago', 'now'],
    ['now-1.5h', 'now+5m'],
    ['now-2 hours', '-30m'],
    ['2026-11-22T10:00Z', 'now'],
    ['now-1500ms', 'NOW'],
  ])('from %s until %s moves as a whole', (from, until) => {
    const { start, end } = resolve({ from, until }, NOW);
    expect(resolve(earlier({ from, until }, '1w', NOW), NOW)).toEqual({ start: start - 7 * DAY, end: end - 7 * DAY });
    expect(resolve(earlier({ from, until }, '', NOW), NOW)).toEqual({ start: 2 * start - end, end: start });
  });
  it('with a comma comes back after a zoom', () => {
    const state = { ...DEFAULTS, from: 'Sun, 22 Nov 2026 14:00:00 GMT' };
    const zoomed = parse(format({ ...state, ...zoomedIn(state, { from: 'now-2m', until: 'now-1m' }) }));
    expect(zoomedOut(zoomed)).toEqual({ from: state.from, until: 'now', zoomed: '' });
    expect(parse(fixedLink(zoomed, NOW)).zoomed).toBe(`${NOW - HOUR}~${NOW}`);
  });
  it('of a side takes its missing end from the common range', () =>
    expect(parse(fixedLink(parse('?view=compare&left.from=now-3h&until=now-10m'), NOW)).left).toMatchObject({
      from: String(NOW - 3 * HOUR),
      until: String(NOW - 6e5),
    }));
  it('that cannot be read is neither named nor copied as another one', () => {
    const state = parse('?from=now/d');
    expect(describeRange(state, NOW)).toBe('now/d to now');
    expect(parse(fixedLink(state, NOW)).from).toBe('now/d');
  });
});

describe('a link that selects nothing valid', () => {
  it.each([
    ['from=now-5', '“from=now-5” is not a valid time'],
    ['until=tomorrow', '“until=tomorrow” is not a valid time'],
    ['until=999999999999999999', 'is not a valid time'],
    ['from=now&until=now-1h', '“from=now” is not before “until=now-1h”'],
    ['until=now-2h', '“from=now-1h” is not before “until=now-2h”'],
    ['view=compare&left.from=x&left.until=now', '“left.from=x” is not a valid time'],
    ['view=compare&right.until=x', '“right.until=x” is not a valid time'],
    ['view=compare&right.from=now-1m&right.until=now-2m', 'is not before'],
    ['service=a&filter=pod', '“filter=pod”, an operator is missing'],
    ['view=compare&left.filter=pod%3D', '“left.filter=pod=”, a value is missing'],
  ])('%s says why, and can be repaired', (query, words) => {
    const state = parse(query);
    const obstacle = findObstacle(state, NOW);
    expect(obstacle?.text).toContain(words);
    expect(findObstacle({ ...state, ...obstacle?.repair.patch }, NOW)).toBeNull();
  });
  it.each([
    '',
    'from=&until=',
    'from=yesterday&until=today',
    'view=files&from=x',
    'left.from=x',
    'view=compare&left.from=2h ago',
  ])('%j is no such link', (query) => expect(findObstacle(parse(query), NOW)).toBeNull());
});

describe('ignored parameters', () => {
  it.each([
    ['nodes=7', '“nodes=7” must be one of 2048, 8192, 16384, 65536, 200000.'],
    ['sure=80', '“sure=80” must be one of 90, 95, 99, 99.9.'],
    ['by=own', '“by=own” must be one of self, total.'],
    ['heavy=yes', '“heavy=yes” must be one of 1, 0, true, false.'],
    ['to=now', '“to=now” is not a parameter; the end of the range is called “until”.'],
    ['constructor=1', '“constructor=1” is not a parameter.'],
    ['left=a', '“left=a” is not a parameter.'],
    ['from=now-2h&from=now-3h', '“from=now-3h” repeats a parameter; the first value is used.'],
    ['span=a&trace=b', '“trace=b” cannot be combined with “span”.'],
    ...['part=2-1', 'frames=main', 'group=stack:[', 'cell=x', 'thread=main', 'focus=main', 'zoomed=now'].map(
      (query) => [query, `“${query}” cannot be read.`],
    ),
  ])('%s is named', (query, sentence) => expect(ignoredParameters(query)).toEqual([sentence]));
  it('are not in a link that the page wrote, nor in an old one', () => {
    const state = {
      ...DEFAULTS,
      sure: 99.9,
      heavy: true,
      part: '0.25-0.5',
      stacks: 'own ignore=f',
      group: 'stack:["a"]',
      focus: '3.1z',
      cell: '17.2',
      zoomed: 'now-1h~now',
      left: { ...DEFAULTS.left, filter: 'a="1"' },
    };
    expect(ignoredParameters(format(state))).toEqual([]);
    expect(ignoredParameters('view=heatmap&heat=spans&nodes=')).toEqual([]);
  });
  it('do not include true and false', () =>
    expect(parse('heavy=true&collapse=false')).toMatchObject({ heavy: true, collapse: false }));
});
