// The functions of a tree and the calls between them, by the rules of `go tool pprof`.

import { functions, type FunctionRow } from './functions';
import { childrenOf, type FlameTree } from './tree';

export interface CallEdge {
  caller: string;
  callee: string;
  /** The cost of the stacks that have this call. A stack that repeats it counts once. */
  value: number;
  /** Whether it leads through functions that are left out. */
  isIndirect: boolean;
}

export interface CallGraph {
  nodes: FunctionRow[];
  edges: CallEdge[];
  /** The number of functions before any were left out. */
  found: number;
}

/** The defaults of pprof's `nodecount`, `nodefraction` and `edgefraction`. */
export const CALL_LIMITS = { nodes: 80, nodeShare: 0.005, edgeShare: 0.001 };

export function callGraph(tree: FlameTree, limits = CALL_LIMITS): CallGraph {
  const all = functions(tree);
  const large = all.filter(({ total }) => total >= limits.nodeShare * tree.total[0]);
  // If there are too many, those that only pass their cost on go first.
  const weight = ({ self, total }: FunctionRow) => self + total / 10;
  const nodes = large.sort((a, b) => weight(b) - weight(a)).slice(0, limits.nodes);
  const edges = findCalls(tree, new Set(nodes.map(({ label }) => label))).filter(
    ({ value }) => value >= limits.edgeShare * tree.total[0],
  );
  return { nodes, edges: withoutShortCuts(edges), found: all.length };
}

function findCalls(tree: FlameTree, shown: ReadonlySet<string>): CallEdge[] {
  const nameOf = (node: number) => tree.names[tree.name[node]];
  /** `open` counts how often the stack that is being walked has the call. */
  const calls = new Map<number, { edge: CallEdge; open: number }>();
  const pending: ({ node: number; caller: number } | { open: number })[] = [{ node: 0, caller: 0 }];
  for (let step = pending.pop(); step; step = pending.pop()) {
    if ('open' in step) {
      step.open--;
      continue;
    }
    const { node, caller } = step;
    const isShown = node > 0 && shown.has(nameOf(node));
    if (isShown && caller > 0 && tree.name[caller] !== tree.name[node]) {
      const key = tree.name[caller] * tree.names.length + tree.name[node];
      const call = calls.get(key) ?? {
        edge: { caller: nameOf(caller), callee: nameOf(node), value: 0, isIndirect: false },
        open: 0,
      };
      calls.set(key, call);
      if (call.open++ === 0) {
        call.edge.value += tree.total[node];
        call.edge.isIndirect ||= tree.parent[node] !== caller;
      }
      pending.push(call);
    }
    const [first, end] = childrenOf(tree, node);
    for (let child = first; child < end; child++) pending.push({ node: child, caller: isShown ? node : caller });
  }
  return [...calls.values()].map(({ edge }) => edge);
}

/** Drops the indirect calls whose ends are also joined by other calls, the cheapest first. Those that outweigh a direct call of their callee stay. */
function withoutShortCuts(edges: CallEdge[]): CallEdge[] {
  const kept = new Set(edges);
  for (const edge of edges.filter(({ isIndirect }) => isIndirect).sort((a, b) => a.value - b.value)) {
    if (edges.some(({ callee, value, isIndirect }) => callee === edge.callee && !isIndirect && value < edge.value))
      continue;
    kept.delete(edge);
    const reached = new Set([edge.caller]);
    for (const name of reached) for (const { caller, callee } of kept) if (caller === name) reached.add(callee);
    if (!reached.has(edge.callee)) kept.add(edge);
  }
  return [...kept];
}
