// Lines over time, by uPlot. Drag to choose a range; arrow keys on the chart move the range.

import { useEffect, useLayoutEffect, useMemo, useRef } from 'react';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import type { Backdrop } from '../data/backdrop';
import { useSetting } from '../data/settings';
import { localDate, localTime, spacing, type Instants } from '../data/time';
import { formatValue } from '../data/units';
import type { Theme } from '../flame/color';
import { oklch } from '../flame/color';
import { axisCaption, axisTimes, axisValue } from './axis';
import { BackdropLegend, drawEarlier, drawReleases, earlierValueAt, placeMarks, releaseNamer } from './chart-backdrop';

export interface Line {
  label: string;
  times: number[];
  values: number[];
  /** Its own colour, else one by its place. */
  color?: string;
}

interface Props {
  lines: Line[];
  unit: string;
  /** The profile type, which says what a unit of `count` counts. */
  type?: string;
  range: Instants;
  step: number;
  theme: Theme;
  label: string;
  height: number;
  /** A colour for a single line. */
  color?: string;
  brush?: (range: Instants) => void;
  /** Lines that stand out, by index; null for all. */
  lit?: ReadonlySet<number> | null;
  /** Areas one on the other, the first at the ground; else lines. */
  stacked?: boolean;
  /** The largest value of another chart that has the same scale. */
  top?: number;
  /** From this moment on more is to come: milliseconds. */
  unfinished?: number | null;
  /** A double click: back, or a longer range. */
  zoomOut?: () => void;
  /** The line of a week earlier, and releases. */
  backdrop?: Backdrop;
  /** Moments that are marked on the time axis, each in the colour of the line with that index. */
  marks?: readonly { time: number; line: number }[];
}

export const LINES_MAX = 41;
/** Lines told below the pointer. */
const TIP_ROWS = 8;
const DIM = 0.18;
/** The height of the strip above the plot that holds the legend, and the width of the axis of values, in pixels. */
const STRIP = 12;
const AXIS_WIDTH = 76;
/** The tooltip names the releases of a mark that is this many pixels from the pointer, and at most this many of them. */
const TIP_REACH = 6;
const TIP_RELEASES = 4;
/** A line of fewer points would hardly be seen. */
const FEW = 4;
/** Points that are further apart than so many times what is the rule have a hole between them. */
const HOLE = 2.5;
/** Steps of an axis of things that are counted in whole numbers. */
const WHOLE_STEPS = Array.from({ length: 16 }, (_, i) => [1, 2, 5].map((digit) => digit * 10 ** i)).flat();
/** Steps of an axis of bytes. */
const POWERS_OF_TWO = Array.from({ length: 51 }, (_, i) => 2 ** i);

export function lineColor(index: number, count: number, theme: Theme): string {
  if (count === 1) return theme === 'light' ? '#c2521a' : '#f0894e';
  return oklch(theme === 'light' ? 0.6 : 0.74, 0.13, 45 + index * 137.5);
}

/**
 * Lines on one grid of times, that of the points, whose first need not be the range's start. Where a line has no point it is null; undefined
 * between points that are no further apart than the line's points are as a rule, so that they are joined.
 */
