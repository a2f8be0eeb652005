// Turns lines into the columns that uPlot draws.

import uPlot from 'uplot';
import type { Backdrop } from '../../data/backdrop';
import { spacing, type Instants } from '../../data/time';
import type { Band } from './bands';

export interface Line {
  label: string;
  times: number[];
  values: number[];
  /** Whether the line is interrupted at each missing step, however regularly they are missing. */
  hasTrueGaps?: boolean;
  /** Without a colour of its own, a line gets one by its index. */
  color?: string;
}

/** A moment that is marked on the time axis, in the colour of the line with that index. */
export interface Mark {
  time: number;
  line: number;
}

/** What is drawn besides the lines. It can change without a new plot. */
export interface Overlays extends Pick<Backdrop, 'earlier' | 'versions'> {
  unfinished: number | null;
  marks: readonly Mark[] | undefined;
  bands: readonly Band[] | undefined;
}

/** A line is interrupted between two points that are more than this many times its usual spacing apart. */
const HOLE = 2.5;

/** No chart has more steps than this, unless its lines are still those of a much shorter range. */
const STEPS_MAX = 20_000;

/** Returns the part of the range for which the grid is built. That is all of it, unless it has too many steps. */
function spanOfGrid(lines: Line[], range: Instants, step: number): Instants {
  if (range.end - range.start <= STEPS_MAX * step * 1000) return range;
  const ends = lines.flatMap(({ times }) => (times.length ? [times[0], times[times.length - 1]] : []));
  if (ends.length === 0) return { start: range.end, end: range.end };
  return { start: Math.max(range.start, Math.min(...ends)), end: Math.min(range.end, Math.max(...ends)) };
}

/**
 * Puts all lines on one grid of times. The grid follows the points, so it need not begin at the start of the range.
 *
 * Where a line has no point, its value is null if the line is interrupted there, and undefined if its neighbours are
 * joined.
 */
export function table(lines: Line[], whole: Instants, step: number): uPlot.AlignedData {
  const grid = new Map<number, number>();
  const xs: number[] = [];
  if (!(step > 0)) return [xs];
  const range = spanOfGrid(lines, whole, step);
  const first = lines.find((line) => line.times.length)?.times[0] ?? range.start;
  for (
    let time = first - Math.floor((first - range.start) / step / 1000) * step * 1000;
    time <= range.end + step * 500;
    time += step * 1000
  ) {
    grid.set(time, xs.length);
    xs.push(time / 1000);
  }
  const columns = lines.map((line) => {
    const column: (number | null | undefined)[] = new Array(xs.length).fill(null);
    const hole = line.hasTrueGaps ? 0 : spacing(line.times, step) * HOLE * 1000;
    line.times.forEach((time, i) => {
      const at = grid.get(time);
      if (at === undefined) return;
      column[at] = line.values[i];
      const before = i > 0 && time - line.times[i - 1] <= hole ? grid.get(line.times[i - 1]) : undefined;
      if (before !== undefined) column.fill(undefined, before + 1, at);
    });
    return column;
  });
  return [xs, ...columns];
}

/** Returns the indexes of the points that have no neighbour. They are drawn as dots, because no line leads to them. */
export function lonely(column: ArrayLike<number | null | undefined>): number[] {
  const points: number[] = [];
  let joined = false;
  let last = -1;
  for (let i = 0; i <= column.length; i++) {
    const value = column[i];
    if (i < column.length && value === undefined) continue;
    const isPoint = i < column.length && value !== null;
    if (!isPoint && last >= 0 && !joined) points.push(last);
    joined = isPoint && last >= 0;
    last = isPoint ? i : -1;
  }
  return points;
}

/** Adds to each line the values of those before it. The result has a gap only where all lines have one. */
export function stack([xs, ...columns]: uPlot.AlignedData): uPlot.AlignedData {
  const isEmpty = (i: number) => columns.every((column) => column[i] === null);
  const sums = new Array<number>(xs.length).fill(0);
  return [
    xs,
    ...columns.map((column) =>
      Array.from(column, (value, i) => {
        sums[i] += value ?? 0;
        return value === undefined ? undefined : isEmpty(i) ? null : sums[i];
      }),
    ),
  ];
}
