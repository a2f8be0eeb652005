// Numbers that people act on: what a chart, a graph and a table say of the same profiles is one number.

import { describe, expect, it } from 'vitest';
import { costOf } from '../src/data/graph';
import { asked, gridOf, rates, unfinished } from '../src/data/grid';
import { nearestInterval, steadyGap, type Rhythm } from '../src/data/interval';
import { fixed, step } from '../src/data/time';
import { rateOf, totalOf } from '../src/data/totals';
import { changeOf } from '../src/data/comparison';
import { lastReleases } from '../src/data/releases';
import { lines, sortServices, typesByLabel, type ServiceRow } from '../src/views/services';
import { costsOf, sharesOf } from '../src/views/trend';
import { axisTimes } from '../src/ui/axis';
import { sortChanges } from '../src/ui/change-table';

const CPU = 'process_cpu:cpu:nanoseconds:cpu:nanoseconds';
const HEAP = 'memory:inuse_space:bytes:space:bytes';
const T = 1_800_000_000_000;
const MINUTE = 60_000;

/** A profile every so many seconds. */
const each = (seconds: number): Rhythm => ({ seconds, steady: true });

/** Points as the server answers them: what came after the one before, up to each. */
function serve(profiles: { time: number; value: number }[], { start, end, step }: { start: number; end: number; step: number }): [number[], number[]] {
  const times: number[] = [];
  const values: number[] = [];
  for (let at = start; at <= end; at += step * 1000) {
    const inside = profiles.filter(({ time }) => time > at - step * 1000 && time <= at);
    if (!inside.length) continue;
    times.push(at);
    values.push(inside.reduce((sum, { value }) => sum + value, 0));
  }
  return [times, values];
}

/** A process at half a core that sends a profile every so many seconds, each a little late. */
const steady = (every: number, from: number, until: number) =>
  Array.from({ length: Math.ceil((until - from) / every / 1000) }, (_, i) => ({ time: from + i * every * 1007 + 300, value: every * 0.5 })).filter(({ time }) => time < until);

describe('steps', () => {
  it.each([15, 60, 120])('are flat where the load is, with a profile every %i s', (every) => {
    const range = { start: T - 60 * MINUTE + 12_345, end: T + 12_345 };
    const grid = gridOf(range, 240, each(every), T + 90 * MINUTE);
    expect(grid.step % every).toBe(0);
    const { values } = rates(grid, ...serve(steady(every, T - 120 * MINUTE, T + 60 * MINUTE), asked(grid)));
    expect(values.length).toBeGreaterThan(14);
    for (const value of values) expect(value).toBeGreaterThan(0.5 * 0.9);
    for (const value of values) expect(value).toBeLessThan(0.5 * 1.1);
    expect(values.reduce((sum, value) => sum + value, 0) / values.length).toBeCloseTo(0.5, 1);
  });
  it('of the past are the same after a refresh', () => {
    const profiles = steady(15, T - 120 * MINUTE, T);
    const at = (now: number) => {
      const grid = gridOf({ start: now - 60 * MINUTE, end: now }, 240, each(15), now);
      const found = rates(grid, ...serve(profiles.filter(({ time }) => time <= now), asked(grid)));
      return new Map(found.times.map((time, i) => [time, found.values[i]]));
    };
    const [first, second] = [at(T - 10 * MINUTE), at(T - 10 * MINUTE + 37_000)];
    const common = [...first].filter(([time]) => second.has(time)).slice(1, -2);
    expect(common.length).toBeGreaterThan(100);
    for (const [time, value] of common) expect(second.get(time)).toBeCloseTo(value, 9);
  });
  it('that are not over count for their time so far, and are marked', () => {
    const now = T + 400_000;
    const grid = gridOf({ start: T - 12 * 3.6e6, end: now }, 72, each(15), now);
    expect(grid.step).toBe(900);
    const { times, values } = rates(grid, ...serve(steady(15, T - 3.6e6, now - 15_000), asked(grid)));
    expect(values.at(-1)).toBeGreaterThan(0.4);
    expect(times.at(-1)).toBeGreaterThan(unfinished(grid)!);
    expect(unfinished(gridOf({ start: T - 3.6e6, end: T }, 240, each(15), T + 3.6e6))).toBeNull();
  });
  it('without profiles have no value', () => {
    const grid = gridOf({ start: T, end: T + 10 * MINUTE }, 10, each(15), T + 60 * MINUTE);
    const { times } = rates(grid, ...serve([...steady(15, T, T + 2 * MINUTE), ...steady(15, T + 8 * MINUTE, T + 10 * MINUTE)], asked(grid)));
    expect(times.some((time) => time > T + 4 * MINUTE && time < T + 7 * MINUTE)).toBe(false);
  });
  it('never make a long range longer: the server would refuse it', () => {
    const range = { start: T + 777 - 24 * 3.6e6, end: T + 777 };
    const { start, end } = asked(gridOf(range, 240, each(15), T + 777));
    expect(end - start).toBeLessThanOrEqual(range.end - range.start);
  });
  it.each([15 * MINUTE, 60 * MINUTE, 24 * 60 * MINUTE])('show a single profile with its own rate, in %i ms too', (length) => {
    const grid = gridOf({ start: T - length, end: T }, 240, { seconds: 30, steady: false }, T);
    const { times, values } = rates(grid, ...serve([{ time: T - 5 * MINUTE, value: 30 }], asked(grid)));
    expect(values.length).toBeGreaterThan(0);
    for (const value of values) expect(value).toBeCloseTo(1);
    for (const time of times) expect(Math.abs(time - (T - 5 * MINUTE))).toBeLessThanOrEqual(grid.step * 1000);
    expect(unfinished(grid)).toBeNull();
  });
  it('are multiples of what is between profiles', () => {
    const hour = { start: T - 3.6e6, end: T };
    expect([step(hour, 240, 10), step(hour, 240, 120), step(hour, 240), step({ start: T - 6 * 3.6e6, end: T }, 240, 120)]).toEqual([20, 120, 15, 120]);
    expect([nearestInterval(14.6), nearestInterval(150), nearestInterval(59), nearestInterval(9.7)]).toEqual([15, 120, 60, 10]);
  });
});

