// Computes the self and total cost of each function, for the table beside the flame graph.

import { childrenOf, OTHER, type FlameTree } from './tree';

export interface FunctionRow {
  label: string;
  self: number;
  total: number;
  leftSelf: number;
  leftTotal: number;
  rightSelf: number;
  rightTotal: number;
  /** The server's texts for the costs per year, if the row is from the server and has a price. */
  yearly?: { self: string; total: string };
}

/**
 * The functions of a part of the tree, by the server's rules: a stack counts once in `total`, however often it contains
 * the function. The virtual root is not a function, and neither is `other` in a tree that was cut.
 */
export function functions(tree: FlameTree, root = 0, isCut = false): FunctionRow[] {
  const rest = isCut ? tree.names.indexOf(OTHER) : -1;
  const rows: (FunctionRow | undefined)[] = new Array(tree.names.length);
  const sides = tree.sides;
  const nested = nestedNodes(tree, root);
  const inside = new Uint8Array(tree.x.length);
  inside[root] = 1;
  for (let node = Math.max(1, root); node < tree.x.length; node++) {
    if (!inside[node] && !inside[tree.parent[node]]) continue;
    inside[node] = 1;
    const name = tree.name[node];
    if (name === rest) continue;
    let row = rows[name];
    if (!row) {
      row = { label: tree.names[name], self: 0, total: 0, leftSelf: 0, leftTotal: 0, rightSelf: 0, rightTotal: 0 };
      rows[name] = row;
    }
    row.self += tree.self[node];
    if (!nested[node]) row.total += tree.total[node];
    if (!sides) continue;
    row.leftSelf += sides.leftSelf[node];
    row.rightSelf += sides.rightSelf[node];
    if (nested[node]) continue;
    row.leftTotal += sides.leftTotal[node];
    row.rightTotal += sides.rightTotal[node];
  }
  return rows.filter((row) => row !== undefined);
}

/** The value that a cut has summed up as `other`, in a part of the tree. */
export function restOf(tree: FlameTree, root: number): number {
  return functions(tree, root).find(({ label }) => label === OTHER)?.self ?? 0;
}

/** Marks with 1 each node that has an ancestor of the same name, at or below `root`. */
function nestedNodes(tree: FlameTree, root: number): Uint8Array {
  const nested = new Uint8Array(tree.x.length);
  const counts = new Int32Array(tree.names.length);
  // The virtual root is not a call, although a function may have its name.
  if (root === 0) counts[tree.name[0]] = -1;
  // The walk is depth-first without recursion. It follows the links to each node's first child and next sibling.
  const first = new Int32Array(tree.x.length).fill(-1);
  const sibling = new Int32Array(tree.x.length).fill(-1);
  for (let node = tree.x.length - 1; node > 0; node--) {
    sibling[node] = first[tree.parent[node]];
    first[tree.parent[node]] = node;
  }
  let node = root;
  while (node >= 0 && node < tree.x.length) {
    nested[node] = counts[tree.name[node]] > 0 ? 1 : 0;
    counts[tree.name[node]]++;
    if (first[node] >= 0) {
      node = first[node];
      continue;
    }
    while (node >= 0) {
      counts[tree.name[node]]--;
      if (node === root) return nested;
      if (sibling[node] >= 0) {
        node = sibling[node];
        break;
      }
      node = tree.parent[node];
    }
  }
  return nested;
}

export type SortKey = 'name' | 'self' | 'total' | 'left' | 'right' | 'change';

/** The change of a function's share of its side, in percentage points. */
export function change(
  row: FunctionRow,
  leftTicks: number,
  rightTicks: number,
  by: 'self' | 'total' = 'total',
): number {
  const left = by === 'total' ? row.leftTotal : row.leftSelf;
  const right = by === 'total' ? row.rightTotal : row.rightSelf;
  return (rightTicks > 0 ? (right / rightTicks) * 100 : 0) - (leftTicks > 0 ? (left / leftTicks) * 100 : 0);
}

