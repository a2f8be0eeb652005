// Numbers that people act on: what a chart, a graph and a table say of the same profiles is one number.
//
// The server computes rates and averages. The cases of its rules are in `crates/values/readings/src/reading/tests/charts.rs`.

import { afterEach, describe, expect, it, vi } from 'vitest';
import amounts from '../../crates/values/readings/testdata/amounts.json?raw';
import calls from '../../crates/values/readings/testdata/calls.json?raw';
import packages from '../../crates/values/frame-kinds/testdata/packages.json?raw';
import { formatReading } from '../src/data/amount';
import { graphOf } from '../src/data/graph';
import { chosenKind, fromWire, kindLabel, typeFields } from '../src/data/kinds';
import { chartOf, stepsOf, unfinished } from '../src/data/lines';
import { readings, type Amount, type CallRow, type Reading, type Report } from '../src/data/readings';
import { rowsBelow, tableOf, treeOfCalls, type Source } from '../src/data/tables';
import { step } from '../src/data/time';
import { formatValue, partTimeText, processesText, readingText } from '../src/data/units';
import { changeOf } from '../src/data/comparison';
import { lastReleases } from '../src/data/releases';
import { callees, callers } from '../src/flame/build';
import { functions, restOf } from '../src/flame/functions';
import { NO_PACKAGE, packageOf } from '../src/flame/package';
import { isCut, pathOf, type FlameTree } from '../src/flame/tree';
import { sortServices, sparkOf, type ServiceRow } from '../src/views/services/rows';
import { functionSteps } from '../src/views/trend';
import { axisTimes } from '../src/ui/axis';
import { sortChanges } from '../src/ui/change-table';
import { treeOf } from './trees';

const CPU = 'process_cpu:cpu:nanoseconds:cpu:nanoseconds';
const HEAP = 'memory:inuse_space:bytes:space:bytes';
const T = 1_800_000_000_000;
const MINUTE = 60_000;

const QUERY = { type: CPU, selector: '{}', start: T - 60 * MINUTE, end: T };
const CALL = { tenant: '' };

/** An hour of one process at half a core, with a profile every 15 s. */
const reading = (more: Partial<Reading> = {}): Reading => ({
  sum: 1800e9,
  profiles: 240,
  seconds: 3600,
  processes: 1,
  measure: 'rate',
  value: 0.5,
  value_unit: 'cores',
  text: '',
  per_process: 0.5,
  together: 0.5,
  first_ms: 0,
  last_ms: 0,
  ...more,
});
const amount = (value: number, whole = 1): Amount => ({ sum: value * 100, value, share: value / whole, text: '' });

/** Lets the server answer with this report. Returns the parameters of the requests, with their method. */
function serve(report: Partial<Report>): URLSearchParams[] {
  const requests: URLSearchParams[] = [];
  vi.stubGlobal('fetch', async (address: string, { method = 'GET', body }: RequestInit) => {
    requests.push(new URLSearchParams(`${method === 'GET' ? address.split('?')[1] : body}&method=${method}`));
    return Response.json({ total: reading(), unit: 'nanoseconds', ...report });
  });
  return requests;
}
afterEach(() => void vi.unstubAllGlobals());

/** The total of each node, by its path from the root. */
const byPath = (tree: FlameTree) =>
  Object.fromEntries(
    Array.from(tree.total, (total, node) => [
      pathOf(tree, node)
        .map((at) => tree.names[tree.name[at]])
        .join(';'),
      total,
    ]),
  );

describe('the cases that the server is tested with', () => {
  it.each(JSON.parse(amounts) as { value: number; unit: string; text: string }[])(
    '$value $unit is $text',
    ({ value, unit, text }) => {
      expect(formatReading(value, unit)).toBe(text);
      expect(formatValue(value, unit).replaceAll(' ', '')).toBe(text.replaceAll(' ', ''));
    },
  );
  it.each(JSON.parse(packages) as { function: string; package: string }[])('$function is in $package', (each) =>
    expect(packageOf(each.function) || NO_PACKAGE).toBe(each.package),
  );
  it.each(
    JSON.parse(calls) as {
      name: string;
      stacks: string[];
      functions: object;
      function: string;
      callers: object;
      callees: object;
    }[],
  )('$name', (each) => {
    const tree = treeOf(each.stacks.join('\n'));
    expect(Object.fromEntries(functions(tree).map(({ label, self, total }) => [label, [self, total]]))).toEqual(
      each.functions,
    );
    expect(byPath(callers(tree, tree.names.indexOf(each.function)))).toEqual(each.callers);
    expect(byPath(callees(tree, tree.names.indexOf(each.function)))).toEqual(each.callees);
  });
});

