// The tooltip of a chart. It is updated without React, because it changes at every pixel.

import uPlot from 'uplot';
import type { Backdrop } from '../../data/backdrop';
import { localDate, localTime, type Instants } from '../../data/time';
import { formatValue } from '../../data/units';
import { earlierValueAt, placeMarks, releaseNamer } from '../chart-backdrop';
import { paintOf } from './colors';

/** The maximum number of lines that the tooltip lists. */
const TIP_ROWS = 8;
/**
 * The tooltip names the releases of a mark that is this many pixels from the pointer, and at most this many of them.
 */
const TIP_REACH = 6;
const TIP_RELEASES = 4;

/** Returns the rows for the line of a week earlier and for releases, each with a name and a value. */
export function backdropRows(
  { cursor: { idx, left = -1 }, data, over }: uPlot,
  { earlier, versions }: Pick<Backdrop, 'earlier' | 'versions'>,
  range: Instants,
): [string, string][] {
  const value = earlier && typeof idx === 'number' ? earlierValueAt(earlier, data[0][idx] * 1000) : null;
  const rows: [string, string][] =
    earlier && value !== null ? [['a week earlier', formatValue(value, earlier.unit)]] : [];
  if (!versions) return rows;
  const near = placeMarks(versions.releases, range, over.clientWidth).flatMap(({ x, releases }) =>
    Math.abs(x - left) <= TIP_REACH ? releases : [],
  );
  const name = releaseNamer(versions);
  for (const release of near.slice(0, TIP_RELEASES))
    rows.push([`release ${name(release)}`, localTime(release.first, 1e12)]);
  return near.length > TIP_RELEASES ? [...rows, [`and ${near.length - TIP_RELEASES} more`, '']] : rows;
}

/** Shows the time and the values under the pointer, followed by the rows `further`. */
export function showTip(
  element: HTMLElement,
  plot: uPlot,
  [, ...columns]: uPlot.AlignedData,
  unit: string,
  unfinished: number | null,
  further: [string, string][],
): void {
  const box = element.querySelector<HTMLElement>('.chart-tip');
  if (!box) return;
  const { idx, idxs, left = -1 } = plot.cursor;
  if (idx === null || idx === undefined || left < 0) {
    box.style.visibility = 'hidden';
    return;
  }
  const rows = plot.series
    .slice(1)
    .map((series, i) => ({
      label: String(series.label ?? ''),
      value: columns[i]?.[idxs?.[i + 1] ?? idx],
      color: paintOf(series),
    }))
    .filter((row) => row.value !== null && row.value !== undefined)
    .sort((a, b) => (b.value as number) - (a.value as number))
    .slice(0, TIP_ROWS);
  const time = plot.data[0][idxs?.[1] ?? idx] * 1000;
  const day = localDate(time) === localDate(Date.now()) ? '' : `${localDate(time)} `;
  box.replaceChildren(
    line(`${day}${localTime(time, 0)}${unfinished !== null && time >= unfinished ? ', so far' : ''}`, '', ''),
    ...rows.map((row) => line(row.label, formatValue(row.value as number, unit), rows.length > 1 ? row.color : '')),
    ...further.map(([name, value]) => line(name, value, '')),
  );
  box.style.visibility = 'visible';
  const at = left + plot.over.offsetLeft;
  const fitsOnTheRight = at + 12 + box.offsetWidth <= element.clientWidth;
  box.style.transform = `translateX(${Math.round(fitsOnTheRight ? at + 12 : at - box.offsetWidth - 12)}px)`;
}

function line(label: string, value: string, color: string): HTMLElement {
  const row = document.createElement('p');
  const name = document.createElement('span');
  if (color) {
    const dot = document.createElement('i');
    dot.style.background = color;
    name.append(dot);
  }
  name.append(label);
  const figure = document.createElement('b');
  figure.textContent = value;
  row.append(name, figure);
  return row;
}
