// A heatmap that shows how the values of profiles are distributed. Each of its exemplars can be opened alone.

import { useCallback, useMemo } from 'react';
import { heatmap, type Exemplar, type HeatSlot, type Query } from '../data/api';
import { kindOf } from '../data/kinds';
import { readings } from '../data/readings';
import { useSelection } from '../data/selection';
import { usePage } from '../data/state';
import { dateTime, localDate, localTime, step, type Instants } from '../data/time';
import { parseType } from '../data/types';
import { useQuery, type QueryState } from '../data/use-query';
import { formatCount, readingColumn } from '../data/units';
import type { Theme } from '../flame/color';
import { GraphState } from '../ui/graph-state';
import { exemplarsOf, findCell, HeatGrid, type Cell } from '../ui/heat-grid';
import { Notes } from '../ui/notes';
import { Notice } from '../ui/notice';
import { WhyEmpty } from '../ui/why-empty';
import { RefusedHint } from '../ui/refusals';
import { about } from './explore';

const COLUMNS = 72;
const EXEMPLARS = 60;
const HEIGHT = 264;

export interface Heat {
  answer: QueryState<HeatSlot[]>;
  query: Query;
  /** The name of the kind of measurement. */
  label: string;
  every: number;
  slots: HeatSlot[];
  cell: Cell | null;
  setCell: (cell: Cell | null) => void;
  /** The exemplars of the chosen cell, or of all cells. The largest comes first. */
  exemplars: Exemplar[];
}

/** Loads the heatmap of the profiles or spans that the address selects. */
export function useHeat(spans: boolean): Heat {
  const { state, update } = usePage();
  const { query, label } = useSelection();
  const every = step(query, COLUMNS);
  const answer = useQuery(
    'the heatmap',
    state.type
      ? `heat|${state.tenant}|${query.type}|${query.selector}|${query.start}|${query.end}|${every}|${spans}`
      : null,
    (signal, progress) => heatmap(query, every, spans, { tenant: state.tenant, signal, progress }),
  );
  const slots = useMemo(() => answer.data ?? [], [answer.data]);
  const cell = useMemo(() => findCell(slots, state.cell), [slots, state.cell]);
  const setCell = useCallback(
    (next: Cell | null) => update({ cell: next ? `${slots[next.slot].time}.${next.row}` : '' }, 'replace'),
    [slots, update],
  );
  const exemplars = useMemo(() => exemplarsOf(slots, cell), [slots, cell]);
  return { answer, query, label, every, slots, cell, setCell, exemplars };
}

export function Heatmap({ theme }: { theme: Theme }) {
  const { state } = usePage();
  const heat = useHeat(false);
  const { answer, query, label, every, slots, cell, setCell, exemplars } = heat;
  const { unit } = parseType(state.type);
  return (
    <>
      <section className={answer.stale ? 'card heat stale' : 'card heat'} aria-label="Heatmap">
        <div className="card-head">
          <h2>Profiles by {label}</h2>
          <span className="muted">{slots.length ? countDots(slots, 'profile') : ''}</span>
        </div>
        <GraphState query={answer}>
          {slots.length ? (
            <HeatGrid
              slots={slots}
              range={query}
              every={every}
              unit={unit}
              theme={theme}
              height={HEIGHT}
              cell={cell}
              choose={setCell}
            />
          ) : (
            answer.data && (
              <Notice title="No profiles here">
                Choose another range, type or labels.
                <WhyEmpty query={query} />
                <RefusedHint service={state.service} />
              </Notice>
            )
          )}
        </GraphState>
      </section>
      <HeatNotes />
      {exemplars.length > 0 && <SingleProfiles heat={heat} unit={unit} />}
    </>
  );
}

/** Lists the exemplars of the heatmap. A click opens the flame graph of one. */
function SingleProfiles({ heat: { query, cell, setCell, exemplars }, unit }: { heat: Heat; unit: string }) {
  const { update } = usePage();
  const format = readingColumn(
    exemplars.map(({ value }) => value),
    unit,
  );
  const open = (each: Exemplar) =>
    update({
      view: 'explore',
      profile: each.profileId,
      about: about(each.time, each.labels),
      span: '',
      trace: '',
      focus: '',
      group: '',
    });

  return (
    <section className="card" aria-label="Single profiles">
      <div className="card-head">
        <h2>Single profiles</h2>
        <span className="muted">{cell ? 'in the selected cell' : 'the largest'}</span>
        <span className="spacer" />
        {cell && (
          <button type="button" className="button quiet" onClick={() => setCell(null)}>
            Show the largest
          </button>
        )}
      </div>
      <div className="scroll-x" tabIndex={0} role="region" aria-label="Single profiles, scrolls sideways">
        <table className="exemplars">
          <thead>
            <tr>
              <th scope="col">Time</th>
              <th scope="col" className="number">
                Value
              </th>
              <th scope="col">Profile</th>
              <th scope="col">Labels</th>
            </tr>
          </thead>
          <tbody>
            {exemplars.slice(0, EXEMPLARS).map((each) => (
              <tr key={`${each.profileId}${each.time}`} onClick={() => open(each)}>
                <td>{timeWithin(each.time, query)}</td>
                <td className="number">{format(each.value)}</td>
                <td>
                  <button type="button" className="link" title={each.profileId} onClick={() => open(each)}>
                    {each.profileId.slice(0, 13)}…
                  </button>
                </td>
                <td className="labels">
                  <Labels of={each.labels} />
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </section>
  );
}

/** A time of a range, with its date if the range has several days. */
export const timeWithin = (time: number, { start, end }: Instants): string =>
  localDate(start) === localDate(end) ? localTime(time) : dateTime(time);

/**
 * What a heatmap leaves out. It shows the profiles of one stored type, because the values of others may have other
 * buckets.
 */
export function HeatNotes() {
  const { state, update, kinds } = usePage();
  const { query, key } = useSelection();
  const answer = useQuery('', key && `notes|${key}`, (signal) => readings(query, {}, { tenant: state.tenant, signal }));
  const others = kindOf(kinds ?? [], state.type)?.types.filter((id) => id !== state.type) ?? [];
  return (
    <>
      {/* The other notes are about rates, which a heatmap does not show. */}
      <Notes
        notes={
          answer.stale ? [] : answer.data?.notes.filter(({ kind }) => kind === 'range_cut' || kind === 'data_left_out')
        }
      />
      {others.length > 0 && (
        <p className="selection quiet">
          The heatmap shows profiles of the type {state.type}. Show instead:
          {others.map((id) => (
            <button type="button" key={id} className="chip" onClick={() => update({ type: id })}>
              {id}
            </button>
          ))}
        </p>
      )}
    </>
  );
}

/** Says how many dots a heatmap has, such as `1 span` or `2 166 profiles`. */
export function countDots(slots: HeatSlot[], noun: string): string {
  const count = slots.flatMap((slot) => slot.counts).reduce((a, b) => a + b, 0);
  return `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`;
}

export function Labels({ of }: { of: Record<string, string> }) {
  return (
    <>
      {Object.entries(of)
        .filter(([name]) => !name.startsWith('__') && name !== 'service_name')
        .map(([name, value]) => (
          <span key={name}>
            {name}=<b>{value}</b>
          </span>
        ))}
    </>
  );
}
