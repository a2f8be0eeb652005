// Parses points in time as the command line does: `now-1.5h`, `2h ago`, `yesterday`, `10:30`, `2026-11-22T15:00:00Z`,
// Unix seconds.
//
// The grammar is that of `crates/values/analysis/src/moment.rs`. The tests of both read the cases in
// `testdata/moments.json` of that crate.

/** A time zone: maps Unix milliseconds to the zone's offset from UTC at that time, in milliseconds. */
export type AheadOfUtc = (ms: number) => number;

// Times are nanoseconds in this file, and a `number` cannot hold those exactly.
const MILLISECOND = 1_000_000n;
const SECOND = 1000n * MILLISECOND;
const MINUTE = 60n * SECOND;
const HOUR = 60n * MINUTE;
const DAY = 24n * HOUR;
/** The largest part of a duration that the server accepts. */
const SPAN_MAX = 2n ** 64n - 1n;

const UNIT_NAMES: [string, bigint][] = [
  ['ns', 1n],
  ['us µs μs', 1000n],
  ['ms', MILLISECOND],
  ['s sec secs second seconds', SECOND],
  ['m min mins minute minutes', MINUTE],
  ['h hr hrs hour hours', HOUR],
  ['d day days', DAY],
  ['w wk wks week weeks', 7n * DAY],
  ['mo mos mon month months', 30n * DAY],
  ['y yr yrs year years', 365n * DAY],
];
const UNITS = new Map(UNIT_NAMES.flatMap(([names, size]) => names.split(' ').map((name) => [name, size] as const)));
/** The unit of a Unix time by its count of digits. Other counts are seconds. */
const UNIT_OF_DIGITS: Record<number, bigint> = { 13: MILLISECOND, 16: 1000n, 19: 1n };

// Without separators, a field takes two digits if there are two.
const DATES = [/^(\d{4})-(\d\d?)-(\d\d?)$/, /^(\d{4})\/(\d\d?)\/(\d\d?)$/, /^(\d{4})(\d\d)(\d\d?)$/];
const CLOCKS = [
  /^(\d\d?):\s*(\d\d?)(?::\s*(\d\d?)(?:\.(\d+))?)?$/,
  /^(\d\d?)\.(\d\d?)$/,
  /^(\d\d)(\d\d)(\d\d?)$/,
  /^(\d\d)(\d\d?)$/,
];
/** 1 January 1970 was a Thursday. */
const WEEKDAYS = 'thursday friday saturday sunday monday tuesday wednesday'.split(' ');
const MONTHS = 'january february march april may june july august september october november december'.split(' ');
/** The abbreviations of zones, by their hours ahead of UTC. */
const ZONES: [bigint, string][] = [
  [-8n, 'pst'],
  [-7n, 'pdt mst'],
  [-6n, 'mdt cst'],
  [-5n, 'cdt est'],
  [-4n, 'edt'],
  [0n, 'utc gmt ut z wet'],
  [1n, 'cet west bst'],
  [2n, 'cest eet'],
  [3n, 'eest msk'],
  [8n, 'hkt sgt awst'],
  [9n, 'jst kst'],
  [10n, 'aest'],
  [11n, 'aedt'],
  [12n, 'nzst'],
  [13n, 'nzdt'],
];

/**
 * Parses a time into Unix milliseconds, or returns null if it is invalid. `ahead` is the time zone for texts that do
 * not specify one.
 */
export function parseMoment(given: string, nowMs: number, ahead: AheadOfUtc): number | null {
  // A person means a time of day by `0915` and `10.30`, and not seconds after 1970.
  const text = given.trim().replace(/^(\d\d?)\.?(\d\d)$/, '$1:$2');
  const now = BigInt(Math.floor(nowMs)) * MILLISECOND;
  const at =
    parseNumber(text, ahead) ??
    parseRelative(text, now) ??
    add(now, parseSpan(text), -1n) ??
    parseDate(text, ahead) ??
    parseWords(text, now, ahead);
  return at === null ? null : toMilliseconds(at);
}

const add = (at: bigint, span: bigint | null, sign = 1n): bigint | null => (span === null ? null : at + sign * span);
const roundDown = (value: bigint, unit: bigint): bigint => value - (((value % unit) + unit) % unit);
const toMilliseconds = (at: bigint): number => Number(roundDown(at, MILLISECOND) / MILLISECOND);
const offsetAt = (at: bigint, ahead: AheadOfUtc): bigint => BigInt(Math.round(ahead(toMilliseconds(at)))) * MILLISECOND;
/** Looks up the offset twice, because the first estimate can be on the wrong side of a daylight saving change. */
const fromWallTime = (wall: bigint, ahead: AheadOfUtc): bigint => wall - offsetAt(wall - offsetAt(wall, ahead), ahead);
const multiplyDecimal = (whole: string, fraction: string, unit: bigint): bigint =>
  BigInt(whole) * unit + (BigInt(fraction) * unit) / 10n ** BigInt(fraction.length);
