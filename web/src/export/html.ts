// Fills the page that shows a profile without a server. The command line fills the same one
// (`crates/clients/cli/src/output/html.rs`).

import { formatSigned, formatValue } from '../data/units';
import type { FunctionRow } from '../flame/functions';
import { escape, svg } from '../flame/svg';
import { wholes, type FlameTree } from '../flame/tree';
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

/** A row of the page's table. In a diff, `change` is by how much `own` exceeds the baseline's. */
interface PageFunction {
  name: string;
  own: number;
  total: number;
  change: number;
}

/**
 * Returns the factor for the baseline's costs. If shares are compared, it brings them to the size of the other side.
 */
function baselineFactor({ sides }: FlameTree): number {
  const [left, right] = sides ? wholes(sides) : [1, 1];
  return right / (left || 1);
}

function listNodes(tree: FlameTree): number[][] {
  const { sides } = tree;
  const factor = baselineFactor(tree);
  const costsOf = (node: number) =>
    sides ? [sides.rightSelf[node], sides.leftSelf[node] * factor] : [tree.self[node], 0];
  return Array.from(tree.parent, (parent, node) => [parent, tree.name[node], ...costsOf(node)]).slice(1);
}

function listFunctions({ tree, rows }: ExportedPage): PageFunction[] {
  if (!tree.sides)
    return rows
      .map((row) => ({ name: row.label, own: row.self, total: row.total, change: 0 }))
      .sort((a, b) => b.own - a.own);
  const factor = baselineFactor(tree);
  return rows
    .map((row) => ({
      name: row.label,
      own: row.rightSelf,
      total: row.rightTotal,
      change: row.rightSelf - row.leftSelf * factor,
    }))
    .sort((a, b) => Math.abs(b.change) - Math.abs(a.change));
}

function drawTable(functions: PageFunction[], unit: string, compares: boolean): string {
  const format = (value: number) => formatValue(value, unit);
  const rowOf = (tag: string, [change, ...others]: string[]) => {
    const cells = (compares ? [change, ...others] : others).map((text) => `<${tag}>${escape(text)}</${tag}>`);
    return `<tr>${cells.join('')}</tr>`;
  };
  const listed = functions.slice(0, STATIC_ROWS);
  return [
    '<table cellpadding="3">',
    listed.length < functions.length ? `<caption>${listed.length} of ${functions.length} functions</caption>` : '',
    rowOf('th', ['Change of self', 'Self', 'Total', 'Function']),
    ...listed.map(({ name, own, total, change }) =>
      rowOf('td', [formatSigned(change, format), format(own), format(total), name]),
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
    drawTable(functions, unit, tree.sides !== null),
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
    names: tree.names,
    nodes: listNodes(tree),
    functions,
  };
  // Without `<`, no name can end the element that holds the data.
  const data = JSON.stringify(profile).replaceAll('<', '\\u003c');
  return template
    .replace('"PROFILE"', () => data)
    .replace('<!--WITHOUT SCRIPTS-->', () => drawWithoutScripts(page, functions));
}
