// Copies the call graph on the screen into a drawing that needs no style sheet.

import type { Drawing } from '../flame/svg';

const COLOURS = ['fill', 'stroke'];
const OTHER_PROPERTIES = ['stroke-width', 'opacity', 'text-anchor', 'font-weight'];

/** Writes a colour as `#rrggbb`. The style sheet mixes colours in a notation that only browsers can read. */
function toHex(colour: string, pixel: CanvasRenderingContext2D): string {
  if (colour === 'none') return colour;
  pixel.fillStyle = colour;
  pixel.fillRect(0, 0, 1, 1);
  const channels = [...pixel.getImageData(0, 0, 1, 1).data.subarray(0, 3)];
  return `#${channels.map((value) => value.toString(16).padStart(2, '0')).join('')}`;
}

export function copyCallGraph(drawn: SVGSVGElement): Drawing {
  const pixel = document.createElement('canvas').getContext('2d', { willReadFrequently: true })!;
  const copy = drawn.cloneNode(true) as SVGSVGElement;
  const copies = copy.querySelectorAll('*');
  drawn.querySelectorAll('*').forEach((element, i) => {
    const style = getComputedStyle(element);
    for (const name of COLOURS) copies[i].setAttribute(name, toHex(style.getPropertyValue(name), pixel));
    for (const name of OTHER_PROPERTIES) copies[i].setAttribute(name, style.getPropertyValue(name));
    for (const name of ['style', 'role', 'tabindex']) copies[i].removeAttribute(name);
  });
  // These labels stand in for the text of the boxes while the graph is zoomed out.
  copy.querySelector('.landmarks')?.remove();
  const { width, height } = drawn.viewBox.baseVal;
  copy.setAttribute('width', String(width));
  copy.setAttribute('height', String(height));
  return { width, height, markup: new XMLSerializer().serializeToString(copy) };
}
