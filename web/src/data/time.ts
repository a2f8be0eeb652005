// Computes with time ranges, and writes them. A range such as `now-1h` stays relative in links. Dragging on a chart
// gives absolute milliseconds.
//
// These two are the only forms of times that this module reads. The server turns all others into them
// (`typed-times.ts`).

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
export const LATEST = 9_972_028_800_000;

const ABSOLUTE_TIME = /^\d{13}$/;
const RELATIVE_TIME = /^now(?:([-+]\d{1,15}(?:\.\d+)?)(d|h|m|s|ms))?$/;
/** The units of relative times, the largest first. */
const UNIT_MS: Record<string, number> = { d: DAY_MS, h: 3.6e6, m: 6e4, s: 1000, ms: 1 };

const UNIT_NAMES: Record<string, string> = { s: 'second', m: 'minute', h: 'hour', d: 'day' };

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

/** The name of the page's time zone for the server, such as `Europe/Berlin`. */
export const zoneId = (): string => (isUtc() ? 'UTC' : new Intl.DateTimeFormat().resolvedOptions().timeZone || 'UTC');

export const isAbsolute = (text: string): boolean => ABSOLUTE_TIME.test(text);

/** Whether a time has one of the two forms that the web UI writes into links. */
export const isLinkTime = (text: string): boolean => isAbsolute(text) || RELATIVE_TIME.test(text);

/** Reads the time of a link as Unix milliseconds. Returns NaN if it has another form, or is too far in the future. */
export function parseTime(text: string, now: number): number {
  if (!isLinkTime(text)) return Number.NaN;
  const [, count = '0', unit = 'ms'] = RELATIVE_TIME.exec(text) ?? [];
  const time = isAbsolute(text) ? Number(text) : now + Math.round(Number(count) * UNIT_MS[unit]);
  return time < LATEST ? time : Number.NaN;
}

/** Writes a time that is `distance` milliseconds after now, such as `now-90m`. */
export function distanceText(distance: number): string {
  if (distance === 0) return 'now';
  const unit = Object.keys(UNIT_MS).find((name) => distance % UNIT_MS[name] === 0) ?? 'ms';
  return `now${distance < 0 ? '' : '+'}${distance / UNIT_MS[unit]}${unit}`;
}

/** Writes a time for a link or a request. Only a number of 13 digits is read as milliseconds. */
export const timeText = (time: number): string => String(Math.max(0, Math.round(time))).padStart(13, '0');

export const fixedRange = ({ start, end }: Instants): Range => ({ from: timeText(start), until: timeText(end) });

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
  if (isUtc()) return time - days * DAY_MS;
  const date = new Date(time);
  return date.setDate(date.getDate() - days);
}

/** Moves a range back by some days, or by its own length if `days` is 0. A relative range stays relative. */
export function earlier(range: Range, days: number, now: number): Range {
  const start = parseTime(range.from, now);
  const end = parseTime(range.until, now);
  // If only one end moved with the clock, the length of the earlier range would no longer be that of its shift.
  const staysRelative = !isAbsolute(range.from) && !isAbsolute(range.until);
  const move = (time: number): string => {
    const moved = days ? daysBefore(time, days) : time - (end - start);
    return staysRelative ? distanceText(moved - now) : timeText(moved);
  };
  return { from: move(start), until: move(end) };
}

/** Why the range of a link is invalid, or null if it is valid. */
export function rangeProblem(from: string, until: string, now: number): string | null {
  const start = parseTime(from, now);
  const end = parseTime(until, now);
  if (Number.isNaN(start)) return 'Start is not a valid time.';
  if (Number.isNaN(end)) return 'End is not a valid time.';
  return Math.max(0, start) < end ? null : 'Start must be before end.';
}

export function describeRange(range: Range, now: number): string {
  if (rangeProblem(range.from, range.until, now)) return `${range.from} to ${range.until}`;
  if (range.until === 'now') {
    const preset = PRESETS.find((each) => each.from === range.from);
    if (preset) return preset.label;
    const [, count, unit] = range.from.match(/^now-(\d+(?:\.\d+)?)([smhd])$/) ?? [];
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

/** Writes a time as `2026-11-23 08:30:05`, which the server can read. */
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

/** Writes a time as `20:45` if it is today, and otherwise with its date. */
export const momentText = (time: number, now: number): string =>
  `${localDate(time) === localDate(now) ? '' : `${localDate(time)} `}${localTime(time, 1e12)}`;
