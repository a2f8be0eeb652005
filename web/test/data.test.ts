import { describe, expect, it } from 'vitest';
import { withTime } from '../src/data/proto';
import {
  chosenValues,
  parseMatchers,
  selector,
  wantedAt,
  withMatcher,
  withoutLabel,
  withValues,
} from '../src/data/selector';
import { describeRange, earlier, parseTime, rangeProblem, resolve, step, zoomRange } from '../src/data/time';
import { closestType, preferredType, typeLabel } from '../src/data/types';
import { columnFormat, formatChance, formatChange, formatShare, formatValue, readingColumn } from '../src/data/units';
import { DEFAULTS, format, parse } from '../src/data/url';

const NOW = 1_800_000_000_000;

describe('units', () => {
  it.each([
    [1_240_000_000, 'nanoseconds', '1.24 s'],
    [90e9, 'nanoseconds', '1.50 min'],
    [1_500, 'nanoseconds', '1.50 µs'],
    [7.2e12, 'nanoseconds', '2.00 h'],
    [39_700_000, 'microseconds', '39.7 s'],
    [4, 'ms', '4.00 ms'],
    [12, 'samples', '12'],
    [7, 'sheep', '7.00 sheep'],
    [3_250_000, 'bytes', '3.10 MiB'],
    [12_400, 'count', '12400'],
    [0, 'bytes', '0 B'],
    [0.25, 'cores', '0.250 cores'],
    [0.0284, 'cores', '0.0284 cores'],
  ])('%d %s is %s', (value, unit, wanted) => expect(formatValue(value, unit)).toBe(wanted));
  it.each([
    ['cores', [0.00119, 0.000953, 0], ['0.00119 cores', '<0.001 cores', '0 cores']],
    ['cores', [0.000953, 0.00002], ['0.000953 cores', '0.0000200 cores']],
    ['seconds/s', [2, 0.0005], ['2.00 threads waiting', '<0.001 threads waiting']],
    ['bytes', [60 * 2 ** 20, 512 * 1024, 12, 0], ['60.0 MiB', '0.500 MiB', '<0.001 MiB', '0 MiB']],
    ['bytes/s', [2048, 512], ['2.00 KiB/s', '0.500 KiB/s']],
    ['nanoseconds', [540e9, 30e9, 2e7], ['540 s', '30.0 s', '0.0200 s']],
    ['nanoseconds', [10_800e9, 1800e9], ['3.00 h', '0.500 h']],
    ['count', [9000, 22], ['9000', '22']],
    ['count', [2e6, 9000], ['2.00M', '0.00900M']],
    ['count/s', [1500, 30], ['1.50k/s', '0.0300k/s']],
  ])('a column of %s has one unit: %j', (unit, values, wanted) =>
    expect(values.map(readingColumn(values, unit))).toEqual(wanted),
  );
  it('shares', () => {
    expect([formatShare(1, 3), formatShare(5, 100), formatShare(1, 1e9), formatShare(1, 0), formatShare(3, 3)]).toEqual(
      ['33.3 %', '5.00 %', '<0.01 %', '0 %', '100 %'],
    );
    expect([formatChance(0.0123), formatChance(0.00034), formatChance(1e-9)]).toEqual(['0.012', '0.0003', '<0.0001']);
    const column = columnFormat(4 * 60e9, 'nanoseconds');
    expect([column(4 * 60e9), column(102e9), column(1.234e9), column(1e6), column(0)]).toEqual([
      '240.0 s',
      '102.0 s',
      '1.2 s',
      '<0.1 s',
      '0 s',
    ]);
    expect([
      columnFormat(3.2 * 2 ** 30, 'bytes')(2 ** 29),
      columnFormat(12e6, 'count')(3e5),
      columnFormat(0.5, 'cores')(0.0284),
      columnFormat(2e15, 'nanoseconds')(3.6e12),
    ]).toEqual(['0.50 GiB', '0.3M', '0.028 cores', '1.0 h']);
    expect([
      columnFormat(12, 'count')(3),
      columnFormat(0, 'bytes')(0),
      columnFormat(900, 'bytes')(12),
      columnFormat(3e4, '/s')(1500),
    ]).toEqual(['3', '0 B', '12 B', '1.5k/s']);
    expect([formatChange(1.239), formatChange(-12.34), formatChange(0.001)]).toEqual(['+1.24', '−12.3', '0']);
  });
});

