// The view of uploaded files. They belong to no service, can be shared by their link, and can be compared in pairs.

import { useEffect, useMemo, type ReactNode } from 'react';
import { allStacksOfFiles } from '../data/all-stacks';
import { file, fileAsSent, fileDiff, files, type AdHocFile, type Call } from '../data/api';
import { fileName } from '../data/share';
import { granularityOf, withGranularity } from '../data/stacks';
import { usePage } from '../data/state';
import { dateTime, zoneName } from '../data/time';
import { timelines } from '../data/timeline';
import { formatChange, formatCount, formatValue, readingColumn } from '../data/units';
import { NODES, type State } from '../data/url';
import { useQuery, type QueryState } from '../data/use-query';
import type { Theme } from '../flame/color';
import { stacksBeginningWith } from '../flame/build';
import { functions } from '../flame/functions';
import { isCut, isEmpty, scaledSides, type FlameTree, type Sides } from '../flame/tree';
import { GraphState } from '../ui/graph-state';
import { Icon } from '../ui/icons';
import { Notes } from '../ui/notes';
import { Notice } from '../ui/notice';
import { Picker } from '../ui/picker';
import { StackTerms } from '../ui/stack-filter';
import { Analysis } from './analysis';
import { DiffLegend } from './analysis/options';
import { DeleteFile } from './files/delete';
import { LineTables } from './lines';

const NONE: string[] = [];
const NODES_MAX = Math.max(...NODES);

/** Files are compared by their measured cost. By shares, a function would seem to change whenever another one does. */
const costDiff: typeof fileDiff = async (...parameters) => {
  const diff = await fileDiff(...parameters);
  return { ...diff, tree: scaledSides(diff.tree, 1, 1, false) };
};

/** A flame graph, with the ids of the one or two files that it shows. */
type FileGraph = Awaited<ReturnType<typeof fileDiff>> & { ids: string[] };

interface Props {
  theme: Theme;
  upload: () => void;
  /** Returns the notice that replaces the view if the server refuses the user. */
  barred: (code: string, message: string) => ReactNode;
}

/** Loads the flame graph of the chosen file, or the diff of two. */
function useFileGraph() {
  const { state, update } = usePage();
  const { tenant, file: id, against, kind, stacks, nodes } = state;
  const ids = [id, against].filter(Boolean);
  const load = async (maxNodes: number, call: Call): Promise<FileGraph> => ({
    ...(await (against
      ? costDiff(id, against, kind, stacks, maxNodes, call)
      : file({ id, type: kind, stacks }, maxNodes, call))),
    ids,
  });
  const key = `${tenant}|${id}|${against}|${kind}|${stacks}`;
  const label = against ? 'the comparison' : 'the file';
  const answer = useQuery(label, id ? `file|${key}|${nodes}` : null, (signal, progress) =>
    load(nodes, { tenant, signal, progress }),
  );
  // While other files load, the figures of the previous ones must not be below their names.
  const shown = answer.data?.ids.join() === ids.join() ? answer : { ...answer, data: undefined };

  // The table must not depend on the number of nodes that the graph shows.
  const needsLarger = shown.data !== undefined && !shown.stale && nodes < NODES_MAX && isCut(shown.data.tree, nodes);
  const larger = useQuery('the table of functions', needsLarger ? `larger|${key}` : null, async (signal, progress) => {
    const { tree } = await load(NODES_MAX, { tenant, signal, progress });
    return { tree, maxNodes: NODES_MAX };
  });

  // The address can still name a type of the previous file. If the server refuses it, the file's default type is shown.
  useEffect(() => {
    if (shown.code === 'invalid_argument' && kind && !shown.error?.includes('filter of stacks'))
      update({ kind: '' }, 'replace');
  }, [shown.code, shown.error, kind, update]);
  return { shown, larger: larger.stale ? undefined : larger.data };
}

/**
 * Reads the threads of a single file in order of time. The flame graph does not wait for this, because the file can be
 * large.
 */
function useThreads(isFileLoaded: boolean) {
  const { tenant, file: id, against, stacks, thread } = usePage().state;
  const key = isFileLoaded && !against ? `order|${tenant}|${id}` : null;
  const read = async (signal: AbortSignal) => timelines(await fileAsSent(id, { tenant, signal }));
  const order = useQuery('', key, read, { outlastsRefresh: true });
  // The browser puts a file in order of time, so the server's filter cannot apply to that.
  const all = (!stacks && !order.stale && order.data) || [];
  // A link to a thread must not show the merged file first.
  const isAwaited = thread !== '' && !against && !order.data && !order.error;
  return { all, chosen: thread ? all[Number(thread)] : undefined, isAwaited };
}

type Threads = ReturnType<typeof useThreads>;

/** The uploaded files by their id. */
type KnownFiles = ReadonlyMap<string, AdHocFile>;

const nameIn = (known: KnownFiles, id: string) => known.get(id)?.name ?? nameOf(id);
const uploadTimeIn = (known: KnownFiles, id: string) => (known.has(id) ? dateTime(known.get(id)!.uploaded) : '');
const opening = (id: string): Partial<State> => ({ file: id, against: '', focus: '', func: '' });