export function sortRows(
  rows: FunctionRow[],
  key: SortKey,
  descending: boolean,
  leftTicks = 0,
  rightTicks = 0,
): FunctionRow[] {
  const value: (row: FunctionRow) => number = {
    name: () => 0,
    self: (row: FunctionRow) => row.self,
    total: (row: FunctionRow) => row.total,
    left: (row: FunctionRow) => row.leftTotal,
    right: (row: FunctionRow) => row.rightTotal,
    change: (row: FunctionRow) => change(row, leftTicks, rightTicks),
  }[key];
  const sign = descending ? -1 : 1;
  const byName = (a: FunctionRow, b: FunctionRow) => (a.label < b.label ? -1 : a.label > b.label ? 1 : 0);
  // As on the server, the other cost decides between equal ones.
  const other = (row: FunctionRow) => (key === 'self' ? row.total : key === 'total' ? row.self : 0);
  return [...rows].sort((a, b) =>
    key === 'name' ? sign * byName(a, b) : sign * (value(a) - value(b) || other(a) - other(b)) || byName(a, b),
  );
}

/** The heaviest node of a function, -1 if it has none. */
export function heaviestNode(tree: FlameTree, label: string): number {
  const name = tree.names.indexOf(label);
  let heaviest = -1;
  if (name < 0) return heaviest;
  for (let node = 1; node < tree.x.length; node++)
    if (tree.name[node] === name && (heaviest < 0 || tree.total[node] > tree.total[heaviest])) heaviest = node;
  return heaviest;
}

/** A function continues the entry functions of a thread if its costs differ from theirs by at most this fraction. */
const SAME_COST_TOLERANCE = 0.1;
/** Each layer of a framework loses a little. A chain goes on while one step and all steps stay within these. */
const STEP_TOLERANCE = 0.05;
const DRIFT_TOLERANCE = 0.25;
/** All threads of a program begin in these functions, so the entry functions of each thread are below them. */
const THREAD_START = /(^|[./])Thread\.run(With)?$|^(start_thread|runtime\.goexit)$/;
/** A function that spends more than this fraction of its cost in itself keeps its row. */
const OWN_COST_MAX = 0.002;

const isNear = (a: number, b: number, tolerance: number) => Math.abs(a - b) <= tolerance * Math.max(a, b);

const haveNearCosts = (a: FunctionRow, b: FunctionRow, tolerance: number) =>
  isNear(a.leftTotal, b.leftTotal, tolerance) && isNear(a.rightTotal, b.rightTotal, tolerance);

/** Whether a callee's row has nearly the numbers of a chain of callers, which begins with the outermost. */
function continuesChain(chain: FunctionRow[], row: FunctionRow | undefined): boolean {
  if (!row) return false;
  if (haveNearCosts(chain[0], row, SAME_COST_TOLERANCE)) return true;
  return haveNearCosts(chain.at(-1)!, row, STEP_TOLERANCE) && haveNearCosts(chain[0], row, DRIFT_TOLERANCE);
}

/**
 * Finds the entry functions of a diff's threads, which only pass their cost on and so have nearly the same numbers.
 *
 * Returns them by the name of the innermost function with these numbers. Chains further from the root are not
 * reported, because their outermost function is often the one that the user has changed.
 */
export function callersWithSameCosts(tree: FlameTree, rows: FunctionRow[]): Map<string, string[]> {
  const rowsByName = new Map(rows.map((row) => [row.label, row]));
  const rowOf = (node: number) => rowsByName.get(tree.names[tree.name[node]]);
  const passesOn = (row: FunctionRow) =>
    row.leftSelf + row.rightSelf <= OWN_COST_MAX * (row.leftTotal + row.rightTotal);
  const childrenAt = (node: number) => {
    const [first, end] = childrenOf(tree, node);
    return Array.from({ length: end - first }, (_, index) => first + index);
  };

  const callers = new Map<string, string[]>();
  const seen = new Set<string>();
  const entries = childrenAt(0);
  for (const entry of entries) {
    if (!rowOf(entry)) continue;
    const chain: FunctionRow[] = [];
    let last = entry;
    for (let node: number | undefined = entry; node !== undefined;) {
      chain.push(rowOf(node)!);
      last = node;
      const total: number = tree.total[node];
      node = childrenAt(node).find(
        (child) => isNear(tree.total[child], total, SAME_COST_TOLERANCE) && continuesChain(chain, rowOf(child)),
      );
    }
    const innermost = chain.at(-1)!.label;
    if (THREAD_START.test(innermost)) entries.push(...childrenAt(last));
    if (seen.has(innermost)) continue;
    seen.add(innermost);
    const names = new Set(chain.filter((row) => passesOn(row) && !seen.has(row.label)).map(({ label }) => label));
    names.forEach((name) => seen.add(name));
    if (names.size > 0) callers.set(innermost, [...names]);
  }
  return callers;
}
