// Places the boxes and arrows of a call graph. The costliest path runs as straight down as it can.

import { Graph, layout } from '@dagrejs/dagre';
import type { CallGraph, CallGraphCall, CallGraphFunction } from '../data/wire';
import { shortName, withoutArguments } from './draw';

export const FONT_MIN = 12;
const FONT_MAX = 17;
/** The width of an average letter, and the height of a line, as multiples of the font size. */
export const LETTER_WIDTH = 0.62;
export const LINE_HEIGHT = 1.2;
export const PADDING = 5;
/**
 * A name is broken into lines of at most this many letters, and loses its beginning if it needs more lines than that.
 */
const LINE_LETTERS_MAX = 18;
const NAME_LINES_MAX = 3;
/** Arrows with a smaller share of the total show their cost only in a tooltip, which keeps the graph narrow. */
const LABELLED_SHARE_MIN = 0.02;
/** How much more the layout cares about keeping an arrow of the costliest path short and straight. */
const PATH_WEIGHT = 50;
/** If the costliest path runs further sideways than this many pixels, a second layout is tried. */
const DRIFT_MAX = 400;

export interface Point {
  x: number;
  y: number;
}

/** A rectangle around the point. */
interface Area extends Point {
  width: number;
  height: number;
}

export interface Box extends Area, CallGraphFunction {
  nameLines: string[];
  costLines: string[];
  /** The font size of the name, which grows with the function's own cost. */
  font: number;
}

/** The area of an arrow is that of its label. */
export interface Arrow extends Area, CallGraphCall {
  label: string;
  points: Point[];
  isOnCostliestPath: boolean;
  weight: number;
}

export interface CallLayout {
  boxes: Box[];
  arrows: Arrow[];
  /** The beginning of the costliest path, as far as it keeps half of its cost. */
  heavyPart: Box[];
  width: number;
  height: number;
}

/**
 * Breaks a name after its package and its type, and within a long part before a capital letter or after an underscore.
 */