describe('steps', () => {
  it('show the values of the server, in the middle of each step', async () => {
    serve({ step_ms: 15_000, timestamps: [T, T + 15_000], series: [0.5, 0.25] });
    expect(await chartOf(QUERY, 240, {}, T, CALL)).toMatchObject({
      step: 15,
      unit: 'cores',
      lines: [{ times: [T + 7500, T + 22_500], values: [0.5, 0.25] }],
    });
  });
  it('that are not over are marked', () => {
    const report = { total: reading(), step_ms: 900_000, until_ms: T + 400_000 };
    expect(unfinished(report, T + 400_000)).toBe(T);
    expect(unfinished({ ...report, until_ms: T }, T + 3.6e6)).toBeNull();
    // Two profiles of each process can be missing, also where steps are shorter than profiles.
    expect(unfinished({ total: reading({ processes: 4 }), step_ms: 15_000, until_ms: T }, T)).toBe(T - 2 * MINUTE);
    expect(unfinished({ ...report, total: reading({ profiles: 1, seconds: 30 }) }, T + 400_000)).toBeNull();
  });
  it('without profiles have no value, and those of an idle process have 0', () => {
    expect(stepsOf({ timestamps: [0, 10, 20], step_ms: 10 }, [1, null, 0])).toEqual({ times: [5, 25], values: [1, 0] });
  });
  it.each([1, 7, 30])('never make a range of %i days longer or shorter', async (days) => {
    const requests = serve({});
    const range = { start: T + 777 - days * 8.64e7, end: T + 777 };
    await chartOf({ ...QUERY, ...range }, 240, {}, range.end, CALL);
    expect(requests.map((each) => [Number(each.get('from')), Number(each.get('until'))])).toEqual([
      [range.start, range.end],
    ]);
    expect((range.end - range.start) / 1000 / Number(requests[0].get('step'))).toBeLessThanOrEqual(240);
  });
  it('are multiples of what is between profiles', () => {
    const hour = { start: T - 3.6e6, end: T };
    expect([
      step(hour, 240, 10),
      step(hour, 240, 120),
      step(hour, 240),
      step({ start: T - 6 * 3.6e6, end: T }, 240, 120),
    ]).toEqual([20, 120, 15, 120]);
  });
});

describe('a total', () => {
  const state = reading({ measure: 'average', value: 2 ** 26, value_unit: 'bytes', together: 2 ** 28 });
  it('of a state is an average, per process if there are several', () => {
    expect([readingText(state), processesText(state)]).toEqual(['mean 64.0 MiB', '']);
    expect([readingText({ ...state, processes: 4 }), processesText({ ...state, processes: 4 })]).toEqual([
      'mean 64.0 MiB per process',
      '4 processes, 256.0 MiB together',
    ]);
  });
  it('of what was spent is a rate', () => {
    const two = reading({ processes: 2, per_process: 0.25 });
    expect([readingText(two), processesText(two)]).toEqual(['mean 0.500 cores', '2 processes, 0.250 cores each']);
  });
  it('without a time is told as a sum', () =>
    expect(readingText(reading({ measure: 'sum', value: 30e9, value_unit: 'nanoseconds' }))).toBe('sum 30.0 s'));
  it('of a group says if the group ran for only a part of the time', () => {
    expect([3600, 3500, 1200, 45].map((seconds) => partTimeText(reading({ seconds }), reading()))).toEqual([
      '',
      '',
      'ran 20 min',
      'ran 45 s',
    ]);
    expect(partTimeText({ ...state, seconds: 45 }, state)).toBe('');
  });
  it('is requested by the name of its kind, and as a form if the selector is long', async () => {
    const requests = serve({});
    await readings({ ...QUERY, kind: 'cpu' }, { spans: ['a', 'b'], traces: [], limit: undefined }, CALL);
    await readings({ ...QUERY, selector: `{pod=~"${'a|'.repeat(4000)}"}` }, {}, CALL);
    expect([...requests[0]]).toEqual([
      ['query', 'cpu{}'],
      ['from', String(QUERY.start)],
      ['until', String(T)],
      ['spanId', 'a'],
      ['spanId', 'b'],
      ['method', 'GET'],
    ]);
    expect([requests[1].get('method'), requests[1].get('query')?.length]).toEqual(['POST', CPU.length + 8009]);
  });
});

