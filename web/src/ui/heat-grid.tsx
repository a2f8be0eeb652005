// Draws a heatmap on a canvas. Columns are times, rows are values, and the colour shows the count. Arrow keys move from
// cell to cell.

import { useEffect, useRef, useState } from 'react';
import type { Exemplar, HeatSlot } from '../data/api';
import { localTime, type Instants } from '../data/time';
import { formatCount, formatValue } from '../data/units';
import { oklch, type Theme } from '../flame/color';
import { axisTimes } from './axis';

/** The margins around the cells, in pixels. The left and the bottom one hold the axes. */
const LEFT = 78;
const RIGHT = 8;
const TOP = 6;
const BOTTOM = 22;

export interface Cell {
  slot: number;
  row: number;
}

/** Returns the exemplars of a cell, or of all cells if none is given. The largest comes first. */
export function exemplarsOf(slots: HeatSlot[], cell: Cell | null): Exemplar[] {
  const from = cell ? [slots[cell.slot]].filter(Boolean) : slots;
  const all = from.flatMap((slot) =>
    slot.exemplars.filter((each) => {
      if (!cell) return true;
      const low = slot.yMin[cell.row];
      const high = slot.yMin[cell.row + 1] ?? Number.POSITIVE_INFINITY;
      return each.value >= low && each.value < high;
    }),
  );
  return all.sort((a, b) => b.value - a.value);
}

/** Finds the cell that a link names as `time.row`. Returns null if the heatmap has no such cell. */
export function findCell(slots: HeatSlot[], text: string): Cell | null {
  const [time, row] = text.split('.').map(Number);
  const slot = text ? slots.findIndex((each) => each.time === time) : -1;
  return slot >= 0 && slots[slot].counts[row] ? { slot, row } : null;
}

/**
 * Returns the next cell with dots in a direction, or the same cell if there is none. Without a cell, it returns that of
 * the largest dot.
 */
export function nextCell(slots: HeatSlot[], cell: Cell | null, key: string): Cell | null {
  const rows = slots[0]?.counts.length ?? 0;
  if (!cell) {
    let best: Cell | null = null;
    slots.forEach((slot, index) =>
      slot.counts.forEach((count, row) => count && (!best || row > best.row) && (best = { slot: index, row })),
    );
    return best;
  }
  const has = (slot: number, row: number) => (slots[slot]?.counts[row] ?? 0) > 0;
  if (key === 'ArrowUp' || key === 'ArrowDown') {
    const by = key === 'ArrowUp' ? 1 : -1;
    for (let row = cell.row + by; row >= 0 && row < rows; row += by)
      if (has(cell.slot, row)) return { slot: cell.slot, row };
    return cell;
  }
  const by = key === 'ArrowRight' ? 1 : -1;
  const slot = slots[cell.slot + by];
  if (!slot) return cell;
  let nearest = -1;
  slot.counts.forEach(
    (count, row) =>
      count > 0 && (nearest < 0 || Math.abs(row - cell.row) < Math.abs(nearest - cell.row)) && (nearest = row),
  );
  return nearest < 0 ? cell : { slot: cell.slot + by, row: nearest };
}

/** Where the cells of a heatmap are on its canvas. All lengths are in CSS pixels. */
interface Geometry {
  slots: HeatSlot[];
  range: Instants;
  width: number;
  height: number;
  rows: number;
  cellWidth: number;
  cellHeight: number;
  columnOf: (slot: HeatSlot) => number;
}

function geometryOf(
  slots: HeatSlot[],
  range: Instants,
  every: number,
  { width, height }: { width: number; height: number },
): Geometry {
  const rows = slots[0]?.yMin.length ?? 0;
  const columns = Math.floor((range.end - range.start) / 1000 / every) + 2;
  const cellWidth = (width - LEFT - RIGHT) / columns;
  const cellHeight = (height - BOTTOM - TOP) / Math.max(1, rows);
  const columnOf = (slot: HeatSlot) => Math.round((slot.time - range.start) / 1000 / every);
  return { slots, range, width, height, rows, cellWidth, cellHeight, columnOf };
}

/** Returns the cell at a point of the canvas, or null if that cell is empty. */
function cellAt({ slots, height, cellWidth, cellHeight, columnOf }: Geometry, x: number, y: number): Cell | null {
  const column = Math.floor((x - LEFT) / cellWidth);
  const row = Math.floor((height - BOTTOM - y) / cellHeight);
  const slot = slots.findIndex((each) => columnOf(each) === column);
  return slot >= 0 && slots[slot].counts[row] ? { slot, row } : null;
}

/** Returns the colour of a cell, for a strength from 0 to 1. */
const heatColor = (strength: number, theme: Theme): string =>
  theme === 'light'
    ? oklch(0.92 - 0.42 * strength, 0.04 + 0.13 * strength, 45)
    : oklch(0.3 + 0.46 * strength, 0.03 + 0.12 * strength, 45);

