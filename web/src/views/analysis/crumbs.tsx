// The call path of the focused block, and its cost.

import type { Graph } from '../../data/graph';
import { usePage } from '../../data/state';
import { formatCount, formatShare, formatValue } from '../../data/units';
import { pathOf } from '../../flame/tree';
import type { AnalysisProps, ShownTree } from './shown-tree';

/** A longer path shows only its root and its last blocks. */
const CRUMBS_MAX = 4;

/** Says what the value of the whole graph was computed from. */
function basisOf({ total, source, sumUnit }: Graph): string {
  const isSeveral = total.profiles > 1;
  const profiles = isSeveral ? `${formatCount(total.profiles)} profiles` : 'one profile';
  if (total.measure === 'average') return isSeveral ? `mean of ${profiles}` : profiles;
  if (source.narrowed.spans?.length || source.narrowed.traces?.length) return '';
  if (total.measure === 'rate') return `${formatValue(total.sum, sumUnit)} in ${profiles}`;
  return isSeveral ? `sum of ${profiles}` : profiles;
}

function describeCost({ tree, unit }: ShownTree, node: number, graph: Graph | undefined): string {
  const { sides } = tree;
  if (sides) {
    const basis = sides.confirmed && !sides.byShare ? ' for the same work' : '';
    return `${formatValue(sides.leftTotal[node], unit)} → ${formatValue(sides.rightTotal[node], unit)}${basis}`;
  }
  const detail = node > 0 ? formatShare(tree.total[node], tree.total[0]) : graph && basisOf(graph);
  return [formatValue(tree.total[node], unit), detail].filter(Boolean).join(' · ');
}

export function Crumbs({ analysis, shown, node }: { analysis: AnalysisProps; shown: ShownTree; node: number }) {
  const { state } = usePage();
  const { tree, setZoom } = shown;
  const path = analysis.isCompact && node === 0 ? [] : pathOf(tree, node);
  const isShortened = path.length > CRUMBS_MAX;
  const crumbs = isShortened ? [path[0], ...path.slice(1 - CRUMBS_MAX)] : path;
  return (
    <nav className="crumbs" aria-label="Focused frame">
      {crumbs.map((each, i) => (
        <span key={each} className="crumb">
          {i > 0 && <span aria-hidden="true">{i === 1 && isShortened ? ' … ' : ' › '}</span>}
          <button
            type="button"
            title={tree.names[tree.name[each]]}
            aria-current={each === node ? 'true' : undefined}
            onClick={() => setZoom(each)}
          >
            {tree.names[tree.name[each]]}
          </button>
        </span>
      ))}
      <span className="crumb-value">{describeCost(shown, node, analysis.graph)}</span>
      {(node > 0 || state.part !== '') && (
        <button type="button" className="reset" onClick={() => setZoom(0)}>
          Reset <kbd>Esc</kbd>
        </button>
      )}
    </nav>
  );
}
