// Describes a chart to uPlot: its axes, its lines, and what is drawn over them.

import type { RefObject } from 'react';
import uPlot from 'uplot';
import type { Instants } from '../../data/time';
import type { Theme } from '../../flame/color';
import { axisSplits, axisTimes, axisValue } from '../axis';
import { drawEarlier, drawReleases } from '../chart-backdrop';
import { drawBands } from './bands';
import { lineColor, paintOf } from './colors';
import { lonely, type Line, type Mark, type Overlays } from './columns';
import { backdropRows, showTip } from './tip';

/** The height of the strip above the plot that holds the legend, and the width of the axis of values, in pixels. */
export const STRIP = 12;
const AXIS_WIDTH = 76;
/** A line with fewer points than this is drawn with dots, or it would hardly be seen. */
export const FEW = 4;
/** The steps of an axis that counts in whole numbers. */
const WHOLE_STEPS = Array.from({ length: 16 }, (_, i) => [1, 2, 5].map((digit) => digit * 10 ** i)).flat();
/** The steps of an axis of bytes. */
const POWERS_OF_TWO = Array.from({ length: 51 }, (_, i) => 2 ** i);

/** What a plot is built for. If one of these changes, a new plot is needed. */
export interface Design {
  lines: Line[];
  unit: string;
  range: Instants;
  theme: Theme;
  zone: string;
  height: number;
  color: string | undefined;
  stacked: boolean;
  top: number;
}

/** What a plot reads each time it draws or responds. */
export interface Live extends Overlays {
  /** The values of the lines before they are stacked. */
  values: uPlot.AlignedData;
  brush: ((range: Instants) => void) | undefined;
}

function axesOf({ unit, range, theme }: Design, width: number): uPlot.Axis[] {
  const axis = theme === 'light' ? '#686b76' : '#9a9da8';
  const grid = theme === 'light' ? '#ececef' : '#24262c';
  const font = '11px ui-sans-serif, system-ui, sans-serif';
  const narrow = width < 480;
  return [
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
      splits: (_plot, _axis, _lowest, highest, step) => axisSplits(highest, step, unit),
      values: (_, splits) => splits.map((value) => axisValue(value, unit)),
    },
  ];
}

function seriesOf({ lines, color, theme, stacked }: Design): uPlot.Series[] {
  return lines.map((line, i) => {
    const stroke = line.color ?? color ?? lineColor(i, lines.length, theme);
    const singleFill = lines.length === 1 ? `${stroke}22` : undefined;
    const fill = stacked ? `${stroke}b8` : singleFill;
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
  });
}

function hooksOf({ unit, range, theme }: Design, element: HTMLElement, live: RefObject<Live>): uPlot.Hooks.Arrays {
  const onSelect = (self: uPlot) => {
    if (self.select.width < 4) return;
    const from = self.posToVal(self.select.left, 'x') * 1000;
    const to = self.posToVal(self.select.left + self.select.width, 'x') * 1000;
    self.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
    live.current.brush?.({ start: Math.round(from), end: Math.round(to) });
  };
  const onCursor = (self: uPlot) => {
    const { values, unfinished } = live.current;
    showTip(element, self, values, unit, unfinished, backdropRows(self, live.current, range));
  };
  const onDraw = (self: uPlot) => {
    const { earlier, versions, unfinished, marks, bands } = live.current;
    if (bands) drawBands(self, bands);
    if (earlier) drawEarlier(self, earlier, theme);
    shade(self, unfinished, theme);
    drawMarks(self, marks ?? []);
    if (versions) drawReleases(self, versions, range, theme);
  };
  return { setSelect: [onSelect], setCursor: [onCursor], draw: [onDraw] };
}

export function optionsOf(design: Design, element: HTMLElement, live: RefObject<Live>): uPlot.Options {
  const { lines, range, zone, height, stacked, top } = design;
  return {
    width: element.clientWidth,
    height: height + STRIP,
    padding: [8 + STRIP, 18, 0, 0],
    legend: { show: false },
    tzDate: (seconds) =>
      zone === 'utc' ? uPlot.tzDate(new Date(seconds * 1000), 'Etc/UTC') : new Date(seconds * 1000),
    // The page handles a double click. uPlot would try to undo a zoom that it has not made.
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
          const most = Math.max(max ?? 0, top, ...(live.current.earlier?.values ?? []).map(Number));
          return [0, most > 0 ? most * 1.08 : 1];
        },
      },
    },
    axes: axesOf(design, element.clientWidth),
    series: [{}, ...seriesOf(design)],
    // Each stacked area ends at the one below it.
    bands: stacked ? lines.slice(1).map((_, i) => ({ series: [i + 2, i + 1] as [number, number] })) : undefined,
    hooks: hooksOf(design, element, live),
  };
}

/** Hatches the chart from the time `from` on, because the value of that step will still change. */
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
function drawMarks(plot: uPlot, marks: readonly Mark[]): void {
  const { ctx, bbox } = plot;
  const size = 4 * devicePixelRatio;
  ctx.save();
  for (const { time, line } of marks) {
    const series = line < 0 ? undefined : plot.series[line + 1];
    if (!series) continue;
    ctx.fillStyle = paintOf(series);
    ctx.globalAlpha = series.alpha ?? 1;
    const left = plot.valToPos(time / 1000, 'x', true) - size;
    const bottom = bbox.top + bbox.height + size;
    ctx.fill(new Path2D(`M${left} ${bottom}h${2 * size}l${-size} ${-2 * size}z`));
  }
  ctx.restore();
}
