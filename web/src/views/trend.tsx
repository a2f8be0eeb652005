// Charts the costliest functions over time, as stacked areas or as lines. A click opens a function in the flame graph.

import { useDeferredValue, useMemo, useState } from 'react';
import { useBackdrop } from '../data/backdrop';
import { stepsOf, unfinished } from '../data/lines';
import { readings, type Amount, type Report } from '../data/readings';
import { useSelection } from '../data/selection';
import { usePage } from '../data/state';
import { fixedRange, step } from '../data/time';
import { formatCount, formatShare, readingColumn } from '../data/units';
import { TOPS } from '../data/url';
import { useQuery } from '../data/use-query';
import type { Theme } from '../flame/color';
import { shortName } from '../flame/draw';
import { asRegex } from '../flame/search';
import { CostChoice } from '../ui/cost-choice';
import { GraphState } from '../ui/graph-state';
import { Notice } from '../ui/notice';
import { Segmented } from '../ui/segmented';
import { lineColor, LINES_MAX, TimeChart, type Line } from '../ui/time-chart';

const POINTS = 160;
const REST = 'everything else';

/** Functions over time. All lists of values are as long as `times`. */
export interface FunctionSteps {
  times: number[];
  /** The cost of all functions together. */
  totals: number[];
  functions: { name: string; values: number[] }[];
}

/** The chart shrinks in a low window, so that the legend below it stays in sight. */
const chartHeight = () => Math.max(180, Math.min(300, innerHeight - 520));

export function Trend({ theme, open }: { theme: Theme; open: (name: string) => void }) {
  const { query, key } = useSelection();
  const { state, update, now } = usePage();
  const [over, setOver] = useState(-1);
  const { by, top } = state;
  const search = useDeferredValue(state.search.trim());
  const answer = useQuery(
    'functions over time',
    key && `functions|${key}|${top}|${by}|${search}`,
    async (signal, progress) => {
      const report = await readings(
        query,
        {
          include: ['series', 'functions', 'function_series'],
          step: step(query, POINTS),
          limit: top,
          by,
          ...asRegex(search),
        },
        { tenant: state.tenant, signal, progress },
      );
      const functions = report.functions.filter((row) => row[by].value > 0);
      return { report, steps: functionSteps({ ...report, functions }, by), amounts: functions.map((row) => row[by]) };
    },
  );
  const { report, steps, amounts = [] } = answer.data ?? {};
  const unit = report?.total.value_unit ?? '';
  // The total of a function includes those of its callees, so stacking totals would count costs twice.
  const stacked = by === 'self' && state.shape === 'area';
  const lines = useMemo(() => (steps ? linesOf(steps, theme, stacked) : []), [steps, theme, stacked]);
  const lit = useMemo(() => (over < 0 ? null : new Set([over])), [over]);
  // The upper edge of stacked areas is the total, so it can be compared with the total of a week earlier.
  const backdrop = useBackdrop(query, { step: report && report.step_ms / 1000, showsTotal: stacked });
  return (
    <GraphState query={answer}>
      <div className={answer.stale ? 'trend stale' : 'trend'}>
        <div className="card-head">
          <h2>Top functions by {by === 'self' ? 'own' : 'total'} value</h2>
          <span className="muted">
            {report &&
              report.functions_found > amounts.length &&
              `${formatCount(amounts.length)} of ${formatCount(report.functions_found)}`}
          </span>
          <span className="spacer" />
          <TrendOptions />
        </div>
        {answer.data && lines.length === 0 ? (
          <Notice title="No functions here">
            {search
              ? `No function name matches${by === 'self' ? ', or those that do cost nothing by themselves' : ''}.`
              : 'There are no samples in this range.'}
          </Notice>
        ) : (
          <TimeChart
            lines={lines}
            unit={unit}
            type={query.type}
            range={query}
            step={report ? report.step_ms / 1000 : 60}
            unfinished={report && unfinished(report, now)}
            theme={theme}
            label="Top functions over time"
            height={chartHeight()}
            lit={lit}
            stacked={stacked}
            backdrop={backdrop}
            brush={(range) => update(fixedRange(range))}
          />
        )}
        <Legend lines={lines} amounts={amounts} unit={unit} over={over} setOver={setOver} open={open} />
      </div>
    </GraphState>
  );
}

