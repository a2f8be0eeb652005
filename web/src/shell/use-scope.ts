// Works out what the address asks for, and loads what every view needs to know: the services and their profile types.

import { useEffect, useMemo } from 'react';
import { inventory, longestRange, services } from '../data/api';
import { kindsOf, NO_KINDS } from '../data/kinds';
import { findObstacle } from '../data/link';
import { useHasRequestId } from '../data/requests';
import { ALL, selector } from '../data/selector';
import { useStartFindings } from '../data/start-findings';
import type { Update } from '../data/state';
import { resolve, type Instants } from '../data/time';
import { closestType, preferredType } from '../data/types';
import type { State, View } from '../data/url';
import { useQuery } from '../data/use-query';
import { barred } from '../ui/access';
import type { LinkTimes } from './use-link-times';

/** These views have no bar to choose a service and a time range. */
const STANDALONE_VIEWS: View[] = ['files', 'cardinality', 'usage', 'receivers', 'finding'];

export type Scope = ReturnType<typeof useScope>;

/**
 * Returns the search if it is not the name of a service or a function, which can have an id within it. Otherwise
 * returns ''.
 */
function searchWithoutNames({ find, view }: State, serviceNames: string[] | undefined): string {
  const search = find.trim();
  const isService = serviceNames?.some((name) => name.includes(search));
  const isFunction =
    view === 'functions' && !search.includes('://') && /[.:_]\w/.test(search.replace(/(trace|span)_id/gi, ''));
  return isService || isFunction ? '' : search;
}

/** Loads the kinds of measurement of the profiles that `kindsSelector` selects. A `rangeKey` of null loads nothing. */
function useKinds(kindsSelector: string, range: Instants, tenant: string, rangeKey: string | null) {
  const types = useQuery('profile types', rangeKey && `kinds|${rangeKey}|${kindsSelector}`, async (signal) => {
    const kinds = await kindsOf(kindsSelector, range, { tenant, signal });
    return { selector: kindsSelector, kinds, ids: kinds.flatMap((kind) => kind.types) };
  });
  const fallback = types.error || types.cancelled ? NO_KINDS : null;
  // While the range changes, the kinds of the previous range stay, and so does the result that is shown.
  const kinds = types.data?.selector === kindsSelector ? types.data.kinds : fallback;
  const typeIds = types.stale ? undefined : types.data?.ids;
  return { types, kinds, typeIds };
}

export function useScope(state: State, now: number, times: LinkTimes) {
  const { tenant, view, service } = state;
  const { from, until } = state;
  const range = useMemo(() => resolve({ from, until }, now), [from, until, now]);
  const rangeKey = `${tenant}|${range.start}|${range.end}`;
  const obstacle = findObstacle(state, now, times.error);

  const isStandalone = STANDALONE_VIEWS.includes(view);
  const hasRange = !isStandalone && obstacle === null;
  const isOneService = service !== '' && service !== ALL;
  // An address without a service lists them all, and the chosen one opens in the view of the address.
  const isList =
    view === 'services' ||
    (view === 'overview' && !isOneService) ||
    (!service && view !== 'functions' && !isStandalone);
  const isFleet = isList || view === 'functions';
  const currentView: View = isList || view === 'finding' ? 'services' : view;

  const known = useQuery('services', hasRange ? `services|${rangeKey}` : null, (signal, progress) =>
    services(range, { tenant, signal, progress }),
  );
  const kindsSelector = selector(isFleet ? ALL : service, '');
  const { types, kinds, typeIds } = useKinds(kindsSelector, range, tenant, hasRange ? rangeKey : null);
  const longest = useQuery('', `limits|${tenant}`, (signal) => longestRange({ tenant, signal }));

  const search = isFleet ? searchWithoutNames(state, known.data) : '';
  const pasted = useHasRequestId(state.tenant, search) ? search : '';
  const request = pasted || (service ? '' : state.span || state.trace);
  const listsFindings = isList && obstacle === null && !request;
  const findings = useStartFindings(state, listsFindings ? range : null);
  return {
    range,
    /** The tenant and the range as a text, for the keys of queries. */
    rangeKey,
    /** What makes the address unusable, or null. */
    obstacle,
    /** Whether the server is still reading a time of the address. Until then, that time is an obstacle. */
    isReadingTimes: times.isReading,
    isStandalone,
    /** Whether the view reads a range, and the address has a valid one. */
    hasRange,
    isOneService,
    /** Whether the list of services is shown. */
    isList,
    /** Whether the view is about all services. */
    isFleet,
    /** The view whose tab is marked. */
    currentView,
    /** The names of the services that have profiles in the range. */
    known,
    /** The notice that replaces the view if the server refuses the user. */
    refused: (times.error && barred(times.code, times.error)) || (known.error && barred(known.code, known.error)),
    kindsSelector,
    types,
    kinds,
    /** The stored profile types, or undefined while they load. */
    typeIds,
    /** The longest range that the server accepts. */
    longest,
    findings,
    pasted,
    /** The id of the request that is looked for in all services, or ''. */
    request,
  };
}

/** Returns the service if there is only one. One name can still stand for the services of several tenants. */
function useOnlyService(tenant: string, { known, range, rangeKey }: Scope, isWanted: boolean): string | undefined {
  const name = isWanted && known.data?.length === 1 && !known.stale ? known.data[0] : undefined;
  const all = useQuery('', name === undefined ? null : `inventory|${rangeKey}`, (signal) =>
    inventory(range, { tenant, signal }),
  );
  return all.data?.size === 1 && !all.stale ? name : undefined;
}

/** Fills in the service and the profile type if the address lacks them and there is an obvious choice. */
export function useDefaultChoices(state: State, update: Update, scope: Scope): void {
  const { findings, pasted, isFleet, kinds, typeIds } = scope;
  const hasNoFindings = findings.isAnswered && !findings.isStale && findings.total === 0;
  // The start page is skipped if it would list a single service and no findings.
  const skipsList =
    !state.service &&
    !pasted &&
    !state.alert &&
    state.view === 'explore' &&
    hasNoFindings &&
    !state.tenant.includes('~');
  const onlyService = useOnlyService(state.tenant, scope, skipsList);
  useEffect(() => {
    if (onlyService !== undefined) update({ service: onlyService }, 'replace');
  }, [onlyService, update]);
  useEffect(() => {
    if (isFleet || !typeIds?.length || typeIds.includes(state.type)) return;
    // A link may name the type as another profiler does, or by the name of its kind.
    const type = state.type
      ? (kinds?.find(({ name }) => name === state.type)?.id ?? closestType(typeIds, state.type))
      : preferredType(typeIds);
    if (type) update({ type }, 'replace');
  }, [typeIds, kinds, state.type, isFleet, update]);
}
