// Holds which rows of the call tree are unfolded and which one is active, and lets keys change both.

import { useMemo, useState, type KeyboardEvent } from 'react';
import { heaviestNode } from '../../flame/functions';
import { findRun } from '../../flame/library-runs';
import { callersOfMatches, firstOpen, hotPath, listRows } from '../../flame/outline';
import type { Found } from '../../flame/search';
import { pathKeys, type FlameTree } from '../../flame/tree';

/** By how many rows each key moves. */
const KEY_STEPS: Record<string, number> = {
  ArrowDown: 1,
  ArrowUp: -1,
  PageDown: 15,
  PageUp: -15,
  Home: -Infinity,
  End: Infinity,
};

interface Inputs {
  tree: FlameTree;
  root: number;
  found: Found | null;
  /** The function to which the table is unfolded at first, or ''. */
  marked: string;
  /** The names of the service's own functions. With them, runs of other frames are folded. */
  ownNames: ReadonlySet<string> | undefined;
}

export type Outline = ReturnType<typeof useOutline>;

/** The user's choices are kept by call path, not by node number, so that they outlast a refresh of the tree. */
export function useOutline({ tree, root, found, marked, ownNames }: Inputs) {
  const keys = useMemo(() => pathKeys(tree), [tree]);
  // If the user marks another function later, the rows must stay where they are.
  const [firstMarked] = useState(marked);
  const target = useMemo(() => heaviestNode(tree, firstMarked), [tree, firstMarked]);
  const openAtFirst = useMemo(
    () => (found ? callersOfMatches(tree, found.names).add(root) : firstOpen(tree, root, target)),
    [tree, root, found, target],
  );
  const [chosen, setChosen] = useState<ReadonlyMap<number, boolean>>(new Map());
  const [spread, setSpread] = useState<ReadonlySet<number>>(new Set());
  const rows = useMemo(() => {
    const mayFold = (node: number) => {
      const name = tree.name[node];
      const isWanted = node === target || found?.names[name] === 1 || spread.has(keys[node]);
      return ownNames !== undefined && !ownNames.has(tree.names[name]) && !isWanted;
    };
    const isOpen = (node: number) => chosen.get(keys[node]) ?? openAtFirst.has(node);
    return listRows(tree, root, isOpen, (node) => findRun(tree, node, mayFold));
  }, [tree, root, keys, chosen, openAtFirst, ownNames, target, found, spread]);
  const setOpen = (nodes: number[], isOpen: boolean) =>
    setChosen(new Map([...chosen, ...nodes.map((node) => [keys[node], isOpen] as const)]));

  const [activeKey, setActiveKey] = useState<number | null>(null);
  const active = useMemo(() => {
    const isWanted = (node: number) => {
      if (activeKey !== null) return keys[node] === activeKey;
      return found ? found.names[tree.name[node]] === 1 : node === target;
    };
    const index = rows.findIndex(({ node }) => isWanted(node));
    return Math.max(0, index);
  }, [rows, keys, activeKey, found, tree, target]);

  return {
    rows,
    /** The index of the row that the keys act on. */
    active,
    activate: (node: number) => setActiveKey(keys[node]),
    setOpen,
    /** Gives each frame of a folded run a row of its own. */
    spreadRun: (run: number[]) => {
      setSpread(new Set([...spread, ...run.map((node) => keys[node])]));
      setOpen(run, true);
    },
  };
}

/** Moves, folds or unfolds as in a file browser. Returns whether the key has a meaning here. */
export function handleKey({ key }: KeyboardEvent, tree: FlameTree, outline: Outline): boolean {
  const { rows, active, activate, setOpen } = outline;
  const { node, caller, hasChildren, isOpen } = rows[active];
  const moveBy = (steps: number) => activate(rows[Math.max(0, Math.min(rows.length - 1, active + steps))].node);
  if (key in KEY_STEPS) {
    moveBy(KEY_STEPS[key]);
  } else if (key === 'ArrowRight') {
    if (isOpen) moveBy(1);
    else if (hasChildren) setOpen([node], true);
  } else if (key === 'ArrowLeft') {
    if (isOpen) setOpen([node], false);
    else if (caller >= 0) activate(caller);
  } else if (key === '*') {
    const path = hotPath(tree, node);
    setOpen(path, true);
    activate(path.at(-1)!);
  } else {
    return false;
  }
  return true;
}
