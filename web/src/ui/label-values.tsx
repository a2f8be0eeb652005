// Lists the values of each label with their costs. A click includes a value, excludes it, or compares it with another.

import { useState } from 'react';
import { labelNames, type Query } from '../data/api';
import { readings, type GroupRow, type Report } from '../data/readings';
import { queryKey, useSelection } from '../data/selection';
import { ALL, chosenValues, selector, withoutLabel, withValues } from '../data/selector';
import meanings from '../data/label-meanings.json';
import { usePage } from '../data/state';
import { useQuery } from '../data/use-query';
import { formatCount, formatShare, partTimeText, readingColumn } from '../data/units';
import { Icon } from './icons';
import { Popover } from './popover';

/** How many values of a label are shown at first. The next constant is the maximum. */
const FEW = 6;
const MANY = 200;
/** The labels by which users usually filter, which are listed first. */
const FIRST = ['service_name', ...meanings.filters];

export function LabelValues() {
  return (
    <Popover
      id="values"
      label="Values of labels"
      className="button"
      shortcut="v"
      button={
        <>
          <Icon name="filter" />
          <span className="wide">Labels</span>
        </>
      }
    >
      {(close) => <Values close={close} />}
    </Popover>
  );
}

/** Sorts the labels of `FIRST` to the top, and the others by name. */
export function sortLabels(names: readonly string[]): string[] {
  const place = (name: string) => (FIRST.includes(name) ? FIRST.indexOf(name) : FIRST.length);
  return [...names].sort((a, b) => place(a) - place(b) || (a < b ? -1 : 1));
}

function Values({ close }: { close: () => void }) {
  const { state, update } = usePage();
  const { query, key } = useSelection();
  const [picked, setPicked] = useState<{ name: string; value: string } | null>(null);
  const names = useQuery(
    'labels',
    state.service
      ? `groups|${state.tenant}|${state.service}|${Math.floor(query.start / 6e4)}|${Math.floor(query.end / 6e4)}`
      : null,
    (signal) => labelNames([selector(state.service, '')], query, { tenant: state.tenant, signal }),
  );
  const compare = (name: string, value: string) => {
    if (!picked || picked.name !== name || picked.value === value) {
      setPicked(picked?.value === value && picked.name === name ? null : { name, value });
      return;
    }
    const side = (wanted: string) => ({
      service: '',
      type: '',
      from: '',
      until: '',
      filter: withValues('', name, { only: [wanted], not: [] }),
    });
    update({
      view: 'compare',
      filter: withoutLabel(state.filter, name),
      left: side(picked.value),
      right: side(value),
      focus: '',
    });
    close();
  };
  if (names.error)
    return (
      <p className="problem" role="alert">
        {names.error}
      </p>
    );
  if (!names.data || (state.type && !key)) return <p className="nothing">Loading…</p>;
  const sorted = sortLabels(names.data.filter((name) => name !== 'service_name' || state.service === ALL));
  return (
    <div className="label-values">
      <p className="panel-title" role="status">
        {picked ? (
          <>
            Compare <b>{picked.value}</b> with: click ⇄ at another {picked.name}
          </>
        ) : (
          'Click values to filter by them'
        )}
      </p>
      {sorted.length === 0 && <p className="nothing">These profiles have no other labels.</p>}
      {sorted.map((name) => (
        <Label
          key={name}
          name={name}
          query={query}
          picked={picked?.name === name ? picked.value : null}
          compare={(value) => compare(name, value)}
        />
      ))}
    </div>
  );
}

const without = (list: string[], value: string) => list.filter((each) => each !== value);
const toggle = (list: string[], value: string) => (list.includes(value) ? without(list, value) : [...list, value]);

interface LabelProps {
  name: string;
  query: Query;
  /** The value that the user has picked as the baseline of a comparison. */
  picked: string | null;
  compare: (value: string) => void;
}

