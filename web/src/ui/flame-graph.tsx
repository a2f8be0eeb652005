// The interactive flame graph. One canvas has the bars, and a second one above it has the outlines that follow the
// pointer.
//
// React holds the data, the focus and the selection. Zooming and scrolling draw without a render.

import {
  useEffect,
  useId,
  useImperativeHandle,
  useLayoutEffect,
  useMemo,
  useRef,
  useState,
  type KeyboardEvent,
  type MouseEvent,
  type PointerEvent,
  type Ref,
} from 'react';
import { copy } from '../data/share';
import { isFold } from '../flame/fold';
import { fullHeight, nodeAt, placeOf } from '../flame/layout';
import { move, type Direction } from '../flame/move';
import { parseSpan, same, showing, spanOf, type Span } from '../flame/zoom';
import { fitMenu, NodeMenu, type MenuItem, type Position } from './flame-graph/node-menu';
import { ROW_HEIGHT, useCanvases, type Canvases, type Picture } from './flame-graph/use-canvases';
import { useDrag } from './flame-graph/use-drag';
import { scrollToLevel, useWheel, useZoom } from './flame-graph/use-zoom';
import { describeNode, Tooltip } from './tooltip';

export interface FlameHandle {
  canvas: () => HTMLCanvasElement | null;
  focus: () => void;
  /** Returns what is drawn, for an export. */
  picture: () => Picture & { label: string; span: Span };
}

interface Props extends Picture {
  unit: string;
  label: string;
  setZoom: (node: number) => void;
  /**
   * The part to which the user has zoomed or dragged, as a link names it. If it is empty, the focused node fills the
   * width.
   */
  part?: string;
  setPart?: (part: string) => void;
  onSandwich?: (name: string) => void;
  /** Returns further entries for the menu of a node. */
  menuOf?: (node: number) => MenuItem[];
  /** If it is set, the graph scrolls so that only this many callers are above the focused frame. */
  callerRows?: number;
  ref?: Ref<FlameHandle>;
}

/** When a focused block is scrolled into sight, this fraction of the height stays between it and the edge. */
const FOCUS_MARGIN = 0.4;
/**
 * After a click, the tooltip stays hidden until the pointer has moved this many pixels. It would cover the result of
 * the click.
 */
const QUIET_PX = 24;
/** Shift with an arrow key moves by this fraction of the width. */
const KEY_PAN = 0.2;

/** A node, and where its tooltip or menu is. */
interface NodeAt extends Position {
  node: number;
}

/** The state of a flame graph, and the actions that the pointer and the keyboard share. */
type Controls = ReturnType<typeof useControls>;

function useControls(props: Props) {
  const { tree, orientation, zoom: focused, setZoom, part = '', onSandwich, menuOf } = props;
  const [hovered, setHovered] = useState<NodeAt | null>(null);
  const [selected, setSelected] = useState(-1);
  const [menu, setMenu] = useState<NodeAt | null>(null);
  const shown = useRef({ tree, span: spanOf(tree, 0) });
  const canvases = useCanvases(props, shown, hovered?.node ?? -1, selected);
  const { scroller, whole } = canvases;
  const wanted = useMemo(() => parseSpan(part, whole) ?? spanOf(tree, focused), [part, whole, tree, focused]);
  const zoom = useZoom(tree, wanted, shown, canvases, props.setPart);

  // The graph opens on its root, which is at the bottom in the orientation `flame`.
  useLayoutEffect(() => {
    if (scroller.current) scroller.current.scrollTop = orientation === 'flame' ? scroller.current.scrollHeight : 0;
  }, [scroller, orientation, tree]);
  // A block that a table or a link has focused can be far from the root.
  useLayoutEffect(
    () => scrollToLevel(scroller.current, tree, focused, orientation, FOCUS_MARGIN),
    [scroller, tree, focused, orientation],
  );
  const { callerRows } = props;
  useLayoutEffect(() => {
    if (scroller.current && callerRows !== undefined && orientation === 'icicle')
      scroller.current.scrollTop = (tree.depth[focused] - callerRows) * ROW_HEIGHT;
  }, [scroller, tree, focused, orientation, callerRows]);
  // The nodes of another tree have other numbers.
  useEffect(() => {
    setSelected(-1);
    setHovered(null);
    setMenu(null);
  }, [tree]);

  const nameOf = (node: number) => tree.names[tree.name[node]];
  const focus = (node: number) => {
    setZoom(node);
    // The node may be focused already, and yet not fill the width after a drag.
    zoom.animateTo(spanOf(tree, node));
  };
  const menuItems = (node: number): MenuItem[] => {
    const name = nameOf(node);
    if (isFold(name)) return [{ text: 'Unfold', run: () => focus(node) }];
    return [
      { text: 'Focus frame', run: () => focus(node) },
      ...(onSandwich ? [{ text: 'Callers and callees', run: () => onSandwich(name) }] : []),
      ...(menuOf?.(node) ?? []),
      { text: 'Copy name', run: () => void copy(name) },
    ];
  };
  const openMenu = (node: number, position: Position) => {
    setSelected(node);
    setMenu({ node, ...fitMenu(position, menuItems(node), scroller.current!.getBoundingClientRect()) });
  };
  const closeMenu = () => setMenu(null);
  return {
    canvases,
    shown,
    zoom,
    hovered,
    setHovered,
    selected,
    setSelected,
    menu,
    menuItems,
    openMenu,
    closeMenu,
    nameOf,
    focus,
  };
}

