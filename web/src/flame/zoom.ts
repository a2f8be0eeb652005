// Computes which part of the x axis fills the width. It is that of a node, or any part to which the user has zoomed and
// dragged.

import type { FlameTree } from './tree';

/** A part of the x axis, in the tree's own values. */
export interface Span {
  from: number;
  to: number;
}

/** A part is never narrower than this share of the whole: below it neighbours differ by rounding alone. */
const NARROWEST_SHARE = 1e-9;
/** Links give positions with this many decimals, as fractions of the whole. */
const DIGITS = 7;

export function spanOf(tree: FlameTree, node: number): Span {
  return { from: tree.x[node] ?? 0, to: (tree.x[node] ?? 0) + (tree.total[node] ?? 0) };
}

/** Multiplies the width of a part by `factor`. The point at the fraction `at` of the screen's width stays in place. */
export function zoomAt(span: Span, whole: Span, factor: number, at: number): Span {
  const all = whole.to - whole.from;
  const width = Math.max(all * NARROWEST_SHARE, Math.min(all, (span.to - span.from) * factor));
  const from = span.from + (span.to - span.from) * at - width * at;
  return inside({ from, to: from + width }, whole);
}

/** Moves a part to the right by a fraction of its own width. */
export function pan(span: Span, whole: Span, by: number): Span {
  const shift = (span.to - span.from) * by;
  return inside({ from: span.from + shift, to: span.to + shift }, whole);
}

/** Moves a part as little as possible so that a node is visible, and widens it if the node is wider. */
export function showing(span: Span, node: Span, whole: Span): Span {
  if (node.to > span.from && node.from < span.to) return span;
  const width = Math.max(span.to - span.from, node.to - node.from);
  const from = node.from >= span.to ? node.to - width : node.from;
  return inside({ from, to: from + width }, whole);
}

function inside({ from, to }: Span, whole: Span): Span {
  const width = Math.min(to - from, whole.to - whole.from);
  const start = Math.max(whole.from, Math.min(from, whole.to - width));
  return { from: start, to: start + width };
}

/** Interpolates between two parts, for `t` from 0 to 1. */
export function between(a: Span, b: Span, t: number): Span {
  const eased = 1 - (1 - t) ** 3;
  return { from: a.from + (b.from - a.from) * eased, to: a.to + (b.to - a.to) * eased };
}

/** Whether two parts differ by less than a screen can show. */
export function same(a: Span, b: Span): boolean {
  const grain = (b.to - b.from) * 1e-4;
  return Math.abs(a.from - b.from) <= grain && Math.abs(a.to - b.to) <= grain;
}

/** Writes a part for a link as fractions of the whole, such as `0.25-0.5`. The whole is ''. */
export function formatSpan(span: Span, whole: Span): string {
  const all = whole.to - whole.from;
  if (!(all > 0) || same(span, whole)) return '';
  // A narrow part needs more digits, or the link would show another place.
  const digits = Math.min(14, DIGITS + Math.max(0, Math.ceil(-Math.log10((span.to - span.from) / all))));
  const share = (value: number) => String(Number(((value - whole.from) / all).toFixed(digits)));
  return `${share(span.from)}-${share(span.to)}`;
}

/** Parses a part of a link, or returns null if it is invalid. */
export function parseSpan(text: string, whole: Span): Span | null {
  const found = text.match(/^(\d(?:\.\d+)?(?:e-\d+)?)-(\d(?:\.\d+)?(?:e-\d+)?)$/);
  const all = whole.to - whole.from;
  if (!found || !(all > 0)) return null;
  const [from, to] = [Number(found[1]), Number(found[2])];
  if (!(from >= 0 && to <= 1 && to > from)) return null;
  return { from: whole.from + from * all, to: whole.from + to * all };
}