describe('tables', () => {
  const source: Source = { queries: [], narrowed: {} };
  const diff: Source = { ...source, sides: { leftTicks: 1, rightTicks: 4, byShare: false } };
  const call = (depth: number, name: string, value: number): CallRow => ({
    depth,
    function: name,
    self: amount(0),
    total: amount(value),
  });
  const report = {
    tree: {
      flamebearer: {
        names: ['total', 'f'],
        levels: [
          [0, 8, 0, 0],
          [0, 8, 8, 1],
        ],
        maxSelf: 8,
        numTicks: 8,
      },
      scale: 1 / 16,
    },
    functions: [{ function: 'f', services: 1, self: amount(0.5), total: amount(0.5) }],
  };
  it('and their graph are in the unit of the total', async () => {
    serve(report);
    const { tree, unit, table } = await graphOf(QUERY, { maxNodes: 9 }, CALL);
    expect([tree.total[1], unit, table?.rows[0].self]).toEqual([0.5, 'cores', 0.5]);
  });
  it('below a block do not list its callers, unless it calls them again', () => {
    const tree = treeOf('main;walk;f;g 4\nmain;walk;f;walk 1');
    expect(
      rowsBelow(functions(tree), ['main', 'walk', 'f'], functions(tree, 3)).map(({ label, self, total }) => [
        label,
        self,
        total,
      ]),
    ).toEqual([
      ['walk', 1, 1],
      ['f', 0, 5],
      ['g', 4, 4],
    ]);
  });
  it('of a cut tree do not list the rest as a function', () => {
    const tree = treeOf('main;f 5\nmain;other 3\nmain;f;other 2');
    expect([isCut(tree, 2), isCut(tree, 2048), isCut(treeOf('main;f 1'), 2)]).toEqual([true, false, false]);
    expect(functions(tree, 0, true).map(({ label, self, total }) => [label, self, total])).toEqual([
      ['main', 0, 10],
      ['f', 5, 7],
    ]);
    expect([restOf(tree, 0), restOf(tree, 2)]).toEqual([5, 2]);
  });
  it('of a diff join the shares of both sides', () => {
    const side = (name: string) => ({
      functions: [
        { function: 'main', services: 1, self: amount(0), total: amount(9, 9) },
        { function: name, services: 1, self: amount(3, 6), total: amount(3, 6) },
      ],
      functions_found: 2,
    });
    const { rows, found } = tableOf([side('old'), side('new')], diff);
    expect([found, rows.map(({ label, leftTotal, rightTotal }) => [label, leftTotal, rightTotal])]).toEqual([
      3,
      [
        ['main', 1, 4],
        ['old', 0.5, 0],
        ['new', 0, 2],
      ],
    ]);
  });
  it('of calls become trees', () => {
    const rows = [call(0, 'f', 1), call(1, 'a', 0.5), call(2, 'main', 0.5), call(1, 'b', 0.25)];
    expect(byPath(treeOfCalls([rows], source))).toEqual({ f: 1, 'f;a': 0.5, 'f;a;main': 0.5, 'f;b': 0.25 });
    const { sides } = treeOfCalls([rows.slice(0, 2), [call(0, 'f', 0.5), call(1, 'b', 0.25)]], diff);
    expect([[...sides!.leftTotal], [...sides!.rightTotal]]).toEqual([
      [1, 0.5, 0],
      [2, 0, 1],
    ]);
  });
});

describe('functions over time', () => {
  const row = {
    function: 'f',
    services: 1,
    self: amount(0.3),
    total: amount(0.6),
    self_series: [0.3, 0.3],
    total_series: [0.6, 0],
  };
  const report = { step_ms: 10_000, timestamps: [0, 10_000], series: [0.6, 0.6], functions: [row] };
  it('are parts of what each step costs', () => {
    expect(functionSteps(report, 'self')).toEqual({
      times: [5000, 15_000],
      totals: [0.6, 0.6],
      functions: [{ name: 'f', values: [0.3, 0.3] }],
    });
    expect(functionSteps(report, 'total').functions[0].values).toEqual([0.6, 0]);
  });
  it('have no step without profiles, and none in which their shares are unknown', () => {
    expect(functionSteps({ ...report, functions: [{ ...row, self_series: [0.3, null] }] }, 'self')).toEqual({
      times: [5000],
      totals: [0.6],
      functions: [{ name: 'f', values: [0.3] }],
    });
    expect(functionSteps({ ...report, series: [null, 0.6] }, 'self')).toEqual({
      times: [15_000],
      totals: [0.6],
      functions: [{ name: 'f', values: [0.3] }],
    });
    expect(functionSteps({ ...report, series: [null, null] }, 'self').times).toEqual([]);
  });
});

