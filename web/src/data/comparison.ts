// The client of `/api/v1/compare`, and the diff flame graph in the values of its result.

import { confirmChanges, joinTrees } from '../flame/diff';
import { scaledSides, type FlameTree } from '../flame/tree';
import { postJson, postForText, type Call, type Query } from './api';
import { graphOf } from './graph';
import type { Note, Reading } from './readings';
import { timeText } from './time';
import type { State } from './url';
import type {
  Change,
  CompareRequest,
  Comparison as WireComparison,
  FunctionValue,
  ReleaseJudgement,
  SameWork,
  Side,
} from './wire';

/** How a function's cost changed for the same work. */
export interface FunctionChange {
  name: string;
  /**
   * Its cost in the baseline, and in the comparison at the baseline's work. These and the next three are fractions of
   * the baseline's total.
   */
  before: number;
  after: number;
  change: number;
  /** The confidence interval of the change, for this function alone. */
  low: number;
  high: number;
  /** The change as a fraction of its own cost; null for a new function. */
  relative: number | null;
  /** The probability that chance alone causes such a change, corrected for the number of functions. */
  p: number;
  /** Why the function could not be tested, or ''. */
  reason: string;
}

type Shown =
  | 'summary'
  | 'value_unit'
  | 'per_process'
  | 'per_profile'
  | 'work_change'
  | 'total_changed'
  | 'notes'
  | 'tested'
  | 'changed_count'
  | 'unjudged_count'
  | 'left_out';

/** What the page shows of the server's result, with one form for all lists of functions. */
export interface Comparison
  extends Pick<WireComparison, Shown>, Record<'changed' | 'uncertain' | 'unjudged', FunctionChange[]> {
  asked: CompareOptions;
  headline: string;
  release?: Pick<ReleaseJudgement, 'verdict' | 'function'> | null;
  /** The estimate of the change of work. Without it and `work_change`, the rows have costs as they were measured. */
  work?: WireComparison['work'];
  sides: (Pick<Side, 'profiles' | 'value'> & { reading?: Pick<Side['reading'], 'processes'> })[];
}

export interface CompareOptions {
  by: FunctionValue;
  /** One minus the probability of any false alarm, from 0 to 1. */
  confidence: number;
  /** The smallest change that is listed, as a fraction of the baseline's total. */
  least: number;
  limit: number;
  /** Whether both sides did the same work, so that cost itself counts. */
  sameLoad: boolean;
}

const COMPARE = 'api/v1/compare';

function request(
  left: Query,
  right: Query,
  { by, confidence, least, limit, sameLoad }: CompareOptions,
): CompareRequest {
  const side = ({ type, kind = type, selector, start, end }: Query) => ({
    profile_type: kind,
    query: selector,
    from: timeText(start),
    until: timeText(end),
  });
  return {
    profile_type: left.kind ?? left.type,
    baseline: side(left),
    candidate: side(right),
    by,
    confidence,
    min_change: least,
    limit,
    same_load: sameLoad,
    stacks: right.stacks || undefined,
  };
}

/** The result as a table for a pull request. */
export const compareMarkdown = (left: Query, right: Query, asked: CompareOptions, call: Call): Promise<string> =>
  postForText(`${COMPARE}?format=markdown`, request(left, right, asked), call);

type ChangeRow = Pick<Change, 'function' | 'baseline'> & {
  same_work: Pick<SameWork, 'change' | 'low' | 'high' | 'relative'>;
  p_adjusted?: number;
  reason?: string;
};

export function changeOf({
  function: name,
  baseline: before,
  p_adjusted: p = 1,
  reason = '',
  same_work: { change, low, high, relative },
}: ChangeRow): FunctionChange {
  return { name, before, after: Math.max(0, before + change), change, low, high, relative, p, reason };
}

