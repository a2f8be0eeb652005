// The flame graph of a query with its table of functions, both in the unit of the server's reading.

import { fromLevels, isEmpty, scaled, type FlameTree } from '../flame/tree';
import { pprof, type Call, type Query, type Stacks } from './api';
import { parseProfile, scaledProfile, treeOf } from './pprof';
import { readings, type BinaryRow, type Note, type Reading, type Report } from './readings';
import { functionTable, tableOf, TABLE_ROWS, type Source, type Table } from './tables';

export interface Graph {
  tree: FlameTree;
  /** The unit of its values. */
  unit: string;
  total: Reading;
  /** The unit of the total's sum. */
  sumUnit: string;
  /** The stored types that were read. */
  types: string[];
  notes: Note[];
  /** The request that the graph answers. Further tables are requested for the same profiles. */
  source: Source;
  /** The functions with the highest own cost; null if the server knows no names. */
  table: Table | null;
  /** The same for own code, if that was requested and the service has both own and other code. */
  ownTable?: Table;
  /** Whether most of the cost is in the service's own binaries, for which no names have been uploaded. */
  nameless: boolean;
  /** The binaries of such addresses, the costliest first. */
  binaries?: BinaryRow[];
}

export const shareOf = (binaries: BinaryRow[]): number => binaries.reduce((sum, row) => sum + row.self.share, 0);

/** Converts a flame graph of a report to a tree in the report's unit. */
export function treeOfReport(graph: Report['tree']): FlameTree {
  const { names, levels = [] } = graph?.flamebearer ?? {};
  return scaled(fromLevels({ names, levels: levels.map((values) => ({ values })) }), graph?.scale ?? 1);
}

export async function graphOf(query: Query, { maxNodes, ...narrowed }: Stacks, call: Call): Promise<Graph> {
  const report = await readings(
    query,
    { include: ['tree', 'functions'], limit: TABLE_ROWS, maxNodes, ...narrowed },
    call,
  );
  const { total, notes } = report;
  const source = { queries: [query], narrowed };
  const about = {
    unit: total.value_unit,
    total,
    sumUnit: report.unit,
    types: report.profile_types,
    notes,
    source,
    binaries: report.unnamed_binaries,
  };
  const tree = treeOfReport(report.tree);
  if (isEmpty(tree) && total.sum > 0) {
    // Stacks of a native program have no names until somebody uploads them. The profile itself has their addresses.
    const bare = treeOf(parseProfile(await pprof(query, narrowed, call)));
    if (!isEmpty(bare)) return { ...about, tree: scaled(bare, total.value / total.sum), table: null, nameless: true };
  }
  return {
    ...about,
    tree,
    table: tableOf([report], source),
    nameless: shareOf((report.unnamed_binaries ?? []).filter((row) => !row.is_from_distribution)) > 0.5,
  };
}

/** Like `graphOf`, with the table of own code. The page works without that table. */
export async function graphWithOwnCode(query: Query, { maxNodes, ...narrowed }: Stacks, call: Call): Promise<Graph> {
  const asked = functionTable({ queries: [{ ...query, stacks: 'own' }], narrowed }, {}, call).catch(() => null);
  const [graph, own] = await Promise.all([graphOf(query, { maxNodes, ...narrowed }, call), asked]);
  return own?.found && graph.table && own.found < graph.table.found ? { ...graph, ownTable: own } : graph;
}

/**
 * Returns the pprof of one stored type. The API returns sums, so a state such as memory in use is scaled to its
 * average.
 */
export async function averagePprof(
  { type, selector, start, end, stacks }: Query,
  narrowed: Omit<Stacks, 'maxNodes'>,
  call: Call,
  withLabels = false,
): Promise<Uint8Array<ArrayBuffer>> {
  const query = { type, selector, start, end, stacks };
  const [bytes, { total }] = await Promise.all([
    pprof(query, narrowed, call, withLabels),
    readings(query, narrowed, call),
  ]);
  return total.measure === 'average' && total.sum > 0 ? scaledProfile(bytes, total.value / total.sum) : bytes;
}
