// Two ranges, two sets of labels, or two services: side by side, or as a diff below the server's verdict.

import { useEffect, useMemo, useState, type ReactNode } from 'react';
import { useVersions } from '../data/backdrop';
import { diffOf, perWhat, scaleDiff, type Comparison, type Diff, type ScaledDiff } from '../data/comparison';
import { VERDICTS } from '../data/findings';
import { graphOf } from '../data/graph';
import type { Note } from '../data/readings';
import { lastReleases } from '../data/releases';
import { queryKey, useSelection } from '../data/selection';
import { ALL, formatMatcher, selector, serviceLabel, withoutLabel } from '../data/selector';
import { fileName } from '../data/share';
import {
  BEFORE,
  describeSide,
  differ,
  firstSides,
  rangesOf,
  swapped,
  titleOf,
  withRanges,
  type SideQuery,
} from '../data/sides';
import { usePage, type Update } from '../data/state';
import { resolve, type Instants } from '../data/time';
import { parseType, typeLabel } from '../data/types';
import { formatValue } from '../data/units';
import { DEFAULTS, isBlank, type Side, type State } from '../data/url';
import { useQuery, type QueryState } from '../data/use-query';
import type { Theme } from '../flame/color';
import { isEmpty, type FlameTree } from '../flame/tree';
import { formatRelative } from '../ui/change-table';
import { GraphState } from '../ui/graph-state';
import { Icon } from '../ui/icons';
import { LinkedNames, splitAtNames } from '../ui/linked-names';
import { Notes } from '../ui/notes';
import { Notice } from '../ui/notice';
import { RefusedHint } from '../ui/refusals';
import { Segmented } from '../ui/segmented';
import { StackTerms } from '../ui/stack-filter';
import { WhyEmpty } from '../ui/why-empty';
import { Analysis } from './analysis';
import { Changes, useComparison } from './changes';
import { BothSidesChart } from './compare-chart';
import { SidePanels, useSide } from './compare-side';

interface Props {
  theme: Theme;
  services: readonly string[];
}

/** These notes explain the verdict, and are folded with its details. The others say that the data is incomplete. */
const isFolded = ({ kind }: Note): boolean =>
  ['mix_changed', 'work_uncertain', 'machine_speed', 'single_processes'].includes(kind);

/** Without sides in the address, it first looks for the two that are worth comparing. */
export function Compare(props: Props) {
  const { state, update } = usePage();
  const { query, key } = useSelection();
  const isOpen = state.sides === 'release' && isBlank(state.left) && isBlank(state.right);
  // The halves that the page has chosen depend on the selection, so they are chosen again when that changes.
  const isProfiled = state.sides === 'profiled';
  const first = useQuery('the releases', (isOpen || isProfiled) && key ? `first sides|${key}` : null, (signal) =>
    firstSides(query, state.service !== ALL, { tenant: state.tenant, signal }),
  );
  const found = first.error || first.cancelled ? null : first.stale ? undefined : first.data;
  useEffect(() => {
    if (found && (isOpen || isProfiled)) update(found, 'replace');
    if (found === null && isProfiled)
      update({ left: DEFAULTS.left, right: DEFAULTS.right, sides: 'release' }, 'replace');
  }, [found, isOpen, isProfiled, update]);
  return isOpen && found !== null ? <p className="headline-waiting">Comparing…</p> : <Sides {...props} />;
}