export function table(lines: Line[], range: Instants, step: number): uPlot.AlignedData {
  const grid = new Map<number, number>();
  const xs: number[] = [];
  if (!(step > 0)) return [xs];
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
    const hole = spacing(line.times, step) * HOLE * 1000;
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

/** Points that no line leads to: they are seen only as dots. */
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

/** Each line on top of those before it. Where none has a value, there is none. */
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

export function TimeChart({
  lines,
  unit,
  type = '',
  range,
  step,
  theme,
  label,
  height,
  color,
  brush,
  lit = null,
  stacked = false,
  top = 0,
  unfinished = null,
  zoomOut,
  backdrop,
  marks,
}: Props) {
  const zone = useSetting('zone');
  const open = useRef(unfinished);
  open.current = unfinished;
  // A sum of a week earlier does not belong on an axis of rates.
  const earlier = backdrop?.earlier?.unit === unit ? backdrop.earlier : null;
  const versions = backdrop?.versions ?? null;
  const behind = useRef({ earlier, versions });
  behind.current = { earlier, versions };
  const marked = useRef(marks);
  marked.current = marks;
  const host = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const onBrush = useRef(brush);
  onBrush.current = brush;
  const shown = useMemo(() => lines.slice(0, LINES_MAX), [lines]);
  // eslint-disable-next-line react-hooks/exhaustive-deps -- the object is new at each render, its ends are not
  const plain = useMemo(() => table(shown, range, step), [shown, range.start, range.end, step]);
  const data = useMemo(() => (stacked ? stack(plain) : plain), [plain, stacked]);
  const values = useRef(plain);
  values.current = plain;
  const shape = `${stacked} ${zone} ${top}\n${shown.map((line) => `${line.label} ${line.times.length < FEW} ${line.color}`).join('\n')}`;

  useLayoutEffect(() => {
    const element = host.current;
    if (!element) return;
    const axis = theme === 'light' ? '#686b76' : '#9a9da8';
    const grid = theme === 'light' ? '#ececef' : '#24262c';
    const font = '11px ui-sans-serif, system-ui, sans-serif';
    const narrow = element.clientWidth < 480;
    const options: uPlot.Options = {
      width: element.clientWidth,
      height: height + STRIP,
      padding: [8 + STRIP, 18, 0, 0],
      legend: { show: false },
      tzDate: (seconds) =>
        zone === 'utc' ? uPlot.tzDate(new Date(seconds * 1000), 'Etc/UTC') : new Date(seconds * 1000),
      // A double click is ours: it would undo a zoom that the chart has not made.
      cursor: {
        y: false,
        drag: { x: true, y: false, setScale: false },
        points: { size: 6 },
        bind: { dblclick: () => null },
      },
      scales: {
        x: { time: true, range: () => [range.start / 1000, range.end / 1000] },
        y: {
          range: (_, __, max) => {
            const most = Math.max(max ?? 0, top, ...(behind.current.earlier?.values ?? []).map(Number));
            return [0, most > 0 ? most * 1.08 : 1];
          },
        },
      },
      axes: [
        {
          stroke: axis,
          font,
          grid: { show: false },
          ticks: { show: false },
          size: 24,
          space: narrow ? 90 : 80,
          values: (_, splits) =>
            axisTimes(
              splits.map((value) => value * 1000),
              range,
            ),
        },
        {
          stroke: axis,
          font,
          grid: { stroke: grid, width: 1 },
          ticks: { show: false },
          size: AXIS_WIDTH,
          space: 26,
          ...(unit.startsWith('bytes') ? { incrs: POWERS_OF_TWO } : unit === 'count' ? { incrs: WHOLE_STEPS } : {}),
          values: (_, splits) => splits.map((value) => axisValue(value, unit)),
        },
      ],
      series: [
        {},
        ...shown.map((line, i) => {
          const stroke = line.color ?? color ?? lineColor(i, shown.length, theme);
          const fill = stacked ? `${stroke}b8` : shown.length === 1 ? `${stroke}22` : undefined;
          return {
            label: line.label,
            stroke,
            width: stacked ? 1 : 1.5,
            fill,
            points: {
              show: line.times.length < FEW,
              filter: (self: uPlot, at: number, all: boolean) => (all || stacked ? null : lonely(self.data[at])),
              size: 5,
              fill: stroke,
            },
            spanGaps: false,
          };
        }),
      ],
      // Of a stack each area ends at the one below it.
      bands: stacked ? shown.slice(1).map((_, i) => ({ series: [i + 2, i + 1] as [number, number] })) : undefined,
      hooks: {
        setSelect: [
          (self) => {
            if (self.select.width < 4) return;
            const from = self.posToVal(self.select.left, 'x') * 1000;
            const to = self.posToVal(self.select.left + self.select.width, 'x') * 1000;
            self.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
            onBrush.current?.({ start: Math.round(from), end: Math.round(to) });
          },
        ],
        setCursor: [
          (self) => tip(element, self, values.current, unit, open.current, backdropRows(self, behind.current, range)),
        ],
        draw: [
          (self) => {
            if (behind.current.earlier) drawEarlier(self, behind.current.earlier, theme);
            shade(self, open.current, theme);
            drawMarks(self, marked.current ?? []);
            if (behind.current.versions) drawReleases(self, behind.current.versions, range, theme);
          },
        ],
      },
    };
    const made = new uPlot(options, data, element);
    plot.current = made;
    const observer = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height: height + STRIP }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      made.destroy();
      plot.current = null;
    };
    // The data come by the effect below.
    // eslint-disable-next-line react-hooks/exhaustive-deps -- the data come by the effect below
  }, [theme, unit, height, shape, range.start, range.end, color]);

  useEffect(() => plot.current?.setData(data), [data, unfinished, earlier, versions, marks]);
  useEffect(() => {
    plot.current?.series.forEach((each, i) => {
      if (i > 0) each.alpha = !lit || lit.has(i - 1) ? 1 : DIM;
    });
    plot.current?.redraw(false);
  }, [lit, data, shape, theme]);

  const shift = (by: number) => brush?.({ start: range.start + by, end: range.end + by });
  const span = range.end - range.start;
  const caption = axisCaption(unit, type);
  return (
    <div
      className="chart"
      ref={host}
      role="application"
      aria-label={`${label}. ${summary(lines, unit)} Arrow left and right move the range, plus and minus zoom.`}
      tabIndex={brush ? 0 : -1}
      onDoubleClick={zoomOut}
      onKeyDown={(event) => {
        if (event.key === 'ArrowLeft') shift(-span / 4);
        else if (event.key === 'ArrowRight') shift(span / 4);
        else if (event.key === '+') brush?.({ start: range.start + span / 4, end: range.end - span / 4 });
        else if (event.key === '-') brush?.({ start: range.start - span / 2, end: range.end + span / 2 });
        else return;
        event.preventDefault();
        event.stopPropagation();
      }}
    >
      {caption && <p className="chart-unit">{caption}</p>}
      <BackdropLegend earlier={earlier} versions={versions} isLoading={backdrop?.isLoading ?? false} />
      <div className="chart-tip" aria-hidden="true" />
    </div>
  );
}

