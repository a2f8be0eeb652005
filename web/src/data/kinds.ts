// Kinds of measurement. Profilers store one kind, such as goroutines, under several type ids; the server says which
// belong together.

import { get, type Call } from './api';
import { timeText, type Instants } from './time';
import { closestType, preferredType, typeLabel } from './types';
import type { KindList, KindRow } from './wire';

export interface Kind {
  /** The name that `/api/v1/readings` accepts. */
  name: string;
  /** The stored types that the name covers. */
  types: string[];
  /** The type id that stands for the kind in links. */
  id: string;
  /** The name that is shown to users. */
  label: string;
}

export const NO_KINDS: Kind[] = [];

/** The names that users see for the kinds that the server knows. */
const LABELS = new Map([
  ['cpu', 'CPU'],
  ['wall', 'Wall clock'],
  ['memory', 'Memory in use'],
  ['alloc', 'Memory allocated'],
  ['goroutines', 'Goroutines'],
  ['mutex', 'Mutex delay'],
  ['block', 'Block delay'],
  ['off_cpu', 'Time off the CPU'],
  ['inuse_objects', 'Objects in use'],
  ['alloc_objects', 'Objects allocated'],
]);

/** The kinds that a selection has, the most common ones first. */
export async function kindsOf(selector: string, { start, end }: Instants, call: Call): Promise<Kind[]> {
  const answer = await get<KindList>(
    'api/v1/readings/types',
    { query: selector, from: timeText(start), until: timeText(end) },
    call,
  );
  return fromWire(answer.kinds ?? []);
}

export function fromWire(rows: Pick<KindRow, 'name' | 'profile_types'>[]): Kind[] {
  return rows.map(({ name, profile_types: types }) => {
    const id = preferredType(types);
    return { name, types, id, label: LABELS.get(name) ?? typeLabel(id) };
  });
}

export const kindOf = (kinds: readonly Kind[], id: string): Kind | undefined =>
  kinds.find(({ types }) => types.includes(id));

/** Returns the name that users see for the kind of a type. */
export const kindLabel = (kinds: readonly Kind[], id: string): string => kindOf(kinds, id)?.label ?? typeLabel(id);

/** The part of a query that selects the kind of a type. */
export function typeFields(kinds: readonly Kind[], id: string): { type: string; kind?: string } {
  const kind = kindOf(kinds, id);
  return kind && kind.types.length > 1 ? { type: id, kind: kind.name } : { type: id };
}

/** The kind that a view of all services shows: the one that the link names, or else the usual one. */
export function chosenKind(kinds: readonly Kind[], wanted: string): Kind | undefined {
  const ids = kinds.flatMap(({ types }) => types);
  return (
    kinds.find(({ name }) => name === wanted) ??
    kindOf(kinds, (wanted && closestType(ids, wanted)) || preferredType(ids))
  );
}

/**
 * Finds the type under which a service with the kinds `own` stores `wanted`, which is the name of a kind or a type of
 * the kinds `others`. Returns '' if there is none.
 */
export function typeOfSameKind(own: readonly Kind[], others: readonly Kind[], wanted: string): string {
  const ids = own.flatMap(({ types }) => types);
  if (ids.includes(wanted)) return wanted;
  const kindName = kindOf(others, wanted)?.name ?? wanted;
  return own.find(({ name }) => name === kindName)?.id ?? closestType(ids, wanted);
}