describe('time', () => {
  it.each([
    ['now', NOW],
    ['now-1h', NOW - 3.6e6],
    ['now-90m', NOW - 5.4e6],
    ['1800000000000', NOW],
    ['yesterday', Number.NaN],
    ['yesteryear', Number.NaN],
    ['', Number.NaN],
  ])('%s', (text, wanted) => expect(parseTime(text, NOW)).toBe(wanted));
  it('resolves what cannot be read to a valid range, which the page does not show', () =>
    expect(resolve({ from: 'x', until: 'y' }, NOW)).toEqual({ start: NOW - 3.6e6, end: NOW }));
  it('says what is wrong', () => {
    expect(rangeProblem('now', 'now-1h', NOW)).toMatch(/before/);
    expect(rangeProblem('x', 'now', NOW)).toMatch(/Start/);
    expect(rangeProblem('now-1h', 'now', NOW)).toBeNull();
  });
  it('takes nice steps', () => {
    expect(step({ start: NOW - 3.6e6, end: NOW }, 240)).toBe(15);
    expect(step({ start: NOW - 8.64e7, end: NOW }, 240)).toBe(600);
  });
  it.each([
    ['now-1h', 'now', 'Last hour'],
    ['now-20m', 'now', 'Last 20 minutes'],
    ['now-1500ms', 'now', 'now-1500ms to now'],
    ['2027-01-15 07:00', '2027-01-15 08:00', '07:00 – 08:00'],
    ['2027-01-15 07:00:10', '2027-01-15 07:10', '07:00:10 – 07:10:00'],
    ['2027-01-13 23:30', '2027-01-14 00:30', '01-13 23:30 – 01-14 00:30'],
    ['2026-12-31 23:30', '2027-01-01 00:30', '2026-12-31 23:30 – 2027-01-01 00:30'],
  ])('%s until %s is called %s', (from, until, wanted) => {
    const inLink = (text: string) => (text.startsWith('now') ? text : String(Date.parse(text)));
    expect(describeRange({ from: inLink(from), until: inLink(until) }, Date.parse('2027-01-15T12:00'))).toBe(wanted);
  });
  it.each([
    [{ from: 'now-1h', until: 'now' }, 1, { from: 'now-25h', until: 'now-1d' }],
    [{ from: 'now-90m', until: 'now-30m' }, 0, { from: 'now-150m', until: 'now-90m' }],
    [
      { from: String(NOW - 1000), until: String(NOW) },
      7,
      { from: String(NOW - 1000 - 6.048e8), until: String(NOW - 6.048e8) },
    ],
  ])('%j is earlier by %d days as %j', (range, days, wanted) => {
    expect(earlier(range, days, NOW)).toEqual(wanted);
    const [now, then] = [resolve(range, NOW), resolve(wanted, NOW)];
    expect(then.end - then.start).toBe(now.end - now.start);
    expect(now.start - then.start).toBeGreaterThan(0);
  });
  it('never zooms into the future', () =>
    expect(Number(zoomRange({ start: NOW - 1000, end: NOW }, 4, NOW).until)).toBeLessThanOrEqual(NOW));
});

describe('selectors', () => {
  it('are read with all operators and quotes', () => {
    expect(parseMatchers(`{a="x", b!='y',c=~"z.*", "d.e"!~\`w\`,}`)).toEqual({
      matchers: [
        { name: 'a', op: '=', value: 'x' },
        { name: 'b', op: '!=', value: 'y' },
        { name: 'c', op: '=~', value: 'z.*' },
        { name: 'd.e', op: '!~', value: 'w' },
      ],
    });
  });
  it.each([
    ['a', /operator/],
    ['a=', /value is missing/],
    ['="x"', /name/],
    ['a="x', /quote .* not closed/],
    ['a=~"("', /not a valid regular expression/],
  ])('%s is refused', (text, wanted) => {
    expect((parseMatchers(text) as { error: string }).error).toMatch(wanted);
  });
  it('take values without quotes', () => {
    expect(parseMatchers('version=1.9.0, pod!=a-b/c region=~eu.*')).toEqual({
      matchers: [
        { name: 'version', op: '=', value: '1.9.0' },
        { name: 'pod', op: '!=', value: 'a-b/c' },
        { name: 'region', op: '=~', value: 'eu.*' },
      ],
    });
  });
  it('take two equals signs as one', () => {
    expect(selector('shop', 'pod==pod-a, zone == "b"')).toBe('{service_name="shop", pod="pod-a", zone="b"}');
    expect(parseMatchers('a="=b"')).toEqual({ matchers: [{ name: 'a', op: '=', value: '=b' }] });
  });
  it('are clicked together', () => {
    const two = withValues('region="eu"', 'version', { only: ['1.9.0', '2.0'], not: [] });
    expect(two).toBe('region="eu", version=~"1\\\\.9\\\\.0|2\\\\.0"');
    expect(chosenValues(two, 'version')).toEqual({ only: ['1.9.0', '2.0'], not: [] });
    const without = withValues(two, 'version', { only: [], not: ['a"b'] });
    expect(without).toBe('region="eu", version!="a\\"b"');
    expect(chosenValues(without, 'version')).toEqual({ only: [], not: ['a"b'] });
    expect(chosenValues('version=~"1.*"', 'version')).toEqual({ only: [], not: [] });
    expect(withoutLabel(two, 'version')).toBe('region="eu"');
  });
  it('are written with escapes', () => {
    expect(selector('my "app"', 'k8s.pod="a\\\\b"')).toBe('{service_name="my \\"app\\"", "k8s.pod"="a\\\\b"}');
    expect(selector('', '')).toBe('{}');
  });
  it('take one matcher a name', () =>
    expect(withMatcher('a="1", b="2"', { name: 'a', op: '=', value: '3' })).toBe('b="2", a="3"'));
  it.each([
    ['', 0, { kind: 'name', prefix: '', from: 0, to: 0 }],
    ['re', 2, { kind: 'name', prefix: 're', from: 0, to: 2 }],
    ['region="e', 9, { kind: 'value', name: 'region', prefix: 'e', from: 7, to: 9 }],
    ['region=', 7, { kind: 'value', name: 'region', prefix: '', from: 7, to: 7 }],
    ['region="eu", v', 14, { kind: 'name', prefix: 'v', from: 13, to: 14 }],
    ['region==e', 9, { kind: 'value', name: 'region', prefix: 'e', from: 8, to: 9 }],
    ['region ', 7, { kind: 'op', name: 'region', from: 7, to: 7 }],
  ])('%s at %d wants', (text, cursor, wanted) => expect(wantedAt(text, cursor)).toEqual(wanted));
});

