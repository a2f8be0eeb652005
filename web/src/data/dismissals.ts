// Dismisses findings and services, undoes that, and keeps a dismissed row in its place in a list.

import { useState } from 'react';
import { postJson } from './api';
import type { Finding, FindingList } from './findings';
import { usePage } from './state';
import { momentText } from './time';
import { messageOf } from './use-query';
import type { Dismissal } from './wire';

/** A finding by its id, or a whole service. */
export type Dismissed = { id: string } | { service: string };

/** Receives the findings whose state has changed. */
export type OnChange = (changed: Finding[]) => void;

/** Returns the function that dismisses or restores, and then loads the page again. It reports a failure itself. */
export function useDismissals(owner: string | undefined, onChange?: OnChange) {
  const { state, refresh, notify } = usePage();
  return async (verb: 'dismiss' | 'restore', what: Dismissed, terms: Record<string, string> = {}): Promise<void> => {
    const route = `api/v1/findings/${verb}${'service' in what ? '-service' : ''}`;
    const parameters = new URLSearchParams({ ...what, ...terms });
    try {
      const call = { tenant: owner ?? state.tenant };
      const answer = await postJson<Finding | FindingList>(`${route}?${parameters}`, {}, call);
      onChange?.(('findings' in answer ? answer.findings : [answer]).map((each) => ({ ...each, tenant: owner })));
      refresh();
    } catch (error) {
      notify(`Not ${verb === 'dismiss' ? 'dismissed' : 'restored'}: ${messageOf(error)}`);
    }
  };
}

/** Says what is dismissed and for how long, such as `service dismissed until 11:20`. */
export const dismissalText = ({ service, until_ms: until }: Dismissal, now: number): string =>
  `${service ? 'service ' : ''}dismissed ${until ? `until ${momentText(until, now)}` : 'for good'}`;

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

/** Keeps the findings that the user dismisses in a list of open ones, so that this can be undone in place. */
export function useKeptRows(listed: Finding[], answer: unknown): [Finding[], OnChange] {
  const [kept, setKept] = useState<KeptRow[]>([]);
  const rows = withKept(listed, kept, answer);
  const keep: OnChange = (changed) =>
    setKept(
      rows.flatMap((row, index) => {
        const { state, dismissal } = changed.find(isSame(row)) ?? row;
        return [state, row.state].includes('dismissed')
          ? [{ index, finding: { ...row, state, dismissal }, answer }]
          : [];
      }),
    );
  return [rows, keep];
}
