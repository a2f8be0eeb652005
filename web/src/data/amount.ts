// Writes rates, averages and sums exactly as the server does. Both are tested with
// `crates/values/readings/testdata/amounts.json`.

type Multiples = [size: number, name: string][];

const MULTIPLES: Record<string, Multiples> = {
  nanoseconds: [
    [3.6e12, ' h'],
    [6e10, ' min'],
    [1e9, 's'],
    [1e6, 'ms'],
    [1e3, 'µs'],
    [1, 'ns'],
  ],
  microseconds: [
    [3.6e9, ' h'],
    [6e7, ' min'],
    [1e6, 's'],
    [1e3, 'ms'],
    [1, 'µs'],
  ],
  milliseconds: [
    [3.6e6, ' h'],
    [6e4, ' min'],
    [1e3, 's'],
    [1, 'ms'],
  ],
  bytes: [
    [2 ** 40, ' TiB'],
    [2 ** 30, ' GiB'],
    [2 ** 20, ' MiB'],
    [2 ** 10, ' KiB'],
    [1, ' B'],
  ],
};
const PREFIXES: Multiples = [
  [1e12, 'T'],
  [1e9, 'G'],
  [1e6, 'M'],
  [1e3, 'k'],
];
const COUNTS = ['', 'count', 'objects', 'samples', 'goroutines'];
const DECIMALS_MAX = 9;

/** Returns what a time per second counts, which is cores or threads. Returns '' for any other unit. */
export const nameBusyUnit = (unit: string): string =>
  unit === 'cores' ? unit : unit === 'seconds/s' ? 'threads waiting' : '';

/** Writes a value with its unit, such as `6.65 cores`, `12.0 MiB/s` or `9000`. */
export function formatReading(value: number, unit: string): string {
  const busy = nameBusyUnit(unit);
  if (busy) return isTiny(value) ? 'almost nothing' : `${significant(value)} ${busy}`;
  if (unit === 'bytes/s')
    return Math.abs(value) < 1024 ? `${significant(value)} B/s` : `${inMultiples(value, MULTIPLES.bytes)}/s`;
  if (unit.endsWith('/s') && COUNTS.includes(unit.slice(0, -2))) return `${withPrefix(value)}/s`;
  if (Object.hasOwn(MULTIPLES, unit)) return inMultiples(round(value), MULTIPLES[unit]);
  if (!COUNTS.includes(unit)) return `${withPrefix(value)} ${unit}`;
  // Things are counted in whole numbers. An average that rounds to zero is not zero, because the things did exist.
  const whole = round(value);
  return whole === 0 && value > 0 ? '<1' : Math.abs(whole) < 1e6 ? String(whole) : withPrefix(whole);
}

/**
 * Whether a rate has so many zeros after the point that it is hard to picture. What is left of a rounding error
 * stays zero.
 */
export const isTiny = (value: number): boolean => Math.abs(value) >= 5e-10 && Math.abs(value) < 0.0009995;

/** Rounds halves away from zero, and never returns a negative zero. */
const round = (value: number): number => Math.sign(value) * Math.round(Math.abs(value)) + 0;

function inMultiples(value: number, multiples: Multiples): string {
  const [size, name] = multiples.find(([size]) => Math.abs(value) >= size) ?? multiples[multiples.length - 1];
  const scaled = value / size;
  const decimals = size === 1 && Number.isInteger(scaled) ? 0 : Math.abs(scaled) < 10 ? 2 : 1;
  // Rust writes an exact half, such as 1.125, with an even last digit. `toFixed` would round it up.
  const halves = scaled * 2 ** (decimals + 1);
  const isHalf = Number.isInteger(halves) && halves % 2 !== 0;
  return `${(isHalf ? (2 * round((scaled * 10 ** decimals) / 2)) / 10 ** decimals : scaled).toFixed(decimals)}${name}`;
}

/** Writes a number with a decimal prefix, such as `12.3k`. A number that rounds up to 1000 takes the next prefix. */
function withPrefix(value: number): string {
  const [size, prefix] = PREFIXES.find(([size]) => Math.abs(value) >= size * 0.9995) ?? [1, ''];
  return `${significant(value / size)}${prefix}`;
}

/** Three significant digits, or all digits before the point if there are more. */
export function significant(value: number): string {
  let decimals = DECIMALS_MAX;
  while (decimals > 0 && Math.abs(round(value * 10 ** decimals)) >= 1000) decimals--;
  const digits = round(value * 10 ** decimals);
  return digits === 0 ? '0' : (digits / 10 ** decimals).toFixed(decimals);
}
