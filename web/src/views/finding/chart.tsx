// The cost of a finding's function over time, in the scope of its figures, with the onset, the releases and the end.

import { useMemo, useState } from 'react';
import { useVersions } from '../../data/backdrop';
import { periodsOf, stacksThrough, wholeQueryOf } from '../../data/finding-page';
import type { Finding } from '../../data/findings';
import { chartOf, type Chart } from '../../data/lines';
import { usePage } from '../../data/state';
import { momentText, type Instants } from '../../data/time';
import { typeLabel } from '../../data/types';
import { formatCount } from '../../data/units';
import { useQuery } from '../../data/use-query';
import type { Theme } from '../../flame/color';
import { shortName, withoutArguments } from '../../flame/draw';
import { periodText } from '../../ui/cause-row';
import { GraphState } from '../../ui/graph-state';
import { lineColor, TimeChart, type Band } from '../../ui/time-chart';

const POINTS = 180;
const LINES_MAX = 40;

/** Names a measurement and the function that it is of, such as `CPU in main.parse`. */
export const measureText = ({ profile_type: type }: Finding, focus: string | null): string =>
  `${typeLabel(type)}${focus ? ` in ${withoutArguments(shortName(focus))}` : ''}`;

export const rangeText = ({ start, end }: Instants, now: number): string =>
  periodText(momentText(start, now), end, now);

/** Joins the labels that tell the pods of a finding apart, as the server does for its restarts. */
export const podName = ({ evidence }: Finding, labels: Record<string, string>): string =>
  evidence.process_labels.map((name) => labels[name] ?? '').join('/');

function scopeText({ total, found }: Chart, hasPods: boolean): string {
  if (hasPods) return found > LINES_MAX ? `per pod, the top ${LINES_MAX} of ${formatCount(found)}` : 'per pod';
  return total.measure === 'average' ? 'per pod' : 'for all pods';
}

function bandsOf(finding: Finding, now: number): Band[] {
  // Advice is about a cost that the service has always had.
  if (finding.kind === 'advice') return [];
  const { since_ms: since, resolved_ms: resolved, is_onset_known: isKnown } = finding;
  return periodsOf(finding, now).map((period) => ({
    ...period,
    startText: period.start === since && isKnown ? `began ${momentText(since, now)}` : '',
    endText: period.end === resolved ? `ended ${momentText(resolved, now)}` : '',
  }));
}

interface Props {
  finding: Finding;
  /** The function to draw. It is empty for the whole service, and null while that is not known. */
  focus: string | null;
  theme: Theme;
}

export function CostChart({ finding, focus, theme }: Props) {
  const { state, now } = usePage();
  const { process_labels: podLabels, restarts } = finding.evidence;
  // A line for each pod stays true while a rollout or a crash changes their number.
  const groupBy = finding.scope === 'all_pods' ? [] : podLabels;
  const query = { ...wholeQueryOf(finding, now), stacks: stacksThrough(finding, focus ?? '') };
  const key = focus === null ? null : `finding cost|${state.tenant}|${JSON.stringify([query, groupBy])}`;
  const answer = useQuery('the time series', key, (signal) =>
    chartOf(query, POINTS, { groupBy, limit: LINES_MAX }, now, { tenant: state.tenant, signal }),
  );
  const chart = answer.data;
  const versions = useVersions(chart ? query : null);
  const lines = useMemo(
    () => (chart?.lines ?? []).map((line) => ({ ...line, label: podName(finding, line.labels) || finding.service })),
    [chart, finding],
  );
  const marks = useMemo(
    () =>
      restarts.map(({ process, at_ms: time }) => ({
        time,
        line: lines.findIndex(({ label }) => label === (process || finding.service)),
      })),
    [restarts, lines, finding.service],
  );
  const bands = useMemo(() => bandsOf(finding, now), [finding, now]);
  const [over, setOver] = useState(-1);
  const lit = useMemo(() => (over < 0 ? null : new Set([over])), [over]);
  const title = measureText(finding, focus);
  return (
    <section className="card series finding-cost-chart" aria-label="Cost over time">
      <div className="card-head">
        <h2>
          {title}
          {chart && `, ${scopeText(chart, groupBy.length > 0)}`}
        </h2>
        {/* Not every kind of finding lists the restarts, so an empty list proves nothing. */}
        {restarts.length > 0 && (
          <span className="muted">
            ▲ {formatCount(restarts.length)} {restarts.length === 1 ? 'restart' : 'restarts'}
          </span>
        )}
      </div>
      <GraphState query={{ ...answer, loading: answer.loading || focus === null }}>
        {chart && (
          <TimeChart
            lines={lines}
            unit={chart.unit}
            type={query.type}
            range={query}
            step={chart.step}
            theme={theme}
            label={title}
            height={136}
            lit={lit}
            marks={marks}
            bands={bands}
            unfinished={chart.unfinished}
            backdrop={{ earlier: null, versions: versions.result, isLoading: versions.isLoading }}
          />
        )}
      </GraphState>
      {lines.length > 1 && (
        <ul className="legend processes" aria-label="Pods in the chart" tabIndex={0}>
          {lines.map(({ label }, i) => (
            <li key={label} onPointerEnter={() => setOver(i)} onPointerLeave={() => setOver(-1)}>
              <i style={{ background: lineColor(i, lines.length, theme) }} />
              {label}
            </li>
          ))}
        </ul>
      )}
    </section>
  );
}
