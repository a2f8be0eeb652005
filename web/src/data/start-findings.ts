// Loads the findings of the start page. Most are stored. For a range that the background job does not cover, such as
// one in the past, the server also computes incidents on demand and returns them with the marks.

import { useMemo } from 'react';
import { harmOf, isFault, useFindingsOf, type Finding } from './findings';
import { marksOf } from './overview';
import type { Instants } from './time';
import type { State } from './url';
import { useQuery, type QueryState } from './use-query';

export type StartFindings = ReturnType<typeof useStartFindings>;

/** The codes of a server that does not have a route. */
const NO_ROUTE = ['404', 'not_found', 'unimplemented'];

const causeOf = ({ tenant, service, function: name }: Finding) => JSON.stringify([tenant ?? '', service, name]);

/** Returns the computed incidents whose cause no open stored finding has. Advice explains no incident. */
export function withoutStored(computed: Finding[], stored: Finding[]): Finding[] {
  const open = stored.filter(isFault);
  const causes = new Set(open.map(causeOf));
  return computed.filter((finding) => !causes.has(causeOf(finding)));
}

/** Says why a query has left the list incomplete. Returns no entry if it has not. */
function problemsOf(title: string, { error, code, cancelled, retry }: QueryState<unknown>) {
  if (cancelled) return [{ title, text: 'The query was stopped before it was answered.', retry }];
  return error && !NO_ROUTE.includes(code) ? [{ title, text: error, retry }] : [];
}

const hasFailed = ({ error, cancelled }: QueryState<unknown>) => error !== null || cancelled;
const isWaiting = (query: QueryState<unknown>) => query.stale && !hasFailed(query);

/** With a `range` of null, it loads nothing. */
export function useStartFindings({ tenant, findings: which }: State, range: Instants | null) {
  const stored = useFindingsOf(tenant, range && (which === 'all' ? 'all' : 'open'));
  const marks = useQuery('the incidents', range && `marks|${tenant}|${range.start}|${range.end}`, (signal) =>
    marksOf(range!, { tenant, signal }),
  );
  // After a failure, the data is that of an earlier query.
  const list = hasFailed(stored) ? undefined : stored.data;
  const markList = hasFailed(marks) ? undefined : marks.data;
  const { all, total } = useMemo(() => {
    const computed = withoutStored(markList?.findings ?? [], list?.findings ?? []);
    const all = [...computed, ...(list?.findings ?? [])].sort((a, b) => Number(!harmOf(a)) - Number(!harmOf(b)));
    return { all, total: computed.length + (list?.total ?? 0) };
  }, [list, markList]);
  return {
    /** Harm, then the computed incidents, and then the stored findings. */
    all,
    /** The number of findings before the server's limit. */
    total,
    list,
    markList,
    /** Whether the answer for the present address is still to come. */
    isStale: isWaiting(stored) || isWaiting(marks),
    /** Whether both queries have ended at least once. */
    isAnswered: [stored, marks].every((query) => query.data !== undefined || hasFailed(query)),
    problems: [
      ...problemsOf('The findings could not be loaded', stored),
      ...problemsOf('The incidents could not be loaded', marks),
    ],
  };
}
