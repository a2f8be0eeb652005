// One side of a comparison: the choice of its profiles, and their cost over time.

import { useCallback, useEffect, useMemo, useState } from 'react';
import type { Query } from '../data/api';
import { useBackdrop } from '../data/backdrop';
import { kindLabel, kindOf, kindsOf, NO_KINDS, typeFields, typeOfSameKind, type Kind } from '../data/kinds';
import { chartOf } from '../data/lines';
import { readings } from '../data/readings';
import { queryKey } from '../data/selection';
import { selector, serviceLabel } from '../data/selector';
import { sideRange, type SideQuery, type Which } from '../data/sides';
import { usePage } from '../data/state';
import { describeRange, fixedRange, type Instants } from '../data/time';
import { parseType, typeLabel } from '../data/types';
import { processesText, readingText } from '../data/units';
import { sideRangeOf, type Side } from '../data/url';
import { useQuery } from '../data/use-query';
import type { Theme } from '../flame/color';
import { LabelFilter } from '../ui/label-filter';
import { Picker } from '../ui/picker';
import { TimeChart, type Line } from '../ui/time-chart';
import { TimePicker } from '../ui/time-picker';

export interface ChosenSide {
  query: SideQuery;
  /** The query as a text; null until its type and the kinds are known. */
  key: string | null;
  /** The kinds that its service has; null until they are known. */
  kinds: readonly Kind[] | null;
}

export function useSide(which: Which, whole: Instants): ChosenSide {
  const { state, now, kinds: common } = usePage();
  const side = state[which];
  const service = side.service || state.service;
  const range = sideRange(state, which, whole, now);
  // Elsewhere in time, the service can have run another profiler.
  const isOwn = service !== state.service || range.start < whole.start || range.end > whole.end;
  const own = useQuery(
    'profile types',
    isOwn ? `side types|${state.tenant}|${range.start}|${range.end}|${service}` : null,
    async (signal) => ({
      service,
      kinds: await kindsOf(selector(service, ''), range, { tenant: state.tenant, signal }),
    }),
  );
  // Without the kinds, the side still selects its one stored type.
  const kinds = !isOwn
    ? common
    : own.data?.service === service
      ? own.data.kinds
      : own.error || own.cancelled
        ? NO_KINDS
        : null;
  const query = {
    ...range,
    service,
    stacks: state.stacks,
    ...typeFields(kinds ?? NO_KINDS, side.type || state.type),
    selector: selector(service, [state.filter, side.filter].filter(Boolean).join(', ')),
  };
  return { query, key: query.type && kinds ? queryKey(state.tenant, query) : null, kinds };
}

/** What the panels of both sides have in common. */
interface Shared {
  /** The range of the page. */
  whole: Instants;
  theme: Theme;
  services: readonly string[];
  /** Whether the server compares the sides per process. */
  perProcess: boolean;
}

/** Both charts have one scale, so that what is twice as high costs twice as much. */
interface CommonScale {
  /** The largest value of both charts, per process if the sides are compared so. */
  top: number;
  /** Each chart reports its own largest value. */
  setTop: (which: Which, value: number) => void;
}

const POINTS = 120;
export const TITLES: Record<Which, string> = { left: 'Baseline', right: 'Comparison' };
export const COLORS: Record<Which, Record<Theme, string>> = {
  left: { light: '#4468b8', dark: '#82a4f0' },
  right: { light: '#a2429a', dark: '#dd86d5' },
};

export function SidePanels({
  sides: [left, right],
  shared,
  hasOneUnit,
}: {
  sides: ChosenSide[];
  shared: Shared;
  hasOneUnit: boolean;
}) {
  const [tops, setTops] = useState<Record<Which, number>>({ left: 0, right: 0 });
  const setTop = useCallback(
    (which: Which, value: number) =>
      setTops((before) => (before[which] === value ? before : { ...before, [which]: value })),
    [],
  );
  const scale = { top: hasOneUnit ? Math.max(tops.left, tops.right) : 0, setTop };
  return (
    <div className="sides">
      <SidePanel which="left" chosen={left} other={right.query} shared={shared} scale={scale} />
      <SidePanel which="right" chosen={right} other={left.query} shared={shared} scale={scale} />
    </div>
  );
}

interface PanelProps {
  which: Which;
  chosen: ChosenSide;
  /** The query of the other side. */
  other: Query;
  shared: Shared;
  scale: CommonScale;
}

/** Returns a function that changes one side in the address. */
function useSetSide(which: Which) {
  const { state, update } = usePage();
  return (patch: Partial<Side>, how?: 'replace') => update({ [which]: { ...state[which], ...patch }, focus: '' }, how);
}