/** Returns the handlers for the mouse and for fingers. */
function usePointer({ tree, zoom: focused, part = '' }: Props, controls: Controls) {
  const { canvases, shown, zoom, setHovered } = controls;
  const { scroller, canvas, size, view } = canvases;
  const lastClick = useRef<Position | null>(null);
  const width = Math.max(1, size.width);
  const nodeUnder = ({ clientX, clientY }: MouseEvent) => {
    const box = canvas.current!.getBoundingClientRect();
    return nodeAt(tree, shown.current.span, view(), clientX - box.left, clientY - box.top);
  };
  useWheel(scroller, zoom, () => setHovered(null));
  const drag = useDrag({
    sideways: (by) => {
      setHovered(null);
      if (!zoom.isAllShown()) zoom.panBy(-by / width);
    },
    upDown: (by) => {
      if (scroller.current) scroller.current.scrollTop -= by;
    },
    pinch: (factor, x) => zoom.zoomBy(factor, (x - canvas.current!.getBoundingClientRect().left) / width),
  });
  return {
    ...drag.handlers,
    onPointerMove: (event: PointerEvent<HTMLElement>) => {
      drag.handlers.onPointerMove(event);
      if (controls.menu || event.pointerType === 'touch' || event.buttons) return;
      const { clientX: x, clientY: y } = event;
      if (lastClick.current && Math.hypot(x - lastClick.current.x, y - lastClick.current.y) < QUIET_PX) return;
      lastClick.current = null;
      const node = nodeUnder(event);
      setHovered(node >= 0 ? { node, x, y } : null);
    },
    onPointerLeave: () => setHovered(null),
    onClick: (event: MouseEvent) => {
      if (drag.wasDrag()) return;
      const node = nodeUnder(event);
      controls.closeMenu();
      setHovered(null);
      lastClick.current = { x: event.clientX, y: event.clientY };
      if (node < 0) return;
      controls.setSelected(node);
      // A click on the block that fills the width goes back to its caller.
      const fillsWidth = node === focused && part === '';
      controls.focus(fillsWidth ? Math.max(0, tree.parent[node]) : node);
    },
    onContextMenu: (event: MouseEvent) => {
      const node = nodeUnder(event);
      if (node < 0) return;
      event.preventDefault();
      setHovered(null);
      const box = scroller.current!.getBoundingClientRect();
      controls.openMenu(node, { x: event.clientX - box.left, y: event.clientY - box.top });
    },
  };
}

