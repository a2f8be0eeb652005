// The lines of a chart, from the series of a report.

import type { Call, Query } from './api';
import { readings, type Note, type Part, type Reading, type Report, type ReportOptions, type Values } from './readings';
import { step } from './time';

export interface Steps {
  /** The middle of each step that has a value, in milliseconds. */
  times: number[];
  values: number[];
  /** Whether each missing step is a time without profiles, so that no line may cross it. */
  hasTrueGaps?: boolean;
}

export interface Chart {
  /** The length of a step, in seconds. */
  step: number;
  unit: string;
  /** One line per group, or one for the total. `reading` is of the whole range. */
  lines: (Steps & { labels: Record<string, string>; reading: Reading })[];
  /** The number of groups before the limit. */
  found: number;
  /** The time in milliseconds from which further profiles are expected. */
  unfinished: number | null;
  total: Reading;
  prices?: Report['prices'];
  notes: Note[];
}

/**
 * A profile is sent when it is over, and arrives a little later. So this many profiles of each process can be missing
 * at the end.
 */
const UNSENT = 2;

/** The series of a query in about `points` steps. `perProcess` applies only without groups. */
export async function chartOf(
  query: Query,
  points: number,
  options: Pick<ReportOptions, 'groupBy' | 'limit' | 'callSite'> & { perProcess?: boolean },
  now: number,
  call: Call,
): Promise<Chart> {
  const { perProcess = false, ...parts } = options;
  const report = await readings(
    query,
    { ...parts, include: [seriesPart(perProcess)], step: step(query, points) },
    call,
  );
  const { total, notes } = report;
  const lines = options.groupBy?.length
    ? report.groups.map(({ labels, series = [], ...reading }) => ({ labels, reading, ...lineOf(report, series) }))
    : [{ labels: {}, reading: total, ...lineOf(report, report.per_process_series ?? report.series) }];
  return {
    step: report.step_ms / 1000,
    unit: total.value_unit,
    lines: lines.filter(({ times }) => times.length > 0),
    found: report.groups_found,
    unfinished: unfinished(report, now),
    total,
    prices: report.prices,
    notes,
  };
}

/** The part of a report that has the series of all processes, or that of one. */
export const seriesPart = (perProcess: boolean): Part => (perProcess ? 'per_process_series' : 'series');

/** A rate or an average lasts as long as its process runs. A sum has a value only where a profile begins. */
export const lineOf = (report: Report, series: Values): Steps => ({
  ...stepsOf(report, series),
  hasTrueGaps: report.total.measure !== 'sum',
});

/** A step without profiles has no value, which is not the same as zero. */
export function stepsOf({ timestamps, step_ms: width }: Pick<Report, 'timestamps' | 'step_ms'>, series: Values): Steps {
  const steps: Steps = { times: [], values: [] };
  series.forEach((value, i) => {
    if (value === null) return;
    steps.times.push(timestamps[i] + width / 2);
    steps.values.push(value);
  });
  return steps;
}

/** The start of the first step that can still change; null if none can. */
export function unfinished(
  { total, step_ms: width, until_ms: until }: Pick<Report, 'total' | 'step_ms' | 'until_ms'>,
  now: number,
): number | null {
  if (total.profiles < 2 || !width) return null;
  const known = now - (UNSENT * 1000 * total.seconds * total.processes) / total.profiles;
  return Math.ceil(until / width) * width > known ? Math.floor(known / width) * width : null;
}
