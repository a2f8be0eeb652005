// The cost of each line of one function, beside its source if the user has opened the file.

import { Fragment, useState } from 'react';
import { onNewCaller } from '../data/auth';
import { readings, type Amount, type LineRow, type Report } from '../data/readings';
import { useSetting } from '../data/settings';
import { sourceLink } from '../data/sources';
import { nameSelfCost } from '../data/stacks';
import { usePage } from '../data/state';
import { valueOf, type Source } from '../data/tables';
import { formatShare, readingColumn } from '../data/units';
import { useQuery, type QueryState } from '../data/use-query';
import { GraphState } from '../ui/graph-state';
import { Notes } from '../ui/notes';

/** The number of lines of source around each line with a cost. */
const CONTEXT = 5;
const SIDES = ['Baseline', 'Comparison'];
/** The files that were opened, by owner and path. They never leave the browser. */
const opened = new Map<string, string[]>();
onNewCaller(() => opened.clear());

type LinesOfSide = Pick<Report, 'lines' | 'notes'>;

interface Props {
  func: string;
  source: Source;
  unit: string;
  /** In a diff, the fraction of each side that is in the stacks to which `source` is narrowed. */
  fractions?: number[];
}

export function Lines({ func, source, unit, fractions = [1, 1] }: Props) {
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
  const costOf = (amount: Amount, side: number) => valueOf(amount, side, source) * fractions[side];
  const totals = answer.data?.flatMap(({ lines = [] }, side) => lines.map(({ total }) => costOf(total, side)));
  const format = readingColumn(totals ?? [], unit);
  const textOf: AmountText = (amount, side) =>
    sides?.byShare ? formatShare(amount.share * fractions[side], 1) : format(costOf(amount, side));
  const selfHeading = nameSelfCost(queries[0].stacks ?? '');
  return <LineTables func={func} owner={service} answer={answer} textOf={textOf} selfHeading={selfHeading} />;
}

/** Writes a cost of the side with this index. */
type AmountText = (amount: Amount, side: number) => string;

interface TablesProps {
  func: string;
  /** The service or uploaded file to which opened source files belong. */
  owner: string;
  answer: QueryState<LinesOfSide[]>;
  textOf: AmountText;
  selfHeading?: string;
}

/** Shows one table per source file. In a comparison, it has the columns of both sides. */
export function LineTables({ func, owner, answer, textOf, selfHeading = 'Self' }: TablesProps) {
  const sides = answer.data?.map(({ lines = [] }) => lines) ?? [];
  const lines = sides.flat();
  const notes = answer.data?.flatMap((side) => side.notes).filter(({ kind }) => kind === 'several_versions') ?? [];
  return (
    <div className={answer.stale ? 'pane lines stale' : 'pane lines'} role="region" aria-label="Lines" tabIndex={0}>
      <GraphState query={answer}>
        {answer.data && (
          <section>
            <p className="half-title">
              Lines of <b>{func}</b>
            </p>
            <Notes notes={[...new Map(notes.map((note) => [note.text, note])).values()]} />
            {lines.some(({ line }) => line > 0) ? (
              [...new Set(lines.map(({ file }) => file))].map((file) => (
                <Listing
                  key={file}
                  id={`${owner}|${file}`}
                  func={func}
                  textOf={textOf}
                  selfHeading={selfHeading}
                  sides={sides.map((rows) => rows.filter((row) => row.file === file))}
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
        )}
      </GraphState>
    </div>
  );
}

interface ListingProps {
  id: string;
  func: string;
  /** The lines of each side in one file. At least one side has some. */
  sides: LineRow[][];
  selfHeading: string;
  textOf: AmountText;
}

function Listing({ id, func, sides, textOf, selfHeading }: ListingProps) {
  const cost = (amount: Amount | undefined, side: number) => (amount?.sum ? textOf(amount, side) : '');
  // An edit moves the lines, so the source and the highlights are those of the last side that has this file.
  const shownSide = sides.findLastIndex((each) => each.length > 0);
  const rows = sides[shownSide];
  const [, redraw] = useState(0);
  const template = useSetting('source');
  const [{ file, start_line: start }] = rows;
  const given = opened.get(id);
  const misfit = given && rows.find(({ line }) => line > 0 && /^\s*(\/\/|# |$)/.test(given[line - 1] ?? ''));
  const text = (!misfit && given) || [];
  const byLine = sides.map((each) => new Map(each.map((row) => [row.line, row])));
  const earlierStart = sides[0][0]?.start_line;
  const around = rows.flatMap(({ line }) => Array.from({ length: 2 * CONTEXT + 1 }, (_, at) => line - CONTEXT + at));
  const numbers = [
    ...new Set([
      ...sides.flat().map(({ line }) => line),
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
      {earlierStart > 0 && start > 0 && earlierStart !== start && (
        <p className="hint">
          The function moved from line {earlierStart} to line {start}, so a row can be different code on the two sides.
        </p>
      )}
      <table>
        <Head sideCount={sides.length} hasSource={text.length > 0} selfHeading={selfHeading} />
        <tbody>
          {numbers.map((line) => {
            const row = byLine[shownSide].get(line);
            const link = sourceLink(template, func, { file, line });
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
                {byLine.map((ofSide, side) => (
                  <Fragment key={side}>
                    <td>{cost(ofSide.get(line)?.self, side)}</td>
                    <td>{cost(ofSide.get(line)?.total, side)}</td>
                  </Fragment>
                ))}
                <td>
                  {text[line - 1]}
                  <InlinedCalls sides={byLine.map((ofSide) => ofSide.get(line)?.inlined ?? {})} textOf={textOf} />
                </td>
              </tr>
            );
          })}
        </tbody>
      </table>
    </>
  );
}

function Head({ sideCount, hasSource, selfHeading }: { sideCount: number; hasSource: boolean; selfHeading: string }) {
  const costs = SIDES.slice(0, sideCount).flatMap(() => [selfHeading, 'Total']);
  return (
    <thead>
      {sideCount > 1 && (
        <tr className="lines-sides">
          <td />
          {SIDES.map((name) => (
            <th key={name} scope="colgroup" colSpan={2}>
              {name}
            </th>
          ))}
          <td />
        </tr>
      )}
      <tr>
        {['Line', ...costs, hasSource ? 'Source' : 'Inlined calls'].map((name, column) => (
          <th key={column} scope="col">
            {name}
          </th>
        ))}
      </tr>
    </thead>
  );
}

/** Lists the functions that were inlined into a line, with their cost on each side. */
function InlinedCalls({ sides, textOf }: { sides: Record<string, Amount>[]; textOf: AmountText }) {
  const costsOf = (name: string) =>
    sides.map((each, side) => (Object.hasOwn(each, name) ? textOf(each[name], side) : '0'));
  return [...new Set(sides.flatMap(Object.keys))].map((name) => (
    <div key={name} className="muted">
      inlined {name}: {costsOf(name).join(' → ')}
    </div>
  ));
}
