// Functions across all services: the costliest ones, and the way from a name in a stack trace or a review to the
// services that run it.

import { useDeferredValue, useMemo } from 'react';
import { functionIndex, type Query } from '../data/api';
import { chosenKind, NO_KINDS, typeFields, type Kind } from '../data/kinds';
import { readings, type PackageRow, type Reading } from '../data/readings';
import { queryKey } from '../data/selection';
import { ALL } from '../data/selector';
import { usePage } from '../data/state';
import { describeRange, type Instants } from '../data/time';
import { formatCount, formatValue } from '../data/units';
import { OF_SERVICE, type State } from '../data/url';
import { useQuery } from '../data/use-query';
import { asRegex, quoteRegex } from '../flame/search';
import { CostChoice } from '../ui/cost-choice';
import { GraphState } from '../ui/graph-state';
import { KindPicker } from '../ui/kind-picker';
import { Notes } from '../ui/notes';
import { Notice } from '../ui/notice';
import { PriceNote } from '../ui/price-note';
import { RefusedHint } from '../ui/refusals';
import { Segmented } from '../ui/segmented';
import { Cost, FunctionItem } from './function-item';

const LIMIT = 200;
/** A shorter search would match half of all functions. */
const LETTERS_MIN = 2;

/** Converts a search to the regular expression that the index of functions accepts. */
function pattern(text: string): string {
  const asked = asRegex(text);
  return asked === null ? '' : 'regex' in asked ? asked.regex : quoteRegex(asked.function);
}

interface Ranking {
  kind: Kind | undefined;
  rank: State['rank'];
  /** The search, or '' for the costliest functions. */
  wanted: string;
}

/** Loads the costs of functions or packages, and joins them with the services in which a search finds each function. */
function useRanking(query: Query, { kind, rank, wanted }: Ranking) {
  const { state } = usePage();
  // Most functions that people search for do their work in callees, so their own cost would be 0.
  const by = wanted ? 'total' : state.by;
  const costs = useQuery(
    'the costs of functions',
    kind ? `ranking|${queryKey(state.tenant, query)}|${rank}|${by}|${wanted}` : null,
    async (signal, progress) => ({
      by,
      report: await readings(
        query,
        { include: [rank], limit: LIMIT, by, ...asRegex(wanted) },
        { tenant: state.tenant, signal, progress },
      ),
    }),
  );
  // The index also finds functions that appear only in profiles of other kinds.
  const index = useQuery(
    'functions',
    wanted ? `index|${state.tenant}|${query.start}|${query.end}|${wanted}` : null,
    (signal, progress) => functionIndex(pattern(wanted), query, LIMIT, { tenant: state.tenant, signal, progress }),
  );
  const report = costs.data?.report;
  const shownBy = costs.data?.by ?? by;
  const items = useMemo(() => {
    const ranked = new Map(report?.functions.filter((row) => row[shownBy].value > 0).map((row) => [row.function, row]));
    const indexed = new Map(index.data?.functions.map(({ name, services }) => [name, services]));
    return [...new Set([...ranked.keys(), ...indexed.keys()])].map((name) => ({
      name,
      row: ranked.get(name),
      places: indexed.get(name),
    }));
  }, [report, shownBy, index.data]);
  return { costs, index, items, shownBy };
}