/** Tests which functions cost more or less for the same work. */
export async function compareFunctions(
  left: Query,
  right: Query,
  asked: CompareOptions,
  call: Call,
): Promise<Comparison> {
  const answer = await postJson<WireComparison>(COMPARE, request(left, right, asked), call);
  const [changed, uncertain, unjudged] = [answer.changed, answer.uncertain ?? [], answer.unjudged].map((rows) =>
    rows.map(changeOf),
  );
  return {
    ...answer,
    asked,
    sides: [answer.baseline, answer.candidate],
    notes: answer.notes ?? [],
    changed,
    uncertain,
    unjudged,
  };
}

/** Returns the words that follow a value of the result, such as ` per pod`. They are those of the server's summary. */
export function perWhat({ per_process: perProcess, per_profile: perProfile, sides }: Comparison): string {
  if (perProfile) return ' per profile';
  if (perProcess) return ' per pod';
  return sides.some(({ reading }) => (reading?.processes ?? 0) >= 1.5) ? ' for all pods' : '';
}

/** The flame graphs of both sides in one tree. */
export interface Diff {
  tree: FlameTree;
  queries: [Query, Query];
  totals: [Reading, Reading];
  notes: Note[];
}

export async function diffOf(left: Query, right: Query, maxNodes: number, call: Call): Promise<Diff> {
  const [before, after] = await Promise.all([left, right].map((query) => graphOf(query, { maxNodes }, call)));
  return {
    tree: joinTrees(before.tree, after.tree),
    queries: [left, right],
    totals: [before.total, after.total],
    notes: [...before.notes, ...after.notes],
  };
}

/** A diff as it is shown. `scale` is the one that could be used. */
export interface ScaledDiff {
  tree: FlameTree;
  unit: string;
  scale: State['scale'];
}

/**
 * Scales both sides of a diff to the values that the server compared.
 *
 * `result` must test the own cost of functions. It is 'pending' until it arrives, and null if there is none.
 */
export function scaleDiff(
  { tree, totals }: Omit<Diff, 'queries' | 'notes'>,
  result: Comparison | 'pending' | null,
  wanted: State['scale'],
): ScaledDiff {
  const scaleTo = (left: number, right: number, scale: State['scale']): FlameTree =>
    scaledSides(tree, left / (tree.sides?.leftTicks || 1), right / (tree.sides?.rightTicks || 1), scale === 'share');
  if (result === null || result === 'pending') {
    // A rate cannot be compared with a sum or an average, but shares of them can.
    const isAlike = totals[0].value_unit === totals[1].value_unit && totals[0].measure === totals[1].measure;
    const scale = isAlike && wanted === 'value' && result === null ? 'value' : 'share';
    const scaled = isAlike ? scaleTo(totals[0].value, totals[1].value, scale) : scaleTo(100, 100, scale);
    // Colours that came before the result could contradict it.
    return {
      tree: result === 'pending' && wanted !== 'share' ? confirmChanges(scaled, new Map()) : scaled,
      unit: isAlike ? totals[0].value_unit : '%',
      scale,
    };
  }
  const {
    sides,
    value_unit: unit,
    work_change: workChange,
    tested,
    changed,
    total_changed: totalChanged,
    release,
  } = result;
  if (wanted !== 'work') return { tree: scaleTo(sides[0].value, sides[1].value, wanted), unit, scale: wanted };
  // The server sends no change of work if its estimate is unknown or too uncertain.
  if (workChange === null || workChange <= -1)
    return { tree: scaleTo(sides[0].value, sides[1].value, 'value'), unit, scale: 'value' };
  const scaled = scaleTo(sides[0].value, sides[1].value / (1 + workChange), 'work');
  // Without a test, the summary names the differences as they are. And a total can change although no single function
  // does so clearly.
  const isUnconfirmed = tested === 0 || (totalChanged && !changed.length);
  return {
    tree: isUnconfirmed
      ? scaled
      : confirmChanges(scaled, new Map(changed.map(({ name, relative }) => [name, relative])), release?.function),
    unit,
    scale: 'work',
  };
}
