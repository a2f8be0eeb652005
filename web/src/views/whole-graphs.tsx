// The panes that rearrange all stacks of a selection: the inverted flame graph and the call graph.

import { useMemo, type ComponentProps } from 'react';
import { invertedDiff, type AllStacks } from '../data/all-stacks';
import { usePage } from '../data/state';
import { useQuery } from '../data/use-query';
import { leftHeavy } from '../flame/build';
import type { OwnCost } from '../flame/call-layout';
import { search } from '../flame/search';
import { findKey, nodeKey, type FlameTree } from '../flame/tree';
import { FlameGraph } from '../ui/flame-graph';
import { GraphState } from '../ui/graph-state';
import { loadedOnUse } from '../ui/loaded-on-use';

// The library that lays out the call graph is large, and the inverted graph does not need it.
const CallGraph = loadedOnUse(async () => (await import('../ui/call-graph')).CallGraph);

type Look = Pick<
  ComponentProps<typeof FlameGraph>,
  'unit' | 'theme' | 'orientation' | 'colorBy' | 'onSandwich' | 'places' | 'ref'
>;

interface InvertedProps extends Look {
  stacks: AllStacks;
  /** The usual flame graph of the same stacks. A diff takes its scale from it. */
  upright: FlameTree;
  /** Applies the display options to a tree. */
  arrange: (tree: FlameTree) => FlameTree;
  query: string;
}

export function InvertedPane({ stacks, upright, arrange, query, ...look }: InvertedProps) {
  const { state, update } = usePage();
  const { tenant, nodes, above } = state;
  const answer = useQuery('the inverted graph', `inverted|${tenant}|${stacks.key}|${nodes}`, (signal, progress) =>
    stacks.inverted(nodes, { tenant, signal, progress }),
  );
  const tree = useMemo(() => {
    const sides = answer.data;
    // While another answer loads, the previous one may be of a single graph although a diff is shown.
    if (sides?.length !== (upright.sides ? 2 : 1)) return null;
    return leftHeavy(arrange(upright.sides ? invertedDiff(sides, upright) : sides[0]));
  }, [answer.data, upright, arrange]);
  const found = useMemo(() => tree && search(tree, query, look.places), [tree, query, look.places]);
  const zoom = useMemo(() => (tree && above ? Math.max(0, findKey(tree, above)) : 0), [tree, above]);
  return (
    <div className={answer.stale ? 'pane graph stale' : 'pane graph'}>
      <GraphState query={answer}>
        {tree && (
          <FlameGraph
            {...look}
            tree={tree}
            label="Inverted flame graph"
            found={found}
            zoom={zoom}
            setZoom={(node) => update({ above: node > 0 ? nodeKey(tree, node) : '' })}
            marked={tree.names.indexOf(state.func)}
          />
        )}
      </GraphState>
    </div>
  );
}

interface CallGraphProps {
  stacks: AllStacks;
  unit: string;
  query: string;
  ownCode: readonly OwnCost[];
}

export function CallGraphPane({ stacks, unit, query, ownCode }: CallGraphProps) {
  const { state, update } = usePage();
  const { tenant } = state;
  const answer = useQuery('the call graph', `call graph|${tenant}|${stacks.key}`, (signal, progress) =>
    stacks.callGraph({ tenant, signal, progress }),
  );
  return (
    <div className={answer.stale ? 'pane graph stale' : 'pane graph'}>
      <GraphState query={answer}>
        {answer.data && (
          <CallGraph
            graph={answer.data}
            unit={unit}
            search={query}
            marked={state.func}
            ownCode={ownCode}
            mark={(func) => update({ func }, 'replace')}
          />
        )}
      </GraphState>
    </div>
  );
}
