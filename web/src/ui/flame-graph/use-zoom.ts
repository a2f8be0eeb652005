// Changes which part of a flame graph is visible: in an animation, or directly while the user zooms or drags.

import { useCallback, useEffect, useLayoutEffect, useRef, type RefObject } from 'react';
import { levelTop, rows, type Orientation } from '../../flame/layout';
import type { FlameTree } from '../../flame/tree';
import { between, formatSpan, pan, same, zoomAt, type Span } from '../../flame/zoom';
import { ROW_HEIGHT, type Canvases, type ShownPart } from './use-canvases';

const ANIMATION_MS = 180;
/** A zoom or drag is written to the address after this time without input. */
const REST_MS = 250;
/** A single wheel event zooms by at most this many pixels of scrolling. */
const WHEEL_PX_MAX = 120;
/** Scrolling by this many pixels changes the visible width by the factor e. */
const WHEEL_PX_PER_E = 200;
/** The height of a line, for wheels that scroll by lines. */
const LINE_PX = 16;

const prefersNoMotion = () => matchMedia('(prefers-reduced-motion: reduce)').matches;

export interface Zoom {
  /** Moves to a part that the address already names, and drops a gesture that is not yet in it. */
  animateTo: (span: Span) => void;
  /** Shows a part at once, and writes it to the address when the input rests. */
  jumpTo: (span: Span) => void;
  /** Moves by this fraction of the visible width. */
  panBy: (fraction: number) => void;
  /** Multiplies the visible width by `factor`, and keeps the point at the fraction `at` of it in place. */
  zoomBy: (factor: number, at: number) => void;
  isAllShown: () => boolean;
}

/** `wanted` is the part that the address names. */
export function useZoom(
  tree: FlameTree,
  wanted: Span,
  shown: ShownPart,
  canvases: Canvases,
  setPart?: (part: string) => void,
): Zoom {
  const { whole, schedule, paintNow } = canvases;
  const animation = useRef(0);
  const animate = useCallback(
    (to: Span) => {
      cancelAnimationFrame(animation.current);
      const from = shown.current.span;
      if (prefersNoMotion() || same(from, to)) {
        shown.current.span = to;
        schedule();
        return;
      }
      const started = performance.now();
      const drawStep = () => {
        const progress = Math.min(1, (performance.now() - started) / ANIMATION_MS);
        shown.current.span = progress === 1 ? to : between(from, to, progress);
        paintNow();
        if (progress < 1) animation.current = requestAnimationFrame(drawStep);
      };
      animation.current = requestAnimationFrame(drawStep);
    },
    [schedule, paintNow, shown],
  );
  useEffect(() => () => cancelAnimationFrame(animation.current), []);
  // A new tree is shown without an animation.
  useLayoutEffect(() => {
    if (shown.current.tree === tree) animate(wanted);
    else {
      cancelAnimationFrame(animation.current);
      shown.current = { tree, span: wanted };
      schedule();
    }
  }, [tree, wanted, animate, schedule, shown]);

  const rest = useRef(0);
  const jumpTo = useCallback(
    (span: Span) => {
      cancelAnimationFrame(animation.current);
      shown.current.span = span;
      schedule();
      if (!setPart) return;
      clearTimeout(rest.current);
      rest.current = window.setTimeout(() => setPart(formatSpan(span, whole)), REST_MS);
    },
    [schedule, setPart, whole, shown],
  );
  useEffect(() => () => clearTimeout(rest.current), [tree]);

  return {
    animateTo: (span) => {
      clearTimeout(rest.current);
      animate(span);
    },
    jumpTo,
    panBy: (fraction) => jumpTo(pan(shown.current.span, whole, fraction)),
    zoomBy: (factor, at) => jumpTo(zoomAt(shown.current.span, whole, factor, at)),
    isAllShown: () => same(shown.current.span, whole),
  };
}

function sidewaysDistance({ shiftKey, deltaX, deltaY }: WheelEvent): number {
  if (shiftKey) return deltaY || deltaX;
  return Math.abs(deltaX) > Math.abs(deltaY) ? deltaX : 0;
}

/**
 * Zooms on a wheel with Ctrl, which a pinch on a touch pad also sends, and pans on a sideways wheel. Then calls
 * `onMoved`.
 */
export function useWheel(scroller: RefObject<HTMLElement | null>, zoom: Zoom, onMoved: () => void): void {
  const latest = useRef({ zoom, onMoved });
  latest.current = { zoom, onMoved };
  useEffect(() => {
    const element = scroller.current;
    if (!element) return;
    const onWheel = (event: WheelEvent) => {
      const { zoom, onMoved } = latest.current;
      const width = Math.max(1, element.clientWidth);
      const sideways = sidewaysDistance(event);
      if (event.ctrlKey || event.metaKey) {
        const pixels = event.deltaY * (event.deltaMode === WheelEvent.DOM_DELTA_LINE ? LINE_PX : 1);
        const limited = Math.max(-WHEEL_PX_MAX, Math.min(WHEEL_PX_MAX, pixels));
        zoom.zoomBy(Math.exp(limited / WHEEL_PX_PER_E), (event.clientX - element.getBoundingClientRect().left) / width);
      } else if (sideways && !zoom.isAllShown()) zoom.panBy(sideways / width);
      else return;
      event.preventDefault();
      onMoved();
    };
    // React's own listener is passive, so it could not keep the browser from zooming the page.
    element.addEventListener('wheel', onWheel, { passive: false });
    return () => element.removeEventListener('wheel', onWheel);
  }, [scroller]);
}

/**
 * Scrolls to the level of a node if it is out of sight. The fraction `margin` of the height stays between it and the
 * edge.
 */
export function scrollToLevel(
  element: HTMLElement | null,
  tree: FlameTree,
  node: number,
  orientation: Orientation,
  margin: number,
): void {
  if (!element) return;
  const { clientHeight: height, scrollTop } = element;
  const top = levelTop(tree.depth[node], rows(tree), {
    width: 0,
    height,
    scroll: 0,
    rowHeight: ROW_HEIGHT,
    orientation,
  });
  if (top < scrollTop) element.scrollTop = top - height * margin;
  else if (top + ROW_HEIGHT > scrollTop + height) element.scrollTop = top + ROW_HEIGHT - height * (1 - margin);
}
