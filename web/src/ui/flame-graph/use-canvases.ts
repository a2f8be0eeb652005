// Draws a flame graph on its two canvases, at most once per animation frame.

import { useCallback, useEffect, useLayoutEffect, useMemo, useRef, useState, type RefObject } from 'react';
import type { Place } from '../../data/readings';
import { diffBuckets, diffPalette, nameBuckets, palette, type ColorBy, type Theme } from '../../flame/color';
import { draw, drawOver, type Look } from '../../flame/draw';
import { layout, placeOf, rectangles, type Orientation, type Viewport } from '../../flame/layout';
import type { Found } from '../../flame/search';
import type { FlameTree } from '../../flame/tree';
import { same, spanOf, type Span } from '../../flame/zoom';

export const ROW_HEIGHT = 20;

/** What is drawn, and how. */
export interface Picture {
  tree: FlameTree;
  theme: Theme;
  orientation: Orientation;
  colorBy: ColorBy;
  /** The file and line of each function. */
  places?: ReadonlyMap<string, Place>;
  found: Found | null;
  /** The focused node. */
  zoom: number;
  /** The index of the name whose bars are outlined, or -1. */
  marked: number;
}

/**
 * The part of a tree that fills the width at this moment. It changes without a render while the user zooms or drags.
 */
export type ShownPart = RefObject<{ tree: FlameTree; span: Span }>;

export type Canvases = ReturnType<typeof useCanvases>;

function useSize(element: RefObject<HTMLElement | null>) {
  const [size, setSize] = useState({ width: 0, height: 0 });
  useLayoutEffect(() => {
    const measured = element.current;
    if (!measured) return;
    const measure = () => setSize({ width: measured.clientWidth, height: measured.clientHeight });
    measure();
    const observer = new ResizeObserver(measure);
    observer.observe(measured);
    return () => observer.disconnect();
  }, [element]);
  return size;
}

/** `hovered` and `selected` are the nodes that get an outline, or -1. */
export function useCanvases(picture: Picture, shown: ShownPart, hovered: number, selected: number) {
  const { tree, theme, orientation, colorBy, places, found, zoom, marked } = picture;
  const scroller = useRef<HTMLDivElement>(null);
  const canvas = useRef<HTMLCanvasElement>(null);
  const over = useRef<HTMLCanvasElement>(null);
  const thumb = useRef<HTMLElement>(null);
  const size = useSize(scroller);
  const shapes = useMemo(() => rectangles(), []);
  const widths = useMemo(() => new Float32Array(tree.names.length), [tree]);
  const look = useMemo<Omit<Look, 'found' | 'marked'>>(
    () => ({
      palette: palette(theme),
      buckets: tree.sides ? diffBuckets(tree) : nameBuckets(tree.names, colorBy, places),
      diff: tree.sides ? diffPalette(theme) : null,
      rowHeight: ROW_HEIGHT,
    }),
    [tree, theme, colorBy, places],
  );
  const whole = useMemo(() => spanOf(tree, 0), [tree]);

  const view = useCallback(
    (): Viewport => ({
      width: size.width,
      height: size.height,
      scroll: scroller.current?.scrollTop ?? 0,
      rowHeight: ROW_HEIGHT,
      orientation,
    }),
    [size, orientation],
  );

  const paintOver = useCallback(() => {
    const context = over.current?.getContext('2d');
    if (!context || !size.width) return;
    const ratio = window.devicePixelRatio || 1;
    context.setTransform(ratio, 0, 0, ratio, 0, 0);
    const outlines = [
      { node: hovered, color: look.palette.outline, line: 1 },
      { node: selected, color: look.palette.selected, line: 2 },
    ].flatMap(({ node, ...rest }) => {
      const place = node >= 0 && node < tree.x.length ? placeOf(tree, node, shown.current.span, view()) : null;
      return place ? [{ ...place, ...rest }] : [];
    });
    drawOver(context, outlines, ROW_HEIGHT, size.width, size.height);
  }, [tree, view, look, hovered, selected, size, shown]);
  const latestOver = useRef(paintOver);
  latestOver.current = paintOver;

  const paint = useCallback(() => {
    const context = canvas.current?.getContext('2d', { alpha: false });
    if (!context || !size.width) return;
    const ratio = window.devicePixelRatio || 1;
    context.setTransform(ratio, 0, 0, ratio, 0, 0);
    const { span } = shown.current;
    layout(tree, zoom, view(), shapes, span);
    draw(context, tree, shapes, { ...look, found: found?.names ?? null, marked }, widths, size.width, size.height);
    if (thumb.current) {
      const all = whole.to - whole.from;
      thumb.current.hidden = same(span, whole);
      thumb.current.style.left = `${((span.from - whole.from) / all) * 100}%`;
      thumb.current.style.width = `${((span.to - span.from) / all) * 100}%`;
    }
    latestOver.current();
  }, [tree, zoom, view, shapes, look, found, marked, widths, size, whole, shown]);

  const frame = useRef(0);
  const latestPaint = useRef(paint);
  latestPaint.current = paint;
  const schedule = useCallback(() => {
    if (frame.current) return;
    frame.current = requestAnimationFrame(() => {
      frame.current = 0;
      latestPaint.current();
    });
  }, []);
  const paintNow = useCallback(() => latestPaint.current(), []);
  useEffect(schedule, [schedule, paint]);
  useEffect(paintOver, [paintOver]);
  useEffect(() => () => cancelAnimationFrame(frame.current), []);

  return { scroller, canvas, over, thumb, size, whole, view, schedule, paintNow };
}
