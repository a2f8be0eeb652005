// The entries of an analysis's export menu.

import type { Graph } from '../../data/graph';
import { save } from '../../data/share';
import type { Page } from '../../data/state';
import { functionTable } from '../../data/tables';
import { folded } from '../../flame/folded';
import { functions } from '../../flame/functions';
import { svg } from '../../flame/svg';
import { parseSpan, spanOf } from '../../flame/zoom';
import type { ExportItem } from '../../ui/export-menu';
import { describeNode } from '../../ui/tooltip';
import { lookOf, type AnalysisProps, type ShownTree } from './shown-tree';

const SVG_WIDTH = 1200;

/** `canvases` returns the flame graphs that are on the screen, from top to bottom. */
export function exportItems(
  analysis: AnalysisProps,
  shown: ShownTree,
  page: Page,
  canvases: () => HTMLCanvasElement[],
): ExportItem[] {
  const { name, graph } = analysis;
  const saveFolded = () => save(`${name}.folded`, folded(shown.tree, graph && foldedCount(graph)), 'text/plain');
  return [
    { text: 'HTML', note: 'graph and table', run: () => saveHtml(analysis, shown, page) },
    { text: 'PNG', note: 'what is shown', run: () => savePng(canvases(), `${name}.png`) },
    { text: 'SVG', note: 'all levels', run: () => saveSvg(analysis, shown, page) },
    { text: 'Folded stacks', note: 'text', run: saveFolded },
    ...pprofItems(analysis),
  ];
}

/** A pprof file holds one stored type, so each type has its own entries. */
function pprofItems({ graph, pprof }: AnalysisProps): ExportItem[] {
  if (!graph || !pprof) return [];
  const { types } = graph;
  const itemsOf = (text: string, note: string, withLabels: boolean) =>
    types.map((type) => ({ text, note: types.length > 1 ? type : note, run: () => pprof(type, withLabels) }));
  return [...itemsOf('pprof', 'gzipped', false), ...itemsOf('With labels', 'the same, for -tags', true)];
}

async function saveHtml(
  { name, title, graph, remarks = [] }: AnalysisProps,
  shown: ShownTree,
  { state }: Page,
): Promise<void> {
  const { toHtml } = await import('../../export/html');
  const { tree, unit, tableSource } = shown;
  const exact = tableSource && (graph?.table ?? (await functionTable(tableSource, {}, { tenant: state.tenant })));
  const rows = exact?.rows ?? functions(shown.listed, 0, shown.isListedCut);
  const notes = state.stacks ? [...remarks, `Filter of stacks: ${state.stacks}`] : remarks;
  save(`${name}.html`, toHtml({ title, notes, tree, rows, unit }), 'text/html');
}

function saveSvg(analysis: AnalysisProps, shown: ShownTree, page: Page): void {
  const { tree, unit } = shown;
  const { orientation, theme, colorBy, places } = lookOf(analysis, shown, page);
  const text = svg(tree, {
    title: analysis.title,
    width: SVG_WIDTH,
    focus: shown.zoom,
    span: parseSpan(page.state.part, spanOf(tree, 0)) ?? undefined,
    orientation,
    theme,
    colorBy,
    files: places,
    found: shown.found?.names ?? null,
    describe: (node) => describeNode(tree, node, unit),
  });
  save(`${analysis.name}.svg`, text, 'image/svg+xml');
}

/** Saves the canvases below each other, as one picture. */
async function savePng(parts: HTMLCanvasElement[], name: string): Promise<void> {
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
  if (blob) save(name, blob, 'image/png');
}

/**
 * Tools that read folded stacks expect amounts, so a rate is exported as its sum. The average of a state stays as it
 * is.
 */
function foldedCount({ tree, total }: Graph): (value: number) => number {
  return (value) =>
    total.measure === 'average' ? Number(value.toFixed(3)) : Math.round((value * total.sum) / tree.total[0]);
}