export function Files({ theme, upload, barred }: Props) {
  const { state, update } = usePage();
  const { tenant } = state;
  const list = useQuery('the files', `files|${tenant}`, (signal) => files({ tenant, signal }));
  const known = useMemo(() => new Map((list.data ?? []).map((each) => [each.id, each])), [list.data]);
  const { shown, larger } = useFileGraph();
  const threads = useThreads(shown.data !== undefined);
  const refused = list.error && barred(list.code, list.error);
  return (
    <>
      <div className="query" role="search" aria-label="Query">
        <Pickers known={known} isLoading={list.loading} graph={shown.data} threads={threads} />
        <span className="spacer" />
        <button type="button" className="button" onClick={upload}>
          <Icon name="upload" /> <span>Upload a file</span>
        </button>
      </div>
      <main id="content" className="explore files" aria-busy={list.loading || shown.loading} tabIndex={-1}>
        {state.file && <StackTerms />}
        {list.error && (refused || <ListProblem list={list} />)}
        {!list.error && !state.file && <List files={list.data} upload={upload} open={(id) => update(opening(id))} />}
        {!list.error && state.file && (
          <GraphState query={shown}>
            {shown.data && (
              <OpenFile
                graph={shown.data}
                larger={larger}
                threads={threads}
                known={known}
                stale={shown.stale}
                theme={theme}
              />
            )}
          </GraphState>
        )}
      </main>
    </>
  );
}

function ListProblem({ list }: { list: QueryState<AdHocFile[]> }) {
  return (
    <Notice tone="error" title="The files could not be listed" action={{ text: 'Try again', run: list.retry }}>
      {list.error}
    </Notice>
  );
}

interface PickersProps {
  known: KnownFiles;
  isLoading: boolean;
  graph: FileGraph | undefined;
  threads: Threads;
}

function Pickers({ known, isLoading, graph, threads: { all: threads } }: PickersProps) {
  const { state, update } = usePage();
  const ids = useMemo(() => [...known.keys()], [known]);
  const name = (id: string) => nameIn(known, id);
  const when = (id: string) => uploadTimeIn(known, id);
  return (
    <>
      <Picker
        id="service"
        label="File"
        shortcut="p"
        placeholder="choose"
        value={state.file}
        options={ids}
        text={name}
        note={when}
        loading={isLoading}
        choose={(id) => update(opening(id))}
      />
      {state.file && (
        <Picker
          id="type"
          label="Type"
          shortcut="t"
          placeholder="choose"
          value={graph?.type ?? state.kind}
          options={graph?.types ?? NONE}
          text={(word) => word.replaceAll('_', ' ')}
          note={() => ''}
          choose={(word) => update({ kind: word, focus: '' })}
        />
      )}
      {state.file && (
        <Picker
          label="Compare with"
          placeholder="none"
          value={state.against}
          options={['', ...ids.filter((id) => id !== state.file)]}
          text={(id) => (id ? name(id) : 'none')}
          note={when}
          choose={(id) => update({ against: id, focus: '' })}
        />
      )}
      {state.against && (
        <button
          type="button"
          className="button quiet"
          title="Swap the two files"
          onClick={() => update({ file: state.against, against: state.file, focus: '' })}
        >
          <Icon name="swap" /> <span>Swap</span>
        </button>
      )}
      {threads.length > 0 && (
        <Picker
          label="Order"
          placeholder="merged"
          value={state.thread}
          options={['', ...threads.keys()].map(String)}
          text={(index) => (index ? `by time: ${threads[Number(index)].name}` : 'merged')}
          note={() => ''}
          choose={(index) => update({ thread: index, focus: '', part: '' })}
        />
      )}
    </>
  );
}

interface OpenFileProps {
  graph: FileGraph;
  larger: { tree: FlameTree; maxNodes: number } | undefined;
  threads: Threads;
  known: KnownFiles;
  stale: boolean;
  theme: Theme;
}

