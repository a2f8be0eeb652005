// The panes that rearrange all stacks of a selection: the inverted flame graph and the call graph.

import { useMemo, type ComponentProps } from 'react';
import { graphOf } from '../data/graph';
import { usePage } from '../data/state';
import type { Source } from '../data/tables';
import { NODES } from '../data/url';
import { useQuery } from '../data/use-query';
import { invert } from '../flame/invert';
import { search } from '../flame/search';
import { findKey, isCut, nodeKey, type FlameTree } from '../flame/tree';
import { FlameGraph } from '../ui/flame-graph';
import { loadedOnUse } from '../ui/loaded-on-use';

// Its layout is a library of its own.
const CallGraph = loadedOnUse(async () => (await import('../ui/call-graph')).CallGraph);

const NODES_MAX = Math.max(...NODES);

type Look = Pick<
  ComponentProps<typeof FlameGraph>,
  'tree' | 'unit' | 'theme' | 'orientation' | 'colorBy' | 'onSandwich' | 'places' | 'ref'
>;

interface Props extends Look {
  pane: 'inverted' | 'calls';
  query: string;
  wasCut: boolean;
  /** Where a larger tree is to be had. */
  source?: Source;
  arrange: (tree: FlameTree) => FlameTree;
}

export function WholeGraph({ pane, query, wasCut, source, arrange, ...look }: Props) {
  const { state, update } = usePage();
  // A cut takes the ends of stacks, and these graphs begin there.
  const larger = useQuery(
    'all stacks',
    wasCut && source ? `all stacks|${state.tenant}|${JSON.stringify(source)}` : null,
    async (signal, progress) => {
      return (
        await graphOf(
          source!.queries[0],
          { maxNodes: NODES_MAX, ...source!.narrowed },
          { tenant: state.tenant, signal, progress },
        )
      ).tree;
    },
  );
  const all = larger.stale ? undefined : larger.data;
  const tree = useMemo(() => (all ? arrange(all) : look.tree), [all, arrange, look.tree]);
  return (
    <div className="pane graph">
      {(all ? isCut(all, NODES_MAX) : wasCut) && (
        <p className="hint">
          The smallest stacks are summed up as “other”, so small functions cost more than is shown here.
        </p>
      )}
      {pane === 'inverted' ? (
        <Inverted {...look} tree={tree} query={query} />
      ) : (
        <CallGraph
          tree={tree}
          unit={look.unit}
          search={query}
          marked={state.func}
          mark={(func) => update({ func }, 'replace')}
        />
      )}
    </div>
  );
}

function Inverted({ query, ...look }: Look & { query: string }) {
  const { state, update } = usePage();
  const tree = useMemo(() => invert(look.tree), [look.tree]);
  const found = useMemo(() => search(tree, query, look.places), [tree, query, look.places]);
  const zoom = useMemo(() => (state.above ? Math.max(0, findKey(tree, state.above)) : 0), [tree, state.above]);
  return (
    <FlameGraph
      {...look}
      tree={tree}
      label="Inverted flame graph"
      found={found}
      zoom={zoom}
      setZoom={(node) => update({ above: node > 0 ? nodeKey(tree, node) : '' })}
      marked={tree.names.indexOf(state.func)}
    />
  );
}