function TrendOptions() {
  const { state, update } = usePage();
  const { by, top } = state;
  return (
    <>
      <CostChoice />
      {by === 'self' && (
        <Segmented
          label="Shape"
          value={state.shape}
          options={[
            { value: 'area', text: 'Areas' },
            { value: 'lines', text: 'Lines' },
          ]}
          choose={(shape) => update({ shape }, 'replace')}
        />
      )}
      <select
        className="input small"
        aria-label="How many functions"
        value={top}
        onChange={(event) => update({ top: Number(event.target.value) }, 'replace')}
      >
        {TOPS.map((each) => (
          <option key={each} value={each}>
            Top {each}
          </option>
        ))}
      </select>
    </>
  );
}

interface LegendProps {
  lines: Line[];
  /** The cost of each function over the whole range. The line of all other functions has none, and is not listed. */
  amounts: Amount[];
  unit: string;
  /** The index of the line that the user points at, or -1. */
  over: number;
  setOver: (index: number) => void;
  open: (name: string) => void;
}

function Legend({ lines, amounts, unit, over, setOver, open }: LegendProps) {
  const format = readingColumn(
    amounts.map(({ value }) => value),
    unit,
  );
  return (
    <ol className="legend column" aria-label="Top functions">
      {lines.slice(0, amounts.length).map((line, i) => (
        <li key={line.label}>
          <button
            type="button"
            title={`${line.label}: open in the flame graph`}
            className={over >= 0 && over !== i ? 'dim' : undefined}
            onPointerEnter={() => setOver(i)}
            onPointerLeave={() => setOver(-1)}
            onFocus={() => setOver(i)}
            onBlur={() => setOver(-1)}
            onClick={() => open(line.label)}
          >
            <i style={{ background: line.color }} />
            <span className="legend-text">{shortName(line.label)}</span>
            <span className="figure">{format(amounts[i].value)}</span>
            <span className="muted">{formatShare(amounts[i].share, 1)}</span>
          </button>
        </li>
      ))}
    </ol>
  );
}

/**
 * The steps in which a profile starts. In the others, the server does not know the shares of functions, which is not
 * the same as zero.
 */
export function functionSteps(
  report: Pick<Report, 'timestamps' | 'step_ms' | 'series' | 'functions'>,
  by: 'self' | 'total',
): FunctionSteps {
  const series = report.functions.map((row) => row[`${by}_series`] ?? []);
  const known = report.series.map((total, i) => (series.some((values) => values[i] === null) ? null : total));
  const { times, values: totals } = stepsOf(report, known);
  return {
    times,
    totals,
    functions: report.functions.map((row, at) => ({
      name: row.function,
      values: known.flatMap((total, i) => (total === null ? [] : [series[at][i] ?? 0])),
    })),
  };
}

/** Returns one line per function. With stacked areas, a last line has the cost of all other functions. */
export function linesOf(found: FunctionSteps, theme: Theme, withRest: boolean): Line[] {
  const count = Math.max(2, found.functions.length);
  const lines: Line[] = found.functions.map((each, i) => ({
    label: each.name,
    times: found.times,
    values: each.values,
    color: lineColor(i, count, theme),
  }));
  if (!withRest || lines.length === 0 || lines.length >= LINES_MAX) return lines;
  const rest = found.totals.map((total, i) =>
    Math.max(0, total - lines.reduce((sum, line) => sum + (line.values[i] ?? 0), 0)),
  );
  // Rates do not add up to the last digit.
  return rest.some((value, i) => value > found.totals[i] * 1e-9)
    ? [...lines, { label: REST, times: found.times, values: rest, color: theme === 'light' ? '#c9cad1' : '#4b4d55' }]
    : lines;
}