describe('services', () => {
  const row = (name: string, cost: number | null, before: number | null): ServiceRow => ({
    name,
    cost,
    before,
    types: [],
    times: [],
    values: [],
  });
  const rows = [row('a', 1, 1.2), row('b', null, null), row('c', 10, 9), row('d', 0.2, 0.1), row('e', 3, null)];
  const order = (...how: Parameters<typeof sortServices> extends [unknown, ...infer Rest] ? Rest : never) =>
    sortServices(rows, ...how)
      .map(({ name }) => name)
      .join('');
  it('are sorted by cost, by what they cost more, and by name', () => {
    expect([
      order('cost', false),
      order('cost', true),
      order('change', false),
      order('name', false),
      order('name', true),
    ]).toEqual(['ceadb', 'daecb', 'cdabe', 'abcde', 'edcba']);
  });
  it('have the types of several profilers under one name', () => {
    const other = 'ebpf:cpu:nanoseconds::';
    const kinds = fromWire([
      { name: 'cpu', profile_types: [other, CPU] },
      { name: 'memory', profile_types: [HEAP] },
      { name: 'gpu:power', profile_types: ['gpu:power:joules::'] },
    ]);
    expect(kinds.map(({ id, label }) => [id, label])).toEqual([
      [CPU, 'CPU'],
      [HEAP, 'Memory in use'],
      ['gpu:power:joules::', 'gpu power'],
    ]);
    expect([kindLabel(kinds, other), typeFields(kinds, other), typeFields(kinds, HEAP)]).toEqual([
      'CPU',
      { type: other, kind: 'cpu' },
      { type: HEAP },
    ]);
    expect(['', HEAP, 'memory', 'a:b:c:d:e'].map((wanted) => chosenKind(kinds, wanted)?.name)).toEqual([
      'cpu',
      'memory',
      'memory',
      'cpu',
    ]);
  });
  it('have a line of whole steps', () => {
    const report = {
      total: reading(),
      step_ms: 2 * MINUTE,
      timestamps: [T, T + 2 * MINUTE, T + 4 * MINUTE],
      until_ms: T + 5 * MINUTE,
    };
    expect(sparkOf(report, { series: [100, 200, 7] }, T + 5 * MINUTE)).toEqual({
      times: [T + MINUTE, T + 3 * MINUTE],
      values: [100, 200],
    });
  });
});

describe('a release', () => {
  it('is the one that came last', () => {
    expect(
      lastReleases([
        { value: '2.10.0', first: 5 },
        { value: '2.9.0', first: 5 },
        { value: '1.0', first: 1 },
      ]),
    ).toEqual(['2.9.0', '2.10.0']);
    expect(
      lastReleases([
        { value: '3-rollback', first: 9 },
        { value: '4', first: 2 },
      ]),
    ).toEqual(['4', '3-rollback']);
    expect(
      lastReleases([
        { value: '', first: 0 },
        { value: '1', first: 1 },
      ]),
    ).toBeNull();
  });
});

describe('what changed', () => {
  it('is what costs more, not what only has another share', () => {
    // The total doubled: `idle` costs what it did, its share halved.
    const wire = (name: string, baseline: number, change: number) => ({
      function: name,
      baseline,
      same_work: { change, low: change, high: change, relative: change / baseline },
    });
    const rows = [wire('idle', 0.6, 0), wire('work', 0.4, 1)].map(changeOf);
    expect(rows[0]).toMatchObject({ before: 0.6, after: 0.6, change: 0, relative: 0 });
    expect(sortChanges(rows, 'change', false).map(({ name }) => name)).toEqual(['work', 'idle']);
  });
});

describe('times', () => {
  it('on an axis have their day where it is not plain', () => {
    const at = (text: string) => Date.parse(text);
    const now = at('2027-01-15T12:00');
    expect(
      axisTimes([at('2027-01-15T08:00'), at('2027-01-15T09:00')], { start: at('2027-01-15T07:30'), end: now }, now),
    ).toEqual(['08:00', '09:00']);
    expect(
      axisTimes(
        [at('2027-01-14T18:00'), at('2027-01-15T00:00'), at('2027-01-15T06:00')],
        { start: at('2027-01-14T12:00'), end: now },
        now,
      ),
    ).toEqual(['01-14 18:00', '01-15', '06:00']);
    expect(
      axisTimes([at('2027-01-13T18:00')], { start: at('2027-01-13T17:00'), end: at('2027-01-13T19:00') }, now),
    ).toEqual(['01-13 18:00']);
    expect(
      axisTimes([at('2027-01-13T00:00'), at('2027-01-14T00:00')], { start: at('2027-01-12T17:00'), end: now }, now),
    ).toEqual(['Wed 01-13', 'Thu 01-14']);
  });
});
