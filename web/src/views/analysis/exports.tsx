// The export menu of an analysis. It offers the formats that can hold what the open pane shows.

import { useActivities } from '../../data/activity';
import { usePage } from '../../data/state';
import type { Pane } from '../../data/url';
import type { Exported } from '../../export/files';
import { shortName } from '../../flame/draw';
import { ExportMenu, type ExportItem } from '../../ui/export-menu';
import type { FlameHandle } from '../../ui/flame-graph';
import { showsAllStacks } from './panes';
import type { AnalysisProps, ShownTree } from './shown-tree';
import type { Listing } from './table-pane';

interface Props {
  analysis: AnalysisProps;
  shown: ShownTree;
  listing: Listing;
  pane: Pane;
  /** The call path with which the pane's stacks begin. */
  path: string[];
  /** Returns the flame graphs that are on the screen, from top to bottom. */
  graphs: () => FlameHandle[];
}

const loadFiles = () => import('../../export/files');
type Files = Awaited<ReturnType<typeof loadFiles>>;

export function Exports({ analysis, shown, listing, pane, path, graphs }: Props) {
  const { state, notify } = usePage();
  const isLoading = useActivities().length > 0;
  const isRearranged = showsAllStacks(pane);
  // A pane that rearranges the stacks has a query of its own.
  const isReady = !analysis.stale && !listing.stale && !(isRearranged && isLoading);
  const item = (text: string, note: string, save: (files: Files, exported: Exported) => void | Promise<void>) => ({
    text,
    note,
    run: async () => {
      // The page can change while the script loads.
      const exported = {
        analysis,
        shown,
        state,
        path,
        rows: listing.rows,
        pictures: graphs().map((it) => it.picture()),
      };
      await save(await loadFiles(), exported);
    },
  });
  const ofStacks = (note: string) => (isRearranged ? 'as a usual flame graph' : note);
  const canvases = () => graphs().flatMap((graph) => graph.canvas() ?? []);
  const svg = item('SVG', 'all levels', (files, exported) => {
    if (pane === 'calls') return files.saveCallGraph(exported);
    return isRearranged ? files.savePictures(exported) : files.saveSvg(exported);
  });
  // A pprof file holds one stored type, so each type has its own entries.
  const types = path.length === 0 || shown.isRealPath ? (analysis.graph?.types ?? []) : [];
  const pprof = (text: string, note: string, withLabels: boolean) =>
    types.map((type) =>
      item(text, types.length > 1 ? type : note, (files, exported) => files.savePprof(exported, type, withLabels)),
    );
  const items: ExportItem[] = [
    item('HTML', ofStacks('graph and table'), (files, exported) => files.saveHtml(exported)),
    ...(pane === 'calls' ? [] : [item('PNG', 'what is shown', (files, it) => files.savePng(it, canvases()))]),
    svg,
    item('Folded stacks', 'text', (files, exported) => files.saveFolded(exported)),
    ...pprof('pprof', 'gzipped', false),
    ...pprof('With labels', 'the same, for -tags', true),
  ];
  const scope = path.length > 0 ? `Only the stacks of ${shortName(path[path.length - 1])}` : 'All stacks';
  const obstacle = isLoading ? 'Waiting for the query…' : 'What is shown is outdated. Run the query again.';
  return <ExportMenu title={isReady ? scope : obstacle} items={items} isReady={isReady} fail={notify} />;
}