function drawCells(
  context: CanvasRenderingContext2D,
  geometry: Geometry,
  theme: Theme,
  outlined: (Cell | null)[],
): void {
  const { slots, height, cellWidth, cellHeight, columnOf } = geometry;
  const most = Math.max(1, ...slots.flatMap((slot) => slot.counts));
  context.strokeStyle = theme === 'light' ? '#1b1c20' : '#f2f2f4';
  slots.forEach((slot, index) => {
    const x = LEFT + columnOf(slot) * cellWidth;
    slot.counts.forEach((count, row) => {
      if (!count) return;
      const y = height - BOTTOM - (row + 1) * cellHeight;
      context.fillStyle = heatColor(Math.sqrt(count / most), theme);
      context.fillRect(x, y, Math.max(1, cellWidth - 1), Math.max(1, cellHeight - 1));
      if (outlined.some((cell) => cell?.slot === index && cell.row === row))
        context.strokeRect(x + 0.5, y + 0.5, Math.max(1, cellWidth - 2), Math.max(1, cellHeight - 2));
    });
  });
}

function drawAxes(context: CanvasRenderingContext2D, geometry: Geometry, theme: Theme, unit: string): void {
  const { slots, range, width, height, rows, cellHeight } = geometry;
  context.fillStyle = theme === 'light' ? '#686b76' : '#9a9da8';
  context.font = '11px ui-sans-serif, system-ui, sans-serif';
  context.textAlign = 'right';
  context.textBaseline = 'middle';
  // Where all profiles have about the same value, rows differ by less than their labels show.
  for (let row = 0, last = ''; row < rows; row += 4) {
    const text = formatValue(slots[0].yMin[row], unit);
    if (text !== last) context.fillText(text, LEFT - 8, height - BOTTOM - row * cellHeight - cellHeight / 2);
    last = text;
  }
  const gaps = Math.max(2, Math.floor(width / 140));
  const times = Array.from({ length: gaps + 1 }, (_, i) => range.start + ((range.end - range.start) * i) / gaps);
  axisTimes(times, range).forEach((text, i) => {
    context.textAlign = i === 0 ? 'left' : i === gaps ? 'right' : 'center';
    context.fillText(text, LEFT + ((width - LEFT - RIGHT) * i) / gaps, height - 8);
  });
}

const describeCell = (slot: HeatSlot, row: number, unit: string): string =>
  `${localTime(slot.time)} · from ${formatValue(slot.yMin[row], unit)} · ${formatCount(slot.counts[row])}`;

interface GridProps {
  slots: HeatSlot[];
  range: Instants;
  /** The seconds per column. */
  every: number;
  unit: string;
  theme: Theme;
  /** The height in pixels. */
  height: number;
  cell: Cell | null;
  choose: (cell: Cell | null) => void;
}

export function HeatGrid({ slots, range, every, unit, theme, height, cell, choose }: GridProps) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const host = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(0);
  const [over, setOver] = useState<Cell | null>(null);
  useEffect(() => {
    const observer = new ResizeObserver(() => setWidth(host.current?.clientWidth ?? 0));
    if (host.current) observer.observe(host.current);
    return () => observer.disconnect();
  }, []);
  const geometry = geometryOf(slots, range, every, { width, height });

  useEffect(() => {
    const context = canvas.current?.getContext('2d');
    if (!context || !width) return;
    const ratio = devicePixelRatio || 1;
    context.setTransform(ratio, 0, 0, ratio, 0, 0);
    context.clearRect(0, 0, width, height);
    drawCells(context, geometry, theme, [over, cell]);
    drawAxes(context, geometry, theme, unit);
    // eslint-disable-next-line react-hooks/exhaustive-deps -- sizes and rows follow from the slots
  }, [slots, width, height, theme, over, cell, unit]);

  const at = (event: { clientX: number; clientY: number }): Cell | null => {
    const box = canvas.current!.getBoundingClientRect();
    return cellAt(geometry, event.clientX - box.left, event.clientY - box.top);
  };
  const described = over ?? cell;
  const slot = described && slots[described.slot];
  const keysHint = 'Arrow keys move from cell to cell; the table lists the contents of the selected cell.';
  return (
    <div ref={host} className="heat-grid">
      <canvas
        ref={canvas}
        width={Math.round(width * (devicePixelRatio || 1))}
        height={Math.round(height * (devicePixelRatio || 1))}
        style={{ width, height }}
        role="application"
        tabIndex={0}
        aria-label={`Heatmap with ${slots.length} columns. ${keysHint}`}
        onKeyDown={(event) => {
          if (event.key === 'Escape' && cell) choose(null);
          else if (event.key.startsWith('Arrow')) choose(nextCell(slots, cell, event.key));
          else return;
          event.preventDefault();
          event.stopPropagation();
        }}
        onPointerMove={(event) => setOver(at(event))}
        onPointerLeave={() => setOver(null)}
        onClick={(event) => choose(at(event))}
      />
      <p className="heat-tip muted" role="status">
        {slot ? describeCell(slot, described.row, unit) : 'Click a cell to list only its profiles'}
      </p>
    </div>
  );
}
