// A flame graph with its tools: search, panes, table and export. Every view that has a tree uses it.

import { useMemo, useRef, type CSSProperties, type RefObject } from 'react';
import { useSetting } from '../data/settings';
import { usePage } from '../data/state';
import type { Pane, State } from '../data/url';
import { heaviestNode, sortRows } from '../flame/functions';
import { fractionsOfSides, isEmpty, nodeKey } from '../flame/tree';
import type { FlameHandle } from '../ui/flame-graph';
import { loadedOnUse } from '../ui/loaded-on-use';
import { StackTools } from '../ui/stack-filter';
import { Crumbs } from './analysis/crumbs';
import { Exports } from './analysis/exports';
import { GraphPane } from './analysis/graph-pane';
import { Options } from './analysis/options';
import { PaneChoice } from './analysis/pane-choice';
import { availablePanes, layoutClassOf, pathOfPane, showsOneFunction } from './analysis/panes';
import { SearchBox } from './analysis/search-box';
import { lookOf, useShownTree, type AnalysisProps, type ShownTree } from './analysis/shown-tree';
import { TablePane, useListing, type Listing } from './analysis/table-pane';
import { Sandwich } from './sandwich';

const Lines = loadedOnUse(async () => (await import('./lines')).Lines);
const CallTree = loadedOnUse(async () => (await import('./call-tree')).CallTree);
const InvertedPane = loadedOnUse(async () => (await import('./whole-graphs')).InvertedPane);
const CallGraphPane = loadedOnUse(async () => (await import('./whole-graphs')).CallGraphPane);

/** The flame graphs that can be on the screen: a single one, or the two halves of a sandwich. */
type Handles = Record<'single' | 'callers' | 'callees', RefObject<FlameHandle | null>>;

export function Analysis(analysis: AnalysisProps) {
  const { stale, second = false, isCompact = false } = analysis;
  const { state, update, notify } = usePage();
  const shown = useShownTree(analysis);
  const panes = availablePanes(analysis, shown);
  const pane = panes.some(({ value }) => value === state.pane) ? state.pane : 'both';
  const listing = useListing(analysis, shown, pane);
  const handles: Handles = { single: useRef(null), callers: useRef(null), callees: useRef(null) };
  const split = useSetting('split');
  if (isEmpty(shown.original)) return null;

  const hasTable = !['flame', 'tree', 'calls', 'changes'].includes(pane);
  const path = pathOfPane(pane, shown);
  const graphs = () => Object.values(handles).flatMap((handle) => handle.current ?? []);
  const focusOn = (func: string): Partial<State> => {
    const node = heaviestNode(shown.tree, func);
    if (node < 0) notify('The frame is too small for this graph: increase the number of nodes (Display)');
    return { func, focus: node > 0 ? nodeKey(shown.tree, node) : '' };
  };
  return (
    <section className={stale ? 'analysis stale' : 'analysis'} aria-label="Flame graph and table">
      <div className="tools">
        <PaneChoice panes={panes} pane={pane} isCompact={isCompact} choose={(value) => update({ pane: value })} />
        <SearchBox analysis={analysis} shown={shown} listing={listing} />
        <span className="spacer" />
        {!second && !isCompact && <StackTools />}
        {pane !== 'trend' && !isCompact && (
          <>
            <Options shown={shown} />
            <Exports analysis={analysis} shown={shown} listing={listing} pane={pane} path={path} graphs={graphs} />
          </>
        )}
      </div>
      {pane === 'trend' ? (
        analysis.trend?.((func) => update({ ...focusOn(func), pane: 'both', search: '' }))
      ) : (
        <>
          <Crumbs analysis={analysis} shown={shown} node={path.length > 0 ? shown.zoom : 0} />
          <div
            className={`panes ${layoutClassOf(pane)}`}
            style={split ? ({ '--split': `${split}%` } as CSSProperties) : undefined}
          >
            {pane === 'changes' && <div className="pane">{analysis.changes?.((func) => update(focusOn(func)))}</div>}
            {hasTable && <TablePane analysis={analysis} shown={shown} listing={listing} pane={pane} />}
            <MainPane analysis={analysis} shown={shown} listing={listing} pane={pane} handles={handles} />
          </div>
        </>
      )}
    </section>
  );
}

interface MainPaneProps {
  analysis: AnalysisProps;
  shown: ShownTree;
  listing: Listing;
  pane: Pane;
  handles: Handles;
}

/** Shows what is to the right of the table. */
function MainPane({ analysis, shown, listing: { rows, ownRows }, pane, handles }: MainPaneProps) {
  const page = usePage();
  const { unit, query, arrange, allStacks, linesSource } = shown;
  const look = lookOf(analysis, shown, page);
  const costliest = useMemo(
    () => (showsOneFunction(pane) ? (sortRows(ownRows ?? rows, 'self', true)[0]?.label ?? '') : ''),
    [pane, ownRows, rows],
  );
  const func = page.state.func || costliest;
  switch (pane) {
    case 'table':
      return null;
    case 'tree':
      // A new search unfolds the tree anew.
      return <CallTree key={query} shown={shown} places={analysis.places} ownRows={analysis.graph?.ownTable?.rows} />;
    case 'lines': {
      const path = pathOfPane(pane, shown);
      if (!linesSource) return analysis.lines?.(func, path);
      const isOwnCode = ownRows?.some(({ label }) => label === func);
      const queries = linesSource.queries.map((each) => (isOwnCode ? { ...each, stacks: 'own' } : each));
      const narrowed = { ...linesSource.narrowed, callSite: path };
      const fractions = fractionsOfSides(shown.tree, path.length > 0 ? shown.zoom : 0);
      return <Lines func={func} unit={unit} source={{ ...linesSource, queries, narrowed }} fractions={fractions} />;
    }
    case 'inverted':
      return (
        <InvertedPane
          {...look}
          stacks={allStacks!}
          upright={shown.original}
          arrange={arrange}
          query={query}
          ref={handles.single}
        />
      );
    case 'calls':
      return (
        <CallGraphPane stacks={allStacks!} unit={unit} query={query} ownCode={analysis.graph?.ownTable?.rows ?? []} />
      );
    case 'sandwich':
      return (
        <Sandwich
          {...look}
          tree={shown.listed}
          search={query}
          func={func}
          source={shown.tableSource}
          arrange={arrange}
          handles={[handles.callers, handles.callees]}
        />
      );
    default:
      return (
        <GraphPane
          analysis={analysis}
          shown={shown}
          isResizable={pane === 'both' && !analysis.isCompact}
          ref={handles.single}
        />
      );
  }
}
