// Chooses the rows of the table beside a flame graph: the server's exact ones where it has them, and otherwise those of
// the tree.

import { useMemo } from 'react';
import { functions, restOf, type FunctionRow } from '../flame/functions';
import { asRegex } from '../flame/search';
import { callSite, OTHER, type FlameTree } from '../flame/tree';
import { regexProblem } from './selector';
import { usePage } from './state';
import { functionTable, rowsBelow, type Source, type Table } from './tables';
import { formatCount, formatShare } from './units';
import { useQuery } from './use-query';

export interface Rows {
  rows: FunctionRow[];
  /** What the rows leave out, as a sentence; '' if they are complete. */
  missing: string;
  /** Whether more exact rows are loading. */
  stale: boolean;
}

interface Inputs {
  tree: FlameTree;
  /** The node below which functions are listed. */
  root: number;
  /** Whether the smallest nodes of the tree are summed up as `other`. */
  isCut: boolean;
  /** Null if the server has no table of this tree. */
  source: Source | null;
  /** The server's table that came with the tree. */
  table: Table | null;
  search: string;
}

export function useRows({ tree, root, isCut, source, table: whole, search }: Inputs): Rows {
  const { state } = usePage();
  const path = useMemo(() => (root > 0 ? callSite(tree, root) : []), [tree, root]);
  // Below a block, only a cut tree lacks functions. The server finds the block by its call path, which collapsing
  // changes.
  const isExact =
    source !== null && (root === 0 || (isCut && !source.sides && !state.collapse && path.at(-1) !== OTHER));
  const table = root === 0 ? whole : null;
  const wanted = asRegex(search);
  const isValid = !wanted || !('regex' in wanted) || !regexProblem(wanted.regex);
  // The table that came with the tree holds the highest own costs. If that is not all, a search or another order needs
  // its own.
  const options = {
    by: state.sort === 'total' ? ('total' as const) : ('self' as const),
    ...(isValid ? wanted : null),
    callSite: path,
  };
  const needsMore = !table || (table.found > table.rows.length && (options.by === 'total' || wanted !== null));
  const asked = source?.sides ? {} : options;
  const scope = `${state.tenant}|${JSON.stringify([source, path])}`;
  const answer = useQuery(
    'the table of functions',
    isExact && needsMore ? `table|${scope}|${JSON.stringify(asked)}` : null,
    async (signal, progress) => ({
      scope,
      ...(await functionTable(source!, asked, { tenant: state.tenant, signal, progress })),
    }),
  );
  const exact: Table | null = !isExact
    ? null
    : needsMore && answer.data?.scope === scope && !answer.error && !answer.cancelled
      ? answer.data
      : table;
  const rows = useMemo(() => {
    if (exact && root === 0) return exact.rows;
    const inTree = functions(tree, root, isCut);
    return exact ? rowsBelow(exact.rows, path, inTree) : inTree;
  }, [exact, tree, root, isCut, path]);
  const rest = useMemo(() => (exact || !isCut ? 0 : restOf(tree, root)), [exact, isCut, tree, root]);
  const stale = isExact && needsMore && answer.stale && !answer.error && !answer.cancelled;
  if (isExact && answer.error) return { rows, stale, missing: `This table may be incomplete: ${answer.error}` };
  if (exact && exact.found > exact.rows.length) {
    const listed = `The ${formatCount(rows.length)} costliest of ${formatCount(exact.found)} functions.`;
    return { rows, stale, missing: `${listed} The search finds all of them.` };
  }
  if (rest > 0 && !stale) {
    const hidden = `${formatShare(rest, tree.total[root])} is in frames that are too small for this graph.`;
    return { rows, stale, missing: `${hidden} To list their functions, increase the number of nodes (Display).` };
  }
  return { rows, stale, missing: '' };
}
