// Loads the finding that the address names, and chooses the profiles that its page shows.

import { get, type Call, type Query } from './api';
import { comparisonState, filterOf, findById, rangeOf, type Finding, type FindingList, type Scope } from './findings';
import { selector } from './selector';
import { formatTerms, OWN, parseTerms } from './stacks';
import { usePage } from './state';
import { fixedRange, resolve, timeText, type Instants } from './time';
import { DEFAULTS, type State, type TenantChoice } from './url';
import { useQuery, type QueryState } from './use-query';
import type { MarkList } from './wire';

export interface NamedFinding {
  /** Undefined if the server does not have it. */
  finding: Finding | undefined;
  /** The finding that explains it, or the incidents that it explains. */
  partners: Finding[];
  priceNote: string;
}

/** One finding can explain many incidents. */
const LIMIT = '2000';

async function readStored(id: string, service: string, call: Call): Promise<NamedFinding> {
  const list = await get<FindingList>('api/v1/findings', { id, service, state: 'all', limit: LIMIT }, call);
  const finding = findById(list.findings, id);
  const explains = (one: Finding, other: Finding) => one.replaces?.includes(other.id);
  const partners = finding ? list.findings.filter((each) => explains(each, finding) || explains(finding, each)) : [];
  return { finding, partners, priceNote: list.price_note };
}

/** Has the server judge the end of a range. Once the background check covers that time, its finding is used. */
async function readComputed(service: string, { start, end }: Instants, call: Call): Promise<NamedFinding> {
  const [from, until] = [start, end].map(timeText);
  const marks = await get<MarkList>('api/v1/overview/marks', { query: selector(service, ''), from, until }, call);
  if (marks.findings?.length) return { finding: marks.findings[0], partners: [], priceNote: '' };
  const parameters = { service, state: 'all', active_from: until, active_until: until };
  const [first] = (await get<FindingList>('api/v1/findings', parameters, call)).findings;
  return first ? readStored(first.id, service, call) : { finding: undefined, partners: [], priceNote: '' };
}

export function useFinding(): QueryState<NamedFinding> {
  const { state, now } = usePage();
  const { tenant, service, finding: id } = state;
  const range = resolve(state, now);
  const name = id || JSON.stringify([service, range]);
  return useQuery('the finding', `finding|${tenant}|${name}`, (signal) =>
    id || !service ? readStored(id, service, { tenant, signal }) : readComputed(service, range, { tenant, signal }),
  );
}

/** The function whose cost the figures are. Advice counts the wasteful code, whoever calls it. */
export const measuredFunction = (finding: Finding): string => finding.waste?.function ?? finding.function;

/** Returns the filter that keeps the stacks of the function `name`, or all stacks if that is empty. */
export function stacksThrough({ evidence }: Finding, name: string): string {
  // Without the frames of libraries, the graph would not show what the function calls.
  const terms = parseTerms(evidence.stacks ?? '').filter(({ word }) => word !== OWN.word);
  return formatTerms(name ? [...terms, { word: 'focus', value: `name:${name}` }] : terms);
}

export const queryOf = (finding: Finding, scope: Scope): Query => ({
  type: finding.profile_type,
  selector: scope.selector,
  ...rangeOf(scope),
});

/** A chart shows at least this much time before the onset and after the end. */
const MARGIN_MS = 15 * 60_000;

/** Returns the times in which the trouble has shown. The last one ends now if the trouble goes on. */
export function periodsOf(finding: Finding, now: number): Instants[] {
  const earlier = (finding.earlier_periods ?? []).map(({ since_ms: start, resolved_ms: end }) => ({ start, end }));
  // Nothing follows a computed incident, so it is unknown whether it has gone on.
  const lasted = finding.id ? Math.max(now, finding.seen_ms) : finding.seen_ms;
  return [...earlier, { start: finding.since_ms, end: finding.resolved_ms ?? lasted }];
}

/** Returns the profiles of all versions and pods, from before the onset until after the end. */
export function wholeQueryOf(finding: Finding, now: number): Query {
  const { timeline, baseline, candidate } = finding.evidence;
  const periods = periodsOf(finding, now);
  const [{ start }, { end }] = [periods[0], periods[periods.length - 1]];
  const margin = Math.max(MARGIN_MS, Math.round((end - start) / 3));
  return {
    type: finding.profile_type,
    selector: timeline?.selector ?? selector(finding.service, ''),
    start: Math.min(start - margin, (timeline ?? baseline ?? candidate).from_ms),
    end: Math.max(end, Math.min(now, end + margin)),
  };
}

/** The address of all the evidence: Compare if the finding has a baseline, and otherwise Explore. */
export function evidenceState({ tenant, among }: TenantChoice, finding: Finding): State {
  const { id, kind, service, profile_type: type, evidence } = finding;
  const own = { finding: id, func: finding.function, stacks: evidence.stacks ?? '' };
  if (evidence.baseline) {
    // A heap that grows is not more work.
    const scale = kind === 'leak' || kind === 'restarts' ? ({ scale: 'value', load: 'same' } as const) : {};
    return { ...comparisonState({ tenant, among }, service, type, evidence), ...scale, ...own };
  }
  const { candidate } = evidence;
  const range = fixedRange(rangeOf(candidate));
  const explore = { ...DEFAULTS, tenant, among, service, type, filter: filterOf(candidate), ...range, ...own };
  // The code that causes the waste is among the callers of the function that the rule matched.
  return finding.function ? { ...explore, sort: 'total', search: `"${measuredFunction(finding)}"` } : explore;
}
