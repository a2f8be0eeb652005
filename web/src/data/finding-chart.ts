// The small chart in the row of a finding. An incident brings its own, and for other kinds it is read from the evidence.

import type { Call, Query } from './api';
import { rangeOf, type Finding } from './findings';
import { readings } from './readings';
import { formatMatcher, parseMatchers } from './selector';
import { step } from './time';
import { useQuery } from './use-query';
import type { FindingChart } from './wire';

/** Values at equal distances in time. A step without profiles is null. */
export type SmallSeries = Pick<FindingChart, 'from_ms' | 'step_ms' | 'values'>;

const POINTS = 40;

function listMatchers(selector: string): string[] {
  const parsed = parseMatchers(selector);
  return 'matchers' in parsed ? parsed.matchers.map(formatMatcher) : [];
}

/** Returns the query whose series shows the measurement of a finding, from before it began if that is known. */
export function chartQueryOf({ kind, profile_type: type, evidence }: Finding): Query {
  const { baseline, candidate, timeline } = evidence;
  if (timeline) {
    // The timeline of an outlier includes its peers, which would hide it.
    const { selector } = kind === 'outlier' ? candidate : timeline;
    return { type, selector, ...rangeOf(timeline) };
  }
  if (!baseline) return { type, selector: candidate.selector, ...rangeOf(candidate) };

  // The two sides differ in their version, so the matchers that they share select both.
  const ofBaseline = listMatchers(baseline.selector);
  const shared = listMatchers(candidate.selector).filter((matcher) => ofBaseline.includes(matcher));
  const start = Math.min(baseline.from_ms, candidate.from_ms);
  return { type, selector: `{${shared.join(', ')}}`, start, end: candidate.until_ms };
}

async function readSeries(query: Query, call: Call): Promise<SmallSeries> {
  const report = await readings(query, { include: ['series'], step: step(query, POINTS) }, call);
  return { from_ms: report.timestamps[0] ?? query.start, step_ms: report.step_ms, values: report.series };
}

/** Returns undefined while the series loads, or if it cannot be read. The row is complete without it. */
export function useFindingChart(finding: Finding, listedTenant: string): SmallSeries | undefined {
  const tenant = finding.tenant ?? listedTenant;
  const query = chartQueryOf(finding);
  const needsQuery = !finding.chart && query.type !== '';
  const key = needsQuery ? `finding chart|${tenant}|${JSON.stringify(query)}` : null;
  const answer = useQuery('', key, (signal) => readSeries(query, { tenant, signal }), { outlastsRefresh: true });
  return finding.chart ?? answer.data;
}
