// The search of an analysis, with the share of the cost that it finds.

import type { Place } from '../../data/readings';
import { regexProblem } from '../../data/selector';
import { usePage } from '../../data/state';
import { formatCount, formatShare } from '../../data/units';
import type { FunctionRow } from '../../flame/functions';
import { matcher } from '../../flame/search';
import { Icon } from '../../ui/icons';
import type { AnalysisProps, ShownTree } from './shown-tree';
import type { Listing } from './table-pane';

interface Props {
  analysis: AnalysisProps;
  shown: ShownTree;
  listing: Listing;
}

export function SearchBox({ analysis: { second = false, places }, shown, listing }: Props) {
  const { state, update } = usePage();
  const { tree, query, found } = shown;
  const isRegex = query.length > 2 && query.startsWith('/') && query.endsWith('/');
  const problem = isRegex ? regexProblem(query.slice(1, -1)) : null;
  const completeRows = listing.root === 0 && !listing.missing ? listing.rows : null;
  const shareOf = (cost: number) =>
    shown.wasCut ? shareInCut(cost, tree.total[0], query, completeRows, places) : formatShare(cost, tree.total[0]);
  return (
    <div className="search">
      <Icon name="search" />
      <input
        id={second ? undefined : 'search'}
        type="search"
        aria-label="Find functions"
        aria-keyshortcuts={second ? undefined : '/'}
        placeholder="Find functions"
        spellCheck={false}
        value={state.search}
        onChange={(event) => update({ search: event.target.value }, 'replace')}
        onKeyDown={(event) => {
          if (event.key !== 'Escape') return;
          event.stopPropagation();
          if (state.search) update({ search: '' }, 'replace');
          else event.currentTarget.blur();
        }}
      />
      {problem ? (
        <span className="search-problem" role="alert" title={problem}>
          invalid regular expression
        </span>
      ) : found ? (
        <span className="search-share" role="status">
          {shareOf(found.value)}
          <span className="sr-only"> in {found.nodes === 1 ? 'one place' : `${formatCount(found.nodes)} places`}</span>
        </span>
      ) : (
        !second && <kbd>/</kbd>
      )}
    </div>
  );
}

/** A cut tree hides matches in its smallest blocks. The share of a single function is known from a complete table. */
function shareInCut(
  inTree: number,
  whole: number,
  search: string,
  rows: FunctionRow[] | null,
  places?: ReadonlyMap<string, Place>,
): string {
  const matches = matcher(search, places);
  const found = matches && rows?.filter(({ label }) => matches(label));
  if (found && found.length <= 1) return formatShare(found[0]?.total ?? 0, whole);
  const atLeast = (found ?? []).reduce((most, { total }) => Math.max(most, total), inTree);
  return `≥ ${formatShare(atLeast, whole)}`;
}