function Sides({ theme, services }: Props) {
  const { state, now } = usePage();
  const { from, until } = state;
  const whole = useMemo(() => resolve({ from, until }, now), [from, until, now]);
  const sides = [useSide('left', whole), useSide('right', whole)];
  const [left, right] = sides.map(({ query }) => query);
  const units = [left, right].map(({ type }) => parseType(type).unit);
  const alike = !left.type || !right.type || units[0] === units[1];
  const key = alike && sides.every((side) => side.key) ? sides.map((side) => side.key).join('|') : null;
  const { result, ofSelf, both, scaled } = useCompared(left, right, key);
  const found = result.stale && !result.loading ? undefined : result.data;
  const title = titleOf(left, right);
  const lacking = both.data?.totals.map(({ profiles }) => profiles === 0) ?? [];
  const showsChanges = state.side === 'diff' && state.pane === 'changes';
  // If no diff can be shown, the user needs the controls to change that.
  const needsControls = !alike || lacking.includes(true) || state.side === 'both';
  const isUnfolded = state.controls === 'all' || needsControls;
  const hasHeadline = key !== null && !lacking.includes(true);
  const notes = found ? found.notes : result.loading ? [] : both.data?.notes;
  return (
    <>
      {hasHeadline && <Headline result={result} tree={scaled?.tree} tellsProblems={!showsChanges} />}
      <Notes notes={hasHeadline ? notes?.filter((note) => !isFolded(note)) : notes} />
      <SidesLine left={left} right={right} canFold={!needsControls} />
      {key && !isUnfolded && (
        <BothSidesChart
          left={left}
          right={right}
          sidesKey={key}
          perProcess={found?.per_process ?? false}
          theme={theme}
        />
      )}
      {isUnfolded && (
        <>
          <SidePanels
            sides={sides}
            shared={{ whole, theme, services, perProcess: found?.per_process ?? false }}
            hasOneUnit={alike}
          />
          <CompareBar whole={whole} scale={scaled && !isPending(ofSelf) ? scaled.scale : state.scale} />
        </>
      )}
      <StackTerms />
      {state.side === 'both' && (
        <div className="twins">
          <Twin query={left} isReady={sides[0].key !== null} title="Baseline" theme={theme} />
          <Twin query={right} isReady={sides[1].key !== null} title="Comparison" theme={theme} />
        </div>
      )}
      {state.side === 'diff' && !alike && <DifferentUnits left={left} right={right} />}
      {state.side === 'diff' && alike && (
        <GraphState query={both}>
          {both.data && scaled && (
            <DiffOrNotice left={left} right={right} diff={both.data} scaled={scaled} result={ofSelf}>
              <Analysis
                tree={scaled.tree}
                unit={scaled.unit}
                sides={both.data.queries}
                theme={theme}
                title={title}
                name={fileName(title)}
                stale={both.stale || isPending(ofSelf)}
                isCompact={!isUnfolded}
                remarks={[`${describeScale(scaled, ofSelf)}.`, ...(found ? [found.summary] : [])]}
                changes={(open) => <Changes left={left} right={right} result={result} open={open} />}
              />
            </DiffOrNotice>
          )}
        </GraphState>
      )}
    </>
  );
}

/** Loads the server's comparison of two sides, and their diff. With a null `key`, it loads nothing. */
function useCompared(left: SideQuery, right: SideQuery, key: string | null) {
  const { state } = usePage();
  const result = useComparison(left, right, key, state.by);
  // The colours of the diff follow from the own cost of functions.
  const second = useComparison(left, right, state.by === 'total' && state.side === 'diff' ? key : null, 'self');
  const ofSelf = state.by === 'total' ? second : result;
  const both = useQuery(
    'the comparison',
    key && state.side === 'diff' ? `diff|${key}|${state.nodes}` : null,
    (signal, progress) => diffOf(left, right, state.nodes, { tenant: state.tenant, signal, progress }),
  );
  const scaled = useScaledDiff(both, ofSelf);
  return { result, ofSelf, both, scaled };
}

