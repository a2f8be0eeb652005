// The cost of both sides of a comparison over time, in one chart.

import { useMemo } from 'react';
import { lineOf, seriesPart, type Steps } from '../data/lines';
import { readings, type Report } from '../data/readings';
import type { SideQuery } from '../data/sides';
import { usePage } from '../data/state';
import { step, type Instants } from '../data/time';
import { useQuery } from '../data/use-query';
import type { Theme } from '../flame/color';
import { TimeChart, type Line } from '../ui/time-chart';
import { COLORS, TITLES } from './compare-side';

const POINTS = 120;
/** The sides share a time axis if they fill at least this part of it. */
const FILLED_MIN = 0.25;

interface Placement {
  range: Instants;
  /** The length of a step, in seconds. */
  seconds: number;
  /** By how many milliseconds the baseline is moved. */
  shift: number;
}

/** Places both sides on one time axis. A baseline from a distant time is moved, so that it begins with the other side. */
export function placeSides(left: Instants, right: Instants): Placement {
  const [leftLength, rightLength] = [left, right].map(({ start, end }) => end - start);
  const both = { start: Math.min(left.start, right.start), end: Math.max(left.end, right.end) };
  const isNear = leftLength + rightLength >= FILLED_MIN * (both.end - both.start);
  const range = isNear ? both : { start: right.start, end: right.start + Math.max(leftLength, rightLength) };
  const seconds = step(range, POINTS);
  const stepsMoved = isNear ? 0 : Math.round((right.start - left.start) / (1000 * seconds));
  return { range, seconds, shift: stepsMoved * 1000 * seconds };
}

function stepsOfSide(report: Report, shift: number): Steps {
  const line = lineOf(report, report.per_process_series ?? report.series);
  return { ...line, times: line.times.map((time) => time + shift) };
}

interface Props {
  left: SideQuery;
  right: SideQuery;
  /** Both queries as a text. */
  sidesKey: string;
  /** Whether the server compares the sides per process. */
  perProcess: boolean;
  theme: Theme;
}

export function BothSidesChart({ left, right, sidesKey, perProcess, theme }: Props) {
  const { tenant } = usePage().state;
  const { data, stale } = useQuery('the time series', `both sides|${sidesKey}|${perProcess}`, async (signal) => {
    const placement = placeSides(left, right);
    const read = (side: SideQuery) =>
      readings(side, { include: [seriesPart(perProcess)], step: placement.seconds }, { tenant, signal });
    return { ...placement, reports: await Promise.all([left, right].map(read)) };
  });
  const lines = useMemo((): Line[] => {
    if (!data) return [];
    const [before, after] = data.reports;
    return [
      {
        label: data.shift ? `${TITLES.left}, moved in time` : TITLES.left,
        color: COLORS.left[theme],
        ...stepsOfSide(before, data.shift),
      },
      { label: TITLES.right, color: COLORS.right[theme], ...stepsOfSide(after, 0) },
    ];
  }, [data, theme]);
  const report = data?.reports[1];
  return (
    <section className={stale && data ? 'card both-sides stale' : 'card both-sides'} aria-label="Both sides over time">
      <TimeChart
        lines={lines}
        unit={report?.total.value_unit ?? ''}
        type={right.type}
        range={data?.range ?? right}
        step={(report?.step_ms ?? 60_000) / 1000}
        theme={theme}
        label={report?.per_process_series ? 'Cost per pod' : 'Cost'}
        scope={report?.per_process_series && 'per pod'}
        height={74}
      />
    </section>
  );
}
