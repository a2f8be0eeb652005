// The call tree as a table that unfolds. Its numbers come first, so that they stay beside names of any depth. Only its
// visible rows are rendered.

import { useId, useLayoutEffect, useMemo, useRef, type KeyboardEvent } from 'react';
import { nameBusyUnit } from '../data/amount';
import type { Place } from '../data/readings';
import { nameSelfCost } from '../data/stacks';
import { usePage } from '../data/state';
import { shortName } from '../flame/draw';
import type { FunctionRow } from '../flame/functions';
import type { OutlineRow } from '../flame/outline';
import { classNames } from '../ui/class-names';
import { Icon } from '../ui/icons';
import { fileLine } from '../ui/name';
import { reveal, useWindow } from '../ui/virtual-list';
import type { ShownTree } from './analysis/shown-tree';
import { columnsOf } from './call-tree/columns';
import { handleKey, useOutline } from './call-tree/use-outline';

/** The heights of a row and of the head, and the indentation of one level, in pixels. */
const ROW = 26;
const HEAD = 28;
const INDENT = 12;
/** The room for the numbers and a name of usual length, in pixels. */
const ROW_WIDTH = 860;

interface Props {
  shown: ShownTree;
  places?: ReadonlyMap<string, Place>;
  /** The service's own functions, if they are known. */
  ownRows?: FunctionRow[];
}

export function CallTree({ shown: { tree, zoom: root, unit, found }, places, ownRows }: Props) {
  const { state, update } = usePage();
  const ownNames = useMemo(
    () => (state.fold && ownRows ? new Set(ownRows.map(({ label }) => label)) : undefined),
    [state.fold, ownRows],
  );
  const outline = useOutline({ tree, root, found, marked: state.func, ownNames });
  const { rows, active } = outline;
  const columns = useMemo(
    () => columnsOf(tree, root, unit, nameSelfCost(state.stacks)),
    [tree, root, unit, state.stacks],
  );
  const busyUnit = tree.sides?.byShare ? '' : nameBusyUnit(unit);
  const id = useId();

  const scroller = useRef<HTMLDivElement>(null);
  const { first, last, top, height } = useWindow(scroller, rows.length, ROW);
  // The table must be wide enough for its deepest row before that row is rendered, or it could not scroll to it.
  const deepest = useMemo(() => rows.reduce((most, { level }) => Math.max(most, level), 0), [rows]);
  const activeLevel = rows[active].level;
  useLayoutEffect(() => {
    reveal(scroller.current, active, ROW, HEAD);
    revealLevel(scroller.current, activeLevel);
  }, [active, activeLevel]);

  const nameOf = (node: number) => tree.names[tree.name[node]];
  // The root of the whole tree is not a function.
  const functionOf = (node: number) => (node > 0 ? nameOf(node) : '');
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const { node, run } = rows[active];
    const func = functionOf(node);
    if (event.key === 'Enter' && run.length > 1) outline.spreadRun(run);
    else if (event.key === 'Enter') update({ func: func === state.func ? '' : func }, 'replace');
    else if (event.key === 's') update({ pane: 'sandwich', func });
    else if (!handleKey(event, tree, outline)) return;
    event.preventDefault();
    event.stopPropagation();
  };
  const onClick = ({ node, run, isOpen }: OutlineRow) => {
    outline.activate(node);
    if (run.length > 1 && isOpen) outline.spreadRun(run);
    else outline.setOpen([node], !isOpen);
  };

  return (
    <div className="pane">
      <div
        className="table call-tree"
        ref={scroller}
        tabIndex={0}
        role="treegrid"
        aria-label="Call tree"
        aria-rowcount={rows.length + 1}
        aria-activedescendant={active >= first && active < last ? `${id}-${active}` : undefined}
        onKeyDown={onKeyDown}
      >
        <div className="table-head" role="row" aria-rowindex={1}>
          {columns.map(({ heading }) => (
            <div key={heading} role="columnheader" className="cell number">
              {heading}
            </div>
          ))}
          <div role="columnheader" className="cell">
            Calls
            {busyUnit && <span className="column-unit">costs in {busyUnit}</span>}
          </div>
        </div>
        <div style={{ height, minWidth: deepest * INDENT + ROW_WIDTH }} role="rowgroup">
          <div style={{ transform: `translateY(${top}px)` }} role="presentation">
            {rows.slice(first, last).map((row, i) => (
              <div
                key={row.node}
                id={`${id}-${first + i}`}
                role="row"
                aria-rowindex={first + i + 2}
                aria-level={row.level + 1}
                aria-expanded={row.hasChildren ? row.isOpen : undefined}
                className={classNames('table-row', {
                  active: first + i === active,
                  marked: row.node > 0 && nameOf(row.node) === state.func,
                  found: found?.names[tree.name[row.node]] === 1,
                })}
                onClick={() => onClick(row)}
              >
                {columns.map(({ heading, textOf }) => (
                  <div key={heading} role="gridcell" className="cell number">
                    {textOf(row.node, row.run)}
                  </div>
                ))}
                <CallCell row={row} names={row.run.map(nameOf)} place={places?.get(nameOf(row.node))} />
              </div>
            ))}
          </div>
        </div>
      </div>
    </div>
  );
}

function CallCell({ row, names, place }: { row: OutlineRow; names: string[]; place?: Place }) {
  const [name] = names;
  return (
    <div role="gridcell" className="cell call" style={{ marginLeft: row.level * INDENT }}>
      <span className="twisty">{row.hasChildren && <Icon name="chevron" />}</span>
      {names.length > 1 ? (
        <span className="muted library-run" title={`Click to show them:\n${names.join('\n')}`}>
          {names.length} library frames, {shortName(name)} … {shortName(names.at(-1)!)}
        </span>
      ) : (
        <>
          <span data-name={name}>{name}</span>
          {place && <span className="name-file">{fileLine(place)}</span>}
        </>
      )}
    </div>
  );
}

/** Scrolls sideways, so that a name at this level begins within the first third of the table after its numbers. */
function revealLevel(scroller: HTMLElement | null, level: number): void {
  if (!scroller) return;
  const indent = level * INDENT;
  const least = indent - scroller.clientWidth / 3;
  scroller.scrollLeft = Math.min(indent, Math.max(least, scroller.scrollLeft));
}
