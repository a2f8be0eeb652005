// The one list of findings: what it holds, where its rows lead, and what their charts show.

import { expect, test } from 'vitest';
import { chartQueryOf } from '../src/data/finding-chart';
import { evidenceState, findById, overviewState, type Finding, type Scope } from '../src/data/findings';
import type { Mark } from '../src/data/overview';
import { withoutStored } from '../src/data/start-findings';
import { DEFAULTS } from '../src/data/url';
import { timeText } from '../src/ui/finding-row';
import { addHealth, type ServiceRow } from '../src/views/services/rows';

const scope = (labels: string, start: number, end: number): Scope =>
  ({ selector: `{service_name="web"${labels}}`, from_ms: start, until_ms: end }) as Scope;

function findingWith(fields: Partial<Finding>, evidence: Partial<Finding['evidence']> = {}): Finding {
  const usual = { id: 'a', kind: 'incident', state: 'open', service: 'web', function: 'loop', profile_type: 'cpu' };
  const sides = { baseline: scope('', 1000, 2000), candidate: scope('', 2000, 3000), timeline: null };
  return { ...usual, since_ms: 2000, evidence: { ...sides, ...evidence }, ...fields } as Finding;
}

test('a computed incident is left out only if an open finding has its tenant, service and function', () => {
  const computed = [findingWith({ id: '' })];
  const listedBeside = (fields: Partial<Finding>) => withoutStored(computed, [findingWith(fields)]).length;
  expect(listedBeside({ kind: 'leak' })).toBe(0);
  expect(listedBeside({ kind: 'advice' })).toBe(1);
  const others: Partial<Finding>[] = [{ state: 'resolved' }, { tenant: 'b' }, { service: 'b' }, { function: 'b' }];
  expect(others.map(listedBeside)).toEqual([1, 1, 1, 1]);
});

test('the link to an incident finds the finding that has replaced it', () => {
  const findings = [findingWith({ id: 'a' }), findingWith({ id: 'b', replaces: ['c'] })];
  expect(['a', 'b', 'c', 'd'].map((id) => findById(findings, id)?.id)).toEqual(['a', 'b', 'b', undefined]);
});

test('each kind leads to the view that shows it', () => {
  const stateOf = (...parts: Parameters<typeof findingWith>) => evidenceState(DEFAULTS, findingWith(...parts));
  expect(stateOf({}, { stacks: 'own' })).toMatchObject({ view: 'compare', stacks: 'own', func: 'loop' });
  expect(stateOf({ kind: 'restarts' }, { baseline: null })).toMatchObject({ view: 'finding', finding: 'a' });
  const silence = stateOf({ function: '' }, { baseline: null });
  expect(silence).toMatchObject({ view: 'explore', search: '', finding: 'a' });
  const past = { ...DEFAULTS, tenant: '~*', from: 'now-2h', until: 'now-1h', find: 'we' };
  const computed = overviewState(past, findingWith({ id: '', tenant: 'bank' }));
  expect(computed).toMatchObject({ view: 'overview', tenant: 'bank', from: 'now-2h', until: 'now-1h', find: '' });
});

test('the chart of a regression has both versions, and that of an outlier only its pod', () => {
  const versions = { baseline: scope(', version="1"', 1000, 2000), candidate: scope(', version="2"', 2000, 3000) };
  const regression = chartQueryOf(findingWith({ kind: 'regression' }, versions));
  expect(regression).toEqual({ type: 'cpu', selector: '{service_name="web"}', start: 1000, end: 3000 });
  const pods = { candidate: scope(', pod="3"', 2000, 3000), timeline: scope('', 0, 3000) };
  const outlier = chartQueryOf(findingWith({ kind: 'outlier' }, pods));
  expect(outlier).toMatchObject({ selector: '{service_name="web", pod="3"}', start: 0 });
});

test('an unknown onset is not given as a time', () => {
  expect(timeText(findingWith({ is_onset_known: true }), 2000)).toMatch(/^since \d\d:\d\d$/);
  expect(timeText(findingWith({ is_onset_known: false }), 2000)).toMatch(/^since before \d\d:\d\d$/);
});

test('a service has a dot for an open fault, and a note for a harmless mark', () => {
  const rows = ['web', 'advised', 'dismissed', 'busy'].map((name) => ({ name }) as ServiceRow);
  const findings = [
    findingWith({ tenant: 'only' }),
    findingWith({ service: 'advised', kind: 'advice' }),
    findingWith({ service: 'dismissed', state: 'dismissed' }),
  ];
  const marks = [
    { service: 'dismissed', is_fault: true, change: 'CPU 1 → 2 cores' },
    { service: 'busy', is_fault: false, change: 'more traffic' },
  ] as Mark[];
  const health = addHealth(rows, findings, marks).map(({ hasFault, note }) => note ?? hasFault);
  expect(health).toEqual([true, false, false, 'more traffic']);
});

test('only the harm of an open finding makes a dot red', () => {
  const rows = ['web', 'calm', 'over'].map((name) => ({ name }) as ServiceRow);
  const findings = [
    findingWith({ harm: 'pile_up' }),
    findingWith({ service: 'calm' }),
    findingWith({ service: 'over', harm: 'pile_up', state: 'resolved' }),
  ];
  expect(addHealth(rows, findings, []).map(({ hasHarm }) => hasHarm)).toEqual([true, false, false]);
});
