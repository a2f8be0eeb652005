// The colours of bars. They have a similar lightness, so that none stands out and text is readable on all. The hue
// shows the package of a function, or in a diff its change.

import { isFold } from './fold';
import { packageOf, type Files } from './package';
import { hashText, wholes, type FlameTree } from './tree';

export type Theme = 'light' | 'dark';
export type ColorBy = 'package' | 'function' | 'diff';

/**
 * Shortens `Cart$$Lambda$12/0x0000000800c8d440.apply` to `Cart$$Lambda….apply`. The number and address of a class that
 * Java generates differ in each process.
 */
export const withoutAddress = (name: string): string => name.replace(/(?:\$\d+)?[/.+]0x[0-9a-f]{8,}(?=\.)/, '…');

/** The number of hues. Each hue is a bucket, whose bars are drawn together. */
export const HUES = 36;

export interface Palette {
  /** The colour of each bucket. The next field has the same colours, faded towards the background. */
  fill: string[];
  faded: string[];
  /** The colour of frames without a package, such as the kernel, unknown addresses and the root. */
  plain: string;
  plainFaded: string;
  /**
   * The colour of bars that are too narrow to tell apart. The next field is for such bars that contain a match of the
   * search.
   */
  run: string;
  runMatch: string;
  text: string;
  textFaded: string;
  match: string;
  outline: string;
  selected: string;
  background: string;
}

/** Neighbouring hues also differ in lightness, for users with colour blindness. */
const LIGHT = { lightness: [0.87, 0.8], chroma: 0.068, faded: 0.955, fadedChroma: 0.016 };
const DARK = { lightness: [0.47, 0.385], chroma: 0.072, faded: 0.265, fadedChroma: 0.014 };

export function palette(theme: Theme): Palette {
  const tone = theme === 'light' ? LIGHT : DARK;
  const hue = (i: number) => (i * 360) / HUES + 20;
  const of = (lightness: number, chroma: number) =>
    Array.from({ length: HUES }, (_, i) => oklch(lightness, chroma, hue(i)));
  return {
    fill: Array.from({ length: HUES }, (_, i) => oklch(tone.lightness[i % 2], tone.chroma, hue(i))),
    faded: of(tone.faded, tone.fadedChroma),
    plain: theme === 'light' ? '#dcdde1' : '#4b4d55',
    plainFaded: theme === 'light' ? '#f1f1f3' : '#25262b',
    run: theme === 'light' ? '#e9eaed' : '#303239',
    runMatch: theme === 'light' ? '#f9dfa6' : '#6b5021',
    text: theme === 'light' ? '#1b1c20' : '#f2f2f4',
    textFaded: theme === 'light' ? '#696b76' : '#9598a2',
    match: theme === 'light' ? '#f2b233' : '#926405',
    outline: theme === 'light' ? '#1b1c20' : '#f2f2f4',
    selected: theme === 'light' ? '#b3440f' : '#ff9457',
    background: theme === 'light' ? '#ffffff' : '#131418',
  };
}

/** Less is blue and more is red, which users with red-green blindness can tell apart. */
const LESS = 250;
const MORE = 28;

/** The number of buckets of a diff. Bucket 0 means much less, 6 the same, and 12 much more. */
export const CHANGES = 13;

export function diffPalette(theme: Theme): string[] {
  return Array.from({ length: CHANGES }, (_, i) => {
    const strength = Math.abs(i - 6) / 6;
    if (strength === 0) return theme === 'light' ? '#e2e3e7' : '#3c3e46';
    const hue = i < 6 ? LESS : MORE;
    return theme === 'light'
      ? oklch(0.93 - 0.17 * strength, 0.02 + 0.11 * strength, hue)
      : oklch(0.36 + 0.14 * strength, 0.02 + 0.11 * strength, hue);
  });
}

/** Changes below this part of a doubling have no colour. */
const NOISE = 0.15;

/** Returns the bucket of a node's change. It depends on the logarithm of the ratio of its shares on the two sides. */
export function changeBucket(left: number, leftTicks: number, right: number, rightTicks: number): number {
  const before = leftTicks > 0 ? left / leftTicks : 0;
  const after = rightTicks > 0 ? right / rightTicks : 0;
  if (before === after) return 6;
  if (before === 0) return 12;
  if (after === 0) return 0;
  const doublings = Math.max(-1, Math.min(1, Math.log2(after / before)));
  // A tenth more or less is noise, and must not paint the whole graph.
  if (Math.abs(doublings) < NOISE) return 6;
  const steps = Math.max(1, Math.round(((Math.abs(doublings) - NOISE) / (1 - NOISE)) * 6));
  return 6 + Math.sign(doublings) * steps;
}

