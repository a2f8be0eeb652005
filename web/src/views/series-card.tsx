// The chart above the flame graph of Explore: the cost over time, in total or by the values of a label.

import { useMemo, useState } from 'react';
import { labelNames, type Query } from '../data/api';
import { useBackdrop } from '../data/backdrop';
import type { Chart } from '../data/lines';
import { ALL, selector, withMatcher, withoutLabel } from '../data/selector';
import { usePage, zoomedIn, zoomedOut } from '../data/state';
import { fixedRange, zoomRange, type Instants } from '../data/time';
import { formatCount, formatValue, partTimeText, processesText, readingText } from '../data/units';
import { DEFAULTS, type Side } from '../data/url';
import { useQuery, type QueryState } from '../data/use-query';
import type { Theme } from '../flame/color';
import { Icon } from '../ui/icons';
import { Notice } from '../ui/notice';
import { Picker } from '../ui/picker';
import { PriceNote } from '../ui/price-note';
import { lineColor, TimeChart, type Line } from '../ui/time-chart';

/** The maximum number of lines when the chart is grouped by a label. */
export const LINES_MAX = 20;
/** The name of the line for the profiles that lack the label. */
const NO_VALUE = '(none)';

/** Returns what the chart draws: one line per value of a label, or one line for a call path. */
export function linesBy(group: string): { groupBy: string[]; callSite: string[] } {
  const callSite = callSiteOf(group);
  return { groupBy: group && !callSite.length ? [group] : [], callSite };
}

function callSiteOf(group: string): string[] {
  if (!group.startsWith('stack:')) return [];
  try {
    const path: unknown = JSON.parse(group.slice(6));
    return Array.isArray(path) ? path.map(String) : [];
  } catch {
    return [];
  }
}

const sideWith = (parts: Partial<Side>): Side => ({ ...DEFAULTS.left, ...parts });

interface Props {
  theme: Theme;
  query: Query;
  /** The name of the profile type. */
  label: string;
  answer: QueryState<Chart>;
}

export function SeriesCard({ theme, query, label, answer }: Props) {
  const { state, update, now } = usePage();
  const { groupBy, callSite } = linesBy(state.group);
  const [pointedAt, pointAt] = useState(-1);
  const lit = useMemo(() => (pointedAt < 0 ? null : new Set([pointedAt])), [pointedAt]);
  const chart = answer.data;
  const backdrop = useBackdrop(query, { step: chart?.step, showsTotal: !groupBy.length, callSite });
  const nameOf = (labels: Record<string, string>) =>
    groupBy.length ? labels[groupBy[0]] || NO_VALUE : (callSite.at(-1) ?? label);
  const lines: Line[] = useMemo(
    () => (chart?.lines ?? []).map((line) => ({ ...line, label: nameOf(line.labels) })),
    // eslint-disable-next-line react-hooks/exhaustive-deps -- each answer has its own group and type
    [chart],
  );
  const zoomOut = () => update(zoomedOut(state) ?? zoomRange(query, 2, now));
  const isZoomed = state.zoomed !== '' && !state.until.startsWith('now');
  return (
    <section className={answer.stale ? 'card series stale' : 'card series'} aria-label="Time series">
      <div className="card-head">
        <h2>{label || 'Series'}</h2>
        <span className="muted">{chart && !answer.stale && summaryOf(chart)}</span>
        {!answer.stale && <PriceNote report={chart} />}
        <span className="spacer" />
        {isZoomed && <ZoomButtons range={query} zoomOut={zoomOut} />}
        <Grouping query={query} callSite={callSite} />
      </div>
      {answer.error && (
        <Notice
          tone="error"
          title="The series could not be read"
          line
          action={{ text: 'Try again', run: answer.retry }}
        >
          {answer.error}
        </Notice>
      )}
      {(chart || !answer.error) && (
        <TimeChart
          lines={lines}
          unit={chart?.unit ?? ''}
          type={query.type}
          range={query}
          step={chart?.step ?? 60}
          theme={theme}
          label={`${label} over time`}
          height={124}
          brush={(part) => update(zoomedIn(state, fixedRange(part)))}
          lit={lit}
          unfinished={chart?.unfinished}
          zoomOut={zoomOut}
          backdrop={backdrop}
        />
      )}
      {chart && groupBy.length > 0 && (
        <Legend name={groupBy[0]} chart={chart} lines={lines} theme={theme} pointAt={pointAt} />
      )}
    </section>
  );
}

