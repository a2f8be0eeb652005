// A flame graph with its tools: search, panes, table, sandwich, export. Used by every view that has a tree.

import { useCallback, useDeferredValue, useMemo, useRef, useState, type CSSProperties, type ReactNode } from 'react';
import { allStacksOfProfiles, type AllStacks } from '../data/all-stacks';
import type { Query } from '../data/api';
import type { Graph } from '../data/graph';
import type { Place } from '../data/readings';
import { regexProblem } from '../data/selector';
import { setSetting, useSetting } from '../data/settings';
import { save } from '../data/share';
import { sourceLink, sourceTemplate } from '../data/sources';
import { granularityOf, toggled } from '../data/stacks';
import { usePage } from '../data/state';
import { functionTable, type Source } from '../data/tables';
import { formatCount, formatShare, formatValue, isPerProcess } from '../data/units';
import { NODES, type Pane, type State } from '../data/url';
import { useRows } from '../data/use-rows';
import { collapseRecursion, hasRecursion, leftHeavy } from '../flame/build';
import { hueOf, LEGEND_MAX, packages, packagesOfRows, palette, type Theme } from '../flame/color';
import { fold, isFold } from '../flame/fold';
import { folded } from '../flame/folded';
import { functions, heaviestNode, sortRows, type FunctionRow } from '../flame/functions';
import { packageOf } from '../flame/package';
import { matcher, search as searchTree } from '../flame/search';
import { svg } from '../flame/svg';
import { callSite, findKey, isCut, isEmpty, nodeCount, nodeKey, OTHER, pathOf, type FlameTree } from '../flame/tree';
import { formatSpan, parseSpan, spanOf } from '../flame/zoom';
import { ExportMenu, type ExportItem } from '../ui/export-menu';
import { FlameGraph, type FlameHandle } from '../ui/flame-graph';
import { FunctionTable } from '../ui/function-table';
import { Icon } from '../ui/icons';
import { Popover } from '../ui/popover';
import { loadedOnUse } from '../ui/loaded-on-use';
import { Segmented } from '../ui/segmented';
import { SourceDialog } from '../ui/source-dialog';
import { HEADINGS, StackTools } from '../ui/stack-filter';
import { describeNode } from '../ui/tooltip';
import { Lines } from './lines';
import { Sandwich } from './sandwich';

const InvertedPane = loadedOnUse(async () => (await import('./whole-graphs')).InvertedPane);
const CallGraphPane = loadedOnUse(async () => (await import('./whole-graphs')).CallGraphPane);

/** A graph of stored profiles, or any other tree with the unit of its values. */
type Shown = { graph: Graph; tree?: never; unit?: never } | { graph?: never; tree: FlameTree; unit: string };

interface Props {
  /** The queries of a diff. If its tree was cut, they give the exact table. */
  sides?: [Query, Query];
  /** The same tree with more nodes, for the table. */
  larger?: { tree: FlameTree; maxNodes: number };
  /** Requests the inverted graph and the call graph, if the tree is not of stored profiles. */
  allStacks?: AllStacks;
  theme: Theme;
  title: string;
  /** What exported files are called by. */
  name: string;
  stale: boolean;
  /** One of two on the page: the key for searching is the other's. */
  second?: boolean;
  /** Blocks stand in order of time: the same stack may come again, and has no place of its own in an address but its part of the time. */
  isOrdered?: boolean;
  /** Where functions stand in source code. */
  places?: ReadonlyMap<string, Place>;
  /** The same for the graph's table of own code. */
  ownPlaces?: ReadonlyMap<string, Place>;
  /** Saves the pprof of one of the graph's stored types. */
  pprof?: (type: string, withLabels: boolean) => Promise<void>;
  onCallSite?: (path: string[]) => void;
  /** The pane of functions over time; `open` shows a function in the graph. */
  trend?: (open: (name: string) => void) => ReactNode;
  /** The functions that changed, beside the graph; `open` as for `trend`. */
  changes?: (open: (name: string) => void) => ReactNode;
  /** The lines of a function, if the tree is not of stored profiles. */
  lines?: (name: string) => ReactNode;
  /** Whether only the main tools are shown. */
  isCompact?: boolean;
  /** What an exported page says below its title. */
  remarks?: string[];
}

