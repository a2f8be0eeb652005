// Fills the page that shows a profile without a server. The command line fills the same one (`crates/clients/cli/src/output/html.rs`).

import { wholes, type FlameTree } from '../flame/tree';
import template from './page.html?raw';

export function toHtml(tree: FlameTree, unit: string, title: string, notes: string[]): string {
  const { sides } = tree;
  // Shares are compared at the size of the right side.
  const [left, right] = sides ? wholes(sides) : [1, 1];
  const costsOf = (node: number) =>
    sides ? [sides.rightSelf[node], (sides.leftSelf[node] * right) / (left || 1)] : [tree.self[node], 0];
  const nodes = Array.from(tree.parent, (parent, node) => [parent, tree.name[node], ...costsOf(node)]).slice(1);
  // Without `<`, no name can end the element that holds the data.
  const data = JSON.stringify({ title, notes, unit, compares: sides !== null, names: tree.names, nodes }).replaceAll(
    '<',
    '\\u003c',
  );
  return template.replace('"PROFILE"', () => data);
}