describe('links', () => {
  it('of the defaults are empty', () => expect(format(DEFAULTS)).toBe(''));
  it('read back to the same state', () => {
    const state = {
      ...DEFAULTS,
      view: 'compare' as const,
      tenant: 'a|b',
      service: 'shop & co',
      part: '0.25-0.5',
      trace: 'ab',
      cell: '1800000000000.12',
      above: '2.x',
      below: '3.y',
      by: 'total' as const,
      top: 20,
      pane: 'changes' as const,
      sure: 99.9,
      least: 0.5,
      find: 'a b',
      file: 'x-1',
      against: 'y-2',
      filter: 'a="x", b=~"y+"',
      collapse: true,
      nodes: 65536,
      sort: 'p' as const,
      left: { service: 'cart', type: 'a:b:c:d:e', filter: 'v="1"', from: 'now-2h', until: 'now-1h' },
      right: { service: '', type: '', filter: 'v="2"', from: '', until: '' },
    };
    expect(parse(format(state))).toEqual(state);
  });
  it('of spans in the heatmap lead to their view', () => expect(parse('?view=heatmap&heat=spans').view).toBe('spans'));
  it('of before the sides had services have them in common', () =>
    expect(parse('?view=compare&service=shop&left.filter=a&right.from=now-1h')).toMatchObject({
      left: { service: '', type: '', filter: 'a' },
      right: { service: '', from: 'now-1h' },
    }));
  it('hold no token', () => expect(Object.keys(DEFAULTS)).not.toContain('token'));
  it('drop what they do not know', () => expect(parse('?view=evil&nodes=7&sort=x&foo=1')).toEqual(DEFAULTS));
});

describe('types', () => {
  it('have names for people', () => {
    expect(typeLabel('process_cpu:cpu:nanoseconds:cpu:nanoseconds')).toBe('CPU');
    expect(typeLabel('otel:off_cpu:nanoseconds::')).toBe('otel off cpu');
  });
  it('start with CPU', () =>
    expect(preferredType(['memory:x:y:z:', 'process_cpu:cpu:nanoseconds:cpu:nanoseconds'])).toMatch(/^process_cpu/));
  it('start with memory in use where there is no CPU', () =>
    expect(
      preferredType([
        'memory:alloc_objects:count:space:bytes',
        'memory:alloc_space:bytes:space:bytes',
        'memory:inuse_objects:count:space:bytes',
        'memory:inuse_space:bytes:space:bytes',
      ]),
    ).toBe('memory:inuse_space:bytes:space:bytes'));
  it.each([
    [
      ['memory:a:bytes:b:c', 'process_cpu:cpu:nanoseconds:cpu:nanoseconds'],
      'process_cpu:cpu:nanoseconds:cpu:nanoseconds',
    ],
    [['block:delay:nanoseconds:b:c', 'process_cpu:cpu:nanoseconds::'], 'process_cpu:cpu:nanoseconds::'],
    [['ebpf:cpu:nanoseconds::', 'ebpf:cpu:count::'], 'ebpf:cpu:nanoseconds::'],
    [['block:delay:nanoseconds:b:c', 'process_cpu:cpu:count::'], ''],
  ])('of %j CPU is %s', (ids, wanted) =>
    expect(closestType(ids, 'process_cpu:cpu:nanoseconds:cpu:nanoseconds')).toBe(wanted),
  );
});

describe('protobuf', () => {
  it('of a time behind a profile', () => expect([...withTime(Uint8Array.of(1), 0.001)]).toEqual([1, 72, 0]));
});