describe('the time between profiles', () => {
  const seconds = (...times: number[]) => times.map((time) => T + time * 1000);
  it('is that of each process, also of one that just began', () => {
    expect(steadyGap([seconds(0, 60, 121, 180)])).toBe(60);
    expect(steadyGap([seconds(0, 15, 30), seconds(4, 19, 34, 49)])).toBe(15);
  });
  it('has no rule where people uploaded files', () => {
    expect(steadyGap([seconds(0)])).toBe(0);
    expect(steadyGap([seconds(0, 420)])).toBe(0);
    expect(steadyGap([seconds(0, 420, 1200)])).toBe(0);
    // Nor where two processes have the same labels.
    expect(steadyGap([seconds(0, 4, 15, 19, 30, 34, 45)])).toBe(0);
  });
});

describe('a total', () => {
  const series = (times: number[], values: number[]) => ({ labels: {}, times, values });
  const range = { start: 0, end: 48_000 };
  it('of a state is the mean of its profiles, however many there are', () => {
    const found = totalOf(series([1000, 2000, 3000], [300, 100, 200]), series([1000, 2000, 3000], [100, 100, 100]), range, 1000);
    expect(found).toMatchObject({ sum: 600, profiles: 6 });
    expect(costOf(HEAP, found)).toEqual({ value: 100, unit: 'bytes' });
  });
  it('of what was spent is a rate over the time that had profiles', () => {
    const all = Array.from({ length: 48 }, (_, i) => (i + 1) * 1000);
    expect(costOf(CPU, totalOf(series(all, all.map(() => 5e8)), undefined, range, 1000))).toEqual({ value: 0.5, unit: 'cores' });
    // A release that ran for the last quarter costs no quarter of what it does.
    const late = all.slice(36);
    expect(costOf(CPU, totalOf(series(late, late.map(() => 5e8)), undefined, range, 1000)).value).toBeCloseTo(0.5);
    // A pause is no time with profiles; profiles every fourth part are no pauses.
    expect(totalOf(series([1000, 2000, 3000, 40_000, 41_000], [1, 1, 1, 1, 1]), undefined, range, 1000).seconds).toBe(5);
    expect(totalOf(series(all.filter((_, i) => i % 4 === 3), Array(12).fill(1)), undefined, range, 1000).seconds).toBe(48);
  });
  it('of one part does not know its time', () => expect(totalOf(series([5000], [30e9]), undefined, range, 1000)).toMatchObject({ sum: 30e9, seconds: 0, first: 4000, last: 5000 }));
  it('without a time is told as a sum', () => expect(costOf(CPU, totalOf(series([5000], [30e9]), undefined, range, 1000))).toEqual({ value: 30e9, unit: 'nanoseconds' }));
  it('of few profiles has their rate, wherever the range cuts them', () => {
    // Two processes at half a core each, a profile every 15 s.
    const times = [-15, -11, 0, 4, 15, 19].map((second) => second * 1000 + 1);
    const load = series(times, times.map(() => 7.5));
    for (const [start, end] of [[1, 16], [3, 10], [2, 18]]) expect(rateOf(load, { start: start * 1000, end: end * 1000 }, 2, 15)).toBeCloseTo(1);
    expect(rateOf(series([5000], [30]), { start: 0, end: 8.64e7 }, 2, 30)).toBeCloseTo(1);
    // A pause counts for nothing, a late profile makes none.
    expect(rateOf(series([1000, 62_000, 900_000], [60, 60, 60]), { start: 0, end: 8.64e7 }, 2, 60)).toBeCloseTo(180 / 181);
  });
  it('does not count what was before the range', () => expect(totalOf(series([0, 1000], [7, 1]), undefined, range, 1000).sum).toBe(1));
  it('of nothing is nothing', () => expect(totalOf(undefined, undefined, range, 1000)).toMatchObject({ sum: 0, profiles: 0 }));
});

