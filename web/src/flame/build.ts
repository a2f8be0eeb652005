// Trees made of other trees: sandwiches, collapsed recursion, one function's callers and callees.
//
// `Builder` takes nodes in any order and lays them out at the end, so each transformation says only which node goes
// where.

import { allocate, placeChildren, placeShares, sumUp, type FlameTree } from './tree';

export class Builder {
  private readonly parent: number[] = [-1];
  private readonly name: number[];
  private readonly self: number[] = [0];
  private readonly left: number[] = [0];
  private readonly right: number[] = [0];
  private readonly confirmed: number[] = [0];
  /** The child nodes, by the key `parent * names.length + name`. */
  private readonly children = new Map<number, number>();

  constructor(
    private readonly names: string[],
    private readonly source: FlameTree,
    root: number,
  ) {
    this.name = [root];
  }

  child(parent: number, name: number): number {
    const key = parent * this.names.length + name;
    let node = this.children.get(key);
    if (node === undefined) {
      node = this.parent.length;
      this.children.set(key, node);
      this.parent.push(parent);
      this.name.push(name);
      this.self.push(0);
      this.left.push(0);
      this.right.push(0);
      this.confirmed.push(0);
    }
    return node;
  }

  /** Adds the own value of a source's node. */
  addSelf(node: number, from: number): void {
    const sides = this.source.sides;
    this.self[node] += this.source.self[from];
    if (sides) {
      this.left[node] += sides.leftSelf[from];
      this.right[node] += sides.rightSelf[from];
      this.confirmed[node] += sides.confirmed?.self[from] ?? 0;
    }
  }

  /** Adds an own value. In a diff, `side` 0 is the left one. */
  addValue(node: number, value: number, side: number): void {
    this.self[node] += value;
    (side === 0 ? this.left : this.right)[node] += value;
  }

  /** Lays out the tree. Siblings are sorted by name, or with the heaviest first. */
  finish(heaviestFirst = false): FlameTree {
    const count = this.parent.length;
    // A node is always made after its parent, so one pass each way is enough.
    const depth = new Int32Array(count);
    const totals = Float64Array.from(this.self);
    const lefts = Float64Array.from(this.left);
    const rights = Float64Array.from(this.right);
    for (let i = 1; i < count; i++) depth[i] = depth[this.parent[i]] + 1;
    for (let i = count - 1; i > 0; i--) {
      totals[this.parent[i]] += totals[i];
      lefts[this.parent[i]] += lefts[i];
      rights[this.parent[i]] += rights[i];
    }
    const sizes: number[] = [];
    for (let i = 0; i < count; i++) sizes[depth[i]] = (sizes[depth[i]] ?? 0) + 1;
    const tree = allocate(this.names, sizes, this.source.sides !== null);
    const levels: number[][] = sizes.map(() => []);
    for (let i = 0; i < count; i++) levels[depth[i]].push(i);
    const placed = new Int32Array(count);
    const weight = (i: number) => (this.source.sides ? lefts[i] + rights[i] : totals[i]);
    let at = 0;
    for (const level of levels) {
      level.sort(
        (a, b) =>
          placed[this.parent[a]] - placed[this.parent[b]] ||
          (heaviestFirst ? weight(b) - weight(a) : 0) ||
          this.compare(this.name[a], this.name[b]),
      );
      for (const i of level) {
        placed[i] = at;
        tree.parent[at] = this.parent[i] < 0 ? -1 : placed[this.parent[i]];
        tree.name[at] = this.name[i];
        tree.total[at] = totals[i];
        tree.self[at] = this.self[i];
        if (tree.sides) {
          tree.sides.leftTotal[at] = lefts[i];
          tree.sides.rightTotal[at] = rights[i];
          tree.sides.leftSelf[at] = this.left[i];
          tree.sides.rightSelf[at] = this.right[i];
        }
        at++;
      }
    }
    if (tree.sides && this.source.sides) {
      // Shares still refer to the whole tree, not to this part.
      tree.sides.leftTicks = this.source.sides.leftTicks;
      tree.sides.rightTicks = this.source.sides.rightTicks;
      tree.sides.byShare = this.source.sides.byShare;
      if (this.source.sides.confirmed) {
        const self = new Float64Array(count);
        placed.forEach((node, i) => (self[node] = this.confirmed[i]));
        tree.sides.confirmed = { self, total: sumUp(tree, self) };
      }
      placeShares(tree);
    } else {
      placeChildren(tree);
    }
    return tree;
  }

  private compare(a: number, b: number): number {
    return this.names[a] < this.names[b] ? -1 : 1;
  }
}

