// What the top of an overview says, and the axis of its charts.

import { expect, test } from 'vitest';
import type { KindOverview, Overview } from '../src/data/overview';
import { axisSplits, axisTicks, axisValues } from '../src/ui/axis';
import { leadsWithoutFinding, textWithoutLeads } from '../src/views/overview';
import { listCards } from '../src/views/overview/trouble';

test('"Nothing stands out" is never said above a red period', () => {
  const calm = { title: 'CPU', deviations: [], grown: [] } as unknown as KindOverview;
  const red = { ...calm, title: 'Goroutines', deviations: [{ from_ms: 0, until_ms: 1, is_spike: true, value: 9 }] };
  const textOf = (kinds: KindOverview[]) => textWithoutLeads({ kinds, compared: 'Compared.', is_compared: true });
  expect(textOf([calm])).toBe('Nothing stands out. Compared.');
  expect(textOf([calm, red])).toBe('Unusual in the red periods, but no cause was found: Goroutines. Compared.');
});

test.each([
  [1.43, 'cores', ['0', '0.5 cores', '1 core']],
  [1.6 * 2 ** 30, 'bytes', ['0', '0.5 GiB', '1 GiB', '1.5 GiB']],
  [2.2, 'count', ['0', '1', '2']],
  [0, 'cores', ['0']],
])('an axis up to %d %s has round values in one unit', (highest, unit, wanted) =>
  expect(axisValues(axisTicks(highest, unit), unit)).toEqual(wanted),
);

test('the axis of a low chart shows more than zero', () => {
  expect(axisSplits(3.4, 5, 'cores')).toEqual([0, 3]);
  expect(axisSplits(11, 5, 'cores')).toEqual([0, 5, 10]);
});

test('an incident that is listed as a finding is not listed again as a lead', () => {
  const overview = { findings: [{ id: 'a' }], leads: [{ finding: 'a' }, { finding: 'gone' }, {}] } as Overview;
  expect(leadsWithoutFinding(overview)).toEqual([{ finding: 'gone' }, {}]);
});

test('the card of a leak comes first, with a band from its onset', () => {
  const to = (kind: string) => ({ kind, from_ms: 0, until_ms: 100 });
  const calm = (kind: string) => ({ to: to(kind), total: { profiles: 1 }, deviations: [], grown: [] });
  const kinds = [calm('alloc'), { ...calm('cpu'), deviations: [{ from_ms: 10, until_ms: 20 }] }, calm('memory')];
  const names = [{ name: 'memory', types: ['heap'], id: 'heap', label: '' }];
  const cardsOf = (parts: object) =>
    listCards({ kinds, leads: [], findings: [], ...parts } as unknown as Overview, names).map(
      ({ kind, tone, bands }) => [kind.to.kind, tone, bands],
    );
  const wanted = [
    ['memory', 'fault', [{ start: 40, end: 100 }]],
    ['cpu', 'fault', [{ start: 10, end: 20 }]],
    ['alloc', 'calm', []],
  ];
  expect(cardsOf({ findings: [{ kind: 'leak', profile_type: 'heap', since_ms: 40 }] })).toEqual(wanted);
  expect(cardsOf({ leads: [{ kind: 'growth', to: to('memory'), since_ms: 40 }] })).toEqual(wanted);
});
