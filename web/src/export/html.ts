// Fills the page that shows a profile without a server. The command line fills the same one
// (`crates/clients/cli/src/output/html.rs`).

import { formatSigned, formatValue } from '../data/units';
import { diffBuckets, diffPalette } from '../flame/color';
import { change, type FunctionRow } from '../flame/functions';
import { escape, svg } from '../flame/svg';
import type { FlameTree } from '../flame/tree';
import { describeNode } from '../ui/tooltip';
import template from './page.html?raw';

/** How many functions the page lists where it may not run scripts. */
const STATIC_ROWS = 200;

export interface ExportedPage {
  title: string;
  notes: string[];
  tree: FlameTree;
  /** The table. It is not derived from the tree, which lacks the smallest stacks. */
  rows: FunctionRow[];
  unit: string;
}

/**
 * A row of the page's table. In a diff, `change` is by how much `own` exceeds the baseline's. If shares are compared, it
 * is in percentage points.
 */
interface PageFunction {
  name: string;
  own: number;
  total: number;
  change: number;
}

/** In a diff, a node has the colour that it has in the web UI, where a change within the noise has none. */
function listNodes(tree: FlameTree): (number | string)[][] {
  const { sides } = tree;
  const buckets = sides && diffBuckets(tree);
  const colours = diffPalette('light');
  const valuesOf = (node: number) =>
    sides && buckets ? [sides.rightSelf[node], sides.leftSelf[node], colours[buckets[node]]] : [tree.self[node], 0];
  return Array.from(tree.parent, (parent, node) => [parent, tree.name[node], ...valuesOf(node)]).slice(1);
}

/** Lists the nodes with only the names that they use. A part of a tree still has the names of the whole. */
function listNamedNodes(tree: FlameTree) {
  const used = new Set(tree.name);
  return { names: tree.names.map((name, i) => (used.has(i) ? name : '')), nodes: listNodes(tree) };
}

function listFunctions({ tree, rows }: ExportedPage): PageFunction[] {
  if (!tree.sides)
    return rows
      .map((row) => ({ name: row.label, own: row.self, total: row.total, change: 0 }))
      .sort((a, b) => b.own - a.own);
  const { byShare, leftTicks, rightTicks } = tree.sides;
  return rows
    .map((row) => ({
      name: row.label,
      own: row.rightSelf,
      total: row.rightTotal,
      change: byShare ? change(row, leftTicks, rightTicks, 'self') : row.rightSelf - row.leftSelf,
    }))
    .sort((a, b) => Math.abs(b.change) - Math.abs(a.change));
}

function drawTable(functions: PageFunction[], unit: string, { sides }: FlameTree): string {
  const format = (value: number) => formatValue(value, unit);
  const formatChange = sides?.byShare ? (points: number) => `${points.toFixed(2)} points` : format;
  const rowOf = (tag: string, [changed, ...others]: string[]) => {
    const cells = (sides ? [changed, ...others] : others).map((text) => `<${tag}>${escape(text)}</${tag}>`);
    return `<tr>${cells.join('')}</tr>`;
  };
  const listed = functions.slice(0, STATIC_ROWS);
  return [
    '<table cellpadding="3">',
    listed.length < functions.length ? `<caption>${listed.length} of ${functions.length} functions</caption>` : '',
    rowOf('th', ['Change of self', 'Self', 'Total', 'Function']),
    ...listed.map((row) =>
      rowOf('td', [formatSigned(row.change, formatChange), format(row.own), format(row.total), row.name]),
    ),
    '</table>',
  ].join('\n');
}

/**
 * Draws the page as plain HTML and SVG, for hosts such as Jenkins that forbid scripts and styles in the files they
 * serve.
 */
function drawWithoutScripts({ title, notes, tree, unit }: ExportedPage, functions: PageFunction[]): string {
  const graph = svg(tree, {
    title: '',
    width: 1200,
    focus: 0,
    orientation: 'icicle',
    theme: 'light',
    colorBy: 'package',
    found: null,
    describe: (node) => describeNode(tree, node, unit),
  });
  return [
    `<h1>${escape(title)}</h1>`,
    ...notes.map((note) => `<p>${escape(note)}</p>`),
    graph,
    drawTable(functions, unit, tree),
  ].join('\n');
}

export function toHtml(page: ExportedPage): string {
  const { title, notes, unit, tree } = page;
  const functions = listFunctions(page);
  const profile = {
    title,
    notes,
    unit,
    compares: tree.sides !== null,
    wholes: tree.sides?.byShare ? [tree.sides.leftTicks, tree.sides.rightTicks] : undefined,
    ...listNamedNodes(tree),
    functions,
  };
  // Without `<`, no name can end the element that holds the data.
  const data = JSON.stringify(profile).replaceAll('<', '\\u003c');
  return template
    .replace('"PROFILE"', () => data)
    .replace('<!--WITHOUT SCRIPTS-->', () => drawWithoutScripts(page, functions));
}
