// The colours of a chart's lines.

import uPlot from 'uplot';
import { oklch, type Theme } from '../../flame/color';

/** Red is the colour of a fault, so lines have only the hues from yellow over blue to purple. They begin at blue. */
const HUES = { first: 70, count: 260, blue: 250 };
/** The golden ratio keeps each next hue far from all earlier ones. */
const HUE_STEP = 0.382 * HUES.count;

export function lineColor(index: number, count: number, theme: Theme): string {
  if (count === 1) return theme === 'light' ? '#4a76a8' : '#7fa7d4';
  const offset = (HUES.blue - HUES.first + index * HUE_STEP) % HUES.count;
  return oklch(theme === 'light' ? 0.6 : 0.74, 0.13, HUES.first + offset);
}

/** Returns the colour of a line that uPlot draws. uPlot wraps the colour that it was given in a function. */
export function paintOf(series: uPlot.Series): string {
  const { stroke } = series;
  return typeof stroke === 'string' ? stroke : typeof stroke === 'function' ? String((stroke as () => unknown)()) : '';
}
