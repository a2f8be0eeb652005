import { describe, expect, it } from 'vitest';
import { perWhat, scaleDiff, type Comparison, type FunctionChange } from '../src/data/comparison';
import type { Reading } from '../src/data/readings';
import { callers, leftHeavy, Builder } from '../src/flame/build';
import { confirmedChanges, diffBuckets } from '../src/flame/color';
import { joinTrees } from '../src/flame/diff';
import { allocate, callSite, type FlameTree } from '../src/flame/tree';

/** A tree of stacks such as `main;parse`, each with its own value. */
function treeOf(stacks: Record<string, number>): FlameTree {
  const names = ['total', ...new Set(Object.keys(stacks).flatMap((stack) => stack.split(';')))];
  const builder = new Builder(names, allocate(names, [1], false), 0);
  for (const [stack, value] of Object.entries(stacks))
    builder.addValue(
      stack.split(';').reduce((node, name) => builder.child(node, names.indexOf(name)), 0),
      value,
      0,
    );
  return builder.finish();
}

const byStack = <T>(tree: FlameTree, value: (node: number) => T): Record<string, T> =>
  Object.fromEntries(Array.from(tree.x, (_, node) => [callSite(tree, node).join(';'), value(node)]));
const totalsOf = (tree: FlameTree) =>
  byStack(tree, (node) =>
    [tree.sides!.leftTotal[node], tree.sides!.rightTotal[node]].map((value) => Number(value.toFixed(6))),
  );
/** 1 for red, -1 for blue, 0 for grey. */
const coloursOf = (tree: FlameTree) => byStack(tree, (node) => Math.sign(diffBuckets(tree)[node] - 6));

const reading = (value: number, rest: Partial<Reading> = {}): Reading => ({
  sum: value * 60e9,
  profiles: 4,
  seconds: 60,
  processes: 1,
  measure: 'rate',
  value,
  value_unit: 'cores',
  text: '',
  per_process: value,
  together: value,
  first_ms: 0,
  last_ms: 0,
  ...rest,
});
const change = (name: string, relative: number | null): FunctionChange => ({
  name,
  relative,
  before: 0,
  after: 0,
  change: 0,
  low: 0,
  high: 0,
  p: 0,
  reason: '',
});

function diffOf(left: Record<string, number>, right: Record<string, number>) {
  const [before, after] = [treeOf(left), treeOf(right)];
  return {
    tree: joinTrees(before, after),
    totals: [reading(before.total[0]), reading(after.total[0])] as [Reading, Reading],
  };
}

function resultOf(values: [number, number], rest: Partial<Comparison>): Comparison {
  const asked = { by: 'self' as const, confidence: 0.95, least: 0, limit: 9, sameLoad: false };
  const sides: Comparison['sides'] = [
    { profiles: 9, value: values[0] },
    { profiles: 9, value: values[1] },
  ];
  return {
    asked,
    headline: '',
    summary: '',
    sides,
    value_unit: 'cores',
    per_process: false,
    per_profile: false,
    work_change: 0,
    total_changed: false,
    notes: [],
    tested: 3,
    changed: [],
    changed_count: 0,
    uncertain: [],
    unjudged: [],
    unjudged_count: 0,
    left_out: 0,
    ...rest,
  };
}

describe('two graphs', () => {
  it('are joined by their stacks', () => {
    expect(totalsOf(diffOf({ 'main;a': 3, 'main;gone': 1, main: 1 }, { 'main;new': 2, 'main;a': 4 }).tree)).toEqual({
      '': [5, 6],
      main: [5, 6],
      'main;a': [3, 4],
      'main;gone': [1, 0],
      'main;new': [0, 2],
    });
  });
  it('do not call a node new that only the other graph has cut', () => {
    const { tree } = diffOf(
      { 'main;a': 100, 'main;b': 2, 'main;other': 3 },
      { 'main;a': 100, 'main;b': 2, 'main;small;leaf': 2, 'main;other': 1, 'main;large': 50 },
    );
    expect(totalsOf(tree)).toEqual({
      '': [105, 155],
      main: [105, 155],
      'main;a': [100, 100],
      'main;b': [2, 2],
      'main;other': [3, 3],
      'main;large': [0, 50],
    });
  });
  it('may lack a side', () =>
    expect(totalsOf(joinTrees(allocate([], [], false), treeOf({ a: 1 })))).toEqual({ '': [0, 1], a: [0, 1] }));
});

