// Writes numbers, shares and units for display.

import { formatReading, isTiny, nameBusyUnit, significant } from './amount';
import type { Reading } from './readings';

const BINARY = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
/** Units of time, as profilers write them. */
const NANOSECONDS: Record<string, number> = {
  nanoseconds: 1,
  nanosecond: 1,
  ns: 1,
  microseconds: 1e3,
  microsecond: 1e3,
  us: 1e3,
  µs: 1e3,
  milliseconds: 1e6,
  millisecond: 1e6,
  ms: 1e6,
  seconds: 1e9,
  second: 1e9,
  s: 1e9,
};
const DECIMAL = ['', 'k', 'M', 'G', 'T', 'P'];

/**
 * A value as the server writes it, with a space before its unit: `1.24 s`, `3.10 MiB`, `0.250 cores`. Files have
 * further names for units of time.
 */
export function formatValue(value: number, unit: string): string {
  const text = Object.hasOwn(NANOSECONDS, unit)
    ? formatReading(value * NANOSECONDS[unit], 'nanoseconds')
    : formatReading(value, unit);
  return withSpace(text);
}

/** Puts a space between the number and the unit of a time that the server has written. */
export const withSpace = (text: string): string => text.replace(/^(-?[\d.]+)(?=[mµn]?s$)/, '$1 ');

/** Processes overlap at a restart, which does not make them several. */
const SEVERAL = 1.5;

/** Whether a value is the average of several processes. */
export const isPerProcess = ({ measure, processes }: Reading): boolean => measure === 'average' && processes >= SEVERAL;

/** Whether a value is the sum of several processes. */
export const isOfAllPods = ({ measure, processes }: Reading): boolean => measure !== 'average' && processes >= SEVERAL;

/** Cuts cores or threads off a written value, where a heading names them once for all values. */
export function splitBusyUnit(text: string): [value: string, unit: string] {
  const [value, unit = ''] = text.split(/(?= (?:cores|threads waiting)$)/);
  return [value, unit];
}

/** Writes a total, such as `mean 0.420 cores`, `mean 64.0 MiB per process` or `sum 30.0 s`. */
export function readingText(reading: Reading): string {
  const { measure, value, value_unit: unit } = reading;
  const per = isPerProcess(reading) ? ' per process' : '';
  return `${measure === 'sum' ? 'sum' : 'mean'} ${formatValue(value, unit)}${per}`;
}

/** Describes the processes of a total, such as `4 processes, 0.420 cores each`. Returns '' for one process. */
export function processesText({ measure, value_unit: unit, processes, per_process: each, together }: Reading): string {
  if (measure === 'sum' || processes < SEVERAL) return '';
  const count = Number(processes.toFixed(processes < 10 ? 1 : 0));
  const cost = measure === 'average' ? `${formatValue(together, unit)} together` : `${formatValue(each, unit)} each`;
  return `${count} processes, ${cost}`;
}

/** Below this part of the total's time, a group's rate is clearly less than what it cost while it ran. */
const MOSTLY = 0.9;

/**
 * Says how long a group ran, such as `ran 20 min`, if its rate is spread over a longer time. Otherwise it returns ''.
 */
export function partTimeText({ measure, seconds }: Reading, total: Reading): string {
  if (measure !== 'rate' || !(seconds < total.seconds * MOSTLY)) return '';
  const [size, name] = (
    [
      [86_400, 'd'],
      [3600, 'h'],
      [60, 'min'],
    ] as const
  ).find(([size]) => seconds >= 2 * size) ?? [1, 's'];
  return `ran ${Math.round(seconds / size)} ${name}`;
}

/**
 * Returns the format for a column. All values get the unit and the decimals of the largest, so that they are easy to
 * compare. A value that would round to zero is written as `<0.01`. Pass false for `isNamed` if the column's head names
 * the unit.
 */
export function columnFormat(largest: number, unit: string, isNamed = true): (value: number) => string {
  const [divisor, ownName] = columnUnit(Math.abs(largest), unit);
  const name = isNamed ? ownName : '';
  const most = Math.abs(largest) / divisor;
  // Counts and bytes have no decimals.
  const isWhole = divisor === 1 && /^(B|)$/.test(ownName);
  const decimals =
    isWhole || most >= 1000
      ? 0
      : most >= 10
        ? 1
        : most >= 1 || most === 0
          ? 2
          : Math.min(6, 2 - Math.floor(Math.log10(most)));
  const least = 10 ** -decimals;
  const gap = gapBefore(name);
  return (value) => {
    const scaled = value / divisor;
    if (scaled === 0) return `0${gap}${name}`;
    return Math.abs(scaled) < least / 2 ? `<${least}${gap}${name}` : `${scaled.toFixed(decimals)}${gap}${name}`;
  };
}

/** A bare prefix, as in `1.5k/s`, is part of its number. */
const gapBefore = (name: string): string => (/^[kMGTP]?(\/|$)/.test(name) ? '' : ' ');

/** A smaller part of a column's unit has too many zeros to be read. */
const READABLE_MIN = 0.001;

