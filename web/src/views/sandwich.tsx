// The callers of one function above its callees.

import { useCallback, useMemo, type Ref } from 'react';
import { usePage } from '../data/state';
import { callTrees, type Source } from '../data/tables';
import { useQuery } from '../data/use-query';
import { callees, callers } from '../flame/build';
import { search } from '../flame/search';
import { findKey, nodeKey, type FlameTree } from '../flame/tree';
import { FlameGraph, type FlameHandle } from '../ui/flame-graph';
import { GraphState } from '../ui/graph-state';

type HalfProps = Omit<Parameters<typeof FlameGraph>[0], 'zoom' | 'setZoom' | 'marked' | 'label' | 'found'> & {
  search: string;
};

interface Props extends Omit<HalfProps, 'ref'> {
  func: string;
  /** Where the server's exact callers and callees come from. Without it, they are computed from `tree`. */
  source: Source | null;
  /** Applies the display options to a tree of the server. */
  arrange: (tree: FlameTree) => FlameTree;
  handles: Ref<FlameHandle>[];
}

export function Sandwich({ func, tree, source, arrange, handles, ...rest }: Props) {
  const { state } = usePage();
  const answer = useQuery(
    'callers and callees',
    source && func ? `calls|${state.tenant}|${JSON.stringify(source)}|${state.nodes}|${func}` : null,
    (signal, progress) => callTrees(source!, func, state.nodes, { tenant: state.tenant, signal, progress }),
  );
  const isExact = source !== null;
  const halves = useMemo(() => {
    if (isExact) return answer.data && answer.data.map(arrange);
    const at = tree.names.indexOf(func);
    return at < 0 ? null : [callers(tree, at), callees(tree, at)];
  }, [isExact, answer.data, arrange, tree, func]);
  return (
    <div className={answer.stale ? 'pane sandwich stale' : 'pane sandwich'}>
      <GraphState query={answer}>
        {halves === null && <p className="nothing">{func} is not in these data. Choose a function in the table.</p>}
        {halves && (
          <>
            <Half title="Callers" tree={halves[0]} {...rest} orientation="flame" focus="above" ref={handles[0]} />
            <Half title="Callees" tree={halves[1]} {...rest} orientation="icicle" focus="below" ref={handles[1]} />
          </>
        )}
      </GraphState>
    </div>
  );
}

function Half({ title, tree, focus, search: text, ...rest }: HalfProps & { title: string; focus: 'above' | 'below' }) {
  const { state, update } = usePage();
  const key = state[focus];
  const name = tree.names[tree.name[0]];
  const found = useMemo(() => search(tree, text, rest.places), [tree, text, rest.places]);
  const zoom = useMemo(() => (key ? Math.max(0, findKey(tree, key)) : 0), [tree, key]);
  const setZoom = useCallback(
    (node: number) => update({ [focus]: node > 0 ? nodeKey(tree, node) : '' }),
    [tree, focus, update],
  );
  return (
    <div className="half">
      <p className="half-title">
        {title} of <b>{name}</b>
      </p>
      <FlameGraph
        {...rest}
        tree={tree}
        found={found}
        label={`${title} of ${name}`}
        zoom={zoom}
        setZoom={setZoom}
        marked={-1}
      />
    </div>
  );
}
