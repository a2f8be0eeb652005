// How the terms of a filter of stacks are shown.

import { expect, test } from 'vitest';
import { describeTerm, parseTerms } from '../src/data/stacks';

test('a filter is told in words, and a term that is not understood stays as it was typed', () => {
  const terms = parseTerms('own ignore=role:idle focus=name:main.run hide="a b" granularity=line fokus=x hide');
  expect(terms.map(describeTerm)).toEqual([
    'Only own code',
    'Without idle time',
    'Stacks through main.run',
    'Without frames of a b',
    'By line',
    'fokus=x',
    'hide',
  ]);
});