/** Names the two sides, beside the button that unfolds their controls. */
function SidesLine({ left, right, canFold }: { left: SideQuery; right: SideQuery; canFold: boolean }) {
  const { state, update, now } = usePage();
  const isUnfolded = state.controls === 'all';
  return (
    <div className="sides-line">
      <span>
        <i className="dot left" />
        {describeSide(state, 'left', left, now)}
      </span>
      <span aria-label="compared with" role="img">
        →
      </span>
      <span>
        <i className="dot right" />
        {describeSide(state, 'right', right, now)}
      </span>
      <span className="spacer" />
      {canFold && (
        <button
          type="button"
          className="button"
          aria-expanded={isUnfolded}
          onClick={() => update({ controls: isUnfolded ? 'few' : 'all' }, 'replace')}
        >
          <span>Sides and options</span> <Icon name="chevron" />
        </button>
      )}
    </div>
  );
}

const SAME_LOAD_HINT =
  'Both sides did the same work, as in a benchmark. ' +
  'Every change of cost then counts, even if all functions change alike';

interface CompareBarProps {
  whole: Instants;
  /** The scale that is in use, which can differ from the one that the user chose. */
  scale: State['scale'];
}

function CompareBar({ whole, scale }: CompareBarProps) {
  const { state, update, now } = usePage();
  return (
    <div className="compare-bar">
      <Segmented
        label="Show"
        value={state.side}
        options={[
          { value: 'diff', text: 'Diff' },
          { value: 'both', text: 'Side by side' },
        ]}
        choose={(side) => update({ side, focus: '' })}
      />
      <button
        type="button"
        className="button quiet"
        title="Swap baseline and comparison"
        onClick={() => update({ ...swapped(state, whole, now), focus: '' })}
      >
        <Icon name="swap" /> <span>Swap</span>
      </button>
      <Ranges />
      <LastRelease whole={whole} />
      <label className="same-load" title={SAME_LOAD_HINT}>
        <input
          type="checkbox"
          checked={state.load === 'same'}
          onChange={(event) => update({ load: event.target.checked ? 'same' : 'any' }, 'replace')}
        />{' '}
        Same load
      </label>
      <span className="spacer" />
      {state.side === 'diff' && (
        <Segmented
          label="Compare by"
          value={scale}
          options={[
            {
              value: 'work',
              text: 'Same work',
              title: 'Costs at the baseline’s amount of work. Only changes beyond the noise have a colour',
            },
            { value: 'value', text: 'Cost', title: 'Costs as they were measured, including more or less work' },
            { value: 'share', text: 'Share', title: 'Percentage of each side’s total' },
          ]}
          choose={(chosen) => update({ scale: chosen }, 'replace')}
        />
      )}
    </div>
  );
}

const sideBySide = (update: Update) => ({ text: 'Side by side', run: () => update({ side: 'both' }) });

function DifferentUnits({ left, right }: { left: SideQuery; right: SideQuery }) {
  const { update } = usePage();
  const units = [left, right].map(({ type }) => parseType(type).unit);
  return (
    <Notice title="These profile types have different units" action={sideBySide(update)}>
      {typeLabel(left.type)} is measured in {units[0]}, {typeLabel(right.type)} in {units[1]}. Choose types of one unit
      for a diff.
    </Notice>
  );
}

interface DiffProps {
  left: SideQuery;
  right: SideQuery;
  diff: Diff;
  scaled: ScaledDiff;
  result: QueryState<Comparison>;
  children: ReactNode;
}

/** Shows its children below the legend of the diff, or says why there is nothing to compare. */
function DiffOrNotice({ left, right, diff, scaled, result, children }: DiffProps) {
  const { state, update } = usePage();
  const [lacksLeft, lacksRight] = diff.totals.map(({ profiles }) => profiles === 0);
  if (lacksLeft && lacksRight)
    return (
      <Notice title="Nothing to compare">
        Neither side has profiles. Choose other ranges or labels above.
        <WhyEmpty query={right} />
        <RefusedHint service={state.service} />
      </Notice>
    );
  if (lacksLeft || lacksRight)
    return (
      <Notice title={`The ${lacksLeft ? 'baseline' : 'comparison'} has no profiles`} action={sideBySide(update)}>
        Choose another range, other labels or another type for it, or view the other side on its own.
        <WhyEmpty query={lacksLeft ? left : right} />
        <RefusedHint service={state.service} />
      </Notice>
    );
  if (isEmpty(scaled.tree))
    return (
      <Notice title="Nothing to compare">
        The profiles of both sides have no samples{state.stacks && ' that pass the filter'}.
      </Notice>
    );
  return (
    <>
      <ScaleLegend scaled={scaled} result={result} />
      {children}
    </>
  );
}

