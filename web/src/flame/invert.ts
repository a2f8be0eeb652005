// The flame graph of all stacks read from their ends. Its first level has the own cost of each function, and the next ones have its callers.

import { Builder } from './build';
import type { FlameTree } from './tree';

/** The callers of a smaller share of the whole are left out. All paths of a large tree would be millions of nodes. */
const SHARE_MIN = 2e-5;

export function invert(tree: FlameTree, shareMin = SHARE_MIN): FlameTree {
  const builder = new Builder(tree.names, tree, tree.name[0]);
  /** For the end of each stack, the frame of it that is read next. */
  const next = Int32Array.from(tree.x, (_, node) => node);
  const pending = [{ node: 0, ends: [...next].filter((node) => tree.self[node] > 0) }];
  for (let group = pending.pop(); group; group = pending.pop()) {
    const { node, ends } = group;
    const isSmall = ends.reduce((sum, end) => sum + tree.self[end], 0) < shareMin * tree.total[0];
    const byName = new Map<number, number[]>();
    for (const end of ends) {
      if (isSmall || next[end] === 0) {
        builder.addSelf(node, end);
        continue;
      }
      const name = tree.name[next[end]];
      next[end] = tree.parent[next[end]];
      if (byName.has(name)) byName.get(name)!.push(end);
      else byName.set(name, [end]);
    }
    for (const [name, same] of byName) pending.push({ node: builder.child(node, name), ends: same });
  }
  return builder.finish(true);
}
