// Saves what an analysis shows as a file. All formats hold the same stacks, and those with a heading say which.

import type { Query } from '../data/api';
import { averagePprof, type Graph } from '../data/graph';
import { describeNarrowed } from '../data/selection';
import { save, zip } from '../data/share';
import { functionTable } from '../data/tables';
import { dateTime, zoneName } from '../data/time';
import type { State } from '../data/url';
import { stacksBeginningWith } from '../flame/build';
import { folded } from '../flame/folded';
import { functions, type FunctionRow } from '../flame/functions';
import { drawFlames, svg, svgDocument } from '../flame/svg';
import { parseSpan, spanOf } from '../flame/zoom';
import type { FlameHandle } from '../ui/flame-graph';
import { describeNode } from '../ui/tooltip';
import type { AnalysisProps, ShownTree } from '../views/analysis/shown-tree';
import { copyCallGraph } from './call-graph';
import { toHtml } from './html';

/** An analysis at the moment at which the user exports it. */
export interface Exported {
  analysis: AnalysisProps;
  shown: ShownTree;
  state: State;
  /** The call path with which the exported stacks begin. */
  path: string[];
  /** The rows of the table on the screen. */
  rows: FunctionRow[];
  /** The flame graphs on the screen, from top to bottom. */
  pictures: ReturnType<FlameHandle['picture']>[];
}

const SVG_WIDTH = 1200;
const NOT_SHOWN = 'Nothing was saved, because the graph is not shown.';

/** The selector and the times of a query, for people who do not have its link. */
const describeQuery = ({ selector, start, end }: Query): string =>
  `${selector}, ${dateTime(start)} to ${dateTime(end)} ${zoneName(end)}`;

/** Returns the sentences below the title. They name the queries that were answered, and not those of the address. */
function listNotes({ analysis: { graph, sides, remarks = [] }, state, path }: Exported): string[] {
  const narrowed = graph && describeNarrowed(graph.source.narrowed);
  return [
    state.tenant && `Tenant: ${state.tenant}`,
    graph && describeQuery(graph.source.queries[0]),
    sides && `Baseline: ${describeQuery(sides[0])}`,
    sides && `Comparison: ${describeQuery(sides[1])}`,
    narrowed && `Only the samples of ${narrowed}`,
    ...remarks,
    state.stacks && `Filter of stacks: ${state.stacks}`,
    path.length > 0 && `Only the stacks that begin with ${path.join(' › ')}`,
  ].filter((note): note is string => Boolean(note));
}

const headingOf = (exported: Exported) => ({
  title: exported.analysis.title,
  notes: listNotes(exported),
  theme: exported.analysis.theme,
});

const saveAsSvg = ({ analysis }: Exported, text: string) => save(`${analysis.name}.svg`, text, 'image/svg+xml');

export async function saveHtml(exported: Exported): Promise<void> {
  const { analysis, shown, state, path } = exported;
  const { tableSource: source, unit } = shown;
  const readAllRows = async () =>
    source
      ? (analysis.graph?.table ?? (await functionTable(source, {}, { tenant: state.tenant }))).rows
      : functions(shown.listed, 0, shown.isListedCut);
  const rows = path.length > 0 ? exported.rows : await readAllRows();
  const tree = stacksBeginningWith(shown.tree, path);
  save(`${analysis.name}.html`, toHtml({ ...headingOf(exported), tree, rows, unit }), 'text/html');
}

export function saveSvg(exported: Exported): void {
  const { analysis, shown, state, path } = exported;
  const { tree, unit } = shown;
  const text = svg(tree, {
    ...headingOf(exported),
    width: SVG_WIDTH,
    focus: path.length > 0 ? shown.zoom : 0,
    span: parseSpan(state.part, spanOf(tree, 0)) ?? undefined,
    orientation: state.orientation,
    colorBy: shown.granularity === 'function' ? state.color : 'function',
    files: analysis.places,
    found: shown.found?.names ?? null,
    describe: (node) => describeNode(tree, node, unit),
  });
  saveAsSvg(exported, text);
}

/** Saves the graphs of a pane that rearranges the stacks, such as the callers above the callees. */
export function savePictures(exported: Exported): void {
  const { pictures, shown } = exported;
  if (pictures.length === 0) throw new Error(NOT_SHOWN);
  const drawings = pictures.map(({ tree, zoom, found, places, ...look }) =>
    drawFlames(tree, {
      ...look,
      width: SVG_WIDTH,
      focus: zoom,
      files: places,
      found: found?.names ?? null,
      describe: (node) => describeNode(tree, node, shown.unit),
    }),
  );
  const heading = headingOf(exported);
  const notes = [...heading.notes, pictures.map(({ label }) => label).join(', and below: ')];
  saveAsSvg(exported, svgDocument({ ...heading, notes }, drawings));
}

export function saveCallGraph(exported: Exported): void {
  const drawn = document.querySelector<SVGSVGElement>('.call-graph svg');
  if (!drawn) throw new Error(NOT_SHOWN);
  const heading = headingOf(exported);
  const notes = [...heading.notes, `Call graph${exported.shown.unit === 'cores' ? ', in cores' : ''}`];
  saveAsSvg(exported, svgDocument({ ...heading, notes }, [copyCallGraph(drawn)]));
}

/** Saves the canvases below each other, as one picture. */
export async function savePng({ analysis }: Exported, parts: HTMLCanvasElement[]): Promise<void> {
  if (!parts.length) throw new Error('Show the flame graph first: PNG saves what is shown.');
  const whole = document.createElement('canvas');
  whole.width = Math.max(...parts.map((part) => part.width));
  whole.height = parts.reduce((sum, part) => sum + part.height, 0);
  const context = whole.getContext('2d');
  let top = 0;
  for (const part of parts) {
    context?.drawImage(part, 0, top);
    top += part.height;
  }
  const blob = await new Promise<Blob | null>((done) => whole.toBlob(done, 'image/png'));
  if (blob) save(`${analysis.name}.png`, blob, 'image/png');
}

export function saveFolded({ analysis: { name, graph }, shown, path }: Exported): void {
  save(`${name}.folded`, folded(stacksBeginningWith(shown.tree, path), graph && foldedCount(graph)), 'text/plain');
}

/**
 * Tools that read folded stacks expect amounts, so a rate is exported as its sum. The average of a state stays as it
 * is.
 */
function foldedCount({ tree, total }: Graph): (value: number) => number {
  return (value) =>
    total.measure === 'average' ? Number(value.toFixed(3)) : Math.round((value * total.sum) / tree.total[0]);
}

/** Saves one of the stored types of a graph of stored profiles. */
export async function savePprof({ analysis, state, path }: Exported, type: string, withLabels: boolean): Promise<void> {
  const { queries, narrowed } = analysis.graph!.source;
  const call = { tenant: state.tenant };
  const bytes = await averagePprof({ ...queries[0], type }, { ...narrowed, callSite: path }, call, withLabels);
  save(`${analysis.name}.pb.gz`, await zip(bytes), 'application/gzip');
}