const isPending = ({ stale, error, cancelled }: QueryState<Comparison>): boolean => stale && !error && !cancelled;

/** The diff in the values of its own result. While either of them loads, the last pair that belonged together stays. */
function useScaledDiff(both: QueryState<Diff>, result: QueryState<Comparison>): ScaledDiff | undefined {
  const { scale } = usePage().state;
  const [paired, setPaired] = useState<{ diff: Diff | undefined; result: Comparison | null }>({
    diff: undefined,
    result: null,
  });
  const latest = result.stale ? null : (result.data ?? null);
  if (!both.stale && !isPending(result) && (paired.diff !== both.data || paired.result !== latest))
    setPaired({ diff: both.data, result: latest });
  const own = paired.diff === both.data ? paired.result : 'pending';
  return useMemo(() => both.data && scaleDiff(both.data, own, scale), [both.data, own, scale]);
}

/** Returns the functions that a `text` about a comparison may mention. `tree` is the diff of the same sides. */
function namesIn(
  { release, changed, uncertain, unjudged }: Comparison,
  text: string,
  tree: FlameTree | undefined,
): string[] {
  const names = [...changed, ...uncertain, ...unjudged].map(({ name }) => name);
  const listed = release?.function ? [release.function, ...names] : names;
  const mentionsListed = splitAtNames(text, listed).length > 1;
  if (mentionsListed || !tree) return listed;
  // The text can be about a caller that no list has. A name such as `run` could also be a plain word in it.
  return [...listed, ...tree.names.filter((name) => /\w[.:_]+\W*\w/.test(name) && text.includes(name))];
}

interface HeadlineProps {
  result: QueryState<Comparison>;
  tree: FlameTree | undefined;
  tellsProblems: boolean;
}

/** Shows the server's headline. Its summary, the totals and the notes on the verdict are folded. */
function Headline({ result, tree, tellsProblems }: HeadlineProps) {
  const { update } = usePage();
  const { data, error, cancelled, stale } = result;
  if (error || cancelled) {
    if (!tellsProblems) return null;
    return (
      <Notice
        tone={error ? 'error' : 'plain'}
        title="The sides were not compared"
        line
        action={{ text: 'Try again', run: result.retry }}
      >
        {error ?? 'The query was stopped before it was answered.'}
      </Notice>
    );
  }
  if (!data) return <p className="headline-waiting">Comparing…</p>;
  const linked = (text: string) => (
    <LinkedNames
      text={text}
      names={namesIn(data, text, tree)}
      open={(func) => update({ func, pane: 'lines', focus: '' })}
    />
  );
  return (
    <div className={stale ? 'headline stale' : 'headline'}>
      <b role="status">
        {data.release && <span className={`badge ${data.release.verdict}`}>{VERDICTS[data.release.verdict]}</span>}
        {linked(data.headline)}
      </b>
      <details>
        <summary>Details</summary>
        <p className="headline-summary">{linked(data.summary)}</p>
        <p>
          {data.sides.map(({ value }) => formatValue(value, data.value_unit)).join(' → ')}
          {perWhat(data)}
        </p>
        <Notes notes={data.notes.filter(isFolded)} />
      </details>
    </div>
  );
}