export function breakName(full: string): string[] {
  const name = withoutArguments(shortName(full));
  const fits = (text: string) => text.length <= LINE_LETTERS_MAX;
  const anyLetters = new RegExp(`.{1,${LINE_LETTERS_MAX}}`, 'gsu');
  const pieces = name
    .split(/(?<=\.|::|\/| )/)
    .flatMap((part) => (fits(part) ? part : part.split(/(?<=[_$])|(?<=[a-z])(?=[A-Z(])/)))
    .flatMap((word) => word.match(anyLetters) ?? []);
  const lines: string[] = [];
  for (const piece of pieces) {
    if (lines.length > 0 && fits(lines.at(-1) + piece)) lines[lines.length - 1] += piece;
    else lines.push(piece);
  }
  if (lines.length <= NAME_LINES_MAX) return lines;
  const [first, ...rest] = lines.slice(-NAME_LINES_MAX);
  return [`…${first}`, ...rest];
}

/** Returns the indexes of the functions that lead from the costliest entry point along the costliest calls. */
export function costliestPath({ functions, calls }: CallGraph): number[] {
  const calledCosts = functions.map(() => 0);
  for (const { callee, value } of calls) calledCosts[callee] += value;
  // The cost that no arrow brings to a function is that of the stacks that begin with it.
  const entryCosts = functions.map(({ total }, index) => total - calledCosts[index]);
  let path = functions.length > 0 ? [entryCosts.indexOf(Math.max(...entryCosts))] : [];
  const visited = new Set(path);
  const costliestFirst = [...calls].sort((a, b) => b.value - a.value);
  for (;;) {
    // Middleware calls back into the function that called it. The path can leave such a circle from any of its members.
    const costliest = costliestFirst.find(({ caller }) => caller === path.at(-1));
    const circleStart = costliest ? path.indexOf(costliest.callee) : -1;
    const callers = circleStart >= 0 ? path.slice(circleStart) : path.slice(-1);
    const next = costliestFirst.find(({ caller, callee }) => callers.includes(caller) && !visited.has(callee));
    if (!next) return path;
    visited.add(next.callee);
    path = [...path.slice(0, path.indexOf(next.caller) + 1), next.callee];
  }
}

/** How costs are written. */
export interface CostFormat {
  value: (cost: number) => string;
  share: (cost: number) => string;
}

function boxOf(row: CallGraphFunction, largestSelf: number, format: CostFormat): Box {
  const nameLines = breakName(row.function);
  const costLines = [`${format.value(row.total)} · ${format.share(row.total)}`];
  if (row.self > 0) costLines.push(`self ${format.share(row.self)}`);
  const font = FONT_MIN + (FONT_MAX - FONT_MIN) * Math.sqrt(Math.max(0, row.self) / largestSelf);
  const longest = (lines: string[]) => Math.max(...lines.map((line) => line.length));
  const textWidth = LETTER_WIDTH * Math.max(font * longest(nameLines), FONT_MIN * longest(costLines));
  const textHeight = LINE_HEIGHT * (font * nameLines.length + FONT_MIN * costLines.length);
  const area = { x: 0, y: 0, width: textWidth + 2 * PADDING, height: textHeight + 2 * PADDING };
  return { ...row, ...area, nameLines, costLines, font };
}

function arrowOf(call: CallGraphCall, share: number, path: number[], format: CostFormat): Arrow {
  const step = path.indexOf(call.caller);
  const isOnCostliestPath = step >= 0 && path[step + 1] === call.callee;
  const label = share >= LABELLED_SHARE_MIN ? format.value(call.value) : '';
  const area = { x: 0, y: 0, width: LETTER_WIDTH * FONT_MIN * label.length, height: label ? FONT_MIN : 0 };
  const weight = isOnCostliestPath ? PATH_WEIGHT : 1 + Math.round(20 * share);
  return { ...call, ...area, label, points: [], isOnCostliestPath, weight };
}

/** Lays the graph out so that each box prefers to be right below its leftmost (`UL`) or its rightmost (`UR`) caller. */
function layOutAligned(graph: CallGraph, format: CostFormat, align: 'UL' | 'UR'): CallLayout {
  const path = costliestPath(graph);
  const largestSelf = Math.max(...graph.functions.map(({ self }) => self), Number.MIN_VALUE);
  const boxes = graph.functions.map((row) => boxOf(row, largestSelf, format));
  const arrows = graph.calls.map((call) => arrowOf(call, call.value / graph.total, path, format));

  // The library writes the positions into the objects that it is given.
  const placed = new Graph().setGraph({
    align,
    nodesep: 10,
    edgesep: 4,
    ranksep: 16,
    marginx: PADDING,
    marginy: PADDING,
  });
  boxes.forEach((box, index) => placed.setNode(String(index), box));
  arrows.forEach((arrow) => placed.setEdge(String(arrow.caller), String(arrow.callee), arrow));
  if (boxes.length > 0) layout(placed);
  const { width = 0, height = 0 } = placed.graph() as Partial<Area>;
  const heavyPart = path.map((index) => boxes[index]).filter(({ total }) => total >= boxes[path[0]].total / 2);
  return { boxes, arrows, heavyPart, width, height };
}

/** Returns how far the heavy part of the costliest path runs sideways. */
function driftOf({ heavyPart }: CallLayout): number {
  const positions = heavyPart.map(({ x }) => x);
  return Math.max(...positions) - Math.min(...positions);
}

export function layOutCalls(graph: CallGraph, format: CostFormat): CallLayout {
  const leftAligned = layOutAligned(graph, format, 'UL');
  if (driftOf(leftAligned) <= DRIFT_MAX) return leftAligned;
  const rightAligned = layOutAligned(graph, format, 'UR');
  return driftOf(rightAligned) < driftOf(leftAligned) ? rightAligned : leftAligned;
}

/** A function of own code. Its `self` includes the libraries that it calls. */
export interface OwnCost {
  label: string;
  self: number;
}

/**
 * Returns the box on which the graph opens: the marked function, or the costliest one of own code. Without either, it
 * is the middle of the heavy part of the costliest path.
 */
export function openingBox(
  { boxes, heavyPart }: CallLayout,
  marked: string,
  ownCode: readonly OwnCost[],
): Box | undefined {
  const byName = new Map(boxes.map((box) => [box.function, box]));
  const [costliest] = ownCode.filter(({ label }) => byName.has(label)).sort((a, b) => b.self - a.self);
  return byName.get(marked) ?? byName.get(costliest?.label) ?? heavyPart[Math.floor(heavyPart.length / 2)];
}

/** Returns an SVG path from the first point to the last, which bends round the points between them. */
export function curveThrough(points: Point[]): string {
  const last = points.length - 1;
  const bends = points.slice(1, last).map(({ x, y }, i) => {
    const next = points[i + 2];
    const end = i + 2 === last ? next : { x: (x + next.x) / 2, y: (y + next.y) / 2 };
    return `Q${x} ${y} ${end.x} ${end.y}`;
  });
  return `M${points[0].x} ${points[0].y}${bends.join('') || `L${points[last].x} ${points[last].y}`}`;
}
