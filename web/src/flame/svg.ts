// Writes flame graphs and other drawings as an SVG file that stands alone.

import { diffBuckets, diffPalette, nameBuckets, palette, type ColorBy, type Theme } from './color';
import { fillOf, fit, type Look } from './draw';
import { fullHeight, layout, rectangles, type Orientation } from './layout';
import type { Files } from './package';
import type { FlameTree } from './tree';
import type { Span } from './zoom';

interface Heading {
  title: string;
  /** The sentences below the title. */
  notes?: string[];
  theme: Theme;
}

/** A part of a file, with its origin at its top left. */
export interface Drawing {
  width: number;
  height: number;
  markup: string;
}

interface FlameOptions {
  width: number;
  focus: number;
  /** The part that fills the width, where it is not the focused node's. */
  span?: Span;
  orientation: Orientation;
  theme: Theme;
  colorBy: ColorBy;
  /** The source file of each function, from which some languages derive the package. */
  files?: Files;
  found: Uint8Array | null;
  describe: (node: number) => string;
}

const ROW = 18;
const TITLE_HEIGHT = 34;
const NOTE_HEIGHT = 16;
/** The heading has this much room, however narrow the drawings are. */
const WIDTH_MIN = 800;
/** The mean width of a character at 11 px. Text cannot be measured without knowing the reader's font. */
const CHARACTER = 6.1;

/** Breaks a text into lines of at most `length` characters, between words if it can. */
const wrap = (text: string, length: number): string[] =>
  text.match(new RegExp(`\\S.{0,${length - 1}}(?=\\s|$)|\\S{1,${length}}`, 'gu')) ?? [];

/** Puts drawings below each other, under a heading. */
export function svgDocument({ title, notes = [], theme }: Heading, drawings: Drawing[]): string {
  const { background, text: color } = palette(theme);
  const width = Math.max(WIDTH_MIN, ...drawings.map((drawing) => drawing.width));
  const lines = notes.flatMap((note) => wrap(note, Math.floor((width - 16) / CHARACTER)));
  const parts = [
    `<title>${escape(title)}</title>`,
    `<rect width="100%" height="100%" fill="${background}"/>`,
    `<text x="8" y="21" font-size="13" fill="${color}">${escape(title)}</text>`,
    ...lines.map(
      (line, i) => `<text x="8" y="${TITLE_HEIGHT + 6 + i * NOTE_HEIGHT}" fill="${color}">${escape(line)}</text>`,
    ),
  ];
  let height = TITLE_HEIGHT + lines.length * NOTE_HEIGHT;
  for (const drawing of drawings) {
    parts.push(`<g transform="translate(0 ${height})">`, drawing.markup, '</g>');
    height += drawing.height;
  }
  const size = `width="${width}" height="${height}" viewBox="0 0 ${width} ${height}"`;
  const start = `<svg xmlns="http://www.w3.org/2000/svg" ${size} font-family="system-ui, sans-serif" font-size="11">`;
  return [start, ...parts, '</svg>'].join('\n');
}

export const svg = (tree: FlameTree, options: Heading & FlameOptions): string =>
  svgDocument(options, [drawFlames(tree, options)]);

export function drawFlames(tree: FlameTree, options: FlameOptions): Drawing {
  const colors = palette(options.theme);
  const look: Look = {
    palette: colors,
    buckets: tree.sides ? diffBuckets(tree) : nameBuckets(tree.names, options.colorBy, options.files),
    diff: tree.sides ? diffPalette(options.theme) : null,
    found: options.found,
    marked: -1,
    rowHeight: ROW,
  };
  const height = fullHeight(tree, ROW);
  const view = { width: options.width, height, scroll: 0, rowHeight: ROW, orientation: options.orientation };
  const shapes = layout(tree, options.focus, view, rectangles(), options.span);
  const parts: string[] = [];
  for (let i = 0; i < shapes.count; i++) {
    const node = shapes.node[i];
    const width = Math.max(0.5, shapes.width[i] - (shapes.width[i] > 3 && node >= 0 ? 1 : 0));
    const x = shapes.x[i];
    const y = shapes.y[i];
    const fill = fillOf(tree, shapes, i, look);
    const bar = `<rect x="${round(x)}" y="${y}" width="${round(width)}" height="${ROW - 1}" fill="${fill}"/>`;
    if (node < 0) {
      parts.push(bar);
      continue;
    }
    const name = tree.names[tree.name[node]];
    const text = width > 28 ? fit(name, name.length * CHARACTER, width - 8) : '';
    const label = text && `<text x="${round(x + 4)}" y="${y + 12.5}" fill="${colors.text}">${escape(text)}</text>`;
    parts.push(`<g><title>${escape(options.describe(node))}</title>${bar}${label}</g>`);
  }
  return { width: options.width, height, markup: parts.join('\n') };
}

function round(value: number): number {
  return Math.round(value * 100) / 100;
}

export function escape(text: string): string {
  return (
    text
      // eslint-disable-next-line no-control-regex -- XML cannot hold these characters
      .replace(/[\u0000-\u0008\u000b\u000c\u000e-\u001f\ufffe\uffff]/g, '')
      .replace(/[\ud800-\udbff](?![\udc00-\udfff])|(?<![\ud800-\udbff])[\udc00-\udfff]/g, '\ufffd')
      .replaceAll('&', '&amp;')
      .replaceAll('<', '&lt;')
      .replaceAll('>', '&gt;')
      .replaceAll('"', '&quot;')
  );
}