/** Says what the values of the diff mean. */
function describeScale({ scale }: ScaledDiff, result: QueryState<Comparison>): string {
  const found = result.stale ? undefined : result.data;
  const each = found ? perWhat(found) : '';
  const factor = 1 / (1 + (found?.work_change ?? 0)) - 1;
  const adjusted = Math.abs(factor) < 0.005 ? '' : `: the comparison is scaled by ${formatRelative(factor)}`;
  const mix = found?.notes.some(({ kind }) => kind === 'mix_changed')
    ? '. Only the colours and Changes allow for some kinds of requests being more frequent'
    : '';
  const lacksWork = found?.work_change === null;
  const measured = lacksWork
    ? 'as measured, because the change of work is not known well enough'
    : 'as measured, including more or less work';
  return {
    work: `Cost${each} for the same work${adjusted}${mix}`,
    value: `Cost${each} ${measured}`,
    share: 'Share of each side’s total',
  }[scale];
}

/** What the values and colours of the diff mean. */
function ScaleLegend({ scaled, result }: { scaled: ScaledDiff; result: QueryState<Comparison> }) {
  return (
    <p className="legend-diff scale-legend">
      <span>{isPending(result) ? 'Testing for changes…' : describeScale(scaled, result)}</span>
      <span>
        <i className="swatch less" /> less <i className="swatch same" />{' '}
        {scaled.tree.sides?.confirmed ? 'within the noise' : 'same'} <i className="swatch more" /> more
      </span>
    </p>
  );
}

/** A button that compares the last release with the one before it. */
function LastRelease({ whole }: { whole: Instants }) {
  const { state, update } = usePage();
  // The versions of different services do not follow each other.
  const { result: versions } = useVersions(
    state.service && state.service !== ALL
      ? { ...whole, type: state.type, selector: selector(state.service, '') }
      : null,
  );
  const last = versions && lastReleases(versions.found);
  if (!last) return null;
  const { label } = versions;
  const [before, after] = last;
  const side = (value: string): Side => ({
    service: '',
    type: '',
    from: '',
    until: '',
    filter: formatMatcher({ name: label, op: '=', value }),
  });
  const isShown = state.left.filter === side(before).filter && state.right.filter === side(after).filter;
  return (
    <button
      type="button"
      className="button small"
      aria-pressed={isShown}
      title={`${label} ${before} with ${after}`}
      onClick={() =>
        update({ filter: withoutLabel(state.filter, label), left: side(before), right: side(after), focus: '' })
      }
    >
      <span>
        Last release: {before} → {after}
      </span>
    </button>
  );
}

/** Chooses which time ranges are compared. */
function Ranges() {
  const { state, update, now } = usePage();
  const value = rangesOf(state, now);
  return (
    <select
      className="input small"
      aria-label="Ranges"
      value={value}
      onChange={(event) => update({ ...withRanges(state, event.target.value, now), focus: '' })}
    >
      <option value="">{differ(state) ? 'At the same time' : 'Halves of the range'}</option>
      {BEFORE.map((each) => (
        <option key={each.value} value={each.value}>
          {each.text}
        </option>
      ))}
      {value === 'own' && <option value="own">Separate ranges</option>}
    </select>
  );
}

function Twin({ query, isReady, title, theme }: { query: SideQuery; isReady: boolean; title: string; theme: Theme }) {
  const { state } = usePage();
  const graph = useQuery(
    `the flame graph (${title.toLowerCase()})`,
    isReady ? `twin|${queryKey(state.tenant, query)}|${state.nodes}` : null,
    (signal, progress) => graphOf(query, { maxNodes: state.nodes }, { tenant: state.tenant, signal, progress }),
  );
  const service = serviceLabel(query.service);
  const file = fileName(service, typeLabel(query.type), title);
  return (
    <div className="twin">
      <h2>{title}</h2>
      <GraphState query={graph}>
        {graph.data &&
          (isEmpty(graph.data.tree) ? (
            <Notice title="No profiles">This side has no profiles in its range.</Notice>
          ) : (
            <Analysis
              graph={graph.data}
              theme={theme}
              title={`${service} · ${title}`}
              name={file}
              stale={graph.stale}
              second={title === 'Comparison'}
            />
          ))}
      </GraphState>
    </div>
  );
}
