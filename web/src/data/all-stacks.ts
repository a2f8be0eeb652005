// The inverted graph and the call graph. The server computes both, because they need the ends of stacks that a cut
// flame graph lacks.

import { joinTrees } from '../flame/diff';
import { scaledSides, sumUp, type FlameTree } from '../flame/tree';
import { fileCallGraph, invertedFile, type Call, type FileQuery } from './api';
import { treeOfReport } from './graph';
import { readings } from './readings';
import type { Source } from './tables';
import type { CallGraph } from './wire';

export type { CallGraph } from './wire';

/** Requests the graphs of some stored profiles or uploaded files. */
export interface AllStacks {
  /** A text that is equal for equal requests. */
  key: string;
  /** Resolves to one tree, or to one for each side of a diff. */
  inverted: (maxNodes: number, call: Call) => Promise<FlameTree[]>;
  callGraph: (call: Call) => Promise<CallGraph | undefined>;
}

export function allStacksOfProfiles({ queries, narrowed }: Source): AllStacks {
  return {
    key: JSON.stringify([queries, narrowed]),
    inverted: (maxNodes, call) =>
      Promise.all(
        queries.map(async (query) => {
          const report = await readings(query, { include: ['inverted_tree'], maxNodes, ...narrowed }, call);
          return treeOfReport(report.inverted_tree);
        }),
      ),
    callGraph: async (call) => {
      const report = await readings(queries[0], { include: ['call_graph'], ...narrowed }, call);
      return report.call_graph ?? undefined;
    },
  };
}

export function allStacksOfFiles(files: FileQuery[]): AllStacks {
  return {
    key: JSON.stringify(files),
    inverted: (maxNodes, call) => Promise.all(files.map((file) => invertedFile(file, maxNodes, call))),
    callGraph: (call) => fileCallGraph(files[0], call),
  };
}

/**
 * Joins the inverted sides of a diff, and gives them the scale and the colours of `upright`, the diff as it is usually
 * drawn.
 */
export function invertedDiff([left, right]: FlameTree[], upright: FlameTree): FlameTree {
  const { leftTicks, rightTicks, byShare, confirmed } = upright.sides!;
  const leftFactor = leftTicks / (left.total[0] || 1);
  const rightFactor = rightTicks / (right.total[0] || 1);
  const diff = scaledSides(joinTrees(left, right), leftFactor, rightFactor, byShare);
  if (!confirmed) return diff;

  const changed = new Set<string>();
  confirmed.self.forEach((change, node) => change !== 0 && changed.add(upright.names[upright.name[node]]));
  // A node shows the own cost of the function on the first level above it, so it has a colour only if that function
  // changed.
  const sides = diff.sides!;
  const isChanged = new Uint8Array(diff.name.length);
  const self = new Float64Array(diff.name.length);
  for (let node = 1; node < self.length; node++) {
    const parent = diff.parent[node];
    isChanged[node] = parent === 0 ? Number(changed.has(diff.names[diff.name[node]])) : isChanged[parent];
    if (isChanged[node]) self[node] = sides.rightSelf[node] - sides.leftSelf[node];
  }
  return { ...diff, sides: { ...sides, confirmed: { self, total: sumUp(diff, self) } } };
}
