// Parses and writes time ranges. A range such as `now-1h` stays relative in links. Dragging on a chart gives absolute
// milliseconds.

import { parseMoment } from './moment';
import { setting } from './settings';

export interface Range {
  from: string;
  until: string;
}

export interface Instants {
  start: number;
  end: number;
}

const DAY_MS = 8.64e7;
/** The start of the year 2286. A later time does not fit the 13 digits that mean milliseconds. */
const LATEST = 9_972_028_800_000;

const UNIT_NAMES: Record<string, string> = { s: 'second', m: 'minute', h: 'hour', d: 'day', w: 'week' };

export const PRESETS: { label: string; from: string }[] = [
  { label: 'Last 5 minutes', from: 'now-5m' },
  { label: 'Last 15 minutes', from: 'now-15m' },
  { label: 'Last 30 minutes', from: 'now-30m' },
  { label: 'Last hour', from: 'now-1h' },
  { label: 'Last 3 hours', from: 'now-3h' },
  { label: 'Last 6 hours', from: 'now-6h' },
  { label: 'Last 12 hours', from: 'now-12h' },
  { label: 'Last 24 hours', from: 'now-24h' },
  { label: 'Last 2 days', from: 'now-2d' },
  { label: 'Last 7 days', from: 'now-7d' },
  { label: 'Last 30 days', from: 'now-30d' },
];

/** Whether times are written and read in UTC, rather than in the computer's time zone. */
const isUtc = (): boolean => setting('zone') === 'utc';

/** Names the time zone of the page, such as `UTC`, `UTC+1` or `UTC−3:30`. */
export function zoneName(time: number): string {
  const minutes = isUtc() ? 0 : -new Date(time).getTimezoneOffset();
  if (!minutes) return 'UTC';
  const [hours, rest] = [Math.floor(Math.abs(minutes) / 60), Math.abs(minutes) % 60];
  return `UTC${minutes < 0 ? '−' : '+'}${hours}${rest ? `:${two(rest)}` : ''}`;
}

/** How far the times on the page are ahead of UTC, in milliseconds. */
const aheadOfUtc = (time: number): number => (isUtc() ? 0 : -new Date(time).getTimezoneOffset() * 6e4 || 0);

/**
 * Parses a time as the command line does, into Unix milliseconds. Returns NaN if it is invalid or too far in the
 * future.
 */
export function parseTime(text: string, now: number): number {
  const time = parseMoment(text, now, aheadOfUtc);
  return time !== null && time < LATEST ? time : Number.NaN;
}

/** Writes a time for a link or a request. Only a number of 13 digits is read as milliseconds. */
export const timeText = (time: number): string => String(Math.max(0, Math.round(time))).padStart(13, '0');

export const fixedRange = ({ start, end }: Instants): Range => ({ from: timeText(start), until: timeText(end) });

/** Whether a time moves with the clock, as `now-1h` and `2h ago` do. `yesterday` does not. */
const isRelative = (text: string, now: number): boolean => parseTime(text, now + 1) - parseTime(text, now) === 1;

/**
 * Prepares a typed time for a link. A relative time stays as it is. A date becomes Unix milliseconds, which mean the
 * same in every time zone.
 */
export function fixed(text: string, now: number): string {
  const time = parseTime(text, now);
  return isRelative(text, now) || Number.isNaN(time) ? text.trim() : timeText(time);
}

/**
 * The times of a range. An invalid range gives an hour, which no view shows: the page reports its `rangeProblem`
 * instead.
 */
export function resolve(range: Range, now: number): Instants {
  const until = parseTime(range.until, now);
  const end = Number.isFinite(until) ? until : now;
  const from = parseTime(range.from, now);
  return { start: Math.max(0, from < end ? from : end - 3.6e6), end };
}

/**
 * Goes back by whole days and keeps the time of day, even across a daylight saving change, as the command line does.
 */
export function daysBefore(time: number, days: number): number {
  const wall = time + aheadOfUtc(time) - days * DAY_MS;
  return wall - aheadOfUtc(wall - aheadOfUtc(wall));
}

/**
 * Moves a range back by a duration such as `1d` or `1w`, or by its own length if `by` is ''. A relative range stays
 * relative.
 */
