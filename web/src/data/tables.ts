// The server's tables of functions, callers and callees. They are exact, however many nodes the flame graph beside them
// has.

import { Builder } from '../flame/build';
import type { FunctionRow } from '../flame/functions';
import { allocate, type FlameTree, type Sides } from '../flame/tree';
import type { Call, Query, Stacks } from './api';
import { readings, ROWS_MAX, type Amount, type CallRow, type Report, type ReportOptions } from './readings';

/** The profiles of a flame graph. */
export interface Source {
  /** One query, or the two sides of a diff. */
  queries: Query[];
  narrowed: Omit<Stacks, 'maxNodes'>;
  /** The totals of a diff, to which the shares of each side are scaled. */
  sides?: Pick<Sides, 'leftTicks' | 'rightTicks' | 'byShare'>;
}

export interface Table {
  rows: FunctionRow[];
  /** The number of functions before the limit. */
  found: number;
}

/** How many functions are requested at once. A search finds the others. */
export const TABLE_ROWS = 4000;
/** The largest depth of callers and callees that the server accepts. */
const DEPTH_MAX = 1000;

/** Returns a cost in the scale of its graph. */
export function valueOf(amount: Amount, side: number, { sides }: Source): number {
  if (sides) return amount.share * (side === 0 ? sides.leftTicks : sides.rightTicks);
  return amount.value;
}

const reportsOf = ({ queries, narrowed }: Source, options: ReportOptions, call: Call): Promise<Report[]> =>
  Promise.all(queries.map((query) => readings(query, { ...options, ...narrowed }, call)));

/** Joins the functions of one report, or of the two sides of a diff. */
export function tableOf(reports: Pick<Report, 'functions' | 'functions_found'>[], source: Source): Table {
  const rows = new Map<string, FunctionRow>();
  reports.forEach(({ functions }, side) => {
    for (const { function: label, ...amounts } of functions) {
      const row = rows.get(label) ?? {
        label,
        self: 0,
        total: 0,
        leftSelf: 0,
        leftTotal: 0,
        rightSelf: 0,
        rightTotal: 0,
      };
      const [self, total] = [valueOf(amounts.self, side, source), valueOf(amounts.total, side, source)];
      const yearly = amounts.total.cost_per_year_text
        ? { yearly: { self: amounts.self.cost_per_year_text ?? '', total: amounts.total.cost_per_year_text } }
        : {};
      const ofSide = !source.sides
        ? yearly
        : side === 0
          ? { leftSelf: self, leftTotal: total }
          : { rightSelf: self, rightTotal: total };
      rows.set(label, { ...row, self: row.self + self, total: row.total + total, ...ofSide });
    }
  });
  return { rows: [...rows.values()], found: Math.max(rows.size, ...reports.map((report) => report.functions_found)) };
}

export async function functionTable(
  source: Source,
  options: Pick<ReportOptions, 'by' | 'function' | 'regex' | 'callSite'>,
  call: Call,
): Promise<Table> {
  // In a diff, a function that only one side lists would look new.
  return tableOf(
    await reportsOf(source, { ...options, include: ['functions'], limit: source.sides ? ROWS_MAX : TABLE_ROWS }, call),
    source,
  );
}

/**
 * Keeps the functions below a block, of a table of all stacks that start with the block's call path. The block's
 * callers are in each of these stacks, so the table does not show how much of their total is below the block. That is
 * taken from `inTree`.
 */
export function rowsBelow(rows: FunctionRow[], path: string[], inTree: FunctionRow[]): FunctionRow[] {
  const above = new Set(path.filter((name) => name !== path.at(-1)));
  const totals = new Map(inTree.map(({ label, total }) => [label, total]));
  return rows
    .map((row) =>
      above.has(row.label) ? { ...row, yearly: undefined, total: Math.max(row.self, totals.get(row.label) ?? 0) } : row,
    )
    .filter(({ total }) => total > 0);
}

/** The callers and the callees of a function, as two trees whose root is that function; null if it has no cost. */
export async function callTrees(
  source: Source,
  name: string,
  maxNodes: number,
  call: Call,
): Promise<[FlameTree, FlameTree] | null> {
  const reports = await reportsOf(
    source,
    { include: ['callers', 'callees'], function: name, depth: DEPTH_MAX, maxNodes },
    call,
  );
  if (reports.every(({ callers }) => callers.length === 0)) return null;
  return [
    treeOfCalls(
      reports.map(({ callers }) => callers),
      source,
    ),
    treeOfCalls(
      reports.map(({ callees }) => callees),
      source,
    ),
  ];
}

/** Builds a tree from the rows of each side, which are in preorder. */
export function treeOfCalls(rowsBySide: CallRow[][], source: Source): FlameTree {
  // The first name of a tree is that of the virtual root, which has no colour.
  const names = [...new Set(['total', ...rowsBySide.flatMap((rows) => rows.map((row) => row.function))])];
  const numbers = new Map(names.map((name, i) => [name, i]));
  const template = allocate(names, [1], source.sides !== undefined);
  if (template.sides) Object.assign(template.sides, source.sides);
  const builder = new Builder(names, template, numbers.get(rowsBySide.flat()[0].function)!);
  rowsBySide.forEach((rows, side) => {
    const nodes: number[] = [];
    // The part of each bar that has no bar below it.
    const rests: number[] = [];
    const path: number[] = [];
    rows.forEach((row, i) => {
      const parent = path[row.depth - 1];
      path[row.depth] = i;
      nodes[i] = row.depth === 0 ? 0 : builder.child(nodes[parent], numbers.get(row.function)!);
      rests[i] = valueOf(row.total, side, source);
      if (row.depth > 0) rests[parent] -= rests[i];
    });
    // Subtracting rates leaves rounding errors, which must not show as tiny costs.
    rests.forEach(
      (rest, i) => rest > valueOf(rows[i].total, side, source) * 1e-9 && builder.addValue(nodes[i], rest, side),
    );
  });
  return builder.finish();
}
