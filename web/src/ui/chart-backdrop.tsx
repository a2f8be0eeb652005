// Draws the backdrop of a time chart, and names it in a legend: the line of a week earlier, and marks of releases.

import type uPlot from 'uplot';
import type { Backdrop, EarlierLine } from '../data/backdrop';
import { VERSIONS_MAX, type Release, type Versions } from '../data/releases';
import { dateTime, type Instants } from '../data/time';
import { formatCount } from '../data/units';
import type { Theme } from '../flame/color';

/** Releases that are so close to each other that they share a mark. */
export interface Mark {
  /** In CSS pixels from the left edge of the plot. */
  x: number;
  releases: Release[];
}

/** Releases within this many pixels of a mark's first one belong to it. */
const MARK_WIDTH = 10;
/** With fewer pixels for each mark than this, marks have neither lines nor names. */
const ROOM_PER_LINE = 100;
/** A commit hash is recognisable by its start. */
const NAME_MAX = 14;
/** How many releases the legend names for screen readers and on hover. */
const LISTED_MAX = 10;

const INK = { light: '97 100 111', dark: '154 157 168' };

/** Groups releases, which are in order of time, into marks. */
export function placeMarks(releases: readonly Release[], { start, end }: Instants, width: number): Mark[] {
  const marks: Mark[] = [];
  for (const release of releases) {
    if (release.first < start || release.first > end) continue;
    const x = ((release.first - start) / (end - start)) * width;
    const last = marks.at(-1);
    if (last && x - last.x < MARK_WIDTH) last.releases.push(release);
    else marks.push({ x, releases: [release] });
  }
  return marks;
}

/** Returns what names a release: its version, and its service too if several services have versions. */
export function releaseNamer({ found }: Versions): (release: Release) => string {
  const several = found.some(({ service }) => service !== found[0].service);
  return ({ service, value }) => {
    const version = value.length > NAME_MAX ? `${value.slice(0, NAME_MAX - 1)}…` : value;
    return several ? `${service} ${version}` : version;
  };
}

export function drawReleases({ ctx, bbox }: uPlot, versions: Versions, range: Instants, theme: Theme): void {
  const ratio = devicePixelRatio;
  const [width, height] = [bbox.width / ratio, bbox.height / ratio];
  const marks = placeMarks(versions.releases, range, width);
  const hasRoom = marks.length * ROOM_PER_LINE <= width;
  const name = releaseNamer(versions);
  ctx.save();
  ctx.translate(bbox.left, bbox.top);
  ctx.scale(ratio, ratio);
  ctx.font = '11px ui-sans-serif, system-ui, sans-serif';
  ctx.textAlign = 'left';
  ctx.textBaseline = 'top';
  ctx.lineJoin = 'round';
  ctx.setLineDash([]);
  // Where the last name ends. A name is left out if it would touch that one or the next mark.
  let taken = 0;
  marks.forEach(({ x: exact, releases }, i) => {
    const x = Math.round(exact) + 0.5;
    ctx.fillStyle = `rgb(${INK[theme]} / 55%)`;
    if (hasRoom) ctx.fillRect(x - 0.5, 0, 1, height);
    ctx.fillStyle = `rgb(${INK[theme]})`;
    ctx.fill(new Path2D(`M${x - 3.5} -3h7l-3.5 6z`));
    const text = name(releases[releases.length - 1]) + (releases.length > 1 ? ` and ${releases.length - 1} more` : '');
    const length = ctx.measureText(text).width;
    const left = x + 6 + length < (marks[i + 1]?.x ?? width + 16) - 4 ? x + 6 : x - 6 - length;
    if (hasRoom && left >= taken) {
      ctx.strokeStyle = theme === 'light' ? '#ffffff' : '#131418';
      ctx.lineWidth = 3;
      ctx.strokeText(text, left, -3);
      ctx.fillText(text, left, -3);
    }
    taken = Math.max(x, hasRoom && left >= taken ? left + length : 0) + 6;
  });
  ctx.restore();
}

export function drawEarlier(plot: uPlot, { times, values }: EarlierLine, theme: Theme): void {
  const { ctx, bbox } = plot;
  ctx.save();
  ctx.beginPath();
  ctx.rect(bbox.left, bbox.top, bbox.width, bbox.height);
  ctx.clip();
  ctx.strokeStyle = `rgb(${INK[theme]} / 70%)`;
  ctx.lineWidth = devicePixelRatio;
  ctx.setLineDash([4 * devicePixelRatio, 3 * devicePixelRatio]);
  ctx.beginPath();
  values.forEach((value, i) => {
    if (value === null) return;
    const [x, y] = [plot.valToPos(times[i] / 1000, 'x', true), plot.valToPos(value, 'y', true)];
    // A line starts a little early, so that a single step is visible too.
    if ((values[i - 1] ?? null) === null) ctx.moveTo(x - 2 * devicePixelRatio, y);
    ctx.lineTo(x, y);
  });
  ctx.stroke();
  ctx.restore();
}

/** The value of the step that holds `time`. */
export const earlierValueAt = ({ times, values, stepMs }: EarlierLine, time: number): number | null =>
  values[Math.round((time - times[0]) / stepMs)] ?? null;

export function BackdropLegend({ earlier, versions, isLoading }: Backdrop) {
  const releases = versions?.releases ?? [];
  const listed = versions
    ? releases
        .slice(-LISTED_MAX)
        .map((release) => `${releaseNamer(versions)(release)} at ${dateTime(release.first).slice(0, 16)}`)
        .join(', ')
    : '';
  const ellipsis = releases.length > LISTED_MAX ? '…, ' : '';
  return (
    <p className="chart-legend" aria-busy={isLoading}>
      {earlier && (
        <span>
          <i className="earlier" /> a week earlier
        </span>
      )}
      {releases.length > 0 && (
        <span title={`First profiles with a new value of the label ${versions?.label}: ${ellipsis}${listed}`}>
          <i className="release" /> {releases.length === 1 ? 'release' : `${formatCount(releases.length)} releases`}
          <span className="sr-only">: {listed}</span>
        </span>
      )}
      {versions?.tooMany && <span>releases are not marked: more than {formatCount(VERSIONS_MAX)} versions</span>}
    </p>
  );
}
