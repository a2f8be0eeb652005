import { describe, expect, it } from 'vitest';
import { pickVersions, withAllVersions } from '../src/data/releases';
import { axisCaption, axisValue } from '../src/ui/axis';
import { earlierValueAt, placeMarks, releaseNamer } from '../src/ui/chart-backdrop';

const MINUTE = 60_000;

describe('an axis', () => {
  it.each([
    [0, 'cores', '0'],
    [0.5, 'cores', '0.5 cores'],
    [0.025, 'cores', '0.025 cores'],
    [1, 'cores', '1 core'],
    [10, 'cores', '10 cores'],
    [100, 'cores', '100 cores'],
    [4 * 2 ** 20, 'bytes/s', '4 MiB/s'],
    [1.5 * 2 ** 30, 'bytes', '1.5 GiB'],
    [0.2, 'seconds/s', '0.2'],
    [20_000, 'count/s', '20k/s'],
    [2000, 'count', '2000'],
    [30e9, 'nanoseconds', '30 s'],
  ])('writes %d %s as %s', (value, unit, wanted) => expect(axisValue(value, unit)).toBe(wanted));
  it.each([
    ['count', 'goroutine:goroutine:count:goroutine:count', 'goroutines'],
    ['count/s', 'memory:alloc_objects:count:space:bytes', 'objects/s'],
    ['count/s', 'mutex:contentions:count:contentions:count', 'contentions/s'],
    ['cores', 'process_cpu:cpu:nanoseconds:cpu:nanoseconds', ''],
  ])('of %s for %s counts %j', (unit, type, wanted) => expect(axisCaption(unit, type)).toBe(wanted));
});

describe('releases', () => {
  const group = (minute: number, labels: Record<string, string>) => ({
    labels: { service_name: 'shop', ...labels },
    first_ms: minute * MINUTE,
  });
  const version = (minute: number, value: string) => group(minute, { version: value });
  const released = (groups: ReturnType<typeof group>[], before: ReturnType<typeof group>[] = []) =>
    pickVersions(['version'], groups, before, 0).releases.map(({ value, first }) => `${value}@${first / MINUTE}`);
  it('are not the version that already ran', () =>
    expect(released([version(20, '2'), version(0, '1')], [version(-60, '1')])).toEqual(['2@20']));
  it('are not a version that ran before the range and sends seldom', () =>
    expect(released([version(0, '1'), version(9, 'canary')], [version(-60, '1'), version(-1, 'canary')])).toEqual([]));
  it('may be the first version in the range', () =>
    expect(released([version(0.1, '2')], [version(-60, '1')])).toEqual(['2@0.1']));
  it('are not the versions with which a service began', () =>
    expect(released([version(10, '1'), version(10.2, '2'), version(30, '3')])).toEqual(['3@30']));
  it('include the first version that has the label', () =>
    expect(released([group(0, {}), version(5, '1')])).toEqual(['1@5']));
  it('come from the label that changed', () => {
    const groups = [group(0, { version: '1', service_git_ref: 'a' }), group(5, { version: '1', service_git_ref: 'b' })];
    expect(pickVersions(['version', 'service_git_ref'], groups, [], 0)).toMatchObject({
      label: 'service_git_ref',
      releases: [{ value: 'b' }],
    });
  });
  it('are told apart by service', () => {
    const versions = pickVersions(
      ['version'],
      [
        version(0, '1'),
        group(9, { service_name: 'cart', version: '7' }),
        group(20, { service_name: 'cart', version: '1' }),
      ],
      [],
      0,
    );
    expect(versions.releases.map(releaseNamer(versions))).toEqual(['cart 1']);
  });
  it('are not the version of a sidecar whose first sample came late', () => {
    const of = (minute: number, container: string, value: string) => group(minute, { container, version: value });
    const groups = [of(0, 'shop', '1'), of(10, 'shop', '2'), of(20, 'proxy', '1.29')];
    expect(released(groups)).toEqual(['2@10']);
    expect(pickVersions(['version'], groups, [], 0).found.map(({ value }) => value)).toEqual(['1', '2']);
    expect(released([...groups, of(40, 'proxy', '1.30')])).toEqual(['2@10', '1.30@40']);
  });
  it('are found for a selection of one version too', () =>
    expect(withAllVersions('{service_name="a\\"b", version="2", pod!="x"}')).toBe('{service_name="a\\"b", pod!="x"}'));
  it('share a mark where they are close', () => {
    const releases = [-5, 100, 104, 109, 111, 500, 1001].map((first) => ({ service: '', value: String(first), first }));
    expect(
      placeMarks(releases, { start: 0, end: 1000 }, 1000).map(({ x, releases: { length } }) => [Math.round(x), length]),
    ).toEqual([
      [100, 3],
      [111, 1],
      [500, 1],
    ]);
  });
});

describe('the line of a week earlier', () => {
  const line = { unit: 'cores', stepMs: 10, times: [5, 15, 25], values: [1, null, 3] };
  it('has the value of the step that holds a time', () =>
    expect([-9, 1, 9, 15, 29, 31].map((time) => earlierValueAt(line, time))).toEqual([null, 1, 1, null, 3, null]));
});