const firstMatch = (patterns: RegExp[], text: string): string[] | undefined =>
  patterns
    .map((pattern) => pattern.exec(text))
    .find((found) => found !== null)
    ?.slice(1);

/**
 * Interprets a number by its count of digits: a date (8), milliseconds (13), microseconds (16), nanoseconds (19), and
 * otherwise seconds.
 */
function parseNumber(text: string, ahead: AheadOfUtc): bigint | null {
  const [, whole, fraction = ''] = text.replace(/[ _,]/g, '').match(/^(\d{1,19})(?:\.(\d*))?$/) ?? [];
  if (!whole) return null;
  const day = whole.length === 8 ? parseCalendarDay(whole) : null;
  return day === null
    ? multiplyDecimal(whole, fraction.slice(0, 9), UNIT_OF_DIGITS[whole.length] ?? SECOND)
    : fromWallTime(day, ahead);
}

/** Parses `now`, `now-1h30m`, `now+5m` or `-1d`. A space counts as `+`, because URL decoding turns `+` into a space. */
function parseRelative(text: string, now: bigint): bigint | null {
  const isNow = /^now/i.test(text);
  const offset = isNow ? text.slice(3).trimStart() : text;
  if (isNow && !offset) return now;
  if (offset.startsWith('-')) return add(now, parseSpan(offset.slice(1)), -1n);
  return isNow || offset.startsWith('+') ? add(now, parseSpan(offset.replace(/^\++/, ''))) : null;
}

/** Parses a duration: `2h`, `2h ago`, `2 hours ago`, `1h 30m` or `1.5d`. */
function parseSpan(text: string): bigint | null {
  let rest = text.trim().replace(/ago$/, '').trim();
  let sum: bigint | null = null;
  while (rest) {
    const [part, whole, fraction = '', name] = rest.match(/^(\d*)(?:\.(\d{0,18}))?\s*(\p{L}+)\s*/u) ?? [];
    if (!part || !(whole || fraction)) return null;
    // Other programs write `M` for months, so check it before ignoring case.
    const unit = UNITS.get(name === 'M' ? 'month' : name.toLowerCase());
    const span = unit && multiplyDecimal(whole, fraction, unit);
    if (span === undefined || span > SPAN_MAX) return null;
    sum = (sum ?? 0n) + span;
    rest = rest.slice(part.length);
  }
  return sum;
}

/** Parses a date with an optional time of day and UTC offset. */
function parseDate(text: string, ahead: AheadOfUtc): bigint | null {
  const [, date = text, time = ''] = text.match(/^([^Tt ]*)[Tt ](.*)$/) ?? [];
  const day = parseCalendarDay(date);
  if (day === null) return null;
  const split = splitOffset(time.trim());
  const wall = split && add(day, split.clock ? parseTimeOfDay(split.clock) : 0n);
  if (!split || wall === null) return null;
  return split.offset === null ? fromWallTime(wall, ahead) : wall - split.offset;
}

/** The parts of a time that a text names. The meaning of its plain `numbers` depends on the other words. */
interface Parts {
  date?: bigint;
  daysAgo?: bigint;
  weekday?: bigint;
  month?: bigint;
  numbers: string[];
  clock?: bigint;
  /** 0 for AM, and 12 hours for PM. */
  noon?: bigint;
  offset?: bigint;
}

/** Parses a time whose parts are separate words: `yesterday 3pm`, `10:30 UTC`, `Sun Nov 22 15:00:00 CET 2026`. */
function parseWords(text: string, now: bigint, ahead: AheadOfUtc): bigint | null {
  const parts: Parts = { numbers: [] };
  // Python's logging writes a comma before the milliseconds.
  const words = text
    .toLowerCase()
    .split(/\s+/)
    .map((word) => word.replace(/,+$/, '').replaceAll(',', '.'));
  if (!words.every((word) => addWord(parts, word)) || !resolveDate(parts) || !resolveClock(parts)) return null;
  const { date, daysAgo, weekday, clock, offset } = parts;
  if (weekday !== undefined && (date === undefined || (date / DAY) % 7n !== weekday)) return null;
  const toUnix = (wall: bigint) => (offset === undefined ? fromWallTime(wall, ahead) : wall - offset);
  const today = roundDown(now + (offset ?? offsetAt(now, ahead)), DAY);
  const day = date ?? (daysAgo === undefined ? undefined : today - daysAgo * DAY);
  if (day !== undefined) return toUnix(day + (clock ?? 0n));
  if (clock === undefined) return null;
  // A time of day without a day is its most recent occurrence.
  return toUnix(today + clock - (toUnix(today + clock) > now ? DAY : 0n));
}

/** Stores a part. Returns false if it is invalid, or if the text has named it before. */
function setOnce(parts: Parts, name: Exclude<keyof Parts, 'numbers'>, value: bigint | number | null): boolean {
  if (value === null || parts[name] !== undefined) return false;
  parts[name] = BigInt(value);
  return true;
}

