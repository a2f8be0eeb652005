// What an analysis is given, and the trees that all its panes derive from that.

import { useCallback, useDeferredValue, useMemo, type ReactNode } from 'react';
import { allStacksOfProfiles, type AllStacks } from '../../data/all-stacks';
import type { Query } from '../../data/api';
import type { Graph } from '../../data/graph';
import type { Place } from '../../data/readings';
import { granularityOf } from '../../data/stacks';
import { usePage, type Page } from '../../data/state';
import type { Source } from '../../data/tables';
import { collapseRecursion, hasRecursion, leftHeavy } from '../../flame/build';
import type { Theme } from '../../flame/color';
import { search as searchTree, type Found } from '../../flame/search';
import { callSite, findKey, isCut, nodeKey, OTHER, type FlameTree } from '../../flame/tree';
import { formatSpan, spanOf } from '../../flame/zoom';

/** A graph of stored profiles, or any other tree with the unit of its values. */
type Subject = { graph: Graph; tree?: never; unit?: never } | { graph?: never; tree: FlameTree; unit: string };

interface Options {
  theme: Theme;
  title: string;
  /** The name of exported files, without their extension. */
  name: string;
  /** Sentences below the title of an export, besides those that name its profiles and stacks. */
  remarks?: string[];
  stale: boolean;
  /** Whether this is the second of two analyses on the page. Only the first one has the key for searching. */
  second?: boolean;
  /** Whether only the main tools are shown. */
  isCompact?: boolean;
  /** Whether the page has chosen the filter of stacks itself, so that the user cannot change it. */
  isFiltered?: boolean;
  /**
   * Whether blocks are in order of time. A stack can then occur twice, so the address names a block by its part of the
   * time.
   */
  isOrdered?: boolean;

  /** The queries of a diff. If its tree was cut, they give the exact table. */
  sides?: [Query, Query];
  /** The same tree with more nodes, for the table. */
  larger?: { tree: FlameTree; maxNodes: number };
  /** Requests the inverted graph and the call graph, if the tree is not of stored profiles. */
  allStacks?: AllStacks;
  /** The file and line of each function. */
  places?: ReadonlyMap<string, Place>;
  /** The file and line of each function in the table of own code. */
  ownPlaces?: ReadonlyMap<string, Place>;

  /** Charts the cost of a call path over time. */
  onCallSite?: (path: string[]) => void;
  /** Renders the pane of functions over time. `open` shows a function in the graph. */
  trend?: (open: (name: string) => void) => ReactNode;
  /** Renders the pane of functions that changed. `open` shows a function in the graph. */
  changes?: (open: (name: string) => void) => ReactNode;
  /** Renders the lines of a function in the stacks that begin with `path`, if the tree is not of stored profiles. */
  lines?: (name: string, path: string[]) => ReactNode;
}

export type AnalysisProps = Subject & Options;

export interface ShownTree {
  /** The tree as it was given. */
  original: FlameTree;
  /** The tree after the display options, such as collapsed recursion. */
  tree: FlameTree;
  unit: string;
  /** Applies the display options to another tree. */
  arrange: (tree: FlameTree) => FlameTree;
  /** Whether the server has summed up the smallest nodes of `tree` as `other`. */
  wasCut: boolean;
  /** The most detailed tree there is. Tables are computed from it if the server has none. */
  listed: FlameTree;
  isListedCut: boolean;
  /** The profiles whose exact tables the server is asked for, or null if `listed` serves as well. */
  tableSource: Source | null;
  /** The profiles whose lines the server can list. */
  linesSource: Source | undefined;
  allStacks: AllStacks | undefined;
  /** What a block stands for: a function, a package, a file or a line. */
  granularity: ReturnType<typeof granularityOf>;
  /** The focused node of `tree`. */
  zoom: number;
  setZoom: (node: number) => void;
  /** The call path of that node. */
  path: string[];
  /** Whether profiles have that path. They do not if it has collapsed frames or bare addresses, or ends in `other`. */
  isRealPath: boolean;
  /** The search text, which follows the field with a delay if drawing is slow. */
  query: string;
  found: Found | null;
}

function sourceOfDiff(queries: Query[], { sides }: FlameTree): Source | null {
  return (
    sides && {
      queries,
      narrowed: {},
      sides: { leftTicks: sides.leftTicks, rightTicks: sides.rightTicks, byShare: sides.byShare },
    }
  );
}

export function useShownTree(props: AnalysisProps): ShownTree {
  const { graph, sides, larger, places, isOrdered = false } = props;
  const { tree: original, unit } = props.graph ?? props;
  const { state, update } = usePage();

  const arrange = useCallback(
    (of: FlameTree) => {
      const collapsed = state.collapse && hasRecursion(of) ? collapseRecursion(of) : of;
      return state.heavy ? leftHeavy(collapsed) : collapsed;
    },
    [state.collapse, state.heavy],
  );
  const tree = useMemo(() => arrange(original), [arrange, original]);
  const wasCut = useMemo(() => !isOrdered && isCut(original, state.nodes), [isOrdered, original, state.nodes]);
  const largerTree = useMemo(() => larger && arrange(larger.tree), [larger, arrange]);

  const query = useDeferredValue(state.search);
  const found = useMemo(() => searchTree(tree, query, places), [tree, query, places]);
  const zoom = useMemo(() => (state.focus ? Math.max(0, findKey(tree, state.focus)) : 0), [tree, state.focus]);
  const setZoom = useCallback(
    (node: number) => {
      if (isOrdered) update({ focus: '', part: node > 0 ? formatSpan(spanOf(tree, node), spanOf(tree, 0)) : '' });
      else update({ focus: node > 0 ? nodeKey(tree, node) : '' });
    },
    [tree, update, isOrdered],
  );

  const path = useMemo(() => callSite(tree, zoom), [tree, zoom]);
  const isInOriginal = useMemo(() => !state.collapse || !hasRecursion(original), [state.collapse, original]);

  const granularity = granularityOf(state.stacks);
  const profiles = graph?.source ?? (sides && sourceOfDiff(sides, original)) ?? undefined;
  const hasExactTables = graph ? graph.table !== null : wasCut;
  // The server has no graphs of a tree that the browser has built from bare addresses.
  const isOfAddresses = graph?.table === null;
  const isUnnamed = (frame: string) => graph?.binaries?.some(({ binary }) => frame === `[${binary}]`);
  return {
    original,
    tree,
    unit,
    arrange,
    wasCut,
    listed: largerTree ?? tree,
    isListedCut: larger ? isCut(larger.tree, larger.maxNodes) : wasCut,
    tableSource: profiles && hasExactTables ? profiles : null,
    linesSource: granularity === 'function' ? profiles : undefined,
    allStacks: props.allStacks ?? (profiles && !isOfAddresses ? allStacksOfProfiles(profiles) : undefined),
    granularity,
    zoom,
    setZoom,
    path,
    isRealPath: isInOriginal && !isOfAddresses && !(wasCut && path.at(-1) === OTHER) && !path.some(isUnnamed),
    query,
    found,
  };
}

/** Returns the properties that all flame graphs of an analysis share. */
export function lookOf({ theme, places }: AnalysisProps, { unit, granularity }: ShownTree, { state, update }: Page) {
  return {
    unit,
    theme,
    places,
    orientation: state.orientation,
    // A block that is a package or a file is coloured by its own name.
    colorBy: granularity === 'function' ? state.color : 'function',
    onSandwich: (func: string) => update({ pane: 'sandwich', func }),
  } as const;
}