const PANES: { value: Pane; text: string; title: string }[] = [
  { value: 'both', text: 'Both', title: 'Table and flame graph' },
  { value: 'flame', text: 'Graph', title: 'Flame graph' },
  { value: 'table', text: 'Table', title: 'Table' },
  { value: 'sandwich', text: 'Callers', title: 'Callers and callees of one function' },
];

const INVERTED = {
  value: 'inverted' as Pane,
  text: 'Inverted',
  title: 'The functions with own cost on top, and their callers below',
};
const CALLS = {
  value: 'calls' as Pane,
  text: 'Call graph',
  title: 'Functions as boxes and calls as arrows, as in go tool pprof',
};
const COMPACT_PANES: Pane[] = ['both', 'lines', 'changes'];
const LINES = { value: 'lines' as Pane, text: 'Lines', title: 'The cost of each line of one function' };
const TREND = { value: 'trend' as Pane, text: 'Trend', title: 'Top functions over time' };
const CHANGES = { value: 'changes' as Pane, text: 'Changes', title: 'Which functions changed beyond the noise' };

export function Analysis(props: Props & Shown) {
  const {
    graph,
    sides,
    larger,
    theme,
    title,
    name,
    stale,
    second = false,
    isOrdered = false,
    places,
    ownPlaces,
    pprof,
    onCallSite,
    trend,
    changes,
    lines,
    isCompact = false,
    remarks = [],
  } = props;
  const { tree: original, unit } = props.graph ?? props;
  const { state, update, notify } = usePage();
  const [told, setTold] = useState<string | null>(null);
  const granularity = granularityOf(state.stacks);
  const arrange = useCallback(
    (of: FlameTree) => {
      const collapsed = state.collapse && hasRecursion(of) ? collapseRecursion(of) : of;
      return state.heavy ? leftHeavy(collapsed) : collapsed;
    },
    [state.collapse, state.heavy],
  );
  const recursive = useMemo(() => hasRecursion(original), [original]);
  const tree = useMemo(() => arrange(original), [arrange, original]);
  const query = useDeferredValue(state.search);
  const found = useMemo(() => searchTree(tree, query, places), [tree, query, places]);
  const zoom = useMemo(() => (state.focus ? Math.max(0, findKey(tree, state.focus)) : 0), [tree, state.focus]);
  const marked = useMemo(() => (state.func ? tree.names.indexOf(state.func) : -1), [tree, state.func]);
  const flame = useRef<FlameHandle>(null);
  const profiles = graph?.source ?? (sides && sourceOfDiff(sides, original)) ?? undefined;
  const stored = granularity === 'function' ? profiles : undefined;
  // The server has no graphs of a tree that the browser has built from bare addresses.
  const allStacks = props.allStacks ?? (profiles && graph?.table !== null ? allStacksOfProfiles(profiles) : undefined);
  const panes = [
    ...PANES,
    ...(!allStacks ? [] : tree.sides ? [INVERTED] : [INVERTED, CALLS]),
    ...(stored || lines ? [LINES] : []),
    ...(trend ? [TREND] : []),
    ...(changes ? [CHANGES] : []),
  ];
  const pane = panes.some((each) => each.value === state.pane) ? state.pane : 'both';

  const wasCut = useMemo(() => !isOrdered && isCut(original, state.nodes), [isOrdered, original, state.nodes]);
  const source = graph?.table ? graph.source : sides && wasCut ? sourceOfDiff(sides, original) : null;
  const largerTree = useMemo(() => larger && arrange(larger.tree), [larger, arrange]);
  const listed = largerTree ?? tree;
  const isOfOne = pane === 'sandwich' || pane === 'lines';
  const isOfAll = pane === 'inverted' || pane === 'calls';
  const isFocused = !isOfOne && !isOfAll && zoom > 0;
  const root = useMemo(
    () => (isFocused ? Math.max(0, findKey(listed, state.focus)) : 0),
    [isFocused, listed, state.focus],
  );
  const {
    rows,
    missing,
    stale: rowsStale,
  } = useRows({
    tree: listed,
    root,
    isCut: larger ? isCut(larger.tree, larger.maxNodes) : wasCut,
    source,
    table: graph?.table ?? null,
    search: query,
  });
  // A search, and the table below a block, must find every function.
  const ownTable = root === 0 && !query ? graph?.ownTable : undefined;
  const ownRows = state.rows === 'own' ? ownTable?.rows : undefined;
  const heaviest = useMemo(
    () => (isOfOne ? (sortRows(ownRows ?? rows, 'self', true)[0]?.label ?? '') : ''),
    [isOfOne, ownRows, rows],
  );
  const halves = [useRef<FlameHandle>(null), useRef<FlameHandle>(null)];
  const setZoom = useCallback(
    (node: number) =>
      update(
        isOrdered
          ? { focus: '', part: node > 0 ? formatSpan(spanOf(tree, node), spanOf(tree, 0)) : '' }
          : { focus: node > 0 ? nodeKey(tree, node) : '' },
      ),
    [tree, update, isOrdered],
  );
  const ownNames = useMemo(
    () => graph?.ownTable && new Set(graph.ownTable.rows.map(({ label }) => label)),
    [graph?.ownTable],
  );
  const withFolds = useMemo(
    () => (state.fold && !isOrdered ? fold(tree, ownNames) : null),
    [state.fold, isOrdered, tree, ownNames],
  );
  // A fold must not hide what the user has asked for.
  const hidesWanted = useMemo(
    () =>
      withFolds?.placed.some(
        (at, node) => at < 0 && (node === zoom || tree.name[node] === marked || found?.names[tree.name[node]]),
      ),
    [withFolds, tree, zoom, marked, found],
  );
  const folds = hidesWanted ? null : withFolds;
  const drawn = folds?.tree ?? tree;
  const originOf = (node: number) => folds?.origin[node] ?? node;
  const sandwich = useCallback((name: string) => update({ pane: 'sandwich', func: name }), [update]);
  const setPart = useCallback((part: string) => update({ part }, 'replace'), [update]);
  const focusOn = (label: string): Partial<State> => {
    const node = heaviestNode(tree, label);
    if (node < 0) notify('The block is too small for this graph: increase the number of nodes (Display)');
    return { func: label, focus: node > 0 ? nodeKey(tree, node) : '' };
  };
  const actionsOf = (label: string) => {
    if (label === OTHER || granularity === 'line') return [];
    const filter = (
      text: string,
      word: string,
      value = `${granularity === 'function' ? 'name' : granularity}:${label}`,
    ) => ({ text, run: () => update({ stacks: toggled(state.stacks, { word, value }), focus: '' }) });
    const itsPackage = granularity === 'function' && packageOf(label, places);
    return [
      ...(stored || lines ? [{ text: 'Show its lines', run: () => update({ pane: 'lines', func: label }) }] : []),
      filter('Show only its stacks', 'focus'),
      filter('Exclude its stacks', 'ignore'),
      filter(`Hide ${granularity}`, 'hide'),
      ...(itsPackage ? [filter('Hide package', 'hide', `package:${itsPackage}`)] : []),
    ];
  };
  const onSource = (label: string) => {
    const place = places?.get(label);
    const link = place && sourceLink(sourceTemplate(), label, place);
    if (link) window.open(link, '_blank', 'noopener');
    else setTold(label);
  };
  // A block that is a package has its own name's colour.
  const colorBy = granularity === 'function' ? state.color : 'function';
  const problem =
    query.length > 2 && query.startsWith('/') && query.endsWith('/') ? regexProblem(query.slice(1, -1)) : null;
  const split = useSetting('split');
  const types = graph?.types ?? [];

  const exports: ExportItem[] = [
    {
      text: 'HTML',
      note: 'graph and table',
      run: async () => {
        const { toHtml } = await import('../export/html');
        const exact = source && (graph?.table ?? (await functionTable(source, {}, { tenant: state.tenant })));
        const allRows = exact?.rows ?? functions(listed, 0, larger ? isCut(larger.tree, larger.maxNodes) : wasCut);
        const notes = [...remarks, ...(state.stacks ? [`Filter of stacks: ${state.stacks}`] : [])];
        save(`${name}.html`, toHtml({ title, notes, tree, rows: allRows, unit }), 'text/html');
      },
    },
    {
      text: 'PNG',
      note: 'what is shown',
      run: () =>
        savePng(
          [flame, ...halves].flatMap((each) => each.current?.canvas() ?? []),
          `${name}.png`,
        ),
    },
    {
      text: 'SVG',
      note: 'all levels',
      run: () =>
        save(
          `${name}.svg`,
          svg(tree, {
            title,
            width: 1200,
            focus: zoom,
            span: parseSpan(state.part, spanOf(tree, 0)) ?? undefined,
            orientation: state.orientation,
            theme,
            colorBy,
            files: places,
            found: found?.names ?? null,
            describe: (node) => describeNode(tree, node, unit),
          }),
          'image/svg+xml',
        ),
    },
    {
      text: 'Folded stacks',
      note: 'text',
      run: () => save(`${name}.folded`, folded(tree, graph && foldedCount(graph)), 'text/plain'),
    },
    // A pprof file holds one stored type.
    ...(pprof
      ? types.map((type) => ({
          text: 'pprof',
          note: types.length > 1 ? type : 'gzipped',
          run: () => pprof(type, false),
        }))
      : []),
    ...(pprof
      ? types.map((type) => ({
          text: 'With labels',
          note: types.length > 1 ? type : 'the same, for -tags',
          run: () => pprof(type, true),
        }))
      : []),
  ];

  if (isEmpty(original)) return null;
  const look = { unit, theme, orientation: state.orientation, colorBy, onSandwich: sandwich, places } as const;
  const table = (
    <FunctionTable
      tree={listed}
      root={root}
      all={ownRows ?? rows}
      heading={HEADINGS[granularity]}
      stale={rowsStale}
      isReading={graph !== undefined}
      isPerProcess={graph !== undefined && isPerProcess(graph.total)}
      isWide={pane === 'table'}
      places={ownRows ? ownPlaces : places}
      unit={unit}
      search={query}
      sort={state.sort === 'p' ? 'change' : state.sort}
      ascending={state.ascending}
      setSort={(sort, ascending) => update({ sort, ascending }, 'replace')}
      marked={state.func}
      choose={(row) => update({ func: row.label === state.func && !isOfOne ? '' : row.label }, 'replace')}
      open={(row) => sandwich(row.label)}
    />
  );
  return (
    <section className={stale ? 'analysis stale' : 'analysis'} aria-label="Flame graph and table">
      <div className="tools">
        <Segmented
          label="Pane"
          value={pane}
          options={panes.filter(({ value }) => !isCompact || value === pane || COMPACT_PANES.includes(value))}
          choose={(value) => update({ pane: value })}
        />
        <div className="search">
          <Icon name="search" />
          <input
            id={second ? undefined : 'search'}
            type="search"
            aria-label="Find functions"
            aria-keyshortcuts={second ? undefined : '/'}
            placeholder="Find functions"
            spellCheck={false}
            value={state.search}
            onChange={(event) => update({ search: event.target.value }, 'replace')}
            onKeyDown={(event) => {
              if (event.key !== 'Escape') return;
              event.stopPropagation();
              if (state.search) update({ search: '' }, 'replace');
              else event.currentTarget.blur();
            }}
          />
          {problem ? (
            <span className="search-problem" role="alert" title={problem}>
              invalid regular expression
            </span>
          ) : found ? (
            <span className="search-share" role="status">
              {wasCut
                ? shareInCut(found.value, tree.total[0], query, root === 0 && !missing ? rows : null, places)
                : formatShare(found.value, tree.total[0])}
              <span className="sr-only">
                {' '}
                in {found.nodes === 1 ? 'one place' : `${formatCount(found.nodes)} places`}
              </span>
            </span>
          ) : (
            !second && <kbd>/</kbd>
          )}
        </div>
        <span className="spacer" />
        {!second && !isCompact && <StackTools />}
        {pane !== 'trend' && !isCompact && (
          <>
            <Options recursive={recursive} diff={tree.sides !== null} nodes={nodeCount(tree)} />
            <ExportMenu items={exports} fail={notify} />
          </>
        )}
      </div>
      {pane === 'trend' ? (
        trend?.((label) => update({ ...focusOn(label), pane: 'both', search: '' }))
      ) : (
        <>
          <Crumbs
            tree={tree}
            node={isOfAll ? 0 : zoom}
            isCompact={isCompact}
            isPart={state.part !== ''}
            unit={unit}
            graph={graph}
            setZoom={setZoom}
          />
          <div
            className={`panes show-${isOfOne ? 'sandwich' : pane === 'calls' ? 'flame' : isOfAll ? 'both' : pane}`}
            style={split ? ({ '--split': `${split}%` } as CSSProperties) : undefined}
          >
            {pane === 'changes' && <div className="pane">{changes?.((label) => update(focusOn(label)))}</div>}
            {pane !== 'flame' && pane !== 'calls' && pane !== 'changes' && (
              <div className="pane listing">
                {ownTable && <RowsChoice own={ownRows} whole={listed.total[0]} />}
                <div className="pane-table">{table}</div>
                {missing && !ownRows && <p className="hint">{missing}</p>}
              </div>
            )}
            {pane === 'lines' && stored ? (
              <Lines
                func={state.func || heaviest}
                unit={unit}
                source={
                  ownRows?.some(({ label }) => label === (state.func || heaviest))
                    ? { ...stored, queries: stored.queries.map((each) => ({ ...each, stacks: 'own' })) }
                    : stored
                }
              />
            ) : pane === 'lines' ? (
              lines?.(state.func || heaviest)
            ) : pane === 'inverted' ? (
              <InvertedPane
                {...look}
                stacks={allStacks!}
                upright={original}
                arrange={arrange}
                query={query}
                ref={flame}
              />
            ) : pane === 'calls' ? (
              <CallGraphPane stacks={allStacks!} unit={unit} query={query} />
            ) : pane === 'sandwich' ? (
              <Sandwich
                {...look}
                tree={listed}
                search={query}
                func={state.func || heaviest}
                source={source}
                arrange={arrange}
                handles={halves}
              />
            ) : (
              pane !== 'table' && (
                <div className="pane graph">
                  {pane === 'both' && !isCompact && <Edge />}
                  {!tree.sides && colorBy === 'package' && (
                    <Packages
                      tree={listed}
                      exact={source && wasCut ? graph?.table?.rows : undefined}
                      places={places}
                      theme={theme}
                    />
                  )}
                  <FlameGraph
                    {...look}
                    tree={drawn}
                    found={found}
                    ref={flame}
                    label={title}
                    zoom={folds?.placed[zoom] ?? zoom}
                    setZoom={(node) =>
                      folds && isFold(drawn.names[drawn.name[node]]) ? update({ fold: false }) : setZoom(originOf(node))
                    }
                    part={state.part}
                    setPart={setPart}
                    marked={marked}
                    actionsOf={actionsOf}
                    onSource={places && onSource}
                    onSearch={(text) => update({ search: text }, 'replace')}
                    onElsewhere={(text) => update({ view: 'functions', find: text })}
                    onCallSite={onCallSite && ((node) => onCallSite(callSite(tree, originOf(node))))}
                  />
                </div>
              )
            )}
          </div>
        </>
      )}
      {told !== null && places?.has(told) && (
        <SourceDialog name={told} place={places.get(told)!} close={() => setTold(null)} />
      )}
    </section>
  );
}

