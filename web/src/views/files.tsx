// Files that people uploaded to look at: of no service, shared by their address, compared two by two.

import { useEffect, useMemo, type ReactNode } from 'react';
import { allStacksOfFiles } from '../data/all-stacks';
import { file, fileAsSent, fileDiff, files, type AdHocFile } from '../data/api';
import { fileName } from '../data/share';
import { granularityOf, withGranularity } from '../data/stacks';
import { usePage } from '../data/state';
import { dateTime } from '../data/time';
import { timelines } from '../data/timeline';
import { formatChange, formatCount, formatValue } from '../data/units';
import { NODES } from '../data/url';
import { useQuery } from '../data/use-query';
import type { Theme } from '../flame/color';
import { functions } from '../flame/functions';
import { isCut, isEmpty, scaledSides } from '../flame/tree';
import { GraphState } from '../ui/graph-state';
import { Icon } from '../ui/icons';
import { Notes } from '../ui/notes';
import { Notice } from '../ui/notice';
import { Picker } from '../ui/picker';
import { StackTerms } from '../ui/stack-filter';
import { Analysis } from './analysis';
import { DiffLegend } from './analysis/options';
import { LineTables } from './lines';

const NONE: string[] = [];
const NODES_MAX = Math.max(...NODES);

/** Files are compared by their measured cost. By shares, a function would seem to change whenever another one does. */
const costDiff: typeof fileDiff = async (...parameters) => {
  const diff = await fileDiff(...parameters);
  return { ...diff, tree: scaledSides(diff.tree, 1, 1, false) };
};

interface Props {
  theme: Theme;
  upload: () => void;
  /** What stands instead when the server lets nobody in. */
  barred: (code: string, message: string) => ReactNode;
}

