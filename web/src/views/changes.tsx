// Which functions cost more or less for the same work, beyond the noise: the server's test, beside the diff.

import { useDeferredValue, useMemo } from 'react';
import type { Query } from '../data/api';
import {
  compareFunctions,
  compareMarkdown,
  perWhat,
  type CompareOptions,
  type Comparison,
  type FunctionChange,
} from '../data/comparison';
import { copy } from '../data/share';
import { usePage } from '../data/state';
import { formatCount, formatValue } from '../data/units';
import { LEAST, SURE, type State } from '../data/url';
import { messageOf, useQuery, type QueryState } from '../data/use-query';
import { shortName } from '../flame/draw';
import { matcher } from '../flame/search';
import { ChangeTable, formatRelative, type ChangeKey } from '../ui/change-table';
import { CostChoice } from '../ui/cost-choice';
import { GraphState } from '../ui/graph-state';
import { Icon } from '../ui/icons';
import { Notice } from '../ui/notice';

/** The maximum number of functions in each list. */
const LIMIT = 200;
/** The maximum number of functions in the copied Markdown, which is meant to be read. */
const COPIED = 20;
const COLUMNS: ChangeKey[] = ['name', 'left', 'right', 'change', 'p'];

const optionsOf = ({ sure, least, load }: State, by: CompareOptions['by']): CompareOptions => ({
  by,
  confidence: sure / 100,
  least: least / 100,
  limit: LIMIT,
  sameLoad: load === 'same',
});

/**
 * Runs the server's comparison with the settings of the address. `key` is the two queries as a text, or null to run
 * nothing.
 */
export function useComparison(
  left: Query,
  right: Query,
  key: string | null,
  by: CompareOptions['by'],
): QueryState<Comparison> {
  const { state } = usePage();
  const options = optionsOf(state, by);
  return useQuery(
    'the functions that changed',
    key && `changes|${key}|${JSON.stringify(options)}`,
    (signal, progress) => compareFunctions(left, right, options, { tenant: state.tenant, signal, progress }),
  );
}

interface Props {
  left: Query;
  right: Query;
  result: QueryState<Comparison>;
  /** Shows a function in the flame graph. */
  open: (name: string) => void;
}

export function Changes({ left, right, result: answer, open }: Props) {
  const { state, update } = usePage();
  const { ascending } = state;
  const search = useDeferredValue(state.search);
  const found = answer.data;
  const rows = useMemo(() => {
    const matches = matcher(search);
    return (found?.changed ?? []).filter((row) => !matches || matches(row.name));
  }, [found, search]);
  const sort = COLUMNS.find((each) => each === state.sort) ?? 'change';
  if (left.type !== right.type && answer.code === 'invalid_argument')
    return (
      <Notice title="The sides have different types">
        {capital(answer.error ?? '')}. The other panes compare shares.
      </Notice>
    );
  return (
    <div className={answer.stale ? 'change-pane stale' : 'change-pane'}>
      <Tools left={left} right={right} hasChanges={Boolean(found?.changed.length)} />
      <GraphState query={answer}>
        {found && (
          <div className="change-scroll">
            <Verdict result={found} />
            {rows.length > 0 && (
              <ChangeTable
                rows={rows}
                sure={percent(found.asked.confidence)}
                baseline={found.sides[0].value}
                unit={found.value_unit}
                sort={sort}
                ascending={ascending}
                setSort={(key, up) => update({ sort: key, ascending: up }, 'replace')}
                marked={state.func}
                choose={open}
              />
            )}
            {rows.length === 0 && found.changed.length > 0 && (
              <p className="nothing">None of them has “{search}” in its name</p>
            )}
            <Rest of={found} />
          </div>
        )}
      </GraphState>
    </div>
  );
}

function Tools({ left, right, hasChanges }: { left: Query; right: Query; hasChanges: boolean }) {
  const { state, update, notify } = usePage();
  const { by, sure, least } = state;
  const copyMarkdown = () =>
    compareMarkdown(left, right, { ...optionsOf(state, by), limit: COPIED }, { tenant: state.tenant })
      .then(copy)
      .then(
        () => notify('Copied as Markdown'),
        (error: unknown) => notify(messageOf(error)),
      );
  return (
    <div className="change-tools card-head">
      <CostChoice />
      <select
        className="input small"
        aria-label="Smallest change"
        title="In percentage points of the baseline’s total"
        value={least}
        onChange={(event) => update({ least: Number(event.target.value) }, 'replace')}
      >
        {LEAST.map((each) => (
          <option key={each} value={each}>
            {each ? `≥ ${each} % of the total` : 'any change'}
          </option>
        ))}
      </select>
      <select
        className="input small"
        aria-label="Confidence"
        value={sure}
        onChange={(event) => update({ sure: Number(event.target.value) }, 'replace')}
      >
        {SURE.map((each) => (
          <option key={each} value={each}>
            {each} % sure
          </option>
        ))}
      </select>
      <span className="spacer" />
      {hasChanges && (
        <button
          type="button"
          className="button quiet"
          title="As a table in Markdown, for a pull request"
          onClick={() => void copyMarkdown()}
        >
          <Icon name="copy" /> <span>Markdown</span>
        </button>
      )}
    </div>
  );
}

