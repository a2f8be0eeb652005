// The labels of the axes of charts: values with their unit, and times with their date.

import { nameBusyUnit } from '../data/amount';
import { localDate, localTime, type Instants } from '../data/time';
import { parseType } from '../data/types';
import { formatValue, readingColumn } from '../data/units';

const DAY_MS = 8.64e7;

/** A value on an axis, with its unit and without trailing zeros: `0.5 cores`, `4 MiB/s`. */
export const axisValue = (value: number, unit: string): string =>
  nameBusyUnit(unit) || value === 0 ? axisValues([value], unit)[0] : trimmed(formatValue(value, unit));

/** The same for all values of an axis, which get one unit. */
export function axisValues(values: number[], unit: string): string[] {
  const format = readingColumn(values, unit);
  return values.map((value) => (value === 0 ? '0' : trimmed(format(value))));
}

function trimmed(text: string): string {
  return text
    .replace(/(\.\d*?)0+(?!\d)/, '$1')
    .replace(/\.(?!\d)/, '')
    .replace(/^1 cores$/, '1 core')
    .replace(' threads waiting', '');
}

/** Returns the smallest step of at least `least` that is 1, 2 or 5 times a power of ten. */
export function niceStep(least: number): number {
  const power = 10 ** Math.floor(Math.log10(least));
  return ([1, 2, 5, 10].find((each) => each * power >= least * 0.999) ?? 10) * power;
}

/** The largest number of steps between the values of an axis. */
const STEPS_MAX = 5;

/** Returns round values from zero up to `highest`. Bytes are round in their binary unit, and counts are whole. */
export function axisTicks(highest: number, unit: string): number[] {
  if (!(highest > 0)) return [0];
  const multiple = unit.startsWith('bytes') ? 1024 ** Math.floor(Math.log2(highest) / 10) : 1;
  const step = Math.max(unit === 'count' ? 1 : 0, niceStep(highest / multiple / STEPS_MAX) * multiple);
  return Array.from({ length: Math.floor(highest / step) + 1 }, (_, i) => i * step);
}

/**
 * Returns the values of an axis from zero to `highest`, `step` apart. In a low chart, the step can exceed `highest`.
 * The axis then has the largest round value that fits, so that it shows more than zero.
 */
export function axisSplits(highest: number, step: number, unit: string): number[] {
  if (step > highest) return [...new Set([0, axisTicks(highest, unit).at(-1)!])];
  return Array.from({ length: Math.floor(highest / step) + 1 }, (_, i) => i * step);
}

/** What an axis of plain numbers counts, such as `goroutines` or `objects/s`; '' if its values carry their unit. */
export function axisCaption(unit: string, typeId: string): string {
  if (unit === 'seconds/s') return nameBusyUnit(unit);
  if (unit !== 'count' && unit !== 'count/s') return '';
  const name =
    parseType(typeId)
      .sampleType.replace(/^.*_objects$/, 'objects')
      .replace(/^(goroutine|sample|thread)$/, '$1s')
      .replaceAll('_', ' ') || 'count';
  return unit === 'count' ? name : `${name}/s`;
}

/**
 * Writes the times of an axis. Unless the range is within today, the first time of each day has its date. If the range
 * is longer than a day, the date has its weekday.
 */
export function axisTimes(times: readonly number[], range: Instants, now = Date.now()): string[] {
  const several =
    range.end - range.start > DAY_MS ||
    localDate(range.start) !== localDate(range.end) ||
    localDate(range.end) !== localDate(now);
  const seconds = times.length > 1 && times[1] - times[0] < 6e4;
  return times.map((time, i) => {
    const day = localDate(time);
    const text = localTime(time, seconds ? 0 : 1e12);
    if (!several || (i > 0 && localDate(times[i - 1]) === day)) return text;
    const weekday = new Date(day).toUTCString().slice(0, 3);
    const name = range.end - range.start > DAY_MS ? `${weekday} ${day.slice(5)}` : day.slice(5);
    return text === '00:00' ? name : `${name} ${text}`;
  });
}
