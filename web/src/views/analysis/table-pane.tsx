// The table of functions beside the other panes, and the choice of its rows.

import { useMemo } from 'react';
import type { Graph } from '../../data/graph';
import { nameSelfCost, OWN } from '../../data/stacks';
import { usePage } from '../../data/state';
import { formatShare, isOfAllPods, isPerProcess } from '../../data/units';
import type { Pane } from '../../data/url';
import { useRows, type Rows } from '../../data/use-rows';
import type { FunctionRow } from '../../flame/functions';
import { findKey } from '../../flame/tree';
import { FunctionTable } from '../../ui/function-table';
import { HEADINGS } from '../../ui/stack-filter';
import { pathOfPane, showsOneFunction } from './panes';
import type { AnalysisProps, ShownTree } from './shown-tree';

export interface Listing extends Rows {
  /** The node below which functions are listed. */
  root: number;
  /** Whether the user can switch between own code and all functions. */
  offersOwnCode: boolean;
  /** The rows of own code, if the user has chosen them. */
  ownRows: FunctionRow[] | undefined;
}

export function useListing({ graph }: AnalysisProps, shown: ShownTree, pane: Pane): Listing {
  const { state } = usePage();
  const { listed, query } = shown;
  const isFocused = pathOfPane(pane, shown).length > 0;
  const root = useMemo(
    () => (isFocused ? Math.max(0, findKey(listed, state.focus)) : 0),
    [isFocused, listed, state.focus],
  );
  const rows = useRows({
    tree: listed,
    root,
    isCut: shown.isListedCut,
    source: shown.tableSource,
    table: graph?.table ?? null,
    search: query,
  });
  // A search, and the table below a block, must find every function.
  const ownTable = root === 0 && !query ? graph?.ownTable : undefined;
  const ownRows = state.rows === 'own' ? ownTable?.rows : undefined;
  return { ...rows, root, offersOwnCode: ownTable !== undefined, ownRows };
}

interface Props {
  analysis: AnalysisProps;
  shown: ShownTree;
  listing: Listing;
  pane: Pane;
}

function describeScope({ total, source: { narrowed } }: Graph): string {
  if (isPerProcess(total)) return 'per process';
  const isNarrowed = Object.values(narrowed).some((ids) => ids?.length);
  return isOfAllPods(total) && !isNarrowed ? 'all pods' : '';
}

export function TablePane({ analysis: { graph, places, ownPlaces }, shown, listing, pane }: Props) {
  const { state, update } = usePage();
  const { ownRows, missing } = listing;
  const choose = ({ label }: FunctionRow) => {
    // A pane of one function always needs a choice. Elsewhere, a second click removes the mark.
    const unmarks = label === state.func && !showsOneFunction(pane);
    update({ func: unmarks ? '' : label }, 'replace');
  };
  const content = {
    tree: shown.listed,
    root: listing.root,
    rows: ownRows ?? listing.rows,
    heading: HEADINGS[shown.granularity],
    places: ownRows ? ownPlaces : places,
  };
  const values = {
    unit: shown.unit,
    isReading: graph !== undefined,
    scope: graph ? describeScope(graph) : '',
    selfHeading: nameSelfCost(ownRows ? OWN.word : state.stacks),
    isWide: pane === 'table',
  };
  return (
    <div className="pane listing">
      {listing.offersOwnCode && <RowsChoice own={ownRows} whole={shown.listed.total[0]} />}
      <div className="pane-table">
        <FunctionTable
          content={content}
          values={values}
          stale={listing.stale}
          search={shown.query}
          choose={choose}
          open={({ label }) => update({ pane: 'sandwich', func: label })}
        />
      </div>
      {missing && !ownRows && <p className="hint">{missing}</p>}
    </div>
  );
}

/** Says whether the table lists own code or all functions, and switches between them. */
function RowsChoice({ own, whole }: { own: FunctionRow[] | undefined; whole: number }) {
  const { update } = usePage();
  const ownCost = own?.reduce((sum, row) => sum + row.self, 0) ?? 0;
  return (
    <p className="rows-choice">
      <span className="muted">
        {own ? `Own code with the libraries it calls: ${formatShare(ownCost, whole)} of all` : 'All functions'}
      </span>
      <button type="button" className="button small" onClick={() => update({ rows: own ? 'all' : 'own' })}>
        {own ? 'List all functions' : 'List own code'}
      </button>
    </p>
  );
}