function summaryOf({ total, found }: Chart): string {
  if (total.profiles === 0) return '';
  const limit = found > LINES_MAX ? `top ${LINES_MAX} of ${formatCount(found)}` : '';
  return [readingText(total), processesText(total), limit].filter(Boolean).join(' · ');
}

function ZoomButtons({ range: { start, end }, zoomOut }: { range: Instants; zoomOut: () => void }) {
  const { state, update } = usePage();
  const compareWithPrevious = () => {
    const left = sideWith(fixedRange({ start: start - (end - start), end: start }));
    const right = sideWith({ from: state.from, until: state.until });
    update({ view: 'compare', left, right, focus: '' });
  };
  return (
    <>
      <button
        type="button"
        className="button quiet"
        title="Compare this range with the range just before it"
        onClick={compareWithPrevious}
      >
        <Icon name="swap" /> <span>Compare with previous</span>
      </button>
      <button
        type="button"
        className="button quiet"
        title="Back to the previous range (or double-click the chart)"
        onClick={zoomOut}
      >
        <Icon name="out" /> <span>Zoom out</span>
      </button>
    </>
  );
}

/** Chooses the label by which the chart is grouped, or shows the call path that it charts instead. */
function Grouping({ query, callSite }: { query: Query; callSite: string[] }) {
  const { state, update } = usePage();
  const { tenant, service } = state;
  const minutes = [query.start, query.end].map((time) => Math.floor(time / 60_000)).join('|');
  const names = useQuery('labels', service ? `groups|${tenant}|${service}|${minutes}` : null, (signal) =>
    labelNames([selector(service, '')], query, { tenant, signal }),
  );
  const options = ['', ...(names.data ?? []).filter((name) => name !== 'service_name' || state.service === ALL)];
  return callSite.length > 0 ? (
    <button type="button" className="button quiet" title={callSite.join(' › ')} onClick={() => update({ group: '' })}>
      <span>Stack: {callSite[callSite.length - 1]}</span> <Icon name="close" />
    </button>
  ) : (
    <Picker
      label="Group by"
      className="quiet"
      placeholder="none"
      align="right"
      value={state.group}
      options={options}
      text={(option) => option || 'none'}
      choose={(group) => update({ group })}
    />
  );
}

interface LegendProps {
  /** The label by which the chart is grouped. */
  name: string;
  chart: Chart;
  lines: Line[];
  theme: Theme;
  /** Receives the index of the line that the user points at, or -1. */
  pointAt: (index: number) => void;
}

function Legend({ name, chart, lines, theme, pointAt }: LegendProps) {
  const { state, update } = usePage();
  const showOnly = (value: string) => {
    if (name === 'service_name' && value) update({ service: value, group: '', focus: '' });
    else update({ filter: withMatcher(state.filter, { name, op: '=', value }) });
  };
  const compareWithOthers = (value: string) => {
    const side = (op: '=' | '!=') => sideWith({ filter: withMatcher('', { name, op, value }) });
    update({
      view: 'compare',
      filter: withoutLabel(state.filter, name),
      left: side('!='),
      right: side('='),
      focus: '',
    });
  };
  const describe = ({ reading }: Chart['lines'][number]) => {
    const price = reading.cost_per_year_text && `${reading.cost_per_year_text} a year`;
    return [formatValue(reading.value, reading.value_unit), partTimeText(reading, chart.total), price]
      .filter(Boolean)
      .join(', ');
  };
  return (
    <ul className="legend" aria-label={`Series by ${name}`}>
      {lines.slice(0, LINES_MAX).map(({ label }, i) => {
        const value = label === NO_VALUE ? '' : label;
        return (
          <li key={label} onPointerEnter={() => pointAt(i)} onPointerLeave={() => pointAt(-1)}>
            <button
              type="button"
              title="Show only this"
              onFocus={() => pointAt(i)}
              onBlur={() => pointAt(-1)}
              onClick={() => showOnly(value)}
            >
              <i style={{ background: lineColor(i, lines.length, theme) }} />
              {label}
              <span className="muted">{describe(chart.lines[i])}</span>
            </button>
            {lines.length > 1 && (
              <button
                type="button"
                className="tiny"
                aria-label={`Compare ${label} with the others`}
                title="Compare with the others"
                onClick={() => compareWithOthers(value)}
              >
                <Icon name="swap" />
              </button>
            )}
          </li>
        );
      })}
    </ul>
  );
}
