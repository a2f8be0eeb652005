// Kinds of measurement. Profilers store one kind, such as goroutines, under several type ids; the server says which belong together.

import { get, type Call } from './api';
import type { Instants } from './time';
import { closestType, knownLabel, preferredType, typeLabel } from './types';

export interface Kind {
  /** The name that `/api/v1/readings` accepts. */
  name: string;
  /** The stored types that the name covers. */
  types: string[];
  /** The type id that stands for the kind in links. */
  id: string;
  /** The name for people. */
  label: string;
}

export const NO_KINDS: Kind[] = [];

interface WireKind {
  name: string;
  profile_types: string[];
}

/** The kinds that a selection has, the most common ones first. */
export async function kindsOf(selector: string, { start, end }: Instants, call: Call): Promise<Kind[]> {
  const answer = await get<{ kinds?: WireKind[] }>('api/v1/readings/types', { query: selector, from: String(start), until: String(end) }, call);
  return fromWire(answer.kinds ?? []);
}

export function fromWire(rows: WireKind[]): Kind[] {
  const taken = new Set<string>();
  return rows.flatMap(({ name, profile_types: types }) => {
    // A type that several kinds list belongs to the first one.
    const own = types.filter((id) => !taken.has(id));
    for (const id of own) taken.add(id);
    const id = own.find(knownLabel) ?? own[0];
    return id ? [{ name, types, id, label: typeLabel(id) }] : [];
  });
}

export const kindOf = (kinds: readonly Kind[], id: string): Kind | undefined => kinds.find(({ types }) => types.includes(id));

/** The name for people of the kind that a type belongs to. */
export const kindLabel = (kinds: readonly Kind[], id: string): string => kindOf(kinds, id)?.label ?? typeLabel(id);

/** The part of a query that selects the kind of a type. */
export function typeFields(kinds: readonly Kind[], id: string): { type: string; kind?: string } {
  const kind = kindOf(kinds, id);
  return kind && kind.types.length > 1 ? { type: id, kind: kind.name } : { type: id };
}

/** The kind that a view of all services shows: the one that the link names, or else the usual one. */
export function chosenKind(kinds: readonly Kind[], wanted: string): Kind | undefined {
  const ids = kinds.flatMap(({ types }) => types);
  return kindOf(kinds, (wanted && closestType(ids, wanted)) || preferredType(ids));
}