function sourceOfDiff(queries: Query[], { sides }: FlameTree): Source | null {
  return (
    sides && {
      queries,
      narrowed: {},
      sides: { leftTicks: sides.leftTicks, rightTicks: sides.rightTicks, byShare: sides.byShare },
    }
  );
}

/** Tools that read folded stacks expect amounts, so a rate is exported as its sum. The average of a state stays as it is. */
function foldedCount({ tree, total }: Graph): (value: number) => number {
  return (value) =>
    total.measure === 'average' ? Number(value.toFixed(3)) : Math.round((value * total.sum) / tree.total[0]);
}

/** A cut tree hides matches in its smallest blocks. The share of a single function is known from a complete table. */
function shareInCut(
  inTree: number,
  whole: number,
  search: string,
  rows: FunctionRow[] | null,
  places?: ReadonlyMap<string, Place>,
): string {
  const matches = matcher(search, places);
  const found = matches && rows?.filter(({ label }) => matches(label));
  if (found && found.length <= 1) return formatShare(found[0]?.total ?? 0, whole);
  return `≥ ${formatShare(
    (found ?? []).reduce((most, { total }) => Math.max(most, total), inTree),
    whole,
  )}`;
}

/** Says whether the table lists own code or all functions, and switches between them. */
function RowsChoice({ own, whole }: { own: FunctionRow[] | undefined; whole: number }) {
  const { update } = usePage();
  return (
    <p className="rows-choice">
      <span className="muted">
        {own
          ? `Own code with the libraries it calls: ${formatShare(
              own.reduce((sum, row) => sum + row.self, 0),
              whole,
            )} of all`
          : 'All functions'}
      </span>
      <button type="button" className="button small" onClick={() => update({ rows: own ? 'all' : 'own' })}>
        {own ? 'List all functions' : 'List own code'}
      </button>
    </p>
  );
}

