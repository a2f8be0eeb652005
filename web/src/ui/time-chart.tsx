// A chart of lines over time, drawn by uPlot. Dragging chooses a range, and the arrow keys move it.

import { useEffect, useLayoutEffect, useMemo, useRef, type KeyboardEvent, type RefObject } from 'react';
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import type { Backdrop } from '../data/backdrop';
import { useSetting } from '../data/settings';
import type { Instants } from '../data/time';
import { formatValue } from '../data/units';
import type { Theme } from '../flame/color';
import { axisCaption } from './axis';
import { BackdropLegend } from './chart-backdrop';
import type { Band } from './time-chart/bands';
import { stack, table, type Line, type Mark } from './time-chart/columns';
import { FEW, optionsOf, STRIP, type Design, type Live } from './time-chart/options';

export { lineColor } from './time-chart/colors';
export type { Band } from './time-chart/bands';
export type { Line } from './time-chart/columns';

interface Props {
  lines: Line[];
  unit: string;
  /** The profile type, which says what a unit of `count` counts. */
  type?: string;
  /** Whose costs the values are, such as `per pod`. */
  scope?: string;
  range: Instants;
  step: number;
  theme: Theme;
  label: string;
  height: number;
  /** The colour of a single line. */
  color?: string;
  /** Receives the range that the user has dragged over. */
  brush?: (range: Instants) => void;
  /** The indexes of the lines that stand out. With null, all lines look alike. */
  lit?: ReadonlySet<number> | null;
  /** Whether the lines are drawn as areas on top of each other, the first at the bottom. */
  stacked?: boolean;
  /** The largest value of another chart that has the same scale. */
  top?: number;
  /** The time in milliseconds from which further profiles are expected. */
  unfinished?: number | null;
  /** Called on a double click. */
  zoomOut?: () => void;
  /** The line of a week earlier, and releases. */
  backdrop?: Backdrop;
  marks?: readonly Mark[];
  bands?: readonly Band[];
}

export const LINES_MAX = 41;
/** The opacity of the lines that do not stand out. */
const DIM = 0.18;
const KEYS = ' Arrow left and right move the range, plus and minus zoom.';

/** Keeps a plot in the element `host`, and builds a new one only if its design changes. */
function usePlot(
  host: RefObject<HTMLElement | null>,
  design: Design,
  live: Live,
  lit: ReadonlySet<number> | null,
): void {
  const { lines, unit, range, theme, zone, height, color, stacked, top } = design;
  const { values, unfinished, earlier, versions, marks, bands } = live;
  const latest = useRef(live);
  latest.current = live;
  const plot = useRef<uPlot | null>(null);
  const data = useMemo(() => (stacked ? stack(values) : values), [values, stacked]);
  const lineLooks = lines.map((line) => `${line.label} ${line.times.length < FEW} ${line.color}`);
  const shape = [stacked, zone, top, ...lineLooks].join('\n');

  useLayoutEffect(() => {
    const element = host.current;
    if (!element) return;
    const made = new uPlot(optionsOf(design, element, latest), data, element);
    plot.current = made;
    const observer = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height: height + STRIP }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      made.destroy();
      plot.current = null;
    };
    // eslint-disable-next-line react-hooks/exhaustive-deps -- the next effect passes on new data
  }, [theme, unit, height, shape, range.start, range.end, color]);

  useEffect(() => plot.current?.setData(data), [data, unfinished, earlier, versions, marks, bands]);
  useEffect(() => {
    plot.current?.series.forEach((each, i) => {
      if (i > 0) each.alpha = !lit || lit.has(i - 1) ? 1 : DIM;
    });
    plot.current?.redraw(false);
  }, [lit, data, shape, theme]);
}

/** Returns the range to which a key moves or zooms, or undefined for another key. */
function rangeAfterKey(key: string, { start, end }: Instants): Instants | undefined {
  const quarter = (end - start) / 4;
  return {
    ArrowLeft: { start: start - quarter, end: end - quarter },
    ArrowRight: { start: start + quarter, end: end + quarter },
    '+': { start: start + quarter, end: end - quarter },
    '-': { start: start - 2 * quarter, end: end + 2 * quarter },
  }[key];
}

export function TimeChart(props: Props) {
  const { lines, unit, range, step, theme, height, color, brush, backdrop, marks, bands } = props;
  const { stacked = false, top = 0, unfinished = null } = props;
  const zone = useSetting('zone');
  // A sum of a week earlier does not belong on an axis of rates.
  const earlier = backdrop?.earlier?.unit === unit ? backdrop.earlier : null;
  const versions = backdrop?.versions ?? null;
  const shown = useMemo(() => lines.slice(0, LINES_MAX), [lines]);
  const { start, end } = range;
  const values = useMemo(() => table(shown, { start, end }, step), [shown, start, end, step]);
  const host = useRef<HTMLDivElement>(null);
  const design = { lines: shown, unit, range, theme, zone, height, color, stacked, top };
  usePlot(host, design, { values, brush, earlier, versions, unfinished, marks, bands }, props.lit ?? null);

  const onKeyDown = (event: KeyboardEvent) => {
    const next = rangeAfterKey(event.key, range);
    if (!next) return;
    brush?.(next);
    event.preventDefault();
    event.stopPropagation();
  };
  const caption = [axisCaption(unit, props.type ?? ''), props.scope].filter(Boolean).join(' ');
  return (
    <div
      className="chart"
      ref={host}
      role="application"
      aria-label={`${props.label}. ${summary(lines, unit)}${brush ? KEYS : ''}`}
      tabIndex={brush ? 0 : -1}
      onDoubleClick={props.zoomOut}
      onKeyDown={onKeyDown}
    >
      {caption && <p className="chart-unit">{caption}</p>}
      <BackdropLegend earlier={earlier} versions={versions} isLoading={backdrop?.isLoading ?? false} />
      <div className="chart-tip" aria-hidden="true" />
    </div>
  );
}

function summary(lines: Line[], unit: string): string {
  if (lines.length !== 1) return `${lines.length} lines.`;
  const values = lines[0].values;
  if (!values.length) return 'No data.';
  return `From ${formatValue(Math.min(...values), unit)} to ${formatValue(Math.max(...values), unit)}.`;
}