interface Words {
  title: string;
  text: string;
}

/** The page has its summary at the top. Above a table, a second one would only keep the user from it. */
function Verdict({ result }: { result: Comparison }) {
  const { title, text } = verdict(result);
  return (
    <div className="verdict" role="status">
      <h3>{title}</h3>
      {result.changed_count === 0 && <p>{text}</p>}
    </div>
  );
}

/** A function's cost in the baseline, and for the same work in the comparison. */
function costs(
  { before, after, relative }: FunctionChange,
  { sides: [baseline], value_unit: unit }: Comparison,
): string {
  const cost = (fraction: number) => formatValue(fraction * baseline.value, unit);
  return `from ${cost(before)} to ${cost(after)} (${formatRelative(relative)})`;
}

/** Says what the test found, and on which data. */
export function verdict(found: Comparison): Words {
  const { asked, sides, tested, changed_count: changedCount } = found;
  const counts = `${formatCount(sides[0].profiles)} and ${formatCount(sides[1].profiles)} profiles`;
  if (tested === 0 && found.unjudged_count === 0)
    return { title: 'No functions here', text: `There are ${counts}, and no samples with names in them.` };
  if (tested === 0) {
    const reason = capital(found.unjudged[0]?.reason ?? `there are ${counts}`);
    const advice = 'Choose longer ranges or fewer labels; the differences below may be chance.';
    return { title: 'Too few profiles for a result', text: `${reason}. ${advice}` };
  }
  const size = asked.least
    ? ` by ${percent(asked.least)} percentage ${asked.least === 0.01 ? 'point' : 'points'} or more`
    : '';
  const functions = tested === 1 ? '1 function' : `${formatCount(tested)} functions`;
  const isAsMeasured = found.work_change === null && !found.work;
  const basis = isAsMeasured ? 'as measured' : `for the same ${asked.sameLoad ? 'load' : 'work'}`;
  if (changedCount === 0) {
    const subject = `the ${asked.by === 'self' ? 'own costs' : 'costs'} of ${functions} ${basis}`;
    const result = `differ by no more than chance explains${asked.least ? ', or by less' : ''}`;
    return {
      title: `No function changed${size} beyond the noise`,
      text: `Over ${counts}, ${subject} ${result}. More processes and longer ranges show smaller changes.`,
    };
  }
  const risk = `the chance that any of them is a false alarm is at most ${percent(1 - asked.confidence)} %`;
  return {
    title: `${formatCount(changedCount)} of ${functions} changed${size} beyond the noise`,
    text: `Costs are${perWhat(found)} ${basis}. Over ${counts}, ${risk}.`,
  };
}

/** Converts a fraction to percent, and rounds away the error of the multiplication. */
const percent = (part: number) => Number((part * 100).toFixed(3));
const capital = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);

/** Says what the table leaves out. */
function Rest({ of }: { of: Comparison }) {
  const more = of.changed_count - of.changed.length;
  return (
    <div className="change-rest">
      {of.changed_count > 0 && <p className="hint">{verdict(of).text}</p>}
      {more > 0 && (
        <p className="hint">
          {more === 1 ? 'One more function' : `${formatCount(more)} more functions`} changed by less.
        </p>
      )}
      {of.uncertain.length > 0 && (
        <>
          <p className="hint">These differences are large, but may be chance, such as one odd process or a burst:</p>
          <ul aria-label="Differences that may be chance">
            {of.uncertain.map((each) => (
              <li key={each.name}>
                <b title={each.name}>{shortName(each.name)}</b> {costs(each, of)}
              </li>
            ))}
          </ul>
        </>
      )}
      {of.left_out > 0 && (
        <p className="hint">
          {of.left_out === 1 ? 'One function is' : `${formatCount(of.left_out)} functions are`} too small to be tested.
        </p>
      )}
      {of.unjudged_count > 0 && (
        <details open={of.tested === 0}>
          <summary>
            {of.unjudged_count === 1 ? 'One function' : `${formatCount(of.unjudged_count)} functions`} could not be
            tested
          </summary>
          <ul aria-label="Functions that could not be tested">
            {of.unjudged.map((each) => (
              <li key={each.name}>
                <b title={each.name}>{shortName(each.name)}</b> {costs(each, of)}{' '}
                {(of.tested > 0 || each.reason !== of.unjudged[0].reason) && (
                  <span className="muted">{each.reason}</span>
                )}
              </li>
            ))}
          </ul>
          {of.unjudged_count > of.unjudged.length && (
            <p className="hint">and {formatCount(of.unjudged_count - of.unjudged.length)} smaller ones</p>
          )}
        </details>
      )}
    </div>
  );
}
