// The client of `/api/v1/findings` and `/api/v1/releases`, and the address of a finding's evidence.

import { get, postJson, type Call } from './api';
import { formatMatcher, parseMatchers } from './selector';
import { usePage } from './state';
import { fixedRange } from './time';
import { DEFAULTS, enterTenant, type Side, type State, type TenantChoice } from './url';
import { useQuery, type QueryState } from './use-query';
import type { Evidence, Finding, FindingList, ReleaseList, Scope, Verdict } from './wire';

export type { Evidence, Finding, FindingList, Release as JudgedRelease, Scope, Verdict } from './wire';

export const VERDICTS: Record<Verdict, string> = {
  pending: 'Pending',
  pass: 'Pass',
  fail: 'Regression',
  not_judged: 'Not judged',
};
/** A tenant keeps at most this many findings, and as many releases. */
const LIMIT = '2000';

/** Lists open findings, or all. An empty service means all services, and null runs no query. */
export function useFindings(which: 'open' | 'all' | null, service = ''): QueryState<FindingList> {
  const { tenant } = usePage().state;
  return useFindingsOf(tenant, which, service);
}

/** Like `useFindings`, outside of a page. */
export const useFindingsOf = (tenant: string, which: 'open' | 'all' | null, service = ''): QueryState<FindingList> =>
  useQuery('the findings', which && `findings|${tenant}|${which}|${service}`, (signal) =>
    get<FindingList>('api/v1/findings', { state: which ?? '', service, limit: LIMIT }, { tenant, signal }),
  );

export const releasesOf = (call: Call): Promise<ReleaseList> => get('api/v1/releases', { limit: LIMIT }, call);

export const setDismissed = (id: string, isDismissed: boolean, call: Call): Promise<Finding> =>
  postJson(`api/v1/findings/${isDismissed ? 'dismiss' : 'restore'}?${new URLSearchParams({ id })}`, {}, call);

/** Whether something is wrong now. Advice is about a cost that the service has always had. */
export const isFault = ({ kind, state }: Finding): boolean => state === 'open' && kind !== 'advice';

export type Harm = NonNullable<Finding['harm']>;

/** The harm that a finding does now. */
export const harmOf = (finding: Finding): Harm | undefined => (isFault(finding) && finding.harm) || undefined;

/** Finds a finding by the id in a link. That can be the id of an incident which the finding has since explained. */
export const findById = (findings: Finding[] | undefined, id: string): Finding | undefined =>
  findings?.find((finding) => finding.id === id) ?? findings?.find(({ replaces }) => replaces?.includes(id));

export const rangeOf = ({ from_ms: start, until_ms: end }: Scope) => ({ start, end });

/** The matchers of a scope without its service, which has a place of its own in the address. */
function filterOf({ selector }: Scope): string {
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
 * Whether the evidence is a line for each process, which has a view of its own. Goroutines that the runtime has found to
 * be leaked need no earlier time to compare with.
 */
export const isOfProcesses = ({ kind, evidence }: Finding): boolean =>
  kind === 'restarts' || (kind === 'leak' && evidence.baseline !== null);

/** The address of a finding's evidence, in which its function is marked. */
export function evidenceState(listed: TenantChoice, finding: Finding): State {
  const { id, service, profile_type: type, evidence } = finding;
  const place = enterTenant(listed, finding.tenant);
  const own = { finding: id, func: finding.function, stacks: evidence.stacks ?? '' };
  if (isOfProcesses(finding)) return { ...DEFAULTS, ...place, service, view: 'finding', ...own };
  if (evidence.baseline) return { ...comparisonState(place, service, type, evidence), ...own };
  const { candidate } = evidence;
  const range = fixedRange(rangeOf(candidate));
  const explore = { ...DEFAULTS, ...place, service, type, filter: filterOf(candidate), ...range, ...own };
  if (finding.kind === 'incident') return explore;
  // The code that causes the waste is among the callers of the function that the rule matched.
  return { ...explore, sort: 'total', search: `"${finding.waste?.function ?? finding.function}"` };
}

/** The address of the overview of a finding's service, for the range that the user has selected. */
export function overviewState(state: State, { tenant, service }: Finding): State {
  const { from, until } = state;
  return { ...DEFAULTS, ...enterTenant(state, tenant), view: 'overview', service, from, until };
}