function SidePanel(props: PanelProps) {
  const { which, chosen, shared } = props;
  const { query, key } = chosen;
  const { whole } = shared;
  const { state, now } = usePage();
  const side = state[which];
  const title = TITLES[which];
  const set = useSetSide(which);
  // The total is that of the side's own range, which can be shorter than the chart's.
  const report = useQuery('the total', key && `side total|${key}`, (signal) =>
    readings(query, {}, { tenant: state.tenant, signal }),
  );
  const total = report.data?.total;
  const isWhole = query.start === whole.start && query.end === whole.end;
  const value = sideRangeOf(side, state) ?? (isWhole ? { from: state.from, until: state.until } : fixedRange(query));
  const reading =
    total && !report.stale && total.profiles > 0
      ? [readingText(total), processesText(total)].filter(Boolean).join(' · ')
      : '';
  return (
    <section className={`card side ${which}`} aria-label={title}>
      <div className="card-head">
        <h2>
          <i className={`dot ${which}`} />
          {title}
        </h2>
        <span className="muted" title={reading}>
          {reading}
        </span>
        <span className="spacer" />
        <TimePicker
          value={value}
          now={now}
          label={`${title} time`}
          align={which === 'left' ? 'left' : 'right'}
          apply={(range) => set(range)}
        />
      </div>
      <SideChoices {...props} />
      <div className="side-chart" title={describeRange(value, now)}>
        <SideChart {...props} />
      </div>
    </section>
  );
}

/** Chooses the service, the profile type and the labels of a side. */
function SideChoices({ which, chosen: { query, kinds }, other, shared: { whole, services } }: PanelProps) {
  const { state, kinds: common } = usePage();
  const side = state[which];
  const title = TITLES[which];
  const set = useSetSide(which);
  const known = kinds ?? NO_KINDS;
  // Another service can have another profiler, which calls the type differently. The page resolves this only for its
  // own service.
  const closest = side.type || side.service ? typeOfSameKind(known, common ?? NO_KINDS, query.type) : '';
  useEffect(() => {
    if (closest && closest !== query.type) set({ type: closest }, 'replace');
    // eslint-disable-next-line react-hooks/exhaustive-deps -- `set` is new at each render
  }, [closest, query.type]);
  const choices = known
    .map(({ id }) => id)
    .filter((id) => parseType(id).unit === parseType(other.type).unit)
    .sort();
  return (
    <>
      <div className="side-what">
        <Picker
          label="Service"
          className="quiet"
          placeholder="choose"
          value={query.service}
          options={services}
          text={serviceLabel}
          choose={(service) => set({ service: service === state.service ? '' : service, type: '', filter: '' })}
        />
        <Picker
          label="Type"
          className="quiet"
          placeholder="choose"
          value={kindOf(known, query.type)?.id ?? query.type}
          options={choices}
          text={(id) => kindLabel(known, id)}
          choose={(id) => set({ type: id === state.type ? '' : id })}
        />
        <LabelFilter
          label={`${title} label filter`}
          value={side.filter}
          service={query.service}
          tenant={state.tenant}
          range={whole}
          apply={(filter) => set({ filter })}
        />
      </div>
      {known.length > 0 && query.type && !kindOf(known, query.type) && (
        <p className="hint" role="status">
          {serviceLabel(query.service)} has no {typeLabel(query.type)} profiles here.{' '}
          {choices.length ? 'Choose another type of this unit.' : 'It has no other profile types with this unit.'}
        </p>
      )}
    </>
  );
}

function SideChart({ which, chosen: { query, key }, shared, scale }: PanelProps) {
  const { whole, theme, perProcess } = shared;
  const { top, setTop } = scale;
  const { state, now } = usePage();
  const title = TITLES[which];
  const set = useSetSide(which);
  // A side that lies elsewhere in time charts its own range.
  const charted = query.start >= whole.start && query.end <= whole.end ? { ...query, ...whole } : query;
  const answer = useQuery('the time series', key && `side|${queryKey(state.tenant, charted)}|${perProcess}`, (signal) =>
    chartOf(charted, POINTS, { perProcess }, now, { tenant: state.tenant, signal }),
  );
  const chart = answer.data;
  // The line of a week earlier is that of all processes.
  const backdrop = useBackdrop(charted, { step: chart?.step, showsTotal: !perProcess });
  const lines: Line[] = useMemo(() => (chart?.lines ?? []).map((line) => ({ ...line, label: title })), [chart, title]);
  const earlier = backdrop.earlier?.unit === chart?.unit ? (backdrop.earlier?.values ?? []) : [];
  const highest = Math.max(0, ...lines.flatMap(({ values }) => values), ...earlier.map(Number));
  useEffect(() => setTop(which, highest), [setTop, which, highest]);
  const color = COLORS[which][theme];
  const span = charted.end - charted.start || 1;
  return (
    <>
      <TimeChart
        lines={lines}
        unit={chart?.unit ?? ''}
        type={query.type}
        range={charted}
        step={chart?.step ?? 60}
        top={top}
        scope={perProcess ? 'per pod' : ''}
        unfinished={chart?.unfinished}
        backdrop={backdrop}
        theme={theme}
        label={`${title} over time`}
        height={92}
        color={color}
        brush={(range) => set(fixedRange(range))}
      />
      <div className="side-range">
        <i
          style={{
            left: `${Math.max(0, ((query.start - charted.start) / span) * 100)}%`,
            right: `${Math.max(0, ((charted.end - query.end) / span) * 100)}%`,
            background: color,
          }}
        />
      </div>
    </>
  );
}
