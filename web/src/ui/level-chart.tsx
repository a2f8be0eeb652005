// The chart of one kind of measurement in the overview of a service. It is small, unless the kind is unusual.

import type { KindOverview } from '../data/overview';
import { usePage } from '../data/state';
import { localTime, momentText, type Instants } from '../data/time';
import { formatValue } from '../data/units';
import { axisTicks, axisValues } from './axis';
import { DestinationLink } from './leads';

/** A chart is drawn in percent of its box, and its highest value leaves this much room. */
const HEADROOM = 1.1;

export interface ChartRelease {
  name: string;
  since: number;
}

/** The series from zero, its usual level as a dashed line, and a link over each time in which it differs from that. */
export function LevelChart({
  kind: { title, series, timestamps, step_ms: step, deviations, total, to },
  usual,
  bands,
  releases,
  hasAxis,
}: {
  kind: KindOverview;
  /** Null if the measurement has no usual level. */
  usual: number | null;
  bands: Instants[];
  releases: ChartRelease[];
  hasAxis: boolean;
}) {
  const { now } = usePage();
  const highest = Math.max(usual ?? 0, ...series.map(Number));
  const x = (time: number) => Math.min(100, Math.max(0, (100 * (time - to.from_ms)) / (to.until_ms - to.from_ms)));
  const y = (value: number) => 99 - (98 * value) / (highest * HEADROOM || 1);
  // A point without neighbours is a line of no length, which its round ends make visible.
  const line = series
    .map((value, i) =>
      value === null
        ? ''
        : `${typeof series[i - 1] === 'number' ? 'L' : 'M'}${x(timestamps[i] + step / 2)} ${y(value)}h0`,
    )
    .join('');
  const format = (value: number) => formatValue(value, total.value_unit);
  const valueFrom = (start: number) => {
    const deviation = deviations.find(({ from_ms: from }) => from === start);
    return deviation ? format(deviation.value) : 'unusual';
  };
  const ticks = hasAxis ? axisTicks(highest * HEADROOM, total.value_unit) : [];
  return (
    <>
      <div className="level-chart">
        {axisValues(ticks, total.value_unit).map((text, i) => (
          <span key={i} className="level-tick" style={{ top: `${y(ticks[i])}%` }} aria-hidden="true">
            <span>{text}</span>
          </span>
        ))}
        <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
          {usual !== null && <path className="usual" d={`M0 ${y(usual)}H100`} />}
          <path d={line} />
        </svg>
        {releases
          .filter(({ since }) => since > to.from_ms && since < to.until_ms)
          .map(({ name, since }) => (
            <span
              key={since}
              className="level-release"
              style={{ left: `${x(since)}%` }}
              title={`${name}, ${localTime(since)}`}
            />
          ))}
        {bands.map(({ start, end }) => (
          <span
            key={`${start} ${end}`}
            className="deviation"
            style={{ left: `${x(start)}%`, width: `${x(end) - x(start)}%` }}
          >
            <DestinationLink
              to={{ ...to, from_ms: start, until_ms: end }}
              className="deviation-link"
              label={`${title}: ${valueFrom(start)} from ${localTime(start)} to ${localTime(end)}`}
            />
          </span>
        ))}
      </div>
      <p className="level-text level-times muted">
        {[to.from_ms, (to.from_ms + to.until_ms) / 2, to.until_ms].map((time) => (
          <span key={time}>{momentText(time, now)}</span>
        ))}
      </p>
      <p className="level-text muted">
        <span>{usual !== null && `usually ${format(usual)}`}</span>
        <span>up to {format(Math.max(...series.map(Number))).replace(' waiting', '')}</span>
      </p>
    </>
  );
}
