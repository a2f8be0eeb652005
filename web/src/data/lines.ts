// The lines of a chart: what is asked for, and what of the answer is shown.

import type { Line } from '../ui/time-chart';
import { series, type Call, type Query, type Series, type SeriesOptions } from './api';
import { asked, gridOf, rates, states, unfinished, type Grid, type Steps } from './grid';
import { rhythm } from './interval';
import { isGauge, parseType, seriesValue, type ProfileType } from './types';

export interface Chart {
  grid: Grid;
  unit: string;
  lines: (Omit<Line, 'label'> & { labels: Record<string, string> })[];
  /** From when on more is to come, in milliseconds. */
  unfinished: number | null;
}

/** Values of each line that are asked for where there are several. */
const VALUES_EACH = 480;

/** The series of a query in about `points` steps. */
export async function chartOf(query: Query, points: number, options: Pick<SeriesOptions, 'groupBy' | 'limit' | 'callSite'>, now: number, call: Call): Promise<Chart> {
  const type = parseType(query.type);
  const isState = isGauge(type);
  const every = await rhythm(query, call);
  call.signal?.throwIfAborted();
  // Nobody knows how long these profiles took: each step shows their sum, and no rate.
  const isSum = !isState && !every.seconds;
  const grid = gridOf(query, points, every, now, isState || isSum ? 1 : options.groupBy.length ? VALUES_EACH : undefined);
  const answer = await series({ ...query, ...asked(grid) }, { ...options, step: grid.fine, average: isState }, call);
  const steps = ({ times, values }: Series) => (isState || isSum ? states(grid, times, values) : ratesOf(grid, times, values, type));
  return { grid, unit: isSum ? type.unit : seriesValue(type, 0, 1).unit, lines: answer.map((each) => ({ labels: each.labels, ...steps(each) })), unfinished: unfinished(grid) };
}

function ratesOf(grid: Grid, times: number[], values: number[], type: ProfileType): Steps {
  const found = rates(grid, times, values);
  return { times: found.times, values: found.values.map((value) => seriesValue(type, value, 1).value) };
}

export function mean(values: number[]): number {
  return values.length ? values.reduce((sum, value) => sum + value, 0) / values.length : 0;
}
