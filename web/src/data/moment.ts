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
const CLOCKS = [/^(\d\d?):\s*(\d\d?)(?::\s*(\d\d?)(?:\.(\d+))?)?$/, /^(\d\d)(\d\d)(\d\d?)$/, /^(\d\d)(\d\d?)$/];
const HTTP_DATE =
  /^(?:([a-z]{3}),\s*)?(\d\d?)\s+([a-z]{3})\s+(\d{4})\s+(\d\d:\d\d(?::\d\d)?)\s+(?:([+-])(\d\d)([0-5]\d)|([a-z]+))$/;
const WEEKDAYS = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];
const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
/** The zones that such a date may name, in hours ahead of UTC. */
const ZONES = new Map(
  Object.entries({ gmt: 0, ut: 0, z: 0, edt: -4, est: -5, cdt: -5, cst: -6, mdt: -6, mst: -7, pdt: -7, pst: -8 }),
);

/**
 * Parses a time into Unix milliseconds, or returns null if it is invalid. `ahead` is the time zone for texts that do
 * not specify one.
 */
export function parseMoment(given: string, nowMs: number, ahead: AheadOfUtc): number | null {
  const text = given.trim();
  const now = BigInt(Math.floor(nowMs)) * MILLISECOND;
  const at =
    parseNumber(text, ahead) ??
    parseRelative(text, now) ??
    parseNamedDay(text, now, ahead) ??
    parseRecentTime(text, now, ahead) ??
    add(now, parseSpan(text), -1n) ??
    parseDate(text, ahead);
  return at === null ? null : toMilliseconds(at);
}

const add = (at: bigint, span: bigint | null, sign = 1n): bigint | null => (span === null ? null : at + sign * span);
const roundDown = (value: bigint, unit: bigint): bigint => value - (((value % unit) + unit) % unit);
const toMilliseconds = (at: bigint): number => Number(roundDown(at, MILLISECOND) / MILLISECOND);
const offsetAt = (at: bigint, ahead: AheadOfUtc): bigint => BigInt(Math.round(ahead(toMilliseconds(at)))) * MILLISECOND;
/** The start of the local day, counted as if the zone were UTC. */
const wallMidnight = (at: bigint, ahead: AheadOfUtc): bigint => roundDown(at + offsetAt(at, ahead), DAY);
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

/** Parses `yesterday` or `today`, with an optional time of day such as `9:30`. */
function parseNamedDay(text: string, now: bigint, ahead: AheadOfUtc): bigint | null {
  const [, day, clock = '0:00'] = text.toLowerCase().match(/^(today|yesterday)(?: (.*))?$/) ?? [];
  const wall = day ? add(wallMidnight(now, ahead) - (day === 'today' ? 0n : DAY), parseTimeOfDay(clock)) : null;
  return wall === null ? null : fromWallTime(wall, ahead);
}

/** Parses a time of day as its most recent occurrence, today or yesterday. */
function parseRecentTime(text: string, now: bigint, ahead: AheadOfUtc): bigint | null {
  const wall = add(wallMidnight(now, ahead), parseTimeOfDay(text));
  if (wall === null) return null;
  const today = fromWallTime(wall, ahead);
  return today > now ? fromWallTime(wall - DAY, ahead) : today;
}

/** Parses a date with an optional time of day and UTC offset, or a date in the format of HTTP headers. */
function parseDate(text: string, ahead: AheadOfUtc): bigint | null {
  const [, date = text, time = ''] = text.match(/^([^Tt ]*)[Tt ](.*)$/) ?? [];
  const day = parseCalendarDay(date);
  if (day === null) return parseHttpDate(text);
  const split = splitOffset(time.trim());
  const wall = split && add(day, split.clock ? parseTimeOfDay(split.clock) : 0n);
  if (!split || wall === null) return null;
  return split.offset === null ? fromWallTime(wall, ahead) : wall - split.offset;
}

/** Parses `Sun, 22 Nov 2026 15:00:00 GMT`. */
function parseHttpDate(text: string): bigint | null {
  const [found, weekday, date, month, year, clock, sign, hours, minutes, zone] =
    text.toLowerCase().match(HTTP_DATE) ?? [];
  const day = found ? parseCalendarDay(`${year}-${MONTHS.indexOf(month) + 1}-${date}`) : null;
  if (day === null || (weekday && weekday !== WEEKDAYS[new Date(toMilliseconds(day)).getUTCDay()])) return null;
  const ahead = zone
    ? (ZONES.get(zone) ?? Number.NaN) * 60
    : Number(`${sign}1`) * (Number(hours) * 60 + Number(minutes));
  return Math.abs(ahead) < 24 * 60 ? add(day - BigInt(ahead) * MINUTE, parseTimeOfDay(clock)) : null;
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
