// How the tables and sentences of a comparison are written.

import { expect, test } from 'vitest';
import { columnFormat, formatFactor, formatSigned } from '../src/data/units';
import { joinTrees } from '../src/flame/diff';
import { callersWithSameCosts, functions } from '../src/flame/functions';
import { putJavaFirst } from '../src/flame/java-first';
import { splitAtNames } from '../src/ui/linked-names';
import { treeOf } from './trees';

test('entry functions are found by their innermost callee, but equal siblings and deeper chains are not', () => {
  const side = (cost: number) => treeOf(`start;run;loop;a ${cost}\nstart;run;loop;b;library ${cost}\nx;y;x;y ${cost}`);
  const diff = joinTrees(side(5), side(9));
  expect(Object.fromEntries(callersWithSameCosts(diff, functions(diff)))).toEqual({ loop: ['start', 'run'], y: ['x'] });
});

test('entry functions are found below the function in which all threads start', () => {
  const side = (cost: number) =>
    treeOf(`java/lang/Thread.run;Worker.run;handle ${cost}\njava/lang/Thread.run;Timer.run;flush ${cost}`);
  const diff = joinTrees(side(5), side(9));
  expect(Object.fromEntries(callersWithSameCosts(diff, functions(diff)))).toEqual({
    handle: ['Worker.run'],
    flush: ['Timer.run'],
  });
});

test('entry functions include the layers of a framework that each lose a little', () => {
  const layers = ['a;x 4', 'a;b;x 4', 'a;b;c;x 4', 'a;b;c;d;x 4', 'a;b;c;d;e;left 42', 'a;b;c;d;e;right 42'];
  const side = treeOf(layers.join('\n'));
  const diff = joinTrees(side, side);
  expect(Object.fromEntries(callersWithSameCosts(diff, functions(diff)))).toEqual({ e: ['a', 'b', 'c', 'd'] });
});

test('a change that is too small for its column has no sign', () => {
  const format = columnFormat(2, 'cores', false);
  expect([0.5, -0.5, 0.001, 0].map((change) => formatSigned(change, format))).toEqual(['+0.50', '−0.50', '≈0', '0']);
});

test('native frames of the JVM come after the methods that changed, and before those that hardly did', () => {
  const order = (sizes: Record<string, number>) => {
    const rows = Object.keys(sizes).map((label) => ({ label }));
    return putJavaFirst(rows, ({ label }) => sizes[label]).map(({ label }) => label);
  };
  const [futex, park] = ['libc.so.6.__futex_wait', 'Parker::park'];
  const java = { [futex]: 10, [park]: 10, 'shop/Pool.borrow': 9, 'java/lang/String.trim': 0.1 };
  expect(order(java)).toEqual(['shop/Pool.borrow', futex, park, 'java/lang/String.trim']);
  expect(order({ 'shop::price': 10, main: 9 })).toEqual(['shop::price', 'main']);
});

test('all factors of a column have one form', () => {
  const factors = [0, 0.87, 3.87, 9.999, 135.2, 2e6].map(formatFactor);
  expect(factors).toEqual(['×0.00', '×0.87', '×3.87', '×10.0', '×135', '>×10k']);
});

test('a column of tiny rates is in millionths', () => {
  expect(columnFormat(0.0000529, 'cores')(0.0000529)).toBe('0.000053 cores');
});

test('a sentence is split at whole names only', () => {
  expect(splitAtNames('a.(*T).run costs more, but a.running and run.b do not.', ['run', 'a.(*T).run', 'not'])).toEqual([
    '',
    'a.(*T).run',
    ' costs more, but a.running and run.b do ',
    'not',
    '.',
  ]);
});
