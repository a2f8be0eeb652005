// Loads the list of services: first their names, then their costs, and then the day before.

import { useMemo } from 'react';
import { inventory, TENANT_LABEL, type KnownService } from '../../data/api';
import { chosenKind, typeFields, type Kind } from '../../data/kinds';
import { readings, ROWS_MAX, type ReportOptions } from '../../data/readings';
import { queryKey } from '../../data/selection';
import { formatMatcher } from '../../data/selector';
import { usePage } from '../../data/state';
import { daysBefore, step, type Instants } from '../../data/time';
import { useQuery } from '../../data/use-query';
import { quoteRegex } from '../../flame/search';
import { buildRows } from './rows';

/** The largest and the smallest number of points of each small chart. */
const POINTS_MAX = 40;
const POINTS_MIN = 8;
/** With many services, each chart gets fewer points, so that all together have about this many. */
const POINTS_OF_ALL = 60_000;

/** Returns the options of a report that has one row for each service. */
const byService = (services: KnownService[]): ReportOptions => ({
  groupBy: services[0]?.tenant ? ['service_name', TENANT_LABEL] : ['service_name'],
  limit: ROWS_MAX,
});

/** Returns the options of a report that has a small chart for each service. */
function withCharts(range: Instants, services: KnownService[]): ReportOptions {
  const share = Math.floor(POINTS_OF_ALL / Math.max(1, services.length));
  const points = Math.max(POINTS_MIN, Math.min(POINTS_MAX, share));
  return { ...byService(services), include: ['series'], step: step(range, points) };
}

/** Lists the services that send wall-clock time but no CPU time, as the SDK for Node.js does by default. */
function listWallOnly(services: KnownService[], kinds: readonly Kind[]): string[] {
  const sends = (types: string[], name: string) =>
    kinds.some((kind) => kind.name === name && kind.types.some((type) => types.includes(type)));
  return services.flatMap(({ name, types }) => (sends(types, 'wall') && !sends(types, 'cpu') ? [name] : []));
}

const selectServices = (names: string[]) =>
  `{${formatMatcher({ name: 'service_name', op: '=~', value: names.map(quoteRegex).join('|') })}}`;

/** Loads the services that have profiles in `range`, with their costs in `kind`. */
export function useServices(range: Instants, kinds: readonly Kind[], kind: Kind | undefined) {
  const { state, now } = usePage();
  const { tenant } = state;
  const span = `${tenant}|${range.start}|${range.end}`;
  const known = useQuery('the services', `inventory|${span}`, (signal) => inventory(range, { tenant, signal }));

  // The names are shown at once. With thousands of services the costs take a while, so they load in the background.
  const query = { ...range, ...typeFields(kinds, kind?.id ?? ''), selector: '{}' };
  const key = kind && known.data ? queryKey(tenant, query) : null;
  const services = [...(known.data?.values() ?? [])];
  const charted = withCharts(range, services);
  const current = useQuery('', key && `services|now|${key}`, (signal) => readings(query, charted, { tenant, signal }));
  const hasCosts = key && current.data && !current.stale;

  const dayBefore = useQuery('', hasCosts ? `services|before|${key}` : null, (signal) => {
    const earlier = { ...query, start: daysBefore(range.start, 1), end: daysBefore(range.end, 1) };
    return readings(earlier, byService(services), { tenant, signal });
  });
  const wallOnly = kind?.name === 'cpu' ? listWallOnly(services, kinds) : [];
  const wall = useQuery('', key && wallOnly.length ? `services|wall|${key}` : null, (signal) => {
    const wallType = typeFields(kinds, chosenKind(kinds, 'wall')?.id ?? '');
    const ownWallClock = { ...range, ...wallType, selector: selectServices(wallOnly), stacks: 'own' };
    return readings(ownWallClock, charted, { tenant, signal });
  });

  const freshWall = wall.stale ? undefined : wall.data;
  const rows = useMemo(
    () => buildRows(known.data, { current: current.data, dayBefore: dayBefore.data, wall: freshWall }, now),
    [known.data, current.data, dayBefore.data, freshWall, now],
  );
  return { known, costs: current, rows };
}