/** Adds a word in lower case. Returns false if it is not a part of a time. */
function addWord(parts: Parts, word: string): boolean {
  const find = (names: string[]) => names.findIndex((name) => word.length >= 3 && name.startsWith(word));
  // Go appends the reading of its monotonic clock.
  if (!word || word.startsWith('m=')) return true;
  if (word === 'today' || word === 'yesterday') return setOnce(parts, 'daysAgo', word === 'today' ? 0 : 1);
  if (find(WEEKDAYS) >= 0) return setOnce(parts, 'weekday', find(WEEKDAYS));
  if (find(MONTHS) >= 0) return setOnce(parts, 'month', find(MONTHS) + 1);
  if (/[ap]m$/.test(word))
    return setOnce(parts, 'noon', word.endsWith('pm') ? 12n * HOUR : 0n) && addWord(parts, word.slice(0, -2));
  if (/^[a-z]+$/.test(word)) {
    // Go writes the name of a zone after its offset, so that the name need not be known.
    const zone = ZONES.find(([, names]) => names.split(' ').includes(word));
    parts.offset ??= zone && zone[0] * HOUR;
    return parts.offset !== undefined;
  }
  if (/^\d+$/.test(word)) {
    parts.numbers.push(word);
    return true;
  }
  const date = parseCalendarDay(word);
  if (date !== null) return setOnce(parts, 'date', date);
  const split = splitOffset(word);
  // Without a separator in its clock, a word such as `2026-11` is not a time with an offset.
  if (!split || /^[^:.]+$/.test(split.clock)) return false;
  parts.offset = split.offset ?? parts.offset;
  return !split.clock || setOnce(parts, 'clock', parseTimeOfDay(split.clock));
}

/** Makes a date of a month's name and the numbers beside it. Returns false if that date is invalid. */
function resolveDate(parts: Parts): boolean {
  if (parts.month === undefined) return true;
  const take = (digits: RegExp) => {
    const at = parts.numbers.findIndex((number) => digits.test(number));
    return at < 0 ? '' : parts.numbers.splice(at, 1)[0];
  };
  return setOnce(parts, 'date', parseCalendarDay(`${take(/^\d{4}$/)}-${parts.month}-${take(/^\d\d?$/)}`));
}

/** Makes a time of day of the remaining number and of AM or PM. Returns false if that time is invalid. */
function resolveClock(parts: Parts): boolean {
  const toClock = (number: string) =>
    parseTimeOfDay(number.length <= 2 && parts.noon !== undefined ? `${number}:00` : number);
  if (!parts.numbers.every((number) => setOnce(parts, 'clock', toClock(number)))) return false;
  if (parts.noon === undefined) return true;
  if (parts.clock === undefined || parts.clock < HOUR || parts.clock >= 13n * HOUR) return false;
  parts.clock = (parts.clock % (12n * HOUR)) + parts.noon;
  return true;
}

/** Parses a date into nanoseconds since 1970. */
function parseCalendarDay(text: string): bigint | null {
  const [year, month, day] = firstMatch(DATES, text)?.map(Number) ?? [];
  const date = new Date(Date.UTC(year, month - 1, day));
  // `Date` turns 30 February into a day of March.
  return year >= 1970 && date.getUTCMonth() === month - 1 && date.getUTCDate() === day
    ? BigInt(date.getTime()) * MILLISECOND
    : null;
}

/** Parses `9:30` or `10:30:15.5` into nanoseconds since midnight. A leap second is valid. */
function parseTimeOfDay(text: string): bigint | null {
  const [hours, minutes, seconds = '0', fraction = ''] = firstMatch(CLOCKS, text.trim()) ?? [];
  if (!(Number(hours) < 24 && Number(minutes) < 60 && Number(seconds) <= 60)) return null;
  return BigInt(hours) * HOUR + BigInt(minutes) * MINUTE + multiplyDecimal(seconds, fraction.slice(0, 9), SECOND);
}

/** Splits a time of day from its optional UTC offset: `Z`, `UTC`, `+01:00`, `-0800` or `+1`. */
function splitOffset(time: string): { clock: string; offset: bigint | null } | null {
  const inUtc = time.match(/^(.*)(?:Z|z|UTC|GMT)$/);
  if (inUtc) return { clock: inUtc[1].trimEnd(), offset: 0n };
  // URL decoding turns `+` into a space.
  const [found, clock, sign, offset] = time.match(/^(.*)([-+ ])(.*)$/) ?? [];
  if (!found) return { clock: time, offset: null };
  const digits = offset.replaceAll(':', '');
  if (!/^\d{1,4}$/.test(digits)) return null;
  const number = BigInt(digits);
  const minutes = digits.length > 2 ? (number / 100n) * 60n + (number % 100n) : number * 60n;
  return { clock: clock.trimEnd(), offset: (sign === '-' ? -minutes : minutes) * MINUTE };
}
