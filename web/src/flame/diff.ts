// Joins two flame graphs into a diff, and marks the changes that the server's test confirmed.

import { Builder } from './build';
import { allocate, OTHER, sumUp, type FlameTree } from './tree';

/**
 * A node may have been cut from the opposite graph, unless it is this many times the size of that graph's smallest
 * node.
 */
const CLEARLY_LARGER = 4;

/** The share of a graph's smallest node. Everything that the server cut is smaller. */
function smallestShare({ names, name, total }: FlameTree): number {
  return (
    total.reduce(
      (least, value, node) => (value > 0 && names[name[node]] !== OTHER ? Math.min(least, value) : least),
      total[0],
    ) / total[0]
  );
}

/**
 * The diff of two graphs, each in its own values.
 *
 * The server cuts each graph by itself. A small node that was cut from only one of them would look new or gone, so it
 * goes to `other` on both sides.
 */
export function joinTrees(left: FlameTree, right: FlameTree): FlameTree {
  const trees = [left, right];
  const names = [...new Set([left.names[left.name[0]] ?? 'total', OTHER, ...left.names, ...right.names])];
  const numbers = new Map(names.map((name, i) => [name, i]));
  const other = numbers.get(OTHER)!;
  const nameOf = (tree: FlameTree, node: number): number => numbers.get(tree.names[tree.name[node]])!;
  const template = allocate(names, [1], true);
  Object.assign(template.sides!, { leftTicks: left.total[0] ?? 0, rightTicks: right.total[0] ?? 0 });

  // This builder only numbers the paths, so that a path has the same number in both graphs.
  const numbering = new Builder(names, template, 0);
  const paths = trees.map((tree) => {
    const path = new Int32Array(tree.x.length);
    for (let node = 1; node < path.length; node++)
      path[node] = numbering.child(path[tree.parent[node]], nameOf(tree, node));
    return path;
  });

  const builder = new Builder(names, template, 0);
  trees.forEach((tree, side) => {
    const opposite = new Set(paths[1 - side]);
    const smallMax = CLEARLY_LARGER * smallestShare(trees[1 - side]) * tree.total[0];
    const placed = new Int32Array(tree.x.length).fill(-1);
    for (let node = 0; node < placed.length; node++) {
      const parent = tree.parent[node];
      if (node > 0 && placed[parent] < 0) continue;
      if (
        node > 0 &&
        tree.total[node] <= smallMax &&
        !opposite.has(paths[side][node]) &&
        opposite.has(numbering.child(paths[side][parent], other))
      ) {
        builder.addValue(builder.child(placed[parent], other), tree.total[node], side);
        continue;
      }
      placed[node] = node === 0 ? 0 : builder.child(placed[parent], nameOf(tree, node));
      builder.addValue(placed[node], tree.self[node], side);
    }
  });
  return builder.finish();
}

/**
 * The same diff, in which only these functions and their callers have a colour.
 *
 * `changes` maps a function to the relative change of its own cost, or to null if it is new. The nodes of a function
 * together change by exactly that much, and the graph only says at which call sites. `regression` is a function that
 * the service's history has found to cost more, with its callees.
 */
export function confirmChanges(
  tree: FlameTree,
  changes: ReadonlyMap<string, number | null>,
  regression = '',
): FlameTree {
  const sides = tree.sides;
  if (!sides) return tree;
  const [before, after] = [new Float64Array(tree.names.length), new Float64Array(tree.names.length)];
  tree.name.forEach((name, node) => {
    before[name] += sides.leftSelf[node];
    after[name] += sides.rightSelf[node];
  });
  const isRegressed = new Uint8Array(tree.name.length);
  for (let node = 1; regression && node < isRegressed.length; node++)
    isRegressed[node] = isRegressed[tree.parent[node]] || Number(tree.names[tree.name[node]] === regression);
  const self = Float64Array.from(tree.name, (name, node) => {
    const relative = changes.get(tree.names[name]);
    const [left, right] = [sides.leftSelf[node], sides.rightSelf[node]];
    if (relative === undefined) return isRegressed[node] ? Math.max(0, right - left) : 0;
    if (relative === null) return right - left;
    // All nodes of one side can have been cut.
    if (after[name] === 0) return left * relative;
    if (before[name] === 0) return right - right / (1 + relative);
    return (right * before[name] * (1 + relative)) / after[name] - left;
  });
  return { ...tree, sides: { ...sides, confirmed: { self, total: sumUp(tree, self) } } };
}
