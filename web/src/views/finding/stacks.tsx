// The flame graph of a finding, focused on its function, and the cost of that function's lines.

import { useMemo, useState, type CSSProperties } from 'react';
import { type Finding } from '../../data/findings';
import { usePage } from '../../data/state';
import type { Theme } from '../../flame/color';
import { heaviestNode } from '../../flame/functions';
import { rows } from '../../flame/layout';
import { isEmpty } from '../../flame/tree';
import { ROW_HEIGHT } from '../../ui/flame-graph/use-canvases';
import { GraphState } from '../../ui/graph-state';
import { Notice } from '../../ui/notice';
import { Segmented } from '../../ui/segmented';
import { Crumbs } from '../analysis/crumbs';
import { GraphPane } from '../analysis/graph-pane';
import { lookOf, useShownTree, type AnalysisProps } from '../analysis/shown-tree';
import { Lines } from '../lines';
import { Sandwich } from '../sandwich';
import { rangeText } from './chart';
import type { Evidence, EvidenceStacks } from './use-evidence';

const PANES = [
  { value: 'flame', text: 'Graph', title: 'Flame graph' },
  { value: 'sandwich', text: 'Callers', title: 'Callers and callees of the function' },
  { value: 'lines', text: 'Lines', title: 'The cost of each line of the function' },
] as const;

/** The graph opens with this many callers above the function, so that the function is on the first screen. */
const CALLER_ROWS = 2;
/** The graph is as high as the function's callees need, within these numbers of rows. */
const ROWS_MIN = 5;
const ROWS_MAX = 16;

interface Props {
  finding: Finding;
  evidence: Evidence;
  theme: Theme;
}

export function Stacks(props: Props) {
  const { answer } = props.evidence;
  const stacks = answer.data;
  return (
    <GraphState query={answer}>
      {stacks && !isEmpty(stacks.tree) && <Panes {...props} stacks={stacks} />}
      {stacks && isEmpty(stacks.tree) && (
        <Notice title="No stacks" line>
          The time of this finding has no profiles with samples. They may have expired or been deleted.
        </Notice>
      )}
    </GraphState>
  );
}

function Panes({ finding, evidence, theme, stacks }: Props & { stacks: EvidenceStacks }) {
  const page = usePage();
  const { state, update, now } = page;
  const { tree, unit, focus } = stacks;
  const func = state.func || finding.function;
  const analysis: AnalysisProps = {
    tree,
    unit,
    theme,
    title: `Flame graph of ${finding.title}`,
    name: finding.service,
    stale: evidence.answer.stale,
    places: evidence.places,
    isCompact: true,
    isFiltered: true,
    lines: (name) => <Lines func={name} unit={unit} source={stacks.lines} />,
  };

  // The graph opens on the function, however deep it is. An empty `focus` in the address cannot also mean the root.
  const whole = useShownTree(analysis);
  const [isMoved, setMoved] = useState(false);
  const first = useMemo(() => Math.max(0, heaviestNode(whole.tree, finding.function)), [whole.tree, finding.function]);
  const setZoom = (node: number) => {
    setMoved(true);
    whole.setZoom(node);
  };
  const isAtFirst = !isMoved && !state.focus;
  const shown = { ...whole, zoom: isAtFirst ? first : whole.zoom, setZoom };
  const neededRows = rows(whole.tree) - Math.max(0, whole.tree.depth[first] - CALLER_ROWS);
  const height = ROW_HEIGHT * Math.min(ROWS_MAX, Math.max(ROWS_MIN, neededRows));

  const offered = func ? PANES : PANES.slice(0, 1);
  const pane = offered.find(({ value }) => value === state.pane)?.value ?? 'flame';
  const { candidate } = finding.evidence;
  return (
    <section className="analysis" aria-label="Stacks">
      <div className="tools">
        <h2>{focus ? 'Its stacks' : 'All stacks'}, per pod</h2>
        <span className="muted">{rangeText({ start: candidate.from_ms, end: candidate.until_ms + 1 }, now)}</span>
        <span className="spacer" />
        {func && <Segmented label="Pane" value={pane} options={offered} choose={(value) => update({ pane: value })} />}
      </div>
      {pane === 'flame' && <Crumbs analysis={analysis} shown={shown} node={shown.zoom} />}
      <div className={`panes show-flame of-${pane}`} style={{ '--graph': `${height}px` } as CSSProperties}>
        {pane === 'flame' && (
          <GraphPane
            analysis={analysis}
            shown={shown}
            func={func}
            callerRows={isAtFirst ? CALLER_ROWS : undefined}
            isResizable={false}
            ref={null}
          />
        )}
        {pane === 'lines' && analysis.lines?.(func, [])}
        {pane === 'sandwich' && (
          <Sandwich
            {...lookOf(analysis, shown, page)}
            tree={shown.tree}
            search={shown.query}
            func={func}
            source={null}
            arrange={shown.arrange}
            handles={[null, null]}
          />
        )}
      </div>
    </section>
  );
}
