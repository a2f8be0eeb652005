// The usual flame graph of an analysis, with its folded chains and the menu of its blocks.

import { useCallback, useMemo, useState, type Ref } from 'react';
import { sourceLink, sourceTemplate } from '../../data/sources';
import { toggled } from '../../data/stacks';
import { usePage, type Page } from '../../data/state';
import { fold, isFold } from '../../flame/fold';
import { packageOf } from '../../flame/package';
import { callSite, OTHER } from '../../flame/tree';
import { FlameGraph, type FlameHandle } from '../../ui/flame-graph';
import type { MenuItem } from '../../ui/flame-graph/node-menu';
import { SourceDialog } from '../../ui/source-dialog';
import { Edge } from './edge';
import { Packages } from './packages';
import { hasLines } from './panes';
import { lookOf, type AnalysisProps, type ShownTree } from './shown-tree';

interface Props {
  analysis: AnalysisProps;
  shown: ShownTree;
  /** The function to mark, if it is not that of the address. */
  func?: string;
  /** How many callers of the focused frame are in sight. */
  callerRows?: number;
  /** Whether the pane has an edge that changes its width. */
  isResizable: boolean;
  ref: Ref<FlameHandle>;
}

export function GraphPane({ analysis, shown, func, callerRows, isResizable, ref }: Props) {
  const page = usePage();
  const { state, update } = page;
  const { graph, places, onCallSite } = analysis;
  const { tree, zoom } = shown;
  const look = lookOf(analysis, shown, page);
  const chosen = func ?? state.func;
  const marked = useMemo(() => (chosen ? tree.names.indexOf(chosen) : -1), [tree, chosen]);

  const folds = useFolds(analysis, shown, marked);
  const drawn = folds?.tree ?? tree;
  const originOf = (node: number) => folds?.origin[node] ?? node;
  const focusOrUnfold = (node: number) => {
    if (folds && isFold(drawn.names[drawn.name[node]])) update({ fold: false });
    else shown.setZoom(originOf(node));
  };
  const setPart = useCallback((part: string) => update({ part }, 'replace'), [update]);

  // If no link to a function's source is known, a dialog asks for one.
  const [unlinked, setUnlinked] = useState<string | null>(null);
  const openSource = (name: string) => {
    const place = places?.get(name);
    const link = place && sourceLink(sourceTemplate(), name, place);
    if (link) window.open(link, '_blank', 'noopener');
    else setUnlinked(name);
  };

  const menuOf = (node: number): MenuItem[] => {
    const name = drawn.names[drawn.name[node]];
    const items: (MenuItem | false | undefined)[] = [
      { text: 'Find this function', run: () => update({ search: `"${name}"` }, 'replace') },
      onCallSite && { text: 'This stack over time', run: () => onCallSite(callSite(tree, originOf(node))) },
      { text: 'In which services?', run: () => update({ view: 'functions', find: name }) },
      places?.has(name) && { text: 'Open source', run: () => openSource(name) },
    ];
    const isFunction = node > 0 && name !== OTHER && shown.granularity !== 'line';
    return [...items.filter((item) => !!item), ...(isFunction ? narrowingItems(name, analysis, shown, page) : [])];
  };

  return (
    <div className="pane graph">
      {isResizable && <Edge />}
      {!tree.sides && look.colorBy === 'package' && (
        <Packages
          tree={shown.listed}
          exact={shown.wasCut ? graph?.table?.rows : undefined}
          places={places}
          theme={look.theme}
        />
      )}
      <FlameGraph
        {...look}
        ref={ref}
        tree={drawn}
        label={analysis.title}
        found={shown.found}
        marked={marked}
        callerRows={callerRows}
        zoom={folds?.placed[zoom] ?? zoom}
        setZoom={focusOrUnfold}
        part={state.part}
        setPart={setPart}
        menuOf={menuOf}
      />
      {unlinked !== null && places?.has(unlinked) && (
        <SourceDialog name={unlinked} place={places.get(unlinked)!} close={() => setUnlinked(null)} />
      )}
    </div>
  );
}

/**
 * Returns the tree with its chains folded, or null if folding is off or would hide what the user has focused, marked or
 * searched.
 */
function useFolds({ graph, isOrdered }: AnalysisProps, { tree, zoom, found }: ShownTree, marked: number) {
  const { state } = usePage();
  const ownNames = useMemo(
    () => graph?.ownTable && new Set(graph.ownTable.rows.map(({ label }) => label)),
    [graph?.ownTable],
  );
  const withFolds = useMemo(
    () => (state.fold && !isOrdered ? fold(tree, ownNames) : null),
    [state.fold, isOrdered, tree, ownNames],
  );
  const hidesWanted = useMemo(
    () =>
      withFolds?.placed.some(
        (at, node) => at < 0 && (node === zoom || tree.name[node] === marked || found?.names[tree.name[node]]),
      ),
    [withFolds, tree, zoom, marked, found],
  );
  return hidesWanted ? null : withFolds;
}

/** Returns the menu entries that show less: the lines of a function, or the stacks that pass a filter. */
function narrowingItems(name: string, analysis: AnalysisProps, shown: ShownTree, { state, update }: Page): MenuItem[] {
  const { granularity } = shown;
  const subject = `${granularity === 'function' ? 'name' : granularity}:${name}`;
  const filter = (text: string, word: string, value = subject): MenuItem => ({
    text,
    run: () => update({ stacks: toggled(state.stacks, { word, value }), focus: '' }),
  });
  const itsPackage = granularity === 'function' && packageOf(name, analysis.places);
  const showLines = { text: 'Show its lines', run: () => update({ pane: 'lines', func: name }) };
  const lines = hasLines(analysis, shown) ? [showLines] : [];
  if (analysis.isFiltered) return lines;
  return [
    ...lines,
    filter('Show only its stacks', 'focus'),
    filter('Exclude its stacks', 'ignore'),
    filter(`Hide ${granularity}`, 'hide'),
    ...(itsPackage ? [filter('Hide package', 'hide', `package:${itsPackage}`)] : []),
  ];
}