/** Does what a key means. Returns false if it has no meaning in the graph. */
function handleKey({ key, shiftKey }: KeyboardEvent, props: Props, controls: Controls): boolean {
  const { tree, orientation, zoom: focused, part = '', onSandwich } = props;
  const { canvases, zoom, selected, focus } = controls;
  const { span } = controls.shown.current;
  const current = selected >= 0 ? selected : focused;
  const name = controls.nameOf(current);
  const isZoomed = focused !== 0 || part !== '' || !zoom.isAllShown();
  const directions: Record<string, Direction> = {
    ArrowDown: orientation === 'icicle' ? 'in' : 'out',
    ArrowUp: orientation === 'icicle' ? 'out' : 'in',
    ArrowLeft: 'left',
    ArrowRight: 'right',
  };
  const select = (node: number) => {
    controls.setSelected(node);
    controls.setHovered(null);
    if (node < 0) return;
    const withNode = showing(span, spanOf(tree, node), canvases.whole);
    if (!same(withNode, span)) zoom.jumpTo(withNode);
    scrollToLevel(canvases.scroller.current, tree, node, orientation, 0);
  };
  const zoomOnSelection = (factor: number) => {
    const allLevels = { ...canvases.view(), scroll: 0, height: Number.POSITIVE_INFINITY };
    const place = selected >= 0 ? placeOf(tree, selected, span, allLevels) : null;
    zoom.zoomBy(factor, place ? (place.x + place.width / 2) / Math.max(1, canvases.size.width) : 0.5);
  };
  const openMenu = () => {
    const place = placeOf(tree, current, span, canvases.view());
    controls.openMenu(current, { x: (place?.x ?? 0) + 12, y: (place?.y ?? 0) + ROW_HEIGHT });
  };

  if (shiftKey && key === 'ArrowLeft') zoom.panBy(-KEY_PAN);
  else if (shiftKey && key === 'ArrowRight') zoom.panBy(KEY_PAN);
  else if (key in directions) select(move(tree, current, directions[key]));
  else if (key === 'Home') select(0);
  else if (key === 'Enter' || key === ' ') focus(current);
  else if (key === '+' || key === '=') zoomOnSelection(0.5);
  else if (key === '-') zoomOnSelection(2);
  else if (key === 'Escape' && controls.menu) controls.closeMenu();
  else if (key === 'Escape' && isZoomed) focus(0);
  else if (key === 'Backspace') focus(Math.max(0, tree.parent[focused]));
  else if (key === 's' && current > 0 && !isFold(name) && onSandwich) onSandwich(name);
  else if (key === 'ContextMenu' || (key === 'F10' && shiftKey)) openMenu();
  else return false;
  return true;
}

export function FlameGraph(props: Props) {
  const { tree, unit, label, places, ref } = props;
  const controls = useControls(props);
  const { canvases, hovered, selected, menu } = controls;
  const { scroller, canvas } = canvases;
  const pointerHandlers = usePointer(props, controls);
  const description = useId();
  useImperativeHandle(ref, () => ({
    canvas: () => canvas.current,
    focus: () => scroller.current?.focus(),
    picture: () => ({ ...props, span: controls.shown.current.span }),
  }));
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.ctrlKey || event.metaKey || event.altKey || !handleKey(event, props, controls)) return;
    event.preventDefault();
    event.stopPropagation();
  };
  const closeMenu = () => {
    controls.closeMenu();
    scroller.current?.focus();
  };
  return (
    <div className="flame">
      <div
        className="flame-scroll"
        ref={scroller}
        tabIndex={0}
        role="application"
        aria-label={`${label}. Arrow keys move, Enter zooms, Escape goes back. The table has the same data.`}
        aria-describedby={description}
        onScroll={canvases.schedule}
        onKeyDown={onKeyDown}
        {...pointerHandlers}
      >
        <Layers canvases={canvases} graphHeight={fullHeight(tree, ROW_HEIGHT)} />
      </div>
      <p className="sr-only flame-selection" id={description} aria-live="polite">
        {selected >= 0 && selected < tree.x.length ? describeNode(tree, selected, unit) : ''}
      </p>
      {hovered && hovered.node < tree.x.length && (
        <Tooltip {...hovered} tree={tree} unit={unit} place={places?.get(controls.nameOf(hovered.node))} />
      )}
      {menu && <NodeMenu position={menu} items={controls.menuItems(menu.node)} close={closeMenu} />}
    </div>
  );
}

/** The canvases are only as high as the view. An empty element below them makes the rest of the graph scrollable. */
function Layers({ canvases: { canvas, over, thumb, size }, graphHeight }: { canvases: Canvases; graphHeight: number }) {
  const ratio = window.devicePixelRatio || 1;
  const layer = {
    width: Math.round(size.width * ratio),
    height: Math.round(size.height * ratio),
    style: { width: size.width, height: size.height },
    'aria-hidden': true,
  } as const;
  return (
    <>
      <div className="flame-layers" style={{ height: size.height }}>
        <canvas ref={canvas} {...layer} />
        <canvas ref={over} className="over" {...layer} />
        <div className="flame-map" aria-hidden="true">
          <i ref={thumb} hidden />
        </div>
      </div>
      <div style={{ height: Math.max(0, graphHeight - size.height) }} />
    </>
  );
}