export function Files({ theme, upload, barred }: Props) {
  const { state, update } = usePage();
  const call = { tenant: state.tenant };
  const list = useQuery('the files', `files|${state.tenant}`, (signal) => files({ ...call, signal }));
  const known = useMemo(
    () => new Map<string, AdHocFile>((list.data ?? []).map((each) => [each.id, each])),
    [list.data],
  );
  const ids = useMemo<string[]>(() => [...known.keys()], [known]);
  const queryOf = (id: string, type = state.kind) => ({ id, type, stacks: state.stacks });
  const one = useQuery(
    'the file',
    state.file && !state.against
      ? `file|${state.tenant}|${state.file}|${state.kind}|${state.stacks}|${state.nodes}`
      : null,
    (signal, progress) => file(queryOf(state.file), state.nodes, { ...call, signal, progress }),
  );
  const both = useQuery(
    'the comparison',
    state.file && state.against
      ? `files|${state.tenant}|${state.file}|${state.against}|${state.kind}|${state.stacks}|${state.nodes}`
      : null,
    (signal, progress) =>
      costDiff(state.file, state.against, state.kind, state.stacks, state.nodes, { ...call, signal, progress }),
  );
  const shown = state.against ? both : one;
  const data = shown.data;
  // The table must not depend on the number of nodes that the graph shows.
  const needsLarger = data !== undefined && !shown.stale && state.nodes < NODES_MAX && isCut(data.tree, state.nodes);
  const larger = useQuery(
    'the table of functions',
    needsLarger ? `larger|${state.tenant}|${state.file}|${state.against}|${state.kind}|${state.stacks}` : null,
    async (signal, progress) => {
      const { tree } = await (state.against
        ? costDiff(state.file, state.against, state.kind, state.stacks, NODES_MAX, { ...call, signal, progress })
        : file(queryOf(state.file), NODES_MAX, { ...call, signal, progress }));
      return { tree, maxNodes: NODES_MAX };
    },
  );
  // A kind of the file before, which this one has not: the server then says so; the page asks without.
  useEffect(() => {
    if (shown.code === 'invalid_argument' && state.kind && !shown.error?.includes('filter of stacks'))
      update({ kind: '' }, 'replace');
  }, [shown.code, shown.error, state.kind, update]);

  const name = (id: string) => known.get(id)?.name ?? nameOf(id);
  const when = (id: string) => (known.get(id) ? dateTime(known.get(id)!.uploaded) : '');
  const kind = data?.type ?? state.kind;
  const title = state.against ? `${name(state.file)} → ${name(state.against)}` : name(state.file);
  // The graph does not wait for it: the server merges stacks, and the file itself may be large.
  const order = useQuery(
    '',
    one.data && !state.against ? `order|${state.tenant}|${state.file}` : null,
    async (signal) => timelines(await fileAsSent(state.file, { ...call, signal })),
  );
  // The browser puts a file in order of time, so the server's filter cannot apply to that.
  const threads = (!state.stacks && !order.stale && order.data) || [];
  const thread = threads[Number(state.thread || -1)];
  // A link to a thread opens on it, and not on all of the file first.
  const isComing = !!state.thread && !state.against && !order.data && !order.error;
  const refused = list.error && barred(list.code, list.error);
  return (
    <>
      <div className="query" role="search" aria-label="Query">
        <Picker
          id="service"
          label="File"
          shortcut="p"
          placeholder="choose"
          value={state.file}
          options={ids}
          text={name}
          note={when}
          loading={list.loading}
          choose={(id) => update({ file: id, against: '', focus: '', func: '' })}
        />
        {state.file && (
          <Picker
            id="type"
            label="Type"
            shortcut="t"
            placeholder="choose"
            value={kind}
            options={data?.types ?? NONE}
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
        <span className="spacer" />
        <button type="button" className="button" onClick={upload}>
          <Icon name="upload" /> <span>Upload a file</span>
        </button>
      </div>
      <main id="content" className="explore files" aria-busy={list.loading || shown.loading} tabIndex={-1}>
        {state.file && <StackTerms />}
        {refused ? (
          refused
        ) : list.error ? (
          <Notice
            tone="error"
            title={unknown(list.code) ? 'This server does not support this view yet' : 'The files could not be listed'}
            action={{ text: 'Try again', run: list.retry }}
          >
            {unknown(list.code) ? 'Upload the profile into a service instead.' : list.error}
          </Notice>
        ) : !state.file ? (
          <List
            files={list.data}
            upload={upload}
            open={(id) => update({ file: id, against: '', focus: '', func: '' })}
          />
        ) : (
          <GraphState query={shown}>
            {data &&
              (isEmpty(data.tree) ? (
                <Notice title="An empty profile">
                  {title} has no samples of this type{state.stacks && ' that pass the filter'}.
                </Notice>
              ) : (
                <>
                  <div className="file-head">
                    <button
                      type="button"
                      className="button quiet"
                      onClick={() => update({ file: '', against: '', focus: '', func: '' })}
                    >
                      <Icon name="back" /> <span>All files</span>
                    </button>
                    <h1 title={title}>{title}</h1>
                    {data.tree.sides && (
                      <p className="compare-sum">
                        {formatValue(data.tree.sides.leftTicks, data.unit)} →{' '}
                        {formatValue(data.tree.sides.rightTicks, data.unit)}
                        {data.tree.sides.leftTicks > 0 && (
                          <span className="muted">
                            {' '}
                            {formatChange((data.tree.sides.rightTicks / data.tree.sides.leftTicks - 1) * 100)} %
                          </span>
                        )}
                      </p>
                    )}
                    <span className="spacer" />
                    {data.tree.sides ? <DiffLegend /> : <span className="muted">{when(state.file)}</span>}
                  </div>
                  {!state.against && <Notes notes={one.data?.notes?.map((text) => ({ kind: 'file', text }))} />}
                  {isComing ? null : thread ? (
                    <Analysis
                      key={state.thread}
                      tree={thread.tree}
                      unit={thread.unit}
                      theme={theme}
                      title={`${title} · ${thread.name}`}
                      name={fileName(title, thread.name)}
                      stale={false}
                      isOrdered
                    />
                  ) : (
                    <Analysis
                      tree={data.tree}
                      unit={data.unit}
                      allStacks={allStacksOfFiles(
                        [state.file, state.against].filter(Boolean).map((id) => queryOf(id, kind)),
                      )}
                      larger={larger.stale ? undefined : larger.data}
                      theme={theme}
                      title={title}
                      name={fileName(title, kind)}
                      stale={shown.stale}
                      lines={
                        granularityOf(state.stacks) === 'function'
                          ? (func) => <FileLines func={func} kind={kind} />
                          : undefined
                      }
                    />
                  )}
                </>
              ))}
          </GraphState>
        )}
      </main>
    </>
  );
}

/** The lines of a function in one file or both, from their stacks by line. A frame of these is called `function file:line`. */
function FileLines({ func, kind }: { func: string; kind: string }) {
  const { tenant, file: first, against, stacks } = usePage().state;
  const answer = useQuery('the lines', `file lines|${tenant}|${first}|${against}|${kind}|${stacks}`, (signal) =>
    Promise.all(
      [first, against].filter(Boolean).map(async (id) => {
        const { tree, unit } = await file({ id, type: kind, stacks: withGranularity(stacks, 'line') }, NODES_MAX, {
          tenant,
          signal,
        });
        return { rows: functions(tree), whole: tree.total[0], unit };
      }),
    ),
  );
  const data = answer.data?.map(({ rows, whole, unit }) => {
    const amount = (value: number) => ({ sum: value, value, share: value / whole, text: formatValue(value, unit) });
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
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </section>
  );
}

const unknown = (code: string) => code === '404' || code === 'not_found' || code === 'unimplemented';

/** The name within an id, `<ulid>-<name in hex>`. */
export function nameOf(id: string): string {
  const hex = id.split('-')[1] ?? '';
  if (!/^([0-9a-f]{2})+$/.test(hex)) return id;
  return new TextDecoder().decode(Uint8Array.from(hex.match(/../g)!, (pair) => Number.parseInt(pair, 16)));
}
