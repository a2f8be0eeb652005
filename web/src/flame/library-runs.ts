// Finds runs of library frames, such as the pipeline of Netty, which the call tree shows as one row.

import { childrenOf, OTHER, type FlameTree } from './tree';

/** Shorter runs are not worth a click. */
const FRAMES_MIN = 3;
/** A frame that spends this part of its cost itself is worth seeing. */
const SELF_MAX = 0.1;

/** Returns the callee that has most of a node's cost, or -1. */
function findHeir(tree: FlameTree, node: number): number {
  const [first, end] = childrenOf(tree, node);
  for (let child = first; child < end; child++) if (2 * tree.total[child] > tree.total[node]) return child;
  return -1;
}

/**
 * Returns the frames of the run that begins at `start`, or only `start` if none begins there. A run has the frames that
 * `mayFold` and that pass most of their cost on to one callee.
 */
export function findRun(tree: FlameTree, start: number, mayFold: (node: number) => boolean): number[] {
  const run: number[] = [];
  for (let node = start; mayFold(node) && tree.names[tree.name[node]] !== OTHER;) {
    const heir = findHeir(tree, node);
    if (heir < 0 || tree.self[node] >= SELF_MAX * tree.total[node]) break;
    run.push(node);
    node = heir;
  }
  return run.length >= FRAMES_MIN ? run : [start];
}