function summary(lines: Line[], unit: string): string {
  if (lines.length !== 1) return `${lines.length} lines.`;
  const values = lines[0].values;
  if (!values.length) return 'No data.';
  return `From ${formatValue(Math.min(...values), unit)} to ${formatValue(Math.max(...values), unit)}.`;
}

/** The part of the last step that has passed: hatched, for its value will change. */
function shade(plot: uPlot, from: number | null, theme: Theme): void {
  if (from === null) return;
  const { left, top, width, height } = plot.bbox;
  const start = Math.max(left, plot.valToPos(from / 1000, 'x', true));
  if (start >= left + width) return;
  const { ctx } = plot;
  ctx.save();
  ctx.beginPath();
  ctx.rect(start, top, left + width - start, height);
  ctx.clip();
  ctx.strokeStyle = theme === 'light' ? 'rgb(97 100 111 / 28%)' : 'rgb(154 157 168 / 30%)';
  ctx.lineWidth = 1;
  ctx.beginPath();
  for (let x = start - height; x < left + width; x += 7 * devicePixelRatio) {
    ctx.moveTo(x, top + height);
    ctx.lineTo(x + height, top);
  }
  ctx.stroke();
  ctx.restore();
}

/** A mark of a line that the chart does not show is left out. */
function drawMarks(plot: uPlot, marks: NonNullable<Props['marks']>): void {
  const { ctx, bbox } = plot;
  const size = 4 * devicePixelRatio;
  ctx.save();
  for (const { time, line } of marks) {
    const series = line < 0 ? undefined : plot.series[line + 1];
    if (!series) continue;
    ctx.fillStyle = paintOf(series);
    ctx.globalAlpha = series.alpha ?? 1;
    ctx.fill(
      new Path2D(
        `M${plot.valToPos(time / 1000, 'x', true) - size} ${bbox.top + bbox.height + size}h${2 * size}l${-size} ${-2 * size}z`,
      ),
    );
  }
  ctx.restore();
}

