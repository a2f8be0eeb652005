// The one list of findings: what it holds, where its rows lead, and what their charts show.

import { expect, test } from 'vitest';
import { dismissalText, isCoveredBy, withKept } from '../src/data/dismissals';
import { chartQueryOf } from '../src/data/finding-chart';
import { evidenceState, stacksThrough, wholeQueryOf } from '../src/data/finding-page';
import { findById, findingState, type Finding, type JudgedRelease, type Scope } from '../src/data/findings';
import type { Mark } from '../src/data/overview';
import { withoutStored } from '../src/data/start-findings';
import { DEFAULTS } from '../src/data/url';
import { timeText } from '../src/ui/finding-row';
import { eventText } from '../src/views/finding/events';
import { listAxisTimes, listLanes } from '../src/views/history/lanes';
import { findRollbacks } from '../src/views/history/rollbacks';
import { addHealth, type ServiceRow } from '../src/views/services/rows';

const scope = (labels: string, start: number, end: number): Scope =>
  ({ selector: `{service_name="web"${labels}}`, from_ms: start, until_ms: end }) as Scope;

function findingWith(fields: Partial<Finding>, evidence: Partial<Finding['evidence']> = {}): Finding {
  const usual = { id: 'a', kind: 'incident', state: 'open', service: 'web', function: 'loop', profile_type: 'cpu' };
  const sides = { baseline: scope('', 1000, 2000), candidate: scope('', 2000, 3000), timeline: null };
  return { ...usual, since_ms: 2000, is_onset_known: true, evidence: { ...sides, ...evidence }, ...fields } as Finding;
}

test('a computed incident is left out only if a finding of that time has its tenant, service and function', () => {
  const computed = [findingWith({ id: '' })];
  const listedBeside = (fields: Partial<Finding>) => withoutStored(computed, [findingWith(fields)]).length;
  expect(listedBeside({ kind: 'leak' })).toBe(0);
  expect(listedBeside({ state: 'dismissed' })).toBe(0);
  expect(listedBeside({ state: 'resolved', resolved_ms: 2500 })).toBe(0);
  expect(listedBeside({ kind: 'advice' })).toBe(1);
  const others: Partial<Finding>[] = [{ resolved_ms: 1500 }, { tenant: 'b' }, { service: 'b' }, { function: 'b' }];
  expect(others.map(listedBeside)).toEqual([1, 1, 1, 1]);
});

test('the link to an incident finds the finding that has replaced it', () => {
  const findings = [findingWith({ id: 'a' }), findingWith({ id: 'b', replaces: ['c'] })];
  expect(['a', 'b', 'c', 'd'].map((id) => findById(findings, id)?.id)).toEqual(['a', 'b', 'b', undefined]);
});

test('a stored finding leads to its page, and a computed one to the page of its range', () => {
  const past = { ...DEFAULTS, tenant: '~*', from: 'now-2h', until: 'now-1h', find: 'we' };
  expect(findingState(past, findingWith({ tenant: 'bank' }))).toMatchObject({
    view: 'finding',
    finding: 'a',
    tenant: 'bank',
  });
  const computed = findingState(past, findingWith({ id: '', tenant: 'bank' }));
  expect(computed).toMatchObject({ view: 'finding', tenant: 'bank', from: 'now-2h', until: 'now-1h', find: '' });
});

test('the page leads on to Compare if the finding has a baseline, and otherwise to Explore', () => {
  const stateOf = (...parts: Parameters<typeof findingWith>) => evidenceState(DEFAULTS, findingWith(...parts));
  expect(stateOf({}, { stacks: 'own' })).toMatchObject({ view: 'compare', stacks: 'own', func: 'loop' });
  expect(stateOf({ function: '' }, { baseline: null })).toMatchObject({ view: 'explore', search: '', finding: 'a' });
});

test('the page shows what a function calls, from before the first onset until after the end', () => {
  const finding = findingWith({}, { stacks: 'own ignore=name:job' });
  expect(stacksThrough(finding, 'a b')).toBe('ignore=name:job focus="name:a b"');
  const hour = 3.6e6;
  const periods = { earlier_periods: [{ since_ms: 10 * hour, resolved_ms: 11 * hour }], since_ms: 12 * hour };
  const ended = findingWith({ ...periods, resolved_ms: 13 * hour }, { timeline: scope('', 11 * hour, 13 * hour) });
  expect(wholeQueryOf(ended, 99 * hour)).toMatchObject({ start: 9 * hour, end: 14 * hour });
});

