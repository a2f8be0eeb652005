// Loads the findings of the start page. Most are stored. For a range that the background job does not cover, such as
// one in the past, the server also computes incidents on demand and returns them with the marks.

import { useMemo, useRef } from 'react';
import { isCoveredBy } from './dismissals';
import { findingsOf, harmOf, type Finding } from './findings';
import { marksOf } from './overview';
import type { Instants } from './time';
import type { State } from './url';
import { useQuery, type QueryState } from './use-query';

export type StartFindings = ReturnType<typeof useStartFindings>;

/** The codes of a server that does not have a route. */
const NO_ROUTE = ['404', 'not_found', 'unimplemented'];

const causeOf = ({ tenant, service, function: name }: Finding) => JSON.stringify([tenant ?? '', service, name]);

/** Returns the computed incidents whose cause no stored finding had at the time. Advice explains no incident. */
export function withoutStored(computed: Finding[], stored: Finding[]): Finding[] {
  const covers = (incident: Finding) => (finding: Finding) =>
    finding.service === incident.service &&
    finding.kind !== 'advice' &&
    causeOf(finding) === causeOf(incident) &&
    (finding.resolved_ms ?? Infinity) >= incident.since_ms;
  return computed.filter((incident) => !stored.some(covers(incident)));
}

/** Says why a query has left the list incomplete. Returns no entry if it has not. */
function problemsOf(title: string, { error, code, cancelled, retry }: QueryState<unknown>) {
  if (cancelled) return [{ title, text: 'The query was stopped before it was answered.', retry }];
  return error && !NO_ROUTE.includes(code) ? [{ title, text: error, retry }] : [];
}

const hasFailed = ({ error, cancelled }: QueryState<unknown>) => error !== null || cancelled;
const hasEnded = (query: QueryState<unknown>) => query.data !== undefined || hasFailed(query);
const isWaiting = (query: QueryState<unknown>) => query.stale && !hasFailed(query);

/** With a `range` of null, it loads nothing. */
export function useStartFindings({ tenant, findings: which }: State, range: Instants | null) {
  const within = which === 'all' ? range : null;
  const stored = useQuery('the findings', range && `findings|${tenant}|${within?.start}|${within?.end}`, (signal) =>
    findingsOf(within ? 'all' : 'open', within, { tenant, signal }),
  );
  const marks = useQuery('the incidents', range && `marks|${tenant}|${range.start}|${range.end}`, (signal) =>
    marksOf(range!, { tenant, signal }),
  );
  // After a failure, the data is that of an earlier query.
  const list = hasFailed(stored) ? undefined : stored.data;
  const markList = hasFailed(marks) ? undefined : marks.data;
  // The server computes incidents without regard to dismissals, and the list of open findings lacks the dismissed ones.
  const needsDismissed = !within && Boolean(markList?.findings?.length);
  const dismissed = useQuery('the findings', needsDismissed ? `dismissed|${tenant}` : null, (signal) =>
    findingsOf('dismissed', null, { tenant, signal }),
  );
  const unknown = useMemo(() => {
    const isHeard = (finding: Finding) => !list?.dismissals?.some((dismissal) => isCoveredBy(finding, dismissal));
    const known = [...(list?.findings ?? []), ...(dismissed.data?.findings ?? [])];
    return withoutStored(markList?.findings ?? [], known).filter(isHeard);
  }, [list, markList, dismissed.data]);
  // While one of the two lists loads, a stored incident can be in neither, and would be shown as a computed one.
  const shown = useRef<Finding[]>([]);
  if (![stored, dismissed].some(isWaiting)) shown.current = unknown;
  const computed = shown.current;
  const { all, total } = useMemo(() => {
    const all = [...computed, ...(list?.findings ?? [])].sort((a, b) => Number(!harmOf(a)) - Number(!harmOf(b)));
    return { all, total: computed.length + (list?.total ?? 0) };
  }, [list, computed]);
  return {
    /** Harm, then the computed incidents, and then the stored findings. */
    all,
    /** The number of findings before the server's limit. */
    total,
    list,
    markList,
    /** Whether the answer for the present address is still to come. */
    isStale: [stored, marks, dismissed].some(isWaiting),
    /** Whether all queries have ended at least once. */
    isAnswered: hasEnded(stored) && hasEnded(marks) && (!needsDismissed || hasEnded(dismissed)),
    problems: [
      ...problemsOf('The findings could not be loaded', stored),
      ...problemsOf('The incidents could not be loaded', marks),
    ],
  };
}