export function earlier(range: Range, by: string, now: number): Range {
  const ago = by || `${(parseTime(range.until, now) - parseTime(range.from, now)) / 1000}s`;
  const span = now - parseTime(ago, now);
  // If only one end moved with the clock, the length of the earlier range would no longer be that of its shift.
  const staysRelative = isRelative(range.from, now) && isRelative(range.until, now);
  const move = (text: string): string => {
    const at = parseTime(text, now);
    if (!staysRelative) return timeText(by && span % DAY_MS === 0 ? daysBefore(at, span / DAY_MS) : at - span);
    const short = text === 'now' ? `now-${ago}` : `${text}${ago}`;
    const seconds = (at - span - now) / 1000;
    return parseTime(short, now) === at - span ? short : `now${seconds < 0 ? '' : '+'}${seconds}s`;
  };
  return { from: move(range.from.trim()), until: move(range.until.trim()) };
}

/** Why a range is invalid, or null if it is valid. */
export function rangeProblem(from: string, until: string, now: number): string | null {
  const start = parseTime(from, now);
  const end = parseTime(until, now);
  if (Number.isNaN(start)) return 'Start is not a time. Try now-1h, yesterday or 2026-11-23 08:30.';
  if (Number.isNaN(end)) return 'End is not a time. Try now, 10:30 or 2026-11-23 09:00.';
  return Math.max(0, start) < end ? null : 'Start must be before end.';
}

export function describeRange(range: Range, now: number): string {
  if (rangeProblem(range.from, range.until, now)) return `${range.from} to ${range.until}`;
  if (range.until === 'now') {
    const preset = PRESETS.find((each) => each.from === range.from);
    if (preset) return preset.label;
    const [, count, unit] = range.from.match(/^now-(\d+(?:\.\d+)?)([smhdw])$/) ?? [];
    if (count) return `Last ${Number(count) === 1 ? UNIT_NAMES[unit] : `${count} ${UNIT_NAMES[unit]}s`}`;
    if (range.from.startsWith('now')) return `${range.from} to now`;
  }
  const { start, end } = resolve(range, now);
  const sameDay = localDate(start) === localDate(end);
  const today = sameDay && localDate(start) === localDate(now);
  // The current year is left out, because two full dates do not fit into the button.
  const thisYear = [start, end].every((time) => localDate(time).slice(0, 4) === localDate(now).slice(0, 4));
  const date = (time: number) => `${localDate(time).slice(thisYear ? 5 : 0)} `;
  const from = (today ? '' : date(start)) + localTime(start, end - start);
  const until = (sameDay ? '' : date(end)) + localTime(end, end - start);
  return `${from} – ${until}`;
}

const two = (value: number) => String(value).padStart(2, '0');

/** A date whose UTC fields are those to be shown. */
const shown = (time: number) => new Date(time + aheadOfUtc(time));

export function localDate(time: number): string {
  const date = shown(time);
  return `${date.getUTCFullYear()}-${two(date.getUTCMonth() + 1)}-${two(date.getUTCDate())}`;
}

/** Writes a time as `2026-11-23 08:30:05`, which `parseTime` can read. */
export const dateTime = (time: number): string => `${localDate(time)} ${localTime(time)}`;

export function localTime(time: number, span = 0): string {
  const date = shown(time);
  const seconds = span < 3.6e6 ? `:${two(date.getUTCSeconds())}` : '';
  return `${two(date.getUTCHours())}:${two(date.getUTCMinutes())}${seconds}`;
}

const STEPS = [1, 5, 10, 15, 20, 30, 60, 120, 240, 300, 600, 900, 1800, 3600, 7200, 21600, 43200, 86400];

/**
 * Chooses the seconds per step for about `points` points. The step is a multiple of the `interval` between profiles, so
 * that each step has the same number of profiles.
 */
export function step({ start, end }: Instants, points: number, interval = 15): number {
  const wanted = Math.max(interval, (end - start) / 1000 / Math.max(1, points));
  return STEPS.find((each) => each >= wanted && each % interval === 0) ?? Math.ceil(wanted / interval) * interval;
}

/**
 * Returns the usual number of seconds between the points of a series. It exceeds the step if profiles are rarer than
 * steps.
 */
export function spacing(times: readonly number[], step: number): number {
  const apart = times.slice(1).map((time, i) => (time - times[i]) / 1000);
  const median = apart.sort((a, b) => a - b)[(apart.length - 1) >> 1] ?? step;
  return Math.max(step, median);
}

/** Multiplies the length of a range by `factor`, around its middle. The result never reaches into the future. */
export function zoomRange({ start, end }: Instants, factor: number, now: number): Range {
  const middle = (start + end) / 2;
  const half = Math.max(5e3, ((end - start) / 2) * factor);
  const until = Math.min(now, middle + half);
  return fixedRange({ start: Math.min(middle - half, until - 1e4), end: until });
}
