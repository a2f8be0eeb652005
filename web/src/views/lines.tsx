// The cost of each line of one function, beside its source if the user has opened the file.

import { useState } from 'react';
import { readings, type Amount, type LineRow, type Report } from '../data/readings';
import { useSetting } from '../data/settings';
import { sourceLink } from '../data/sources';
import { usePage } from '../data/state';
import { valueOf, type Source } from '../data/tables';
import { formatShare, readingColumn } from '../data/units';
import { useQuery, type QueryState } from '../data/use-query';
import { GraphState } from '../ui/graph-state';
import { Notes } from '../ui/notes';

/** The number of lines of source around each line with a cost. */
const CONTEXT = 5;
const SIDES = ['Baseline', 'Comparison'];
/** The files that were opened, by side and path. They never leave the browser. */
const opened = new Map<string, string[]>();

type LinesOfSide = Pick<Report, 'lines' | 'notes'>;

export function Lines({ func, source, unit }: { func: string; source: Source; unit: string }) {
  const { tenant, service } = usePage().state;
  const { queries, narrowed, sides } = source;
  const key = `lines|${tenant}|${JSON.stringify([queries, narrowed])}|${func}`;
  const answer = useQuery('the lines', func ? key : null, (signal) =>
    Promise.all(
      queries.map((query): Promise<LinesOfSide> =>
        readings(query, { include: ['lines'], function: func, ...narrowed }, { tenant, signal }),
      ),
    ),
  );
  // The lines of a diff have the scale of the table beside them, which can be per pod, for the same work, or in shares.
  const totals = answer.data?.flatMap(({ lines = [] }, side) => lines.map(({ total }) => valueOf(total, side, source)));
  const format = readingColumn(totals ?? [], unit);
  const textOf: AmountText = (amount, side) =>
    sides?.byShare ? formatShare(amount.share, 1) : format(valueOf(amount, side, source));
  return <LineTables func={func} owner={service} answer={answer} textOf={textOf} />;
}

/** Writes a cost of the side with this index. */
type AmountText = (amount: Amount, side: number) => string;

interface TablesProps {
  func: string;
  /** The service or uploaded file to which opened source files belong. */
  owner: string;
  answer: QueryState<LinesOfSide[]>;
  textOf: AmountText;
}

/** Each side has its own table, because an edit moves the lines. */
export function LineTables({ func, owner, answer, textOf }: TablesProps) {
  return (
    <div className={answer.stale ? 'pane lines stale' : 'pane lines'} role="region" aria-label="Lines" tabIndex={0}>
      <GraphState query={answer}>
        {answer.data?.map(({ lines = [], notes }, side, all) => (
          <section key={side}>
            <p className="half-title">
              {all.length > 1 ? `${SIDES[side]}: lines` : 'Lines'} of <b>{func}</b>
            </p>
            <Notes notes={notes.filter(({ kind }) => kind === 'several_versions')} />
            {lines.some(({ line }) => line > 0) ? (
              [...new Set(lines.map(({ file }) => file))].map((file) => (
                <Listing
                  key={file}
                  id={`${owner}|${side}|${file}`}
                  func={func}
                  textOf={(amount) => textOf(amount, side)}
                  rows={lines.filter((row) => row.file === file)}
                />
              ))
            ) : (
              <p className="nothing">
                {lines.length
                  ? 'The profiler does not state the lines of this function.'
                  : 'The function has no cost here.'}
              </p>
            )}
          </section>
        ))}
      </GraphState>
    </div>
  );
}

interface ListingProps {
  id: string;
  func: string;
  rows: LineRow[];
  textOf: (amount: Amount) => string;
}

function Listing({ id, func, rows, textOf }: ListingProps) {
  const cost = (amount?: Amount) => (amount?.sum ? textOf(amount) : '');
  const [, redraw] = useState(0);
  const template = useSetting('source');
  const [{ file, start_line: start }] = rows;
  const given = opened.get(id);
  const misfit = given && rows.find(({ line }) => line > 0 && /^\s*(\/\/|# |$)/.test(given[line - 1] ?? ''));
  const text = (!misfit && given) || [];
  const byLine = new Map(rows.map((row) => [row.line, row]));
  const around = rows.flatMap(({ line }) => Array.from({ length: 2 * CONTEXT + 1 }, (_, at) => line - CONTEXT + at));
  const numbers = [
    ...new Set([
      ...byLine.keys(),
      ...[start, ...around].filter((line) => line >= Math.max(1, start) && line <= text.length),
    ]),
  ].sort((a, b) => a - b);
  const most = Math.max(...rows.map(({ total }) => total.value));
  const open = async (chosen?: File) => {
    if (chosen) opened.set(id, (await chosen.text()).split(/\r?\n/));
    redraw((count) => count + 1);
  };
  return (
    <>
      <p className="lines-file">
        {file ? <code>{file}</code> : <span className="muted">The profile does not name the source file.</span>}
        <label className="button small" title="The file stays in this browser">
          Open the source file
          <input type="file" className="sr-only" onChange={(event) => void open(event.target.files?.[0])} />
        </label>
      </p>
      {misfit && (
        <p className="problem" role="alert">
          The file does not fit the profile: line {misfit.line} has a cost, but no code. Open the version that ran.
        </p>
      )}
      <table>
        <thead>
          <tr>
            {['Line', 'Self', 'Total', text.length ? 'Source' : 'Inlined calls'].map((name) => (
              <th key={name} scope="col">
                {name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {numbers.map((line) => {
            const [row, link] = [byLine.get(line), sourceLink(template, func, { file, line })];
            return (
              <tr key={line} className={row && row.total.value >= most / 2 ? 'hot' : undefined}>
                <td>
                  {link ? (
                    <a className="link" href={link} target="_blank" rel="noreferrer">
                      {line}
                    </a>
                  ) : (
                    line || 'unknown'
                  )}
                </td>
                <td>{cost(row?.self)}</td>
                <td>{cost(row?.total)}</td>
                <td>
                  {text[line - 1]}
                  {Object.entries(row?.inlined ?? {}).map(([name, amount]) => (
                    <div key={name} className="muted">
                      inlined {name}: {textOf(amount)}
                    </div>
                  ))}
                </td>
              </tr>
            );
          })}
        </tbody>
      </table>
    </>
  );
}
