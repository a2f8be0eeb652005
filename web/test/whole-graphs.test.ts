// The layout of call graphs, and the inverted graph of a diff. The server's tests cover what these graphs contain.

import { expect, test } from 'vitest';
import { invertedDiff } from '../src/data/all-stacks';
import { breakName, costliestPath, layOutCalls, openingBox } from '../src/flame/call-layout';
import { confirmChanges, joinTrees } from '../src/flame/diff';
import { scaledSides } from '../src/flame/tree';
import { treeOf } from './trees';

test('a long name is broken between its parts, and keeps its end', () => {
  expect(breakName('main.run')).toEqual(['main.run']);
  expect(breakName('cmd/compile/internal/ssa.(*regAllocState).computeLive')).toEqual([
    'ssa.',
    '(*regAllocState).',
    'computeLive',
  ]);
  expect(breakName('runtime.mallocgcSmallScanNoHeader')).toEqual(['runtime.mallocgc', 'SmallScanNoHeader']);
  expect(breakName(`${'x'.repeat(90)}.end`)).toEqual([`…${'x'.repeat(18)}`, 'x'.repeat(18), '.end']);
});

test('the call graph opens on the marked function, or on the costliest own code that it shows', () => {
  const names = ['Thread.run', 'Valve.invoke', 'Servlet.service', 'Orders.list', 'Orders.load'];
  const functions = names.map((name) => ({ function: name, self: 1, total: 10 }));
  const calls = [0, 1, 2, 3].map((caller) => ({ caller, callee: caller + 1, value: 10, indirect: false }));
  const layout = layOutCalls({ functions, calls, total: 10, functions_found: 6 }, { value: String, share: String });
  const own = Object.entries({ 'Orders.list': 1, 'Orders.load': 2, 'Not.shown': 3 }).map(([label, self]) => ({
    label,
    self,
  }));
  expect(openingBox(layout, '', own)?.function).toBe('Orders.load');
  expect(openingBox(layout, 'Thread.run', own)?.function).toBe('Thread.run');
  expect(openingBox(layout, '', [])?.function).toBe('Servlet.service');
});

test('the costliest path starts at the costliest entry point, and leaves a circle of middleware', () => {
  const functions = [9, 10, 3, 6].map((total, index) => ({ function: `f${index}`, self: 0, total }));
  const call = (caller: number, callee: number, value: number) => ({ caller, callee, value, indirect: false });
  const calls = [call(1, 0, 9), call(0, 2, 3), call(0, 3, 6)];
  expect(costliestPath({ functions, calls, total: 10, functions_found: 4 })).toEqual([1, 0, 3]);
  expect(costliestPath({ functions: [], calls: [], total: 0, functions_found: 0 })).toEqual([]);
  const withMiddleware = [call(1, 0, 9), call(0, 3, 8), call(3, 0, 8), call(0, 2, 3)];
  expect(costliestPath({ functions, calls: withMiddleware, total: 10, functions_found: 4 })).toEqual([1, 0, 2]);
});

test('an inverted diff has the scale of the diff, and colours only the functions that changed', () => {
  const measured = joinTrees(treeOf('main;a 10\nmain;b 10'), treeOf('main;a 30\nmain;b 12'));
  const upright = confirmChanges(scaledSides(measured, 0.5, 0.5, false), new Map([['a', 2]]));
  const { names, name, sides } = invertedDiff(
    [treeOf('a;main 10\nb;main 10'), treeOf('a;main 30\nb;main 12')],
    upright,
  );
  const firstLevel = [1, 2].map((node) => [names[name[node]], sides!.rightTotal[node], sides!.confirmed!.total[node]]);
  expect(firstLevel).toEqual([
    ['a', 15, 10],
    ['b', 6, 0],
  ]);
});
