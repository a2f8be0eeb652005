// Where the chart of a comparison puts its two sides.

import { expect, test } from 'vitest';
import { placeSides } from '../src/views/compare-chart';

const HOUR = 3_600_000;
const hours = (start: number, end: number) => ({ start: start * HOUR, end: end * HOUR });

test('sides that are close in time keep their times', () => {
  expect(placeSides(hours(0, 1), hours(1, 2))).toMatchObject({ range: hours(0, 2), shift: 0 });
});

test('a baseline of the day before is moved under the other side', () => {
  expect(placeSides(hours(0, 1), hours(24, 25))).toMatchObject({ range: hours(24, 25), shift: 24 * HOUR });
});