/** The rows of the tooltip for the backdrop, each a name and a value. */
function backdropRows(
  { cursor: { idx, left = -1 }, data, over }: uPlot,
  { earlier, versions }: Pick<Backdrop, 'earlier' | 'versions'>,
  range: Instants,
): [string, string][] {
  const value = earlier && typeof idx === 'number' ? earlierValueAt(earlier, data[0][idx] * 1000) : null;
  const rows: [string, string][] =
    earlier && value !== null ? [['a week earlier', formatValue(value, earlier.unit)]] : [];
  if (!versions) return rows;
  const near = placeMarks(versions.releases, range, over.clientWidth).flatMap(({ x, releases }) =>
    Math.abs(x - left) <= TIP_REACH ? releases : [],
  );
  const name = releaseNamer(versions);
  for (const release of near.slice(0, TIP_RELEASES))
    rows.push([`release ${name(release)}`, localTime(release.first, 1e12)]);
  return near.length > TIP_RELEASES ? [...rows, [`and ${near.length - TIP_RELEASES} more`, '']] : rows;
}

/** What stands under the pointer, without React: it moves at every pixel. */
function tip(
  element: HTMLElement,
  plot: uPlot,
  [, ...columns]: uPlot.AlignedData,
  unit: string,
  unfinished: number | null,
  further: [string, string][],
): void {
  const box = element.querySelector<HTMLElement>('.chart-tip');
  if (!box) return;
  const { idx, idxs, left = -1 } = plot.cursor;
  if (idx === null || idx === undefined || left < 0) {
    box.style.visibility = 'hidden';
    return;
  }
  const rows = plot.series
    .slice(1)
    .map((series, i) => ({
      label: String(series.label ?? ''),
      value: columns[i]?.[idxs?.[i + 1] ?? idx],
      color: paintOf(series),
    }))
    .filter((row) => row.value !== null && row.value !== undefined)
    .sort((a, b) => (b.value as number) - (a.value as number))
    .slice(0, TIP_ROWS);
  const time = plot.data[0][idxs?.[1] ?? idx] * 1000;
  const day = localDate(time) === localDate(Date.now()) ? '' : `${localDate(time)} `;
  box.replaceChildren(
    line(`${day}${localTime(time, 0)}${unfinished !== null && time >= unfinished ? ', so far' : ''}`, '', ''),
    ...rows.map((row) => line(row.label, formatValue(row.value as number, unit), rows.length > 1 ? row.color : '')),
    ...further.map(([name, value]) => line(name, value, '')),
  );
  box.style.visibility = 'visible';
  const at = left + plot.over.offsetLeft;
  box.style.transform = `translateX(${Math.round(at + 12 + box.offsetWidth > element.clientWidth ? at - box.offsetWidth - 12 : at + 12)}px)`;
}

function paintOf(series: uPlot.Series): string {
  const { stroke } = series;
  return typeof stroke === 'string' ? stroke : typeof stroke === 'function' ? String((stroke as () => unknown)()) : '';
}

function line(label: string, value: string, color: string): HTMLElement {
  const row = document.createElement('p');
  const name = document.createElement('span');
  if (color) {
    const dot = document.createElement('i');
    dot.style.background = color;
    name.append(dot);
  }
  name.append(label);
  const figure = document.createElement('b');
  figure.textContent = value;
  row.append(name, figure);
  return row;
}