/** Which colour is which package; one is searched for by a click. */
function Packages({
  tree,
  exact,
  places,
  theme,
}: {
  tree: FlameTree;
  exact?: FunctionRow[];
  places?: ReadonlyMap<string, Place>;
  theme: Theme;
}) {
  const { state, update } = usePage();
  const rows = useMemo(
    () => (exact ? packagesOfRows(exact, places) : packages(tree, places)).slice(0, LEGEND_MAX),
    [tree, exact, places],
  );
  const { fill } = palette(theme);
  return (
    <ul className="packages" aria-label="Packages">
      {rows.map(({ name, cost }) => {
        const query = `package:${name}`;
        return (
          <li key={name}>
            <button
              type="button"
              aria-pressed={state.search === query}
              title={`${name}: ${formatShare(cost, tree.total[0])} by itself`}
              onClick={() => update({ search: state.search === query ? '' : query }, 'replace')}
            >
              <i style={{ background: fill[hueOf(name)] }} />
              <span className="legend-text">{name.split('/').slice(-2).join('/')}</span>
              <span className="muted">{formatShare(cost, tree.total[0])}</span>
            </button>
          </li>
        );
      })}
    </ul>
  );
}

/** The table is no narrower, and the graph neither, in percent. */
const SPLIT_MIN = 15;
const SPLIT_MAX = 80;

