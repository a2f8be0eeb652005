// Lists the nodes of a tree as the rows of a table that unfolds: depth first, and the costliest callee first.

import { calleesOf } from './fold';
import { childrenOf, pathOf, type FlameTree } from './tree';

export interface OutlineRow {
  node: number;
  /** The frames that the row stands for, which begin with `node`. There are several in a folded run. */
  run: number[];
  /** The node of the row under which it is listed, or -1. */
  caller: number;
  /** The number of its callers in the table. */
  level: number;
  hasChildren: boolean;
  isOpen: boolean;
}

/** At first, the table unfolds each node that has at least this part of the cost, along the costliest path. */
const HOT_SHARE = 0.1;

/** Returns the callees of a node, the costliest first. */
export function sortedChildren(tree: FlameTree, node: number): number[] {
  const [first, end] = childrenOf(tree, node);
  const children = Array.from({ length: end - first }, (_, i) => first + i);
  return children.sort((a, b) => tree.total[b] - tree.total[a]);
}

/**
 * Lists `root` and what is unfolded below it. `runAt` returns the frames that share the row of a node. It uses no
 * recursion, because a stack can have thousands of frames.
 */
export function listRows(
  tree: FlameTree,
  root: number,
  isOpen: (node: number) => boolean,
  runAt: (node: number) => number[] = (node) => [node],
): OutlineRow[] {
  const rows: OutlineRow[] = [];
  const waiting = [{ node: root, caller: -1, level: 0 }];
  for (let place = waiting.pop(); place; place = waiting.pop()) {
    const { node, level } = place;
    const run = node === root ? [root] : runAt(node);
    const [first, end] = childrenOf(tree, node);
    const hasChildren = first < end;
    const row = { ...place, run, hasChildren, isOpen: hasChildren && isOpen(node) };
    rows.push(row);
    if (!row.isOpen) continue;
    const callees = calleesOf(tree, run).sort((a, b) => tree.total[b] - tree.total[a]);
    for (const callee of callees.reverse()) waiting.push({ node: callee, caller: node, level: level + 1 });
  }
  return rows;
}

/** Returns `node` and its costliest callee, that one's costliest callee, and so on, while they have `least` cost. */
export function hotPath(tree: FlameTree, node: number, least = 0): number[] {
  const path = [node];
  for (;;) {
    const [next] = sortedChildren(tree, path.at(-1)!);
    if (next === undefined || tree.total[next] < least) return path;
    path.push(next);
  }
}

/** Returns the nodes that must be unfolded to show every function that a search has found. */
export function callersOfMatches(tree: FlameTree, matchingNames: Uint8Array): Set<number> {
  const callers = new Set<number>();
  // Callees have higher numbers than their callers, so one pass from the end reaches all callers.
  for (let node = tree.x.length - 1; node > 0; node--)
    if (matchingNames[tree.name[node]] || callers.has(node)) callers.add(tree.parent[node]);
  return callers;
}

/** Returns the nodes that are unfolded at first: the callers of `target`, or the costliest path if `target` is -1. */
export function firstOpen(tree: FlameTree, root: number, target: number): Set<number> {
  const callers = target < 0 ? [] : pathOf(tree, target).slice(0, -1);
  return new Set(callers.includes(root) ? callers : hotPath(tree, root, HOT_SHARE * tree.total[root]));
}