test('a dismissed row keeps its place until the server lists the finding again', () => {
  const [a, b, c] = ['a', 'b', 'c'].map((id) => findingWith({ id }));
  const dismissed = findingWith({ id: 'b', state: 'dismissed' });
  const kept = [{ index: 1, finding: dismissed, answer: 'old' }];
  expect(withKept([a, b, c], kept, 'old')).toEqual([a, dismissed, c]);
  expect(withKept([a, c], kept, 'new')).toEqual([a, dismissed, c]);
  expect(withKept([b, a, c], kept, 'new')).toEqual([b, a, c]);
  expect(withKept([a, c], [{ ...kept[0], finding: b }], 'new')).toEqual([a, c]);
});

test('a dismissal says what it covers and how long it lasts', () => {
  const dismissal = { by: '', reason: '', since_ms: 0, until_ms: null };
  const ofStaging = { ...dismissal, service: 'shop', environment: 'eu/Staging' };
  expect([dismissal, { ...dismissal, for_good: true }, ofStaging].map((each) => dismissalText(each, 0))).toEqual([
    'dismissed until it is over',
    'dismissed for good',
    'service dismissed in eu/Staging for good',
  ]);
  const runningIn = (namespace: string) => findingWith({ service: 'shop', labels: { cluster: 'eu', namespace } });
  expect(isCoveredBy(runningIn('staging'), ofStaging)).toBe(true);
  expect(isCoveredBy(runningIn('production'), ofStaging)).toBe(false);
  expect(isCoveredBy(runningIn('production'), { ...ofStaging, environment: undefined })).toBe(true);
});

test('a release is rolled back if its previous version outlives it, and no later release has replaced it', () => {
  const hour = 3.6e6;
  const release = (version: string, since: number) =>
    ({ version, previous_version: '1', version_label: 'version', since_ms: since * hour }) as JudgedRelease;
  const timesOf = (releases: JudgedRelease[], ends: Record<string, number>) => {
    const versions = Object.entries(ends).map(([version, end]) => ({ labels: { version }, last_ms: end * hour }));
    return findRollbacks(releases, versions).map(({ at }) => at / hour);
  };
  expect(timesOf([release('2', 1)], { 1: 5, 2: 2 })).toEqual([2]);
  expect(timesOf([release('2', 1), release('3', 3)], { 1: 3, 2: 2, 3: 5 })).toEqual([2]);
  expect(timesOf([release('2', 1)], { 1: 1, 2: 5 })).toEqual([]);
  // A canary runs beside the old version, and is then replaced by the next canary.
  expect(timesOf([release('2', 1)], { 1: 5, 2: 4.99 })).toEqual([]);
  expect(timesOf([release('2', 1), release('3', 2)], { 1: 5, 2: 2, 3: 5 })).toEqual([]);
});

test('an event says who has dismissed what and why, and which alert has fired', () => {
  const dismissed = { at_ms: 0, kind: 'dismissed', by: 'ann', detail: 'known', is_of_service: true } as const;
  expect(eventText(dismissed, 0)).toBe('Service dismissed for good by ann: known');
  expect(eventText({ at_ms: 0, kind: 'alerted', detail: 'Slow' }, 0)).toBe('Your alert Slow fired');
  expect(eventText({ at_ms: 0, kind: 'other' }, 0)).toBe('');
});

test('the history has the findings and releases of its range, harm first, and no first version', () => {
  const findings = [
    findingWith({ service: 'advised', kind: 'advice', seen_ms: 2000 }),
    findingWith({ service: 'before', since_ms: 100, resolved_ms: 900 }),
    findingWith({ service: 'returned', since_ms: 8000, earlier_periods: [{ since_ms: 1500, resolved_ms: 1600 }] }),
    findingWith({ service: 'harmed', harm: 'pile_up', resolved_ms: 2500 }),
  ];
  const release = (version: string, since: number) =>
    ({ service: 'web', version, since_ms: since, is_first_version: version === '1' }) as JudgedRelease;
  const lanes = listLanes(
    findings,
    [release('3', 7000), release('2', 3000), release('1', 1200)],
    { start: 1000, end: 5000 },
    9000,
  );
  expect(lanes.map(({ service }) => service)).toEqual(['harmed', 'returned', 'web', 'advised']);
  expect(lanes[2].releases.map(({ version }) => version)).toEqual(['2']);
});

test('the axis of the history has a few round times in any range', () => {
  const end = 1_800_000_123_456;
  for (const minutes of [5, 60, 24 * 60, 30 * 24 * 60]) {
    const times = listAxisTimes({ start: end - minutes * 60_000, end }, 5);
    expect(times.length).toBeGreaterThanOrEqual(2);
    expect(times.length).toBeLessThanOrEqual(5);
    expect(times.filter((time) => time % 60_000 !== 0 || time > end)).toEqual([]);
  }
});

test('a finding that is over says when, and not since when', () => {
  expect(timeText(findingWith({ state: 'resolved', resolved_ms: 3000 }), 4000)).toMatch(/^\d\d:\d\d to \d\d:\d\d$/);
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