/** The edge between table and graph, which a hand or the arrow keys move. */
function Edge() {
  const split = useSetting('split');
  const set = (percent: number) =>
    setSetting('split', String(Math.round(Math.max(SPLIT_MIN, Math.min(SPLIT_MAX, percent)))));
  return (
    <div
      className="edge"
      role="separator"
      tabIndex={0}
      aria-orientation="vertical"
      aria-label="Width of the table"
      aria-valuenow={Number(split || 36)}
      aria-valuemin={SPLIT_MIN}
      aria-valuemax={SPLIT_MAX}
      title="Drag to resize; double-click to reset"
      onDoubleClick={() => setSetting('split', '')}
      onPointerDown={(event) => event.currentTarget.setPointerCapture(event.pointerId)}
      onPointerMove={(event) => {
        const box = event.currentTarget.closest('.panes')?.getBoundingClientRect();
        if (event.buttons && box) set(((event.clientX - box.left) / box.width) * 100);
      }}
      onKeyDown={(event) => {
        const by = { ArrowLeft: -2, ArrowRight: 2 }[event.key];
        if (!by) return;
        event.preventDefault();
        event.stopPropagation();
        set(Number(split || 36) + by);
      }}
    />
  );
}

/** What is shown; callers above callees. */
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

function Options({ recursive, diff, nodes }: { recursive: boolean; diff: boolean; nodes: number }) {
  const { state, update } = usePage();
  return (
    <>
      <Segmented
        label="Direction"
        value={state.orientation}
        options={[
          { value: 'icicle', text: 'Down', title: 'Root on top' },
          { value: 'flame', text: 'Up', title: 'Root at the bottom' },
        ]}
        choose={(orientation) => update({ orientation }, 'replace')}
      />
      <Popover
        label="Display"
        align="right"
        className="button quiet"
        button={
          <>
            <span>Display</span>
            <Icon name="chevron" />
          </>
        }
      >
        {() => (
          <div className="form">
            {!diff && (
              <div className="form-row">
                <span>Colour by</span>
                <Segmented
                  label="Colour by"
                  value={state.color}
                  options={[
                    { value: 'package', text: 'Package' },
                    { value: 'function', text: 'Function' },
                  ]}
                  choose={(color) => update({ color }, 'replace')}
                />
              </div>
            )}
            {diff && <DiffLegend />}
            <label className="form-row">
              <span>Left-heavy order</span>
              <input
                type="checkbox"
                checked={state.heavy}
                onChange={(event) => update({ heavy: event.target.checked }, 'replace')}
              />
            </label>
            <label className="form-row">
              <span>Fold chains that pass cost on</span>
              <input
                type="checkbox"
                checked={state.fold}
                onChange={(event) => update({ fold: event.target.checked }, 'replace')}
              />
            </label>
            <label className="form-row">
              <span>Collapse recursion</span>
              <input
                type="checkbox"
                checked={state.collapse}
                onChange={(event) => update({ collapse: event.target.checked }, 'replace')}
              />
            </label>
            {!recursive && <p className="hint">No function here calls itself directly.</p>}
            <label className="form-row">
              <span>Maximum nodes</span>
              <select
                className="input"
                value={state.nodes}
                onChange={(event) => update({ nodes: Number(event.target.value) }, 'replace')}
              >
                {NODES.map((each) => (
                  <option key={each} value={each}>
                    {formatCount(each)}
                  </option>
                ))}
              </select>
            </label>
            <p className="hint">{formatCount(nodes)} nodes shown. What is too small is summed up in “other”.</p>
          </div>
        )}
      </Popover>
    </>
  );
}