/**
 * Returns the format for a column of the server's values. All get the unit of the largest, but unlike in `columnFormat`
 * each keeps its digits, so that it is the same number as on the command line.
 */
export function readingColumn(values: readonly number[], unit: string): (value: number) => string {
  const largest = values.reduce((most, value) => Math.max(most, Math.abs(value)), 0);
  const unitIn = (text: string) => text.replace(/^[-<\d.]+ ?/, '');
  const largestUnit = unitIn(formatValue(largest, unit));
  const isPlainCount = largestUnit === '';
  // With three digits for each value, hours are precise enough from the first one on.
  const [divisor, name] = largestUnit === 'h' ? [3.6e12 / NANOSECONDS[unit], 'h'] : columnUnit(largest, unit);
  // If all values are almost nothing, only their digits tell them apart.
  const isIdle = nameBusyUnit(unit) !== '' && isTiny(largest);
  return (value) => {
    const text = formatValue(value, unit);
    if (isPlainCount || unitIn(text) === name) return text;
    const scaled = value / divisor;
    const isReadable = scaled === 0 || Math.abs(scaled) >= READABLE_MIN || isIdle;
    return `${isReadable ? significant(scaled) : `<${READABLE_MIN}`}${gapBefore(name)}${name}`;
  };
}

/** The unit of a column. */
export const columnName = (largest: number, unit: string): string => columnUnit(Math.abs(largest), unit)[1];

/**
 * The units of a column of times: from how many nanoseconds each is used, its size, and its name. There are no minutes,
 * because 4 min and 102 s are hard to compare.
 */
const COLUMN_TIMES: [number, number, string][] = [
  [3.6e13, 3.6e12, 'h'],
  [1e9, 1e9, 's'],
  [1e6, 1e6, 'ms'],
  [1e3, 1e3, 'µs'],
  [0, 1, 'ns'],
];

/** Returns the divisor for the values of a column, and the name of the resulting unit. */
function columnUnit(largest: number, unit: string): [number, string] {
  const time = NANOSECONDS[unit];
  if (time) {
    const [, divisor, name] = COLUMN_TIMES.find(([least]) => largest * time >= least)!;
    return [divisor / time, name];
  }
  if (nameBusyUnit(unit)) return [1, nameBusyUnit(unit)];
  if (unit === 'count/s') return columnUnit(largest, '/s');
  const isBytes = unit === 'bytes' || unit === 'bytes/s';
  const [base, names] = isBytes ? [1024, BINARY] : [1000, DECIMAL];
  let at = 0;
  while (largest / base ** at >= base && at + 1 < names.length) at++;
  const plain = ['count', 'samples', 'objects', ''].includes(unit);
  return [
    base ** at,
    isBytes
      ? names[at] + (unit === 'bytes/s' ? '/s' : '')
      : plain
        ? names[at]
        : `${names[at]}${unit.startsWith('/') ? '' : ' '}${unit}`.trim(),
  ];
}

/** Writes a number with three significant digits. */
export function digits(value: number): string {
  const size = Math.abs(value);
  if (size === 0) return '0';
  if (size >= 100 || Number.isInteger(value)) return String(Math.round(value));
  return String(Number(value.toPrecision(3)));
}

/** Writes a share, such as `12.3 %`. A tiny share is `<0.01 %`, so that it does not look like zero. */
export function formatShare(value: number, whole: number): string {
  if (!(whole > 0)) return '0 %';
  const share = (value / whole) * 100;
  if (share > 0 && share < 0.01) return '<0.01 %';
  return `${share >= 99.995 ? '100' : share.toFixed(share < 10 ? 2 : 1)} %`;
}

/** Writes a change in percentage points, such as `+1.24` or `−0.30`. */
export function formatChange(points: number): string {
  if (Math.abs(points) < 0.005) return '0';
  return `${points > 0 ? '+' : '−'}${Math.abs(points).toFixed(Math.abs(points) < 10 ? 2 : 1)}`;
}

/** Writes a change with its sign: `+0.42`, `−3 s`. A change that is too small for `format` is `≈0`. */
export function formatSigned(change: number, format: (size: number) => string): string {
  const size = format(Math.abs(change));
  if (change === 0) return size;
  return /^(<|almost)/.test(size) ? '≈0' : `${change > 0 ? '+' : '−'}${size}`;
}

/** Writes how many times as much something costs: `×0.87`, `×3.87`, `×135`. It is never wider than five signs. */
export function formatFactor(factor: number): string {
  if (factor >= 9999.5) return '>×10k';
  const decimals = factor >= 99.95 ? 0 : factor >= 9.995 ? 1 : 2;
  return `×${factor.toFixed(decimals)}`;
}

/** A probability: `0.031`, `<0.0001`. */
export function formatChance(p: number): string {
  return p < 0.0001 ? '<0.0001' : p.toFixed(p < 0.001 ? 4 : 3);
}

export function formatCount(value: number): string {
  return value.toLocaleString('en-US').replaceAll(',', '\u202f');
}
