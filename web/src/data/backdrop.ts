// What a chart shows behind its lines: the same selection a week earlier, and releases.

import type { Query } from './api';
import { readings } from './readings';
import { versionsOf, withAllVersions, type Versions } from './releases';
import { usePage } from './state';
import { daysBefore } from './time';
import { useQuery, type Run } from './use-query';

/** The total of a week earlier, moved forward to the times of the chart. */
export interface EarlierLine {
  unit: string;
  stepMs: number;
  /** The middle of each step. */
  times: number[];
  /** Null where a step has no profiles. */
  values: (number | null)[];
}

export interface Backdrop {
  earlier: EarlierLine | null;
  versions: Versions | null;
  isLoading: boolean;
}

interface Options {
  /** The step of the chart in seconds, or undefined until it is known. */
  step: number | undefined;
  /**
   * Whether the chart shows the total. Among the lines of groups or functions, an earlier total would be taken for one
   * of them.
   */
  showsTotal: boolean;
  callSite?: string[];
}

/**
 * Runs a query that the user does not wait for, and whose failure only leaves the chart without it.
 *
 * While a new range loads, the result for the old one stays, so that a refresh does not flicker. The result for another
 * `subject` does not stay.
 */
function useQuietly<T>(subject: string | null, range: string, run: Run<T>): { result: T | null; isLoading: boolean } {
  const { data, stale } = useQuery('', subject && `${subject}|${range}`, async (signal, progress) => ({
    subject,
    result: await run(signal, progress).catch(() => null),
  }));
  return { result: data && data.subject === subject ? data.result : null, isLoading: stale };
}

/** The versions that ran in a selection. The result is null until they are known. */
export function useVersions(query: Query | null): { result: Versions | null; isLoading: boolean } {
  const { tenant } = usePage().state;
  const all = query?.type ? { ...query, selector: withAllVersions(query.selector), stacks: '' } : null;
  return useQuietly(
    all && `versions|${tenant}|${all.kind ?? all.type}|${all.selector}`,
    `${all?.start}|${all?.end}`,
    async (signal) => all && versionsOf(all, { tenant, signal }),
  );
}

/** The backdrop for a chart of `query`. It loads after the chart, which it never delays. */
export function useBackdrop(query: Query, { step, showsTotal, callSite }: Options): Backdrop {
  const { tenant } = usePage().state;
  const versions = useVersions(step ? query : null);
  const shift = query.end - daysBefore(query.end, 7);
  const isWanted = Boolean(step) && showsTotal && query.type !== '' && query.start >= shift;
  const subject = isWanted
    ? `week|${tenant}|${query.kind ?? query.type}|${query.selector}|${query.stacks}|${JSON.stringify(callSite ?? [])}`
    : null;
  const earlier = useQuietly(
    subject,
    `${query.start}|${query.end}|${step}`,
    async (signal): Promise<EarlierLine | null> => {
      const report = await readings(
        { ...query, start: query.start - shift, end: query.end - shift },
        { include: ['series'], step, callSite },
        { tenant, signal },
      );
      if (report.series.every((value) => value === null)) return null;
      return {
        unit: report.total.value_unit,
        stepMs: report.step_ms,
        times: report.timestamps.map((time) => time + report.step_ms / 2 + shift),
        values: report.series,
      };
    },
  );
  return {
    earlier: earlier.result,
    versions: versions.result,
    isLoading: !step || earlier.isLoading || versions.isLoading,
  };
}
