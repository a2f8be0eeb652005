// The client of `/api/v1/findings` and `/api/v1/releases`, and the addresses to which their entries lead.

import { get, type Call } from './api';
import { formatMatcher, parseMatchers } from './selector';
import { fixedRange, timeText, type Instants } from './time';
import { DEFAULTS, enterTenant, type Side, type State, type TenantChoice } from './url';
import type { Dismissal, Evidence, Finding, FindingList, Release, ReleaseList, Scope, Verdict } from './wire';

export type { Evidence, Finding, FindingList, Release as JudgedRelease, Scope, Verdict } from './wire';

export const VERDICTS: Record<Verdict, string> = {
  pending: 'Pending',
  pass: 'Pass',
  fail: 'Regression',
  not_judged: 'Not judged',
};
/** A list has at most this many findings, the most urgent ones. A tenant keeps as many releases. */
const LIMIT = '2000';

/** Lists the findings in a state. With a range, it lists only those that have shown `within` it. */
export function findingsOf(state: Finding['state'] | 'all', within: Instants | null, call: Call): Promise<FindingList> {
  const times = within && { active_from: timeText(within.start), active_until: timeText(within.end) };
  return get('api/v1/findings', { state, ...times, limit: LIMIT }, call);
}

export async function serviceDismissalsOf(service: string, call: Call): Promise<Dismissal[]> {
  const list = await get<FindingList>('api/v1/findings', { service, state: 'dismissed', limit: '1' }, call);
  return list.dismissals ?? [];
}

export const releasesOf = (call: Call): Promise<ReleaseList> => get('api/v1/releases', { limit: LIMIT }, call);

/** Whether something is wrong now. Advice is about a cost that the service has always had. */
export const isFault = ({ kind, state }: Finding): boolean => state === 'open' && kind !== 'advice';

/** Names where the affected pods run, such as `production`. It is '' for a whole service. */
export const environmentOf = ({ environment }: Finding): string => Object.values(environment ?? {}).join('/');

export type Harm = NonNullable<Finding['harm']>;

/** The harm that a finding does now. */
export const harmOf = (finding: Finding): Harm | undefined => (isFault(finding) && finding.harm) || undefined;

/** Finds a finding by the id in a link. That can be the id of an incident which the finding has since explained. */
export const findById = (findings: Finding[] | undefined, id: string): Finding | undefined =>
  findings?.find((finding) => finding.id === id) ?? findings?.find(({ replaces }) => replaces?.includes(id));

export const rangeOf = ({ from_ms: start, until_ms: end }: Scope) => ({ start, end });

/** The matchers of a scope without its service, which has a place of its own in the address. */
export function filterOf({ selector }: Scope): string {
  const parsed = parseMatchers(selector);
  return 'matchers' in parsed
    ? parsed.matchers
        .filter(({ name }) => name !== 'service_name')
        .map(formatMatcher)
        .join(', ')
    : selector;
}

/**
 * The comparison of the two sides of some evidence, at fixed times. Nothing else of the present address carries over.
 */
export function comparisonState(
  { tenant, among }: TenantChoice,
  service: string,
  type: string,
  { baseline, candidate, stacks = '' }: Evidence,
): State {
  const side = (scope: Scope): Side => ({ ...DEFAULTS.left, filter: filterOf(scope), ...fixedRange(rangeOf(scope)) });
  const before = baseline ?? candidate;
  const whole = fixedRange({
    start: Math.min(before.from_ms, candidate.from_ms),
    end: Math.max(before.until_ms, candidate.until_ms),
  });
  return {
    ...DEFAULTS,
    tenant,
    among,
    service,
    type,
    stacks,
    view: 'compare',
    ...whole,
    left: side(before),
    right: side(candidate),
    sort: 'change',
  };
}

/**
 * The address of a finding's page. An incident without an id was computed for the selected range. It is not stored, so
 * its service and that range name it.
 */
export function findingState(state: State, { id, tenant, service }: Finding): State {
  const { from, until } = id ? DEFAULTS : state;
  return { ...DEFAULTS, ...enterTenant(state, tenant), view: 'finding', service, finding: id, from, until };
}

/** The address of a release's regression, or else of its comparison. It is null if the release was not compared. */
export function releaseState(state: State, release: Release): State | null {
  const { tenant, service, finding, evidence, profile_types: types } = release;
  if (finding) return findingState(state, finding);
  return evidence && comparisonState(enterTenant(state, tenant), service, types[0] ?? '', evidence);
}
