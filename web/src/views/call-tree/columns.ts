// The columns of numbers in the call tree, for one graph or for a diff.

import { nameBusyUnit } from '../../data/amount';
import { columnFormat, formatChange, formatShare, formatSigned, readingColumn, splitBusyUnit } from '../../data/units';
import type { FlameTree, Sides } from '../../flame/tree';

export interface Column {
  heading: string;
  /** `run` has all frames of the row, which begin with `node`. */
  textOf: (node: number, run: number[]) => string;
}

function columnsOfShares({ leftTotal, rightTotal, leftTicks, rightTicks }: Sides): Column[] {
  const points = (node: number) => 100 * (rightTotal[node] / (rightTicks || 1) - leftTotal[node] / (leftTicks || 1));
  return [
    { heading: 'Baseline', textOf: (node) => formatShare(leftTotal[node], leftTicks) },
    { heading: 'Comparison', textOf: (node) => formatShare(rightTotal[node], rightTicks) },
    { heading: 'Change', textOf: (node) => formatChange(points(node)) },
  ];
}

function columnsOfCosts({ leftTotal, rightTotal, leftTicks, rightTicks }: Sides, unit: string): Column[] {
  const format = columnFormat(Math.max(leftTicks, rightTicks), unit, !nameBusyUnit(unit));
  return [
    { heading: 'Baseline', textOf: (node) => format(leftTotal[node]) },
    { heading: 'Comparison', textOf: (node) => format(rightTotal[node]) },
    { heading: 'Change', textOf: (node) => formatSigned(rightTotal[node] - leftTotal[node], format) },
  ];
}

/** Shares are of the cost of `root`. */
export function columnsOf(
  { total, self, sides }: FlameTree,
  root: number,
  unit: string,
  selfHeading: string,
): Column[] {
  if (sides) return sides.byShare ? columnsOfShares(sides) : columnsOfCosts(sides, unit);
  const withUnit = readingColumn([total[root]], unit);
  const format = (value: number) => splitBusyUnit(withUnit(value))[0];
  const selfText = (run: number[]) => {
    const sum = run.reduce((all, node) => all + self[node], 0);
    return sum > 0 ? format(sum) : '';
  };
  return [
    { heading: 'Share', textOf: (node) => formatShare(total[node], total[root]) },
    { heading: 'Total', textOf: (node) => format(total[node]) },
    { heading: selfHeading, textOf: (_, run) => selfText(run) },
  ];
}
