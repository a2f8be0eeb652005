// Has the server read the times that a person has written into the address, such as `from=yesterday`, and rewrites them.

import { useEffect } from 'react';
import { findUnreadRange, withReadRange } from '../data/link';
import type { Update } from '../data/state';
import { readRange } from '../data/typed-times';
import type { State } from '../data/url';
import { useQuery } from '../data/use-query';

export interface LinkTimes {
  /** Whether the page waits for the server to read a time. */
  isReading: boolean;
  /** Why the server has not read it, or null. */
  error: string | null;
  /** The server's error code, or ''. */
  code: string;
}

export function useLinkTimes(state: State, update: Update, now: number): LinkTimes {
  const { tenant } = state;
  const unread = findUnreadRange(state);
  const key = unread && `times|${tenant}|${now}|${JSON.stringify(unread)}`;
  const { data, stale, error, code, cancelled } = useQuery('the times of the link', key, async (signal) =>
    unread ? { which: unread.which, range: await readRange(unread.range, now, { tenant, signal }) } : null,
  );
  const read = key && !stale ? data : null;
  useEffect(() => {
    if (read) update(withReadRange(state, read), 'replace');
  }, [read, state, update]);
  if (!unread) return { isReading: false, error: null, code: '' };
  return { isReading: error === null && !cancelled, error, code };
}
