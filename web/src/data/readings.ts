// The client of `/api/v1/readings`. The server computes every rate, average and sum, and the web UI displays them.

import { getOrPost, parametersOf, type Call, type Query } from './api';
import type { FunctionValue, Part, Report } from './wire';

export type {
  Amount,
  BinaryRow,
  CallRow,
  FunctionRow as FunctionAmounts,
  GroupRow,
  LineRow,
  Measure,
  Note,
  PackageRow,
  Part,
  Place,
  Reading,
  Report,
} from './wire';

/** One value per step; null where the step has no profiles. */
export type Values = (number | null)[];

/**
 * Writes the yearly cost, such as `about $740 a year at an assumed $0.0425 per core-hour`. Returns '' if there is no
 * price.
 */
export const yearlyText = ({ total, prices }: Pick<Report, 'total' | 'prices'>): string =>
  prices && total.cost_per_year_text ? `about ${total.cost_per_year_text} a year at an assumed ${prices.text}` : '';

/** What a report holds besides the total. */
export interface ReportOptions {
  include?: Part[];
  groupBy?: string[];
  /** The length of a step, in seconds. */
  step?: number;
  /** The maximum number of groups, functions and packages. */
  limit?: number;
  by?: FunctionValue;
  /** A function's exact name, or a pattern (RE2) for whole names. */
  function?: string;
  regex?: string;
  depth?: number;
  maxNodes?: number;
  profileIds?: string[];
  spans?: string[];
  traces?: string[];
  callSite?: string[];
}

/** The largest `limit` that the server accepts. */
export const ROWS_MAX = 100_000;

/** The server leaves out the parts that were not requested. */
const NO_PARTS = {
  groups: [],
  groups_found: 0,
  step_ms: 0,
  timestamps: [],
  series: [],
  functions: [],
  functions_found: 0,
  packages: [],
  packages_found: 0,
  callers: [],
  callees: [],
  notes: [],
};

/** Reads all stored types of the query's kind, or its one type if it names no kind. */
export async function readings(query: Query, options: ReportOptions, call: Call): Promise<Report> {
  const report = await getOrPost<Partial<Report>>(
    'api/v1/readings',
    parametersOf({ ...query, type: query.kind ?? query.type }, options),
    call,
  );
  return { ...NO_PARTS, ...report } as Report;
}
