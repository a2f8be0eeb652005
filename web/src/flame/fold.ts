// Draws a chain of frames that only pass their cost on, such as middleware, as one bar. All other bars keep their place
// and their values.

import { allocate, childrenOf, type FlameTree } from './tree';

const MARK = '⋯ ';
/** A frame passes its cost on if one callee has this much of it. */
const PASSED_MIN = 0.9;
/** Shorter chains are not worth a click. */
const FRAMES_MIN = 4;
/** If own code is not known, only chains near the root are folded, and their last frames stay. */
const GUESSED_DEPTH_MAX = 2;
const KEPT_BY_GUESS = 4;

export const isFold = (name: string): boolean => name.startsWith(MARK);

export interface Folded {
  tree: FlameTree;
  /** For each of its nodes, the node of the whole tree. A fold has the first of its chain. */
  origin: Int32Array;
  /** For each node of the whole tree, its node here; -1 if it is in a fold. */
  placed: Int32Array;
}

/** Returns null if there is nothing to fold. `own` has the names of the service's own functions. */
export function fold(whole: FlameTree, own?: ReadonlySet<string>): Folded | null {
  const chains = findChains(whole, own);
  if (!chains.size) return null;
  const levels = [[{ node: 0, parent: -1 }]];
  for (let first = 0, level = levels[0]; ; first += level.length, level = levels[levels.length - 1]) {
    const next = level.flatMap(({ node }, i) =>
      calleesOf(whole, chains.get(node) ?? [node]).map((child) => ({ node: child, parent: first + i })),
    );
    if (!next.length) break;
    levels.push(next);
  }
  const tree = allocate(
    [...whole.names],
    levels.map((level) => level.length),
    whole.sides !== null,
  );
  const origin = new Int32Array(tree.x.length);
  const placed = new Int32Array(whole.x.length).fill(-1);
  levels.flat().forEach(({ node, parent }, at) => {
    const chain = chains.get(node);
    origin[at] = node;
    tree.parent[at] = parent;
    tree.name[at] = chain ? tree.names.push(`${MARK}${chain.length} frames, click to unfold`) - 1 : whole.name[node];
    if (!chain) placed[node] = at;
  });
  const firsts = (values: Float64Array) => Float64Array.from(origin, (node) => values[node]);
  const sums = (values: Float64Array) =>
    Float64Array.from(origin, (node) => chains.get(node)?.reduce((sum, each) => sum + values[each], 0) ?? values[node]);
  const { sides } = whole;
  const confirmed = sides?.confirmed && { self: sums(sides.confirmed.self), total: firsts(sides.confirmed.total) };
  const foldedSides = sides && {
    ...sides,
    leftTotal: firsts(sides.leftTotal),
    leftSelf: sums(sides.leftSelf),
    rightTotal: firsts(sides.rightTotal),
    rightSelf: sums(sides.rightSelf),
    confirmed,
  };
  return {
    tree: { ...tree, x: firsts(whole.x), total: firsts(whole.total), self: sums(whole.self), sides: foldedSides },
    origin,
    placed,
  };
}

/** Lists the nodes that the frames of a chain call outside of the chain, from left to right. */
export function calleesOf(tree: FlameTree, chain: number[]): number[] {
  const callees: number[] = [];
  chain.forEach((node, i) => {
    const [first, end] = childrenOf(tree, node);
    for (let child = first; child < end; child++) if (child !== chain[i + 1]) callees.push(child);
  });
  return chain.length > 1 ? callees.sort((a, b) => tree.x[a] - tree.x[b]) : callees;
}

/** Returns the frames of each fold, keyed by its first frame. */
function findChains(tree: FlameTree, own?: ReadonlySet<string>): Map<number, number[]> {
  const count = tree.x.length;
  const isOwn = (node: number) => own?.has(tree.names[tree.name[node]]) ?? false;
  const heir = new Int32Array(count);
  const callsOwn = new Uint8Array(count);
  for (let node = count - 1; node > 0; node--) {
    const parent = tree.parent[node];
    if (parent > 0 && tree.total[node] >= PASSED_MIN * tree.total[parent]) heir[parent] = node;
    if (callsOwn[node] || isOwn(node)) callsOwn[parent] = 1;
  }
  const chains = new Map<number, number[]>();
  for (let start = 1; start < count; start++) {
    if (!heir[start] || heir[tree.parent[start]] === start || (!own && tree.depth[start] > GUESSED_DEPTH_MAX)) continue;
    const path = [start];
    for (let node = heir[start]; node; node = heir[node]) path.push(node);
    // The end of a chain stays visible. That is the frame that divides its cost among own functions, or else the last
    // run of own functions with all that it calls.
    let kept = own
      ? callsOwn[path[path.length - 1]]
        ? path.length - 1
        : path.findLastIndex(isOwn)
      : path.length - KEPT_BY_GUESS;
    while (kept > 0 && isOwn(path[kept]) && isOwn(path[kept - 1])) kept--;
    if (kept >= FRAMES_MIN) chains.set(start, path.slice(0, kept));
  }
  return chains;
}
