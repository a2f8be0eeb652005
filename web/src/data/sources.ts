// Loads the file and line of each function, and builds links to its source code.

import type { Query } from './api';
import { readings, type Place } from './readings';
import { queryKey } from './selection';
import { setting } from './settings';
import { granularityOf } from './stacks';
import { TABLE_ROWS } from './tables';
import { useQuery } from './use-query';

/** A refresh within this time does not load the lines again. */
const KEPT_MS = 3e5;
const NONE: ReadonlyMap<string, Place> = new Map();

/** Loads the costliest line of each function. The caller sets `ready` once its more urgent queries have finished. */
export function usePlaces(query: Query, tenant: string, ready: boolean): ReadonlyMap<string, Place> {
  const rounded = { ...query, start: Math.floor(query.start / KEPT_MS), end: Math.floor(query.end / KEPT_MS) };
  const about = `places|${queryKey(tenant, rounded)}`;
  const answer = useQuery(
    '',
    ready && query.type && granularityOf(query.stacks) === 'function' ? about : null,
    async (signal) => {
      const { places = {} } = await readings(query, { include: ['places'], limit: TABLE_ROWS }, { tenant, signal });
      return new Map(Object.entries(places));
    },
    { outlastsRefresh: true },
  );
  return answer.data ?? NONE;
}

/**
 * Fills in the user's template for links to source code, such as `https://example.org/{file}#L{line}`. Returns null if
 * the result is not a valid link.
 */
export function sourceLink(template: string, name: string, { file, line }: Place): string | null {
  const path = file.replace(/^\/+/, '').split(/[/\\]/).map(encodeURIComponent).join('/');
  const link = template
    .replaceAll('{file}', path)
    .replaceAll('{line}', String(line || 1))
    .replaceAll('{function}', encodeURIComponent(name));
  try {
    return ['https:', 'http:', 'vscode:', 'idea:', 'jetbrains:'].includes(new URL(link).protocol) ? link : null;
  } catch {
    return null;
  }
}

export const sourceTemplate = (): string => setting('source');
