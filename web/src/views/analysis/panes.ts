// The panes between which an analysis switches.

import type { Pane } from '../../data/url';
import type { AnalysisProps, ShownTree } from './shown-tree';

export interface PaneOption {
  value: Pane;
  text: string;
  title: string;
}

const PANES: PaneOption[] = [
  { value: 'both', text: 'Flame graph', title: 'The flame graph beside the table of functions' },
  { value: 'sandwich', text: 'Callers', title: 'Callers and callees of one function' },
  { value: 'lines', text: 'Lines', title: 'The cost of each line of one function' },
  { value: 'calls', text: 'Call graph', title: 'Functions as boxes and calls as arrows, as in go tool pprof' },
  { value: 'changes', text: 'Changes', title: 'Which functions changed beyond the noise' },
  { value: 'tree', text: 'Tree', title: 'The call tree as a table that unfolds' },
  { value: 'inverted', text: 'Inverted', title: 'The functions with own cost on top, and their callers below' },
  { value: 'trend', text: 'Trend', title: 'Top functions over time' },
  { value: 'flame', text: 'Graph only', title: 'The flame graph in the whole width' },
  { value: 'table', text: 'Table only', title: 'The table of functions, with their cost per year' },
];

/** The panes that are in view. The others are in a menu. */
export const MAIN_PANES: Pane[] = ['both', 'sandwich', 'lines', 'calls', 'changes'];
/** The panes that a compact analysis offers, besides the one that is open. It has no menu. */
export const COMPACT_PANES: Pane[] = ['both', 'lines', 'changes'];

export const hasLines = (props: AnalysisProps, shown: ShownTree): boolean => Boolean(shown.linesSource || props.lines);

export function availablePanes(props: AnalysisProps, shown: ShownTree): PaneOption[] {
  const isAvailable: Partial<Record<Pane, boolean>> = {
    // In order of time, a stack occurs many times, which a call tree would have to merge.
    tree: !props.isOrdered,
    inverted: shown.allStacks !== undefined,
    calls: shown.allStacks !== undefined && !shown.tree.sides,
    lines: hasLines(props, shown),
    trend: props.trend !== undefined,
    changes: props.changes !== undefined,
  };
  return PANES.filter(({ value }) => isAvailable[value] ?? true);
}

/** Whether the pane shows the function that is chosen in the table. */
export const showsOneFunction = (pane: Pane): boolean => pane === 'sandwich' || pane === 'lines';

/** Whether the pane rearranges all stacks, so that the focused block does not apply to it. */
export const showsAllStacks = (pane: Pane): boolean => ['sandwich', 'inverted', 'calls'].includes(pane);

const NO_PATH: string[] = [];

/**
 * Returns the call path with which the stacks of a pane begin. The pane, its table, its heading and its exports all
 * follow it.
 */
export const pathOfPane = (pane: Pane, { path, isRealPath }: ShownTree): string[] =>
  showsAllStacks(pane) || (pane === 'lines' && !isRealPath) ? NO_PATH : path;

/** Returns the class that divides the width between the table and the pane. */
export function layoutClassOf(pane: Pane): string {
  const sharedLayouts: Partial<Record<Pane, Pane>> = {
    lines: 'sandwich',
    calls: 'flame',
    tree: 'flame',
    inverted: 'both',
  };
  return `show-${sharedLayouts[pane] ?? pane}`;
}
