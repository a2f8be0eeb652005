// The call graph and the inverted graph agree with `go tool pprof`. Its outputs for docs/examples/shop.pb.gz were made with:
//
//   go tool pprof -sample_index=samples -traces shop.pb.gz
//   go tool pprof -sample_index=samples -dot -nodecount=1000 -nodefraction=0.03 -edgefraction=0.01 shop.pb.gz

import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { callGraph } from '../src/flame/call-graph';
import { folded } from '../src/flame/folded';
import { invert } from '../src/flame/invert';
import { treeOf } from './trees';

const read = (name) => String(gunzipSync(readFileSync(new URL(`pprof/${name}.gz`, import.meta.url))));
const dot = read('shop.dot');
/** Each stack with its last frame first. */
const traces = read('shop.traces')
  .split(/^-+\+-+\n/m)
  .slice(1, -1)
  .map((text) => {
    const [, value, frames] = text.match(/^ +(\d+) {3}([\s\S]*)/m);
    return {
      value,
      frames: frames
        .trim()
        .split(/\n +/)
        .map((frame) => frame.replace(' (inline)', '')),
    };
  });
const tree = treeOf(traces.map(({ value, frames }) => `${frames.toReversed().join(';')} ${value}`).join('\n'));
const sortedLines = (text) => text.split('\n').sort();

test('the inverted graph has the traces of pprof', () => {
  const expected = treeOf(traces.map(({ value, frames }) => `${frames.join(';')} ${value}`).join('\n'));
  expect(sortedLines(folded(invert(tree)))).toEqual(sortedLines(folded(expected)));
});

test('the call graph has the boxes and arrows of pprof', () => {
  // pprof rounds its limits down to whole samples.
  const share = (fraction) => (Math.floor(fraction * tree.total[0]) - 0.5) / tree.total[0];
  const { nodes, edges } = callGraph(tree, { nodes: 1000, nodeShare: share(0.03), edgeShare: share(0.01) });
  const boxes = [...dot.matchAll(/^N\d+ \[label=".*?\\n(\d+)(?: \(| of ).*? tooltip="(.*?) \((\d+)\)"/gm)].map(
    ([, self, name, total]) => `${name} ${self} ${total}`,
  );
  expect(nodes.map(({ label, self, total }) => `${label} ${self} ${total}`).sort()).toEqual(boxes.sort());
  const arrows = [...dot.matchAll(/^N\d+ -> .*? tooltip="(.*?)"/gm)].map(([, text]) => text);
  expect(
    edges
      .map(({ caller, callee, isIndirect, value }) => `${caller} ${isIndirect ? '...' : '->'} ${callee} (${value})`)
      .sort(),
  ).toEqual(arrows.sort());
  expect(Math.min(boxes.length, arrows.length)).toBeGreaterThan(50);
});