describe('functions over time', () => {
  const found = { step: 10, times: [10_000, 20_000], totals: [400, 100], functions: [{ name: 'f', values: [200, 50] }], found: 1 };
  it('are parts of what each step costs', () => {
    // The second step has profiles for a quarter of its time: the chart knows that it costs as much.
    expect(costsOf(found, { times: [5000, 15_000], values: [0.6, 0.6] })).toMatchObject({ times: [5000, 15_000], totals: [0.6, 0.6], functions: [{ values: [0.3, 0.3] }] });
    expect(sharesOf(found)).toEqual([0.5]);
  });
  it('have no step that the chart does not know, and none without profiles', () => {
    expect(costsOf(found, { times: [5000], values: [1] }).times).toEqual([5000]);
    expect(costsOf({ ...found, totals: [0, 100] }, { times: [5000, 15_000], values: [1, 1] }).times).toEqual([15_000]);
    expect(sharesOf({ ...found, totals: [0, 0], functions: [{ name: 'f', values: [0, 0] }] })).toEqual([0]);
  });
});

describe('services', () => {
  const row = (name: string, cost: number | null, before: number | null): ServiceRow => ({ name, cost, before, types: [], times: [], values: [] });
  const rows = [row('a', 1, 1.2), row('b', null, null), row('c', 10, 9), row('d', 0.2, 0.1), row('e', 3, null)];
  const order = (...how: Parameters<typeof sortServices> extends [unknown, ...infer Rest] ? Rest : never) => sortServices(rows, ...how).map(({ name }) => name).join('');
  it('are sorted by cost, by what they cost more, and by name', () => {
    expect([order('cost', false), order('cost', true), order('change', false), order('name', false), order('name', true)]).toEqual(['ceadb', 'daecb', 'cdabe', 'abcde', 'edcba']);
  });
  it('have the types of several profilers under one name', () => {
    const types = typesByLabel(new Map([['a', [CPU, HEAP]], ['b', ['process_cpu:cpu:nanoseconds:wall:nanoseconds']]]));
    expect(types.get('CPU')).toEqual([CPU, 'process_cpu:cpu:nanoseconds:wall:nanoseconds']);
  });
  it('have a line of whole steps', () => {
    const grid = gridOf({ start: T, end: T + 40 * MINUTE }, 40, each(60), T + 90 * MINUTE, 1);
    const one = { labels: { service_name: 'shop' }, times: [T + 2 * MINUTE, T + 4 * MINUTE], values: [100, 200] };
    const other = { labels: { service_name: 'shop' }, times: [T + 2 * MINUTE], values: [7] };
    expect([...lines(grid, [[one], [other]])]).toEqual([['shop', { times: [T + MINUTE, T + 3 * MINUTE], values: [100, 200] }]]);
  });
});

describe('a release', () => {
  it('is the one that came last', () => {
    expect(lastReleases([{ value: '2.10.0', first: 5 }, { value: '2.9.0', first: 5 }, { value: '1.0', first: 1 }])).toEqual(['2.9.0', '2.10.0']);
    expect(lastReleases([{ value: '3-rollback', first: 9 }, { value: '4', first: 2 }])).toEqual(['4', '3-rollback']);
    expect(lastReleases([{ value: '', first: 0 }, { value: '1', first: 1 }])).toBeNull();
  });
});

describe('what changed', () => {
  it('is what costs more, not what only has another share', () => {
    // The total doubled: `idle` costs what it did, its share halved.
    const wire = (name: string, baseline: number, change: number) => ({ function: name, baseline, same_work: { change, low: change, high: change, relative: change / baseline } });
    const rows = [wire('idle', 0.6, 0), wire('work', 0.4, 1)].map(changeOf);
    expect(rows[0]).toMatchObject({ before: 0.6, after: 0.6, change: 0, relative: 0 });
    expect(sortChanges(rows, 'change', false).map(({ name }) => name)).toEqual(['work', 'idle']);
  });
});

describe('times', () => {
  it('that were typed are moments in a link', () => {
    expect(fixed('2027-01-15 08:00', T)).toBe(String(Date.parse('2027-01-15T08:00')));
    expect([fixed('now-1h', T), fixed(' now ', T), fixed('1800000000000', T)]).toEqual(['now-1h', 'now', '1800000000000']);
  });
  it('on an axis have their day where it is not plain', () => {
    const at = (text: string) => Date.parse(text);
    const now = at('2027-01-15T12:00');
    expect(axisTimes([at('2027-01-15T08:00'), at('2027-01-15T09:00')], { start: at('2027-01-15T07:30'), end: now }, now)).toEqual(['08:00', '09:00']);
    expect(axisTimes([at('2027-01-14T18:00'), at('2027-01-15T00:00'), at('2027-01-15T06:00')], { start: at('2027-01-14T12:00'), end: now }, now)).toEqual(['01-14 18:00', '01-15', '06:00']);
    expect(axisTimes([at('2027-01-13T18:00')], { start: at('2027-01-13T17:00'), end: at('2027-01-13T19:00') }, now)).toEqual(['01-13 18:00']);
  });
});
