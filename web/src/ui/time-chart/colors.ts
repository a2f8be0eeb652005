// The colours of a chart's lines.

import uPlot from 'uplot';
import { oklch, type Theme } from '../../flame/color';

export function lineColor(index: number, count: number, theme: Theme): string {
  if (count === 1) return theme === 'light' ? '#c2521a' : '#f0894e';
  return oklch(theme === 'light' ? 0.6 : 0.74, 0.13, 45 + index * 137.5);
}

/** Returns the colour of a line that uPlot draws. uPlot wraps the colour that it was given in a function. */
export function paintOf(series: uPlot.Series): string {
  const { stroke } = series;
  return typeof stroke === 'string' ? stroke : typeof stroke === 'function' ? String((stroke as () => unknown)()) : '';
}
