import { afterEach, describe, expect, it, vi } from 'vitest';
import { findObstacle, findUnreadRange, ignoredParameters, withReadRange } from '../src/data/link';
import { fixedLink, zoomedIn, zoomedOut } from '../src/data/state';
import { describeRange, distanceText, earlier, parseTime, PRESETS, resolve, timeText } from '../src/data/time';
import { DEFAULTS, format, parse } from '../src/data/url';

const NOW = Date.parse('2026-11-22T15:00Z');
const HOUR = 3.6e6;
const DAY = 24 * HOUR;

afterEach(() => {
  vi.unstubAllEnvs();
});

describe('a time that the web UI has not written', () => {
  it.each([
    ['from=yesterday', null, 'yesterday', 'now'],
    ['from=now-1h1w&until=now-1w', null, 'now-1h1w', 'now-1w'],
    ['from=2026-11-22T15:00+01:00&until=now+5m', null, '2026-11-22T15:00 01:00', 'now 5m'],
    ['view=compare&right.from=2h ago', 'right', '2h ago', 'now'],
  ])('is sent to the server: %s', (query, which, from, until) =>
    expect(findUnreadRange(parse(query))).toEqual({ which, range: { from, until } }),
  );
  it.each(['', `from=now-90m&until=${NOW}`, 'view=files&from=x', 'left.from=x'])('is not in %j', (query) =>
    expect(findUnreadRange(parse(query))).toBeNull(),
  );
  it('is replaced, and nothing else', () => {
    const range = { from: 'now-2h', until: 'now' };
    const state = parse('?view=compare&from=2h&left.from=2h&zoomed=now-1d~now');
    expect(withReadRange(state, { which: null, range })).toEqual({ ...range, zoomed: 'now-1d~now', home: '' });
    expect(withReadRange(state, { which: 'left', range })).toEqual({ left: { ...DEFAULTS.left, from: 'now-2h' } });
  });
  it('is refused in the words of the server', () =>
    expect(findObstacle(parse('?view=compare&left.from=x'), NOW, 'from "x" is not a time')?.text).toBe(
      'left.from "x" is not a time',
    ));
});

describe('a range', () => {
  it('may be a fraction of a unit', () => {
    const state = parse('?from=now-1.5h');
    expect(resolve(state, NOW)).toEqual({ start: NOW - 1.5 * HOUR, end: NOW });
    expect(describeRange(state, NOW)).toBe('Last 1.5 hours');
  });
  it('of 7 and of 30 days is offered', () =>
    expect(PRESETS.slice(-2).map(({ from }) => (NOW - parseTime(from, NOW)) / DAY)).toEqual([7, 30]));
  it.each([0, 51, 946_684_800_000, NOW])('reads %d back as milliseconds', (time) =>
    expect(parseTime(timeText(time), NOW)).toBe(time),
  );
  it.each([0, -1, 3e5, -1.5 * HOUR, -7 * DAY])('reads the distance %d back', (distance) =>
    expect(parseTime(distanceText(distance), NOW)).toBe(NOW + distance),
  );
  it.each([
    ['now-2h', 'now'],
    ['now-1.5h', 'now+5m'],
    ['now-2h', 'now-30m'],
    [String(NOW - 5 * HOUR), 'now'],
    ['now-1500ms', 'now'],
  ])('from %s until %s moves as a whole', (from, until) => {
    const { start, end } = resolve({ from, until }, NOW);
    expect(resolve(earlier({ from, until }, 7, NOW), NOW)).toEqual({ start: start - 7 * DAY, end: end - 7 * DAY });
    expect(resolve(earlier({ from, until }, 0, NOW), NOW)).toEqual({ start: 2 * start - end, end: start });
  });
  it('has the same time of day a week before, across a daylight saving change', () => {
    vi.stubEnv('TZ', 'Europe/Berlin');
    const now = Date.parse('2026-10-26T10:00+01:00');
    for (const range of [
      { from: 'now-1h', until: 'now' },
      { from: timeText(now - HOUR), until: timeText(now) },
    ]) {
      expect(resolve(earlier(range, 7, now), now)).toEqual({
        start: Date.parse('2026-10-19T09:00+02:00'),
        end: Date.parse('2026-10-19T10:00+02:00'),
      });
    }
  });
  it('with a comma comes back after a zoom', () => {
    const state = { ...DEFAULTS, from: 'Sun, 22 Nov 2026 14:00:00 GMT' };
    const zoomed = parse(format({ ...state, ...zoomedIn(state, { from: 'now-2m', until: 'now-1m' }) }));
    expect(zoomedOut(zoomed)).toEqual({ from: state.from, until: 'now', zoomed: '' });
    expect(parse(fixedLink(zoomed, NOW)).zoomed).toBe(zoomed.zoomed);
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
    'from=now-2d&until=now-1d',
    'view=files&from=x',
    'left.from=x',
    'view=compare&left.from=now-2h',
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