export function DiffLegend() {
  return (
    <p className="legend-diff">
      <i className="swatch less" /> less
      <i className="swatch same" /> same
      <i className="swatch more" /> more
    </p>
  );
}

/** What the value of the whole graph was computed from. */
function basisOf({ total, source, sumUnit }: Graph): string {
  const profiles = total.profiles > 1 ? `${formatCount(total.profiles)} profiles` : 'one profile';
  if (total.measure === 'average') return total.profiles > 1 ? `mean of ${profiles}` : profiles;
  if (source.narrowed.spans?.length || source.narrowed.traces?.length) return '';
  return total.measure === 'rate'
    ? `${formatValue(total.sum, sumUnit)} in ${profiles}`
    : total.profiles > 1
      ? `sum of ${profiles}`
      : profiles;
}

interface CrumbsProps {
  tree: FlameTree;
  node: number;
  isPart: boolean;
  isCompact: boolean;
  unit: string;
  graph?: Graph;
  setZoom: (node: number) => void;
}

function Crumbs({ tree, node, isPart, isCompact, unit, graph, setZoom }: CrumbsProps) {
  const beside = node > 0 ? formatShare(tree.total[node], tree.total[0]) : graph ? basisOf(graph) : '';
  const path = pathOf(tree, node);
  const shown = isCompact && node === 0 ? [] : path.length > 4 ? [path[0], ...path.slice(-3)] : path;
  return (
    <nav className="crumbs" aria-label="Focused block">
      {shown.map((each, i) => (
        <span key={each} className="crumb">
          {i > 0 && <span aria-hidden="true">{i === 1 && path.length > 4 ? ' … ' : ' › '}</span>}
          <button
            type="button"
            title={tree.names[tree.name[each]]}
            aria-current={each === node ? 'true' : undefined}
            onClick={() => setZoom(each)}
          >
            {tree.names[tree.name[each]]}
          </button>
        </span>
      ))}
      <span className="crumb-value">
        {tree.sides
          ? `${formatValue(tree.sides.leftTotal[node], unit)} → ${formatValue(tree.sides.rightTotal[node], unit)}${tree.sides.confirmed && !tree.sides.byShare ? ' for the same work' : ''}`
          : `${formatValue(tree.total[node], unit)}${beside && ` · ${beside}`}`}
      </span>
      {(node > 0 || isPart) && (
        <button type="button" className="reset" onClick={() => setZoom(0)}>
          Reset <kbd>Esc</kbd>
        </button>
      )}
    </nav>
  );
}
