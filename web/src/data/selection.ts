// The profiles that the address selects, as a query.

import { useMemo } from 'react';
import type { Query, Stacks } from './api';
import { kindLabel, typeFields } from './kinds';
import { selector } from './selector';
import { usePage } from './state';
import { resolve } from './time';

/** Writes a query as a text that is equal for equal queries. */
export const queryKey = (tenant: string, { type, kind, selector, start, end, stacks }: Query): string =>
  [tenant, type, kind, selector, start, end, stacks].join('|');

/** Names the profiles, spans or traces to which a graph is narrowed, such as `trace 4bf9…` or `3 spans`. Else ''. */
export function describeNarrowed({ profileIds, spans, traces }: Omit<Stacks, 'maxNodes'>): string {
  return Object.entries({ profile: profileIds, span: spans, trace: traces })
    .flatMap(([noun, ids = []]) => (ids.length > 1 ? `${ids.length} ${noun}s` : ids.map((id) => `${noun} ${id}`)))
    .join(', ');
}

/** `key` is null until the type and its kind are known. `label` names the kind. */
export function useSelection(): { query: Query; key: string | null; label: string } {
  const { state, now, kinds } = usePage();
  const { from, until } = state;
  const range = useMemo(() => resolve({ from, until }, now), [from, until, now]);
  const query = {
    ...range,
    ...typeFields(kinds ?? [], state.type),
    selector: selector(state.service, state.filter),
    stacks: state.view === 'heatmap' ? '' : state.stacks,
  };
  return {
    query,
    key: state.type && kinds ? queryKey(state.tenant, query) : null,
    label: kindLabel(kinds ?? [], state.type),
  };
}