function OpenFile({ graph, larger, threads, known, stale, theme }: OpenFileProps) {
  const { state, update, now } = usePage();
  const { tree, unit, type, ids } = graph;
  const title = ids.map((id) => nameIn(known, id)).join(' → ');
  if (isEmpty(tree))
    return (
      <Notice title="An empty profile">
        {title} has no samples of this type{state.stacks && ' that pass the filter'}.
      </Notice>
    );
  const thread = threads.chosen;
  const hasLines = granularityOf(state.stacks) === 'function';
  const remarks = ids.map((id) => `${nameIn(known, id)}, uploaded ${uploadTimeIn(known, id)} ${zoneName(now)}`);
  return (
    <>
      <div className="file-head">
        <button type="button" className="button quiet" onClick={() => update(opening(''))}>
          <Icon name="back" /> <span>All files</span>
        </button>
        <h1 title={title}>{title}</h1>
        {tree.sides && !stale && <TotalChange sides={tree.sides} unit={unit} />}
        <span className="spacer" />
        {tree.sides ? <DiffLegend /> : <span className="muted">{uploadTimeIn(known, state.file)}</span>}
        {!tree.sides && <DeleteFile id={state.file} name={title} />}
      </div>
      {!state.against && <Notes notes={graph.notes?.map((text) => ({ kind: 'file', text }))} />}
      {thread && (
        <Analysis
          key={state.thread}
          tree={thread.tree}
          unit={thread.unit}
          theme={theme}
          title={`${title} · ${thread.name}`}
          name={fileName(title, thread.name)}
          remarks={remarks}
          stale={false}
          isOrdered
        />
      )}
      {!thread && !threads.isAwaited && (
        <Analysis
          tree={tree}
          unit={unit}
          allStacks={allStacksOfFiles(ids.map((id) => ({ id, type, stacks: state.stacks })))}
          larger={larger}
          theme={theme}
          title={title}
          name={fileName(title, type)}
          remarks={[`Type: ${type}`, ...remarks]}
          stale={stale}
          lines={hasLines ? (func, path) => <FileLines func={func} path={path} kind={type} /> : undefined}
        />
      )}
    </>
  );
}

function TotalChange({ sides: { leftTicks: before, rightTicks: after }, unit }: { sides: Sides; unit: string }) {
  return (
    <p className="compare-sum">
      {formatValue(before, unit)} → {formatValue(after, unit)}
      {before > 0 && <span className="muted"> {formatChange((after / before - 1) * 100)} %</span>}
    </p>
  );
}

/**
 * The lines of a function in one file or both, from their stacks by line. A frame of these is called `function
 * file:line`.
 */
function FileLines({ func, path: callPath, kind }: { func: string; path: string[]; kind: string }) {
  const { tenant, file: first, against, stacks } = usePage().state;
  const byLine = (id: string) => ({ id, type: kind, stacks: withGranularity(stacks, 'line') });
  const answer = useQuery('the lines', `file lines|${tenant}|${first}|${against}|${kind}|${stacks}`, (signal) =>
    Promise.all([first, against].filter(Boolean).map((id) => file(byLine(id), NODES_MAX, { tenant, signal }))),
  );
  const tables = useMemo(() => {
    const isNamed = (frame: string, name: string) => frame === name || frame.startsWith(`${name} `);
    return answer.data?.map(({ tree, unit }) => {
      return { rows: functions(stacksBeginningWith(tree, callPath, isNamed)), whole: tree.total[0], unit };
    });
  }, [answer.data, callPath]);
  const data = tables?.map(({ rows, whole, unit }) => {
    const format = readingColumn([whole], unit);
    const amount = (value: number) => ({ sum: value, value, share: value / whole, text: format(value) });
    const lines = rows.flatMap(({ label, self, total }) => {
      const [, path = '', line = '0'] = label.slice(func.length).match(/^ (.*):(\d+)$/) ?? [];
      return label.startsWith(func) && (path || label === func)
        ? [{ file: path, line: Number(line), start_line: 0, self: amount(self), total: amount(total), inlined: {} }]
        : [];
    });
    return { lines, notes: [] };
  });
  return <LineTables func={func} owner={first} answer={{ ...answer, data }} textOf={({ text }) => text} />;
}

function List({
  files: all,
  upload,
  open,
}: {
  files: AdHocFile[] | undefined;
  upload: () => void;
  open: (id: string) => void;
}) {
  if (!all) return null;
  if (!all.length)
    return (
      <Notice title="No files yet" action={{ text: 'Upload a file', run: upload }}>
        Drop a pprof, JFR, speedscope, flamebearer, perf script or folded file anywhere on this page. It is stored for
        your tenant. Everyone with access to the tenant can open its link.
      </Notice>
    );
  return (
    <section className="card file-list" aria-label="Files">
      <div className="card-head">
        <h2>Files</h2>
        <span className="muted">{formatCount(all.length)}</span>
      </div>
      <div className="scroll" tabIndex={0} role="region" aria-label="Files, scrolls">
        <table className="exemplars">
          <thead>
            <tr>
              <th scope="col">Name</th>
              <th scope="col">Uploaded</th>
              <th scope="col">
                <span className="sr-only">Actions</span>
              </th>
            </tr>
          </thead>
          <tbody>
            {all.map((each) => (
              <tr key={each.id} onClick={() => open(each.id)}>
                <td className="labels">
                  <button type="button" className="link plain" onClick={() => open(each.id)}>
                    {each.name}
                  </button>
                </td>
                <td>{dateTime(each.uploaded)}</td>
                <td className="number" onClick={(event) => event.stopPropagation()}>
                  <DeleteFile id={each.id} name={each.name} />
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </section>
  );
}

/** The name within an id, `<ulid>-<name in hex>`. */
export function nameOf(id: string): string {
  const hex = id.split('-')[1] ?? '';
  if (!/^([0-9a-f]{2})+$/.test(hex)) return id;
  return new TextDecoder().decode(Uint8Array.from(hex.match(/../g)!, (pair) => Number.parseInt(pair, 16)));
}