function Label({ name, query, picked, compare }: LabelProps) {
  const { state, update } = usePage();
  const [all, setAll] = useState(false);
  // The filter on this label is left out, because it would hide the label's other values.
  const others = { ...query, selector: selector(state.service, withoutLabel(state.filter, name)) };
  const answer = useQuery(
    'values of labels',
    query.type ? `costs|${queryKey(state.tenant, others)}|${name}` : null,
    (signal) => readings(others, { groupBy: [name], limit: MANY }, { tenant: state.tenant, signal }),
  );
  const { only, not } = chosenValues(state.filter, name);
  const report = answer.data;
  const rows = (report?.groups ?? []).map((group) => ({ value: group.labels[name] ?? '', group }));
  const known = new Set(rows.map(({ value }) => value));
  // A chosen value stays in the list even if it has no profiles now.
  const list = [
    ...rows,
    ...[...only, ...not].filter((value) => !known.has(value)).map((value) => ({ value, group: null })),
  ];
  const most = Math.max(Number.MIN_VALUE, ...rows.map(({ group }) => group.value));
  const set = (next: { only: string[]; not: string[] }) =>
    update({ filter: withValues(state.filter, name, next), focus: '' });
  return (
    <section className="label-group" aria-label={name}>
      <h3>
        {name}{' '}
        {report && (
          <span className="muted">
            {report.groups_found > rows.length && `top ${rows.length} of `}
            {formatCount(report.groups_found)}
          </span>
        )}
      </h3>
      {answer.error && (
        <p className="problem" role="alert">
          {answer.error}
        </p>
      )}
      <ul>
        {list.slice(0, all ? undefined : FEW).map(({ value, group }) => {
          const text = value || '(none)';
          return (
            <li key={value} className={not.includes(value) ? 'left-out' : undefined}>
              <button
                type="button"
                className="value-button"
                aria-pressed={only.includes(value)}
                title={text}
                onClick={() => set({ only: toggle(only, value), not: without(not, value) })}
              >
                <ValueCost text={text} group={group} report={report} most={most} />
              </button>
              <button
                type="button"
                className="tiny"
                aria-pressed={not.includes(value)}
                aria-label={`Exclude ${text}`}
                title="Exclude"
                onClick={() => set({ only: without(only, value), not: toggle(not, value) })}
              >
                ≠
              </button>
              <button
                type="button"
                className="tiny"
                aria-pressed={picked === value}
                aria-label={`Compare ${text}`}
                title="Compare with another value"
                onClick={() => compare(value)}
              >
                <Icon name="swap" />
              </button>
            </li>
          );
        })}
      </ul>
      {list.length > FEW && (
        <button type="button" className="more-values" onClick={() => setAll(!all)}>
          {all ? 'Fewer' : `${formatCount(list.length - FEW)} more`}
        </button>
      )}
    </section>
  );
}

interface ValueCostProps {
  text: string;
  /** The value's row of the report, or null if it has no profiles. */
  group: GroupRow | null;
  report: Report | undefined;
  /** The largest cost among the values of the label. */
  most: number;
}

function ValueCost({ text, group, report, most }: ValueCostProps) {
  const partTime = group && report && partTimeText(group, report.total);

  return (
    <>
      {' '}
      <span className="share-bar" style={{ transform: `scaleX(${(group?.value ?? 0) / most})` }} aria-hidden="true" />
      <span className="option-text">{text}</span>
      {partTime && (
        <span className="part-time" title="The rate is spread over the time of all values, so that the rows add up">
          {partTime}
        </span>
      )}
      <span className="figure">{group ? readingColumn([most], group.value_unit)(group.value) : 'no profiles'}</span>
      {group && group.measure !== 'average' && <span className="muted">{formatShare(group.share, 1)}</span>}
      {group?.cost_per_year_text && (
        <span className="value-yearly" title={`At an assumed ${report?.prices?.text}`}>
          {group.cost_per_year_text} a year
        </span>
      )}
    </>
  );
}
