// The rows of the call tree.

import { expect, test } from 'vitest';
import { heaviestNode } from '../src/flame/functions';
import { findRun } from '../src/flame/library-runs';
import { callersOfMatches, firstOpen, listRows } from '../src/flame/outline';
import { search } from '../src/flame/search';
import { treeOf } from './trees';

const tree = treeOf('main;a;small 2\nmain;b;x;leaf 90\nmain;b;y;deep 5\ngc;sweep 3');

/** Writes each row with one dot for each level, and with `+` if it is folded. */
const outlineOf = (open: Set<number>, root = 0) =>
  listRows(tree, root, (node) => open.has(node))
    .map(
      (row) => `${'.'.repeat(row.level)}${tree.names[tree.name[row.node]]}${row.hasChildren && !row.isOpen ? '+' : ''}`,
    )
    .join(' ');

test('the costliest path is unfolded, and the costliest callee comes first', () =>
  expect(outlineOf(firstOpen(tree, 0, -1))).toBe('total .main ..b ...x ....leaf ...y+ ..a+ .gc+'));

test('the way to a marked function is unfolded, unless it is outside the focused block', () => {
  const sweep = heaviestNode(tree, 'sweep');
  expect(outlineOf(firstOpen(tree, 0, sweep))).toBe('total .main+ .gc ..sweep');
  const focused = heaviestNode(tree, 'b');
  expect(outlineOf(firstOpen(tree, focused, sweep), focused)).toBe('b .x ..leaf .y+');
});

test('a search unfolds the way to each match', () => {
  const open = callersOfMatches(tree, search(tree, 'eep')!.names);
  expect(outlineOf(open)).toBe('total .main ..b ...x+ ...y ....deep ..a+ .gc ..sweep');
});

test('a very deep stack does not overflow the call stack', () => {
  const deep = treeOf(`${Array.from({ length: 3000 }, (_, i) => `f${i}`).join(';')} 1`);
  expect(listRows(deep, 0, () => true)).toHaveLength(3001);
});

test('a run of library frames is one row, with all that its frames call below it', () => {
  const netty = treeOf('a;b;c;d;Own;e;f;g 80\na;b;side 15\na;b;c;d;Own;e;f 5\nh;i;j;busy;k 10\nh;i;j;busy 5');
  const name = (node: number) => netty.names[netty.name[node]];
  const runAt = (node: number) => findRun(netty, node, (each) => name(each) !== 'Own');
  const rows = listRows(netty, 0, () => true, runAt).map(
    ({ level, run }) => '.'.repeat(level) + run.map(name).join('-'),
  );
  expect(rows.join(' ')).toBe('total .a-b-c-d ..Own ...e ....f .....g ..side .h-i-j ..busy ...k');
});