export function Functions({ range }: { range: Instants }) {
  const { state, update, now, kinds: knownKinds } = usePage();
  const kinds = knownKinds ?? NO_KINDS;
  const kind = chosenKind(kinds, state.type);
  const query = { ...range, ...typeFields(kinds, kind?.id ?? ''), selector: '{}' };
  const typed = useDeferredValue(state.find.trim());
  const wanted = typed.length >= LETTERS_MIN ? typed : '';
  const rank = wanted ? 'functions' : state.rank;
  const { costs, index, items, shownBy } = useRanking(query, { kind, rank, wanted });
  const report = costs.data?.report;
  if (index.error)
    return (
      <Notice tone="error" title="The functions could not be found" action={{ text: 'Try again', run: index.retry }}>
        {index.error}
      </Notice>
    );
  const packages = report?.packages ?? [];
  const shown = items.length + packages.length;
  // If the list ends before the limit, the functions that it leaves out cost nothing.
  const found = shown < LIMIT ? shown : Math.max(report?.functions_found ?? 0, report?.packages_found ?? 0);
  const isDone = knownKinds !== null && !costs.stale && !index.stale;
  const total = report?.total;
  const summary = [
    shown > 0 &&
      (found > shown
        ? `top ${formatCount(shown)} of ${formatCount(found)}`
        : `${formatCount(shown)}${index.data?.more ? ' and more' : ''}`),
    describeRange(state, now).toLowerCase(),
    total && total.profiles > 0 && `${formatValue(total.together, total.value_unit)} in all services`,
    wanted && 'costs include callees',
  ];
  return (
    <section className={costs.stale || index.stale ? 'card functions stale' : 'card functions'} aria-label="Functions">
      <div className="card-head ranking-head">
        <h1>{rank === 'packages' ? 'Packages' : 'Functions'}</h1>
        <span className="muted" role="status">
          {summary.filter(Boolean).join(' · ')}
        </span>
        <PriceNote report={report} />
        <span className="spacer" />
        {!wanted && <RankingChoices />}
        <KindPicker
          label="Cost"
          align="right"
          kinds={kinds}
          value={kind?.id ?? ''}
          choose={(id) => update({ type: id }, 'replace')}
        />
      </div>
      <Notes notes={report?.notes} />
      <GraphState query={costs}>
        {shown > 0 && (
          <ul className="function-list" aria-label={wanted ? 'Functions found' : `Costliest ${rank}`}>
            {items.map((item) => (
              <FunctionItem key={item.name} {...item} by={shownBy} total={total} kind={kind} query={query} />
            ))}
            {packages.map((row) => (
              <PackageItem key={row.package} row={row} total={total} type={query.type} />
            ))}
          </ul>
        )}
        {shown === 0 && index.cancelled && <p className="nothing">Cancelled</p>}
        {shown === 0 && isDone && <NothingFound wanted={wanted} />}
      </GraphState>
    </section>
  );
}

function RankingChoices() {
  const { state, update } = usePage();
  const { rank } = state;
  return (
    <>
      {rank === 'functions' && <CostChoice />}
      <Segmented
        label="Rank"
        value={rank}
        options={[
          { value: 'functions', text: 'By function' },
          { value: 'packages', text: 'By package' },
        ]}
        choose={(value) => update({ rank: value, func: '' })}
      />
    </>
  );
}

function PackageItem({ row, total, type }: { row: PackageRow; total: Reading | undefined; type: string }) {
  const { update } = usePage();
  const showGraph = () =>
    update({ ...OF_SERVICE, view: 'explore', service: ALL, type, pane: 'both', search: `package:${row.package}` });
  return (
    <li className="ranked">
      <div className="function-name">
        <p>
          <b>{row.package}</b>
        </p>
        {total && <Cost amount={row.self} total={total} services={row.services} />}
        <button
          type="button"
          className="button quiet"
          aria-label={`Graph of ${row.package}`}
          title="Find its functions in the flame graph of all services"
          onClick={showGraph}
        >
          <span>Graph</span>
        </button>
      </div>
    </li>
  );
}

function NothingFound({ wanted }: { wanted: string }) {
  if (wanted)
    return (
      <Notice title="No function name matches">
        Nothing with “{wanted}” ran in this range. Type a part of a name in upper or lower case, a{' '}
        <code>"whole name"</code> or a <code>/regular expression/</code>.
      </Notice>
    );
  return (
    <Notice title="No functions here">
      There are no profiles with function names in this range.
      <RefusedHint />
    </Notice>
  );
}
