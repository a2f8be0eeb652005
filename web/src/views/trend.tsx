// Top functions over time, as the server counts them: areas one on the other, or lines; a function opens in the flame graph.

import { useDeferredValue, useMemo, useState } from 'react';
import { functionSeries, type FunctionSeries, type Query } from '../data/api';
import { costOf } from '../data/graph';
import { asked, gridOf, type Steps } from '../data/grid';
import { rhythm } from '../data/interval';
import { chartOf, mean } from '../data/lines';
import { usePage } from '../data/state';
import type { Total } from '../data/totals';
import { parseType, seriesValue } from '../data/types';
import { useQuery } from '../data/use-query';
import { formatCount, formatShare, formatValue } from '../data/units';
import { TOPS } from '../data/url';
import type { Theme } from '../flame/color';
import { shortName } from '../flame/draw';
import { asRegex } from '../flame/search';
import { GraphState } from '../ui/graph-state';
import { Notice } from '../ui/notice';
import { Segmented } from '../ui/segmented';
import { lineColor, LINES_MAX, TimeChart, type Line } from '../ui/time-chart';

const POINTS = 160;
const REST = 'everything else';

interface Props {
  theme: Theme;
  query: Query;
  base: string;
  /** Of the flame graph; null if it is not known. */
  total: Total | null;
  open: (name: string) => void;
}

export function Trend({ theme, query, base, total, open }: Props) {
  const { state, update, now } = usePage();
  const [over, setOver] = useState(-1);
  const { by, top } = state;
  const search = useDeferredValue(state.search.trim());
  const answer = useQuery('functions over time', `functions|${base}|${top}|${by}|${search}`, async (signal, progress) => {
    const call = { tenant: state.tenant, signal, progress };
    const grid = gridOf(query, POINTS, await rhythm(query, call), now, 1);
    const { start, end, step } = asked(grid);
    const options = { step, limit: top, by, ...asRegex(search) };
    // What a step costs is what the chart above says: it knows steps that have profiles for a part of their time.
    const [found, chart] = await Promise.all([functionSeries({ ...query, start, end }, options, call), chartOf(query, POINTS, { groupBy: [], limit: 1 }, now, call)]);
    return { ...costsOf(found, chart.lines[0] ?? { times: [], values: [] }), shares: sharesOf(found), unit: chart.unit };
  });
  const found = answer.data;
  const unit = found?.unit ?? seriesValue(parseType(state.type), 0, 1).unit;
  // Totals of functions that call each other lie within each other: a stack of them would count twice.
  const stacked = by === 'self' && state.shape === 'area';
  const lines = useMemo(() => (found ? linesOf(found, theme, stacked) : []), [found, theme, stacked]);
  const lit = useMemo(() => (over < 0 ? null : new Set([over])), [over]);
  /** As the table has it. */
  const cost = (line: Line, share: number) => {
    const { value, unit: own } = total ? costOf(query.type, { ...total, sum: total.sum * share }) : { value: mean(line.values), unit };
    return formatValue(value, own);
  };
  if (answer.code === '404' || answer.code === 'not_found' || answer.code === 'unimplemented')
    return <Notice title="This server does not support this view yet">The flame graph and the table show the whole range.</Notice>;
  return (
    <GraphState query={answer}>
      <div className={answer.stale ? 'trend stale' : 'trend'}>
        <div className="card-head">
          <h2>Top functions by {by === 'self' ? 'own' : 'total'} value</h2>
          <span className="muted">
            {unit}
            {answer.data && answer.data.found > answer.data.functions.length && ` · ${formatCount(answer.data.functions.length)} of ${formatCount(answer.data.found)}`}
          </span>
          <span className="spacer" />
          <Segmented
            label="Value"
            value={by}
            options={[
              { value: 'self', text: 'Self', title: 'In the function itself' },
              { value: 'total', text: 'Total', title: 'Including the functions that it calls' },
            ]}
            choose={(value) => update({ by: value }, 'replace')}
          />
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
          <select className="input small" aria-label="How many functions" value={top} onChange={(event) => update({ top: Number(event.target.value) }, 'replace')}>
            {TOPS.map((each) => (
              <option key={each} value={each}>
                Top {each}
              </option>
            ))}
          </select>
        </div>
        {answer.data && lines.length === 0 ? (
          <Notice title="No functions here">{search ? 'No function name matches.' : 'There are no samples in this range.'}</Notice>
        ) : (
          <TimeChart lines={lines} unit={unit} range={query} step={found?.step ?? 60} theme={theme} label="Top functions over time" height={300} lit={lit} stacked={stacked} brush={({ start, end }) => update({ from: String(start), until: String(end) })} />
        )}
        <ol className="legend column" aria-label="Top functions">
          {lines.map((line, i) =>
            line.label === REST ? null : (
              <li key={line.label}>
                <button
                  type="button"
                  title={`${line.label}: open in the flame graph`}
                  className={lit && !lit.has(i) ? 'dim' : undefined}
                  onPointerEnter={() => setOver(i)}
                  onPointerLeave={() => setOver(-1)}
                  onFocus={() => setOver(i)}
                  onBlur={() => setOver(-1)}
                  onClick={() => open(line.label)}
                >
                  <i style={{ background: line.color }} />
                  <span className="legend-text">{shortName(line.label)}</span>
                  <span className="figure">{cost(line, found?.shares[i] ?? 0)}</span>
                  <span className="muted">{formatShare(found?.shares[i] ?? 0, 1)}</span>
                </button>
              </li>
            ),
          )}
        </ol>
      </div>
    </GraphState>
  );
}

/** Each function's part of what a step costs, in the middle of the step. Where there are no profiles, nothing is known: that is no zero. */
export function costsOf(found: FunctionSeries, { times, values }: Steps): FunctionSeries {
  const costs = new Map(times.map((time, i) => [time, values[i]]));
  const middle = (i: number) => found.times[i] - found.step * 500;
  const at = found.times.flatMap((_, i) => (found.totals[i] > 0 && costs.has(middle(i)) ? [i] : []));
  const pick = (values: number[]) => at.map((i) => (values[i] * costs.get(middle(i))!) / found.totals[i]);
  return { ...found, times: at.map(middle), totals: pick(found.totals), functions: found.functions.map((each) => ({ ...each, values: pick(each.values) })) };
}

/** The share of each function in all steps together. */
export function sharesOf({ totals, functions }: FunctionSeries): number[] {
  const sum = (values: number[]) => values.reduce((all, value) => all + value, 0);
  return functions.map(({ values }) => sum(values) / Math.max(sum(totals), Number.MIN_VALUE));
}

/** A line for each function; in a stack, what is left of the whole lies on top. */
export function linesOf(found: FunctionSeries, theme: Theme, withRest: boolean): Line[] {
  const count = Math.max(2, found.functions.length);
  const lines: Line[] = found.functions.map((each, i) => ({ label: each.name, times: found.times, values: each.values, color: lineColor(i, count, theme) }));
  if (!withRest || lines.length === 0 || lines.length >= LINES_MAX) return lines;
  const rest = found.totals.map((total, i) => Math.max(0, total - lines.reduce((sum, line) => sum + (line.values[i] ?? 0), 0)));
  return rest.some((value) => value > 0) ? [...lines, { label: REST, times: found.times, values: rest, color: theme === 'light' ? '#c9cad1' : '#4b4d55' }] : lines;
}
