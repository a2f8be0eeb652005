// Draws the times in which a fault has shown, with a line and a word at its onset and at its end.

import type uPlot from 'uplot';
import type { Instants } from '../../data/time';

export interface Band extends Instants {
  /** An edge without a text has no line either, because it is only where the profiles begin or end. */
  startText: string;
  endText: string;
}

const OPACITY = 0.12;
/** The distance of a text from its line, and from the bottom of the plot, in pixels. */
const GAP = 4;

export function drawBands(plot: uPlot, bands: readonly Band[]): void {
  const { ctx, bbox, root } = plot;
  const style = getComputedStyle(root);
  const [width, height] = [bbox.width / devicePixelRatio, bbox.height / devicePixelRatio];
  const xOf = (time: number) => Math.min(width, Math.max(0, plot.valToPos(time / 1000, 'x')));
  const drawEdge = (x: number, text: string, prefersLeft: boolean, y: number) => {
    if (!text) return;
    const length = ctx.measureText(text).width + GAP;
    const isLeft = prefersLeft ? x >= length : x + length > width;
    const left = isLeft ? x - length : x + GAP;
    ctx.fillRect(x - 0.5, 0, 1, height);
    ctx.strokeText(text, left, y);
    ctx.fillText(text, left, y);
  };
  ctx.save();
  ctx.translate(bbox.left, bbox.top);
  ctx.scale(devicePixelRatio, devicePixelRatio);
  Object.assign(ctx, {
    font: '11px ui-sans-serif, system-ui, sans-serif',
    textAlign: 'left',
    textBaseline: 'middle',
    lineJoin: 'round',
    lineWidth: 3,
    fillStyle: style.getPropertyValue('--fault'),
    strokeStyle: style.getPropertyValue('--surface'),
  });
  for (const { start, end, startText, endText } of bands) {
    ctx.globalAlpha = OPACITY;
    ctx.fillRect(xOf(start), 0, xOf(end) - xOf(start), height);
    ctx.globalAlpha = 1;
    // The names of releases are at the top. Each text has a height of its own, in case both are on one side.
    drawEdge(xOf(start), startText, true, 0.3 * height);
    drawEdge(xOf(end), endText, false, 0.5 * height);
  }
  ctx.restore();
}
