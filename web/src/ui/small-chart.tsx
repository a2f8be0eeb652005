// The chart at the end of a row. It starts at zero, and has the colour of a fault only from the time of the fault on.

import type { SmallSeries } from '../data/finding-chart';

/** The chart is drawn in percent of its box. The line keeps this distance from the top and the bottom. */
const MARGIN = 8;

/** Draws the values from the index `first` to before `end`. A point without neighbours is visible by its round ends. */
function pathOf(values: SmallSeries['values'], first: number, end: number): string {
  const highest = Math.max(...values.map(Number)) || 1;
  const commands = values.map((value, i) => {
    if (value === null || i < first || i >= end) return '';
    const x = (100 * (i + 0.5)) / values.length;
    const y = 100 - MARGIN - ((100 - 2 * MARGIN) * value) / highest;
    const continuesLine = i > first && values[i - 1] !== null;
    return `${continuesLine ? 'L' : 'M'}${x.toFixed(1)} ${y.toFixed(1)}h0`;
  });
  return commands.join('');
}

interface Props {
  series: SmallSeries;
  /** When the fault began and ended. Without it, the whole chart is healthy. */
  fault?: { start: number; end?: number | null };
}

export function SmallChart({ series, fault }: Props) {
  // The time before the first profile would only take room. A gap at the end stays, because it shows a silence.
  const skipped = series.values.findIndex((value) => value !== null);
  if (skipped < 0) return null;
  const values = series.values.slice(skipped);
  const step = series.step_ms;
  const from = series.from_ms + skipped * step;
  const indexAt = (time: number) => Math.min(values.length, Math.max(0, (time - from) / step));
  const first = fault ? Math.floor(indexAt(fault.start)) : values.length;
  const end = fault?.end ? Math.ceil(indexAt(fault.end)) : values.length;
  const percent = (index: number) => (100 * index) / values.length;
  return (
    <svg className="small-chart" viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
      {first < end && <rect x={percent(first)} width={percent(end - first)} height="100" />}
      <path d={pathOf(values, 0, values.length)} />
      {first < end && <path className="fault" d={pathOf(values, first, end)} />}
    </svg>
  );
}