/** The bucket of a package or a function. It depends only on the name, so it is the same in every graph. */
export const hueOf = (name: string): number => hashText(name) % HUES;

/** The bucket of each name, -1 for those without a package. */
export function nameBuckets(names: string[], by: ColorBy, files?: Files): Int8Array {
  return Int8Array.from(names, (name, i) => {
    if (i === 0 || name === 'other' || name === 'total' || isFold(name)) return -1;
    const key = by === 'function' ? name : packageOf(name, files);
    return key === '' ? -1 : hueOf(key);
  });
}

/** Returns the self cost of each package, the largest first. */
export function packages(tree: FlameTree, files?: Files): { name: string; cost: number }[] {
  const byName = new Float64Array(tree.names.length);
  for (let node = 1; node < tree.x.length; node++) byName[tree.name[node]] += tree.self[node];
  return packagesOfRows(
    tree.names.map((label, i) => ({ label, self: i === 0 ? 0 : byName[i] })),
    files,
  );
}

/** Returns the self cost of each package, from a table of functions. */
export function packagesOfRows(
  rows: readonly { label: string; self: number }[],
  files?: Files,
): { name: string; cost: number }[] {
  const costs = new Map<string, number>();
  for (const { label, self } of rows) {
    const name = packageOf(label, files);
    if (name && self > 0) costs.set(name, (costs.get(name) ?? 0) + self);
  }
  return [...costs]
    .map(([name, cost]) => ({ name, cost }))
    .sort((a, b) => b.cost - a.cost || (a.name < b.name ? -1 : 1));
}

/** The maximum number of packages in the legend. */
export const LEGEND_MAX = 8;

/** A confirmed change is not noise, so it has a colour from this part of a node's cost on. */
const CONFIRMED_MIN = 0.01;

function confirmedBucket(before: number, change: number): number {
  if (!(Math.abs(change) > before * CONFIRMED_MIN)) return 6;
  const bucket = changeBucket(before, 1, Math.max(0, before + change), 1);
  return bucket === 6 ? 6 + Math.sign(change) : bucket;
}

/** The bucket of each node of a diff. */
export function diffBuckets(tree: FlameTree): Int8Array {
  const sides = tree.sides!;
  if (sides.confirmed)
    return Int8Array.from(sides.confirmed.total, (change, node) => confirmedBucket(sides.leftTotal[node], change));
  const [left, right] = wholes(sides);
  return Int8Array.from(tree.x, (_, node) => changeBucket(sides.leftTotal[node], left, sides.rightTotal[node], right));
}

/** The confirmed change of each function that has a colour in a diff; null if the diff was not tested. */
export function confirmedChanges(tree: FlameTree): Map<string, number> | null {
  const confirmed = tree.sides?.confirmed;
  if (!confirmed) return null;
  const changes = new Map<string, number>();
  diffBuckets(tree).forEach((bucket, node) => {
    const name = tree.names[tree.name[node]];
    if (bucket !== 6) changes.set(name, (changes.get(name) ?? 0) + confirmed.total[node]);
  });
  return changes;
}

/** Converts an OKLCH colour to `#rrggbb`, clipped to the range of sRGB. */
export function oklch(lightness: number, chroma: number, hue: number): string {
  const angle = (hue * Math.PI) / 180;
  const a = chroma * Math.cos(angle);
  const b = chroma * Math.sin(angle);
  const l = (lightness + 0.3963377774 * a + 0.2158037573 * b) ** 3;
  const m = (lightness - 0.1055613458 * a - 0.0638541728 * b) ** 3;
  const s = (lightness - 0.0894841775 * a - 1.291485548 * b) ** 3;
  const linear = [
    4.0767416621 * l - 3.3077115913 * m + 0.2309699292 * s,
    -1.2684380046 * l + 2.6097574011 * m - 0.3413193965 * s,
    -0.0041960863 * l - 0.7034186147 * m + 1.707614701 * s,
  ];
  return '#' + linear.map((value) => channel(value)).join('');
}

function channel(linear: number): string {
  const value = linear <= 0.0031308 ? 12.92 * linear : 1.055 * linear ** (1 / 2.4) - 0.055;
  return Math.round(Math.max(0, Math.min(1, value)) * 255)
    .toString(16)
    .padStart(2, '0');
}
