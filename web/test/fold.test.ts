// Chains of frames that only pass their cost on.

import { expect, test } from 'vitest';
import { fold } from '../src/flame/fold';
import { folded } from '../src/flame/folded';
import { treeOf } from './trees';

const stacksOf = (text: string, own?: string[]) => {
  const result = fold(treeOf(text), own && new Set(own));
  return result && folded(result.tree).replaceAll(' frames, click to unfold', '').trim().split('\n').sort();
};

test('middleware is folded up to the frame that divides its cost, and keeps its small callees', () => {
  expect(
    stacksOf('a;own.log;b;c;mux;own.x 50\na;own.log;b;c;mux;own.y 45\na;own.log;print 5', [
      'own.log',
      'own.x',
      'own.y',
    ]),
  ).toEqual(['⋯ 4;mux;own.x 50', '⋯ 4;mux;own.y 45', '⋯ 4;print 5']);
});

test('a handler that has all the cost stays, with what it calls', () => {
  expect(stacksOf('a;b;c;d;own.x;own.y;e;f;g;h;i 9', ['own.x', 'own.y'])).toEqual(['⋯ 4;own.x;own.y;e;f;g;h;i 9']);
  expect(stacksOf('a;b;c;d;e;f;g;h 9')).toEqual(['⋯ 4;e;f;g;h 9']);
});

test('short chains, and those that lead to no own code, stay', () => {
  expect(stacksOf('a;b;c;own.x 9\nd;e;f;g;h;i 9', ['own.x'])).toBeNull();
});
