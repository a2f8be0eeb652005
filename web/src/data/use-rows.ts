// Chooses the rows of the table beside a flame graph: the server's exact ones where it has them, and otherwise those of the tree.

import { useMemo } from 'react';
import { functions, restOf, type FunctionRow } from '../flame/functions';
import { asRegex } from '../flame/search';
import type { FlameTree } from '../flame/tree';
import { regexProblem } from './selector';
import { usePage } from './state';
import { functionTable, type Source, type Table } from './tables';
import { formatCount, formatShare } from './units';
import { useQuery } from './use-query';

export interface Rows {
  rows: FunctionRow[];
  /** What the rows leave out, as a sentence; '' if they are complete. */
  missing: string;
  /** Better rows are on their way. */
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

export function useRows({ tree, root, isCut, source, table, search }: Inputs): Rows {
  const { state } = usePage();
  const isExact = source !== null && root === 0;
  const wanted = asRegex(search);
  const isValid = !wanted || !('regex' in wanted) || !regexProblem(wanted.regex);
  // The table that came with the tree holds the highest own costs. If that is not all, a search or another order needs its own.
  const options = { by: state.sort === 'total' ? ('total' as const) : ('self' as const), ...(isValid ? wanted : null) };
  const needsMore = !table || (table.found > table.rows.length && (options.by === 'total' || wanted !== null));
  const asked = source?.sides ? {} : options;
  const answer = useQuery('the table of functions', isExact && needsMore ? `table|${state.tenant}|${JSON.stringify([source, asked])}` : null, (signal, progress) =>
    functionTable(source!, asked, { tenant: state.tenant, signal, progress }),
  );
  const exact = isExact ? ((needsMore && !answer.error && !answer.cancelled ? answer.data : null) ?? table) : null;
  const rows = useMemo(() => exact?.rows ?? functions(tree, root, isCut), [exact, tree, root, isCut]);
  const rest = useMemo(() => (exact || !isCut ? 0 : restOf(tree, root)), [exact, isCut, tree, root]);
  const stale = isExact && needsMore && answer.stale && !answer.error && !answer.cancelled;
  if (isExact && answer.error) return { rows, stale, missing: `This table may be incomplete: ${answer.error}` };
  if (exact && exact.found > rows.length) return { rows, stale, missing: `The ${formatCount(rows.length)} costliest of ${formatCount(exact.found)} functions. The search finds all of them.` };
  return { rows, stale, missing: rest > 0 && !stale ? `${formatShare(rest, tree.total[root])} is in blocks that are too small for this graph. To list their functions, increase the number of nodes (Display).` : '' };
}
