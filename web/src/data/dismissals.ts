// Dismisses findings and services, undoes that, and keeps a dismissed row in its place in a list.

import { useState } from 'react';
import { postJson } from './api';
import type { Finding, FindingList } from './findings';
import { usePage } from './state';
import { momentText } from './time';
import { forget, messageOf } from './use-query';
import type { Dismissal } from './wire';

/** A finding by its id, or a service, which can be limited to an environment. */
export type Dismissed = { id: string } | { service: string; environment?: string };

/** Receives the findings whose state has changed. */
export type OnChange = (changed: Finding[]) => void;

/** The reason for a dismissal, and how long it lasts. */
export type Terms = Partial<Record<'reason' | 'duration' | 'for_good', string>>;

/** Returns the functions that dismiss and restore, and then run all queries again. */
export function useDismissals(owner: string | undefined, onChange?: OnChange) {
  const { state, notify } = usePage();
  const send = async (verb: string, what: Dismissed, terms: Terms, tenant = owner ?? state.tenant): Promise<void> => {
    const route = `api/v1/findings/${verb}${'service' in what ? '-service' : ''}`;
    // The server refuses empty parameters.
    const parameters = new URLSearchParams(Object.entries({ ...what, ...terms }).filter(([, value]) => value));
    const answer = await postJson<Finding | FindingList>(`${route}?${parameters}`, {}, { tenant });
    onChange?.(('findings' in answer ? answer.findings : [answer]).map((each) => ({ ...each, tenant: owner })));
    forget();
  };
  return {
    /** The caller reports a failure. */
    dismiss: (what: Dismissed, terms: Terms, tenant?: string) => send('dismiss', what, terms, tenant),
    restore: (what: Dismissed) =>
      void send('restore', what, {}).catch((error: unknown) => notify(`Not restored: ${messageOf(error)}`)),
  };
}

/** Says what is dismissed and for how long, such as `service dismissed until 11:20`. */
export function dismissalText(dismissal: Dismissal, now: number): string {
  const { service, environment, until_ms: until, for_good: isForGood } = dismissal;
  const withoutTime = service || isForGood ? 'for good' : 'until it is over';
  const length = until ? `until ${momentText(until, now)}` : withoutTime;
  return `${service ? 'service ' : ''}dismissed ${environment ? `in ${environment} ` : ''}${length}`;
}

/** Whether the dismissal of a service hides a finding. The server decides this itself for those that it stores. */
export function isCoveredBy({ service, tenant, labels }: Finding, dismissal: Dismissal): boolean {
  const values = Object.values(labels).map((value) => value.toLowerCase());
  const wanted = dismissal.environment?.toLowerCase() ?? '';
  const isThere = !wanted || values.includes(wanted) || wanted.split('/').every((part) => values.includes(part));
  return dismissal.service === service && dismissal.tenant === tenant && isThere;
}

/** Says who has dismissed something and why, such as ` by ann: known`. */
export const reasonText = (by = '', reason = ''): string => (by && ` by ${by}`) + (reason && `: ${reason}`);

/** A row that the user has changed. */
export interface KeptRow {
  index: number;
  finding: Finding;
  /** The server's list in which it was changed, and which does not have the change yet. */
  answer: unknown;
}

const isSame = (one: Finding) => (other: Finding) => one.id === other.id && one.tenant === other.tenant;

/** Puts the changed rows into a list. A newer answer of the server replaces them, unless it leaves them out. */
export function withKept(listed: Finding[], kept: KeptRow[], answer: unknown): Finding[] {
  const current = kept.filter(
    (row) => row.answer === answer || (row.finding.state === 'dismissed' && !listed.some(isSame(row.finding))),
  );
  const rows = listed.filter((finding) => !current.some((row) => isSame(finding)(row.finding)));
  for (const { index, finding } of current) rows.splice(index, 0, finding);
  return rows;
}

/**
 * Keeps the findings that the user dismisses in a list of open ones, so that this can be undone in place. A refresh or
 * another selection drops them, because somebody else may have changed them since.
 */
export function useKeptRows(listed: Finding[], answer: unknown): [Finding[], OnChange] {
  const { state: page, now } = usePage();
  const selection = JSON.stringify([now, page.service, page.from, page.until, page.findings]);
  const [kept, setKept] = useState({ selection, rows: [] as KeptRow[] });
  const rows = withKept(listed, kept.selection === selection ? kept.rows : [], answer);
  const keep: OnChange = (changed) =>
    setKept({
      selection,
      rows: rows.flatMap((row, index) => {
        const { state, dismissal } = changed.find(isSame(row)) ?? row;
        return [state, row.state].includes('dismissed')
          ? [{ index, finding: { ...row, state, dismissal }, answer }]
          : [];
      }),
    });
  return [rows, keep];
}