// Callers and callees follow the server's rule for recursion. Direct repeats of a function are one frame, and each
// stack is split at its innermost call of the function. So every stack counts once, and both trees have the function's
// total.

/** Builds the tree of what `name` calls, merged over all its call sites. */
export function callees(tree: FlameTree, name: number): FlameTree {
  const builder = new Builder(tree.names, tree, name);
  const owners = innermostCalls(tree, name);
  // A node that only leads to a further call has no cost below this one, and must not become a bar.
  const isNeeded = new Uint8Array(tree.x.length);
  for (let node = tree.x.length - 1; node > 0; node--) {
    if (tree.self[node] !== 0) isNeeded[node] = 1;
    if (isNeeded[node] && owners[node] !== node) isNeeded[tree.parent[node]] = 1;
  }
  const map = new Int32Array(tree.x.length);
  for (let node = 1; node < tree.x.length; node++) {
    if (owners[node] < 0 || !isNeeded[node]) continue;
    const parent = tree.parent[node];
    if (owners[node] !== node)
      map[node] = tree.name[parent] === tree.name[node] ? map[parent] : builder.child(map[parent], tree.name[node]);
    builder.addSelf(map[node], node);
  }
  return builder.finish();
}

/**
 * Returns the tree of a function's callers. Its root is the function, and its children call it. The virtual root is
 * left out.
 */
export function callers(tree: FlameTree, name: number): FlameTree {
  const builder = new Builder(tree.names, tree, name);
  const owners = innermostCalls(tree, name);
  /** For each call, the end of its path of callers. */
  const ends = new Map<number, number>();
  for (let node = 1; node < tree.x.length; node++) {
    const call = owners[node];
    if (call < 0 || tree.self[node] === 0) continue;
    let end = ends.get(call);
    if (end === undefined) {
      end = 0;
      for (let below = call, up = tree.parent[call]; up > 0; below = up, up = tree.parent[up])
        if (tree.name[up] !== tree.name[below]) end = builder.child(end, tree.name[up]);
      ends.set(call, end);
    }
    builder.addSelf(end, node);
  }
  return builder.finish();
}

/** For each node, the nearest node named `name` on its way to the root, itself included; -1 if there is none. */
function innermostCalls(tree: FlameTree, name: number): Int32Array {
  const owners = new Int32Array(tree.x.length).fill(-1);
  for (let node = 1; node < tree.x.length; node++)
    owners[node] = tree.name[node] === name ? node : owners[tree.parent[node]];
  return owners;
}

/**
 * Keeps the stacks that begin with the call path `path`. `isNamed` says whether a frame's name stands for a function of
 * that path.
 */
export function stacksBeginningWith(
  tree: FlameTree,
  path: readonly string[],
  isNamed = (frame: string, name: string) => frame === name,
): FlameTree {
  if (path.length === 0) return tree;
  const builder = new Builder(tree.names, tree, tree.name[0]);
  const map = new Int32Array(tree.x.length).fill(-1);
  map[0] = 0;
  for (let node = 1; node < map.length; node++) {
    const parent = map[tree.parent[node]];
    const depth = tree.depth[node];
    if (parent < 0 || (depth <= path.length && !isNamed(tree.names[tree.name[node]], path[depth - 1]))) continue;
    map[node] = builder.child(parent, tree.name[node]);
    if (depth >= path.length) builder.addSelf(map[node], node);
  }
  return builder.finish();
}

/** The same tree with the heaviest of siblings on the left. */
export function leftHeavy(tree: FlameTree): FlameTree {
  const builder = new Builder(tree.names, tree, tree.name[0] ?? 0);
  const map = new Int32Array(tree.x.length);
  for (let node = 0; node < tree.x.length; node++) {
    if (node > 0) map[node] = builder.child(map[tree.parent[node]], tree.name[node]);
    builder.addSelf(map[node], node);
  }
  return builder.finish(true);
}

/** Merges the direct recursive calls of a function into one node. */
export function collapseRecursion(tree: FlameTree): FlameTree {
  const builder = new Builder(tree.names, tree, tree.name[0] ?? 0);
  const map = new Int32Array(tree.x.length);
  for (let node = 0; node < tree.x.length; node++) {
    const parent = tree.parent[node];
    if (parent < 0) map[node] = 0;
    else if (tree.name[parent] === tree.name[node]) map[node] = map[parent];
    else map[node] = builder.child(map[parent], tree.name[node]);
    builder.addSelf(map[node], node);
  }
  return builder.finish();
}

/** Whether any function calls itself directly. */
export function hasRecursion(tree: FlameTree): boolean {
  for (let node = 1; node < tree.x.length; node++) if (tree.name[node] === tree.name[tree.parent[node]]) return true;
  return false;
}