describe('the colours of a diff', () => {
  // The work halved, and `discount` costs 30 % more for the same work.
  const release = diffOf(
    { 'main;price;discount': 1, 'main;parse': 5, 'main;render': 4 },
    { 'main;price;discount': 0.65, 'main;parse': 2.5, 'main;render': 2 },
  );
  const found = resultOf([10, 5.15], { work_change: -0.5, changed: [change('discount', 0.3)] });
  it('show what costs more for the same work, although everything costs less', () => {
    const { tree } = scaleDiff(release, found, 'work');
    expect(coloursOf(tree)).toEqual({
      '': 1,
      main: 1,
      'main;price': 1,
      'main;price;discount': 1,
      'main;parse': 0,
      'main;render': 0,
    });
    expect([...confirmedChanges(tree)!.keys()]).toEqual(['total', 'main', 'price', 'discount']);
    expect(totalsOf(tree)).toMatchObject({ '': [10, 10.3], 'main;price;discount': [1, 1.3], 'main;parse': [5, 5] });
    expect(new Set(Object.values(coloursOf(scaleDiff(release, found, 'value').tree)))).toEqual(new Set([-1]));
  });
  it('are those of the measured cost if the work is unknown', () => {
    const { tree, scale } = scaleDiff(
      diffOf({ a: 5, b: 5 }, { a: 11, b: 5 }),
      resultOf([10, 16], { work_change: null }),
      'work',
    );
    expect([scale, coloursOf(tree)]).toEqual(['value', { '': 1, a: 1, b: 0 }]);
  });
  it('come with amounts that say whether they are for all pods', () => {
    const sides = (processes: number) => [1, 2].map((value) => ({ profiles: 9, value, reading: { processes } }));
    expect([1, 3].map((pods) => perWhat(resultOf([1, 2], { sides: sides(pods) })))).toEqual(['', ' for all pods']);
  });
  it('leave out what the test took for noise or for another mix of work', () => {
    const { tree } = scaleDiff(diffOf({ a: 5, b: 5 }, { a: 8, b: 2 }), resultOf([10, 10], {}), 'work');
    expect(coloursOf(tree)).toEqual({ '': 0, a: 0, b: 0 });
    expect(coloursOf(leftHeavy(tree))).toEqual({ '': 0, a: 0, b: 0 });
  });
  it('follow the test for a function whose own work fell, and for new and removed ones', () => {
    const result = resultOf([10, 10], { changed: [change('a', 0.05), change('new', null), change('gone', -1)] });
    expect(
      coloursOf(scaleDiff(diffOf({ a: 5, b: 4, gone: 1 }, { a: 2, b: 7, new: 1 }), result, 'work').tree),
    ).toMatchObject({ a: 1, b: 0, new: 1, gone: -1 });
  });
  it('show at which call site a function changed, also among its callers', () => {
    const { tree } = scaleDiff(
      diffOf({ 'a;alloc': 1, 'b;alloc': 1 }, { 'a;alloc': 2, 'b;alloc': 1 }),
      resultOf([2, 3], { changed: [change('alloc', 0.5)] }),
      'work',
    );
    expect(coloursOf(tree)).toMatchObject({ 'a;alloc': 1, 'b;alloc': 0 });
    expect(coloursOf(callers(tree, tree.names.indexOf('alloc')))).toEqual({ '': 1, a: 1, b: 0 });
  });
  it('compare a pod with the average of its peers', () => {
    const { tree } = scaleDiff(
      diffOf({ a: 4 }, { a: 1.8 }),
      resultOf([1, 1.8], { per_process: true, work_change: 0.8 }),
      'value',
    );
    expect([totalsOf(tree).a, coloursOf(tree).a]).toEqual([[1, 1.8], 1]);
  });
  it('show a total that changed under the same load, even if no single function did so clearly', () => {
    expect(
      coloursOf(scaleDiff(diffOf({ a: 1 }, { a: 2 }), resultOf([1, 2], { total_changed: true }), 'work').tree).a,
    ).toBe(1);
  });
  it('wait for the result', () =>
    expect(new Set(Object.values(coloursOf(scaleDiff(release, 'pending', 'work').tree)))).toEqual(new Set([0])));
  it('show untested differences for the same work, as the summary does', () => {
    expect(coloursOf(scaleDiff(release, { ...found, tested: 0, changed: [] }, 'work').tree)).toMatchObject({
      'main;price;discount': 1,
      'main;parse': 0,
    });
  });
  it('do not claim the same work without a result', () => {
    expect(scaleDiff(release, null, 'work').scale).toBe('share');
  });
  it('compare shares where a rate meets a sum', () => {
    const totals: [Reading, Reading] = [reading(10), reading(5, { measure: 'sum', value_unit: 'nanoseconds' })];
    expect(scaleDiff({ ...release, totals }, null, 'value')).toMatchObject({ scale: 'share', unit: '%' });
  });
});

describe('the verdict of a release', () => {
  it('colours its function and its callees, even if the test of the two ranges did not confirm them', () => {
    const diff = diffOf(
      { 'main;slow;parse': 10, 'main;rest;parse': 30 },
      { 'main;slow;parse': 20, 'main;rest;parse': 33 },
    );
    const result = resultOf([40, 53], {
      work_change: 0,
      tested: 3,
      changed: [],
      release: { verdict: 'fail', function: 'slow' },
    });
    expect(coloursOf(scaleDiff(diff, result, 'work').tree)).toMatchObject({
      'main;slow': 1,
      'main;slow;parse': 1,
      'main;rest': 0,
      'main;rest;parse': 0,
    });
  });
});
