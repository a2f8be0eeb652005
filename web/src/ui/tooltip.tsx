// The tooltip of a bar in a flame graph, and the same content as a sentence.

import { useLayoutEffect, useRef } from 'react';
import type { Place } from '../data/readings';
import { formatChange, formatShare, formatValue } from '../data/units';
import { wholes, type FlameTree } from '../flame/tree';
import { formatRelative } from './change-table';

export function describeNode(tree: FlameTree, node: number, unit: string): string {
  const name = tree.names[tree.name[node]];
  const sides = tree.sides;
  if (!sides) {
    const withShare = (value: number) => `${formatValue(value, unit)} (${formatShare(value, tree.total[0])})`;
    return `${name}: total ${withShare(tree.total[node])}, self ${withShare(tree.self[node])}`;
  }
  const [left, right] = wholes(sides);
  const format = (value: number, whole: number) =>
    sides.byShare ? formatShare(value, whole) : formatValue(value, unit);
  const baseline = format(sides.leftTotal[node], left);
  const comparison = format(sides.rightTotal[node], right);
  const change = sides.byShare ? `${formatChange(points(tree, node))} points` : relative(tree, node);
  return `${name}: baseline ${baseline}, comparison ${comparison}, change ${change}`;
}

/** The change of a node's share, in percentage points. */
function points(tree: FlameTree, node: number): number {
  const sides = tree.sides!;
  const share = (value: number, ticks: number) => (ticks > 0 ? (value / ticks) * 100 : 0);
  return share(sides.rightTotal[node], sides.rightTicks) - share(sides.leftTotal[node], sides.leftTicks);
}

function relative(tree: FlameTree, node: number): string {
  const { leftTotal, rightTotal } = tree.sides!;
  return leftTotal[node] > 0 ? formatRelative(rightTotal[node] / leftTotal[node] - 1) : formatRelative(null);
}

interface Props {
  tree: FlameTree;
  node: number;
  unit: string;
  place?: Place;
  x: number;
  y: number;
}

export function Tooltip({ tree, node, unit, place, x, y }: Props) {
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const element = box.current;
    if (!element) return;
    const { width, height } = element.getBoundingClientRect();
    const left = x + 14 + width > innerWidth - 8 ? Math.max(8, x - width - 10) : x + 14;
    const top = y + 16 + height > innerHeight - 8 ? Math.max(8, y - height - 12) : y + 16;
    element.style.transform = `translate(${Math.round(left)}px, ${Math.round(top)}px)`;
  });
  const sides = tree.sides;
  return (
    <div className="tooltip" ref={box} aria-hidden="true">
      <p className="tooltip-name">{tree.names[tree.name[node]]}</p>
      {place && (
        <p className="tooltip-place">
          {place.file}
          {place.line > 0 && `:${place.line}`}
        </p>
      )}
      {sides ? (
        <dl>
          <dt>
            <i className="dot left" />
            Baseline
          </dt>
          <dd>{formatValue(sides.leftTotal[node], unit)}</dd>
          <dd>{formatShare(sides.leftTotal[node], sides.leftTicks)}</dd>
          <dt>
            <i className="dot right" />
            Comparison
          </dt>
          <dd>{formatValue(sides.rightTotal[node], unit)}</dd>
          <dd>{formatShare(sides.rightTotal[node], sides.rightTicks)}</dd>
          <dt>Change</dt>
          <dd>{relative(tree, node)}</dd>
          <dd>{formatChange(points(tree, node))} % of all</dd>
        </dl>
      ) : (
        <dl>
          <dt>Total</dt>
          <dd>{formatValue(tree.total[node], unit)}</dd>
          <dd>{formatShare(tree.total[node], tree.total[0])}</dd>
          <dt>Self</dt>
          <dd>{formatValue(tree.self[node], unit)}</dd>
          <dd>{formatShare(tree.self[node], tree.total[0])}</dd>
        </dl>
      )}
    </div>
  );
}
