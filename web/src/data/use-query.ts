// Runs one query of a component. It starts when its key changes, and is aborted when the key changes again. Answers are
// cached, so that going back is fast.

import { useCallback, useEffect, useRef, useState } from 'react';
import { begin } from './activity';
import { ApiError } from './api';

export interface QueryState<T> {
  data: T | undefined;
  /**
   * Whether `data` belongs to an older key, because the current query is still running, has failed or was cancelled.
   */
  stale: boolean;
  loading: boolean;
  error: string | null;
  /** The server's error code, or '' if the error did not come from the server. */
  code: string;
  cancelled: boolean;
  retry: () => void;
}

/** How many answers are cached. A flame graph of 200,000 nodes takes about 10 MB. */
const KEPT = 24;
const cache = new Map<string, unknown>();
let epoch = 0;
let asker = 0;

/**
 * Empties the cache, so that queries run again at the next render. Background queries run again only for an `other`
 * user.
 */
export function forget(who: 'same' | 'other' = 'same'): void {
  epoch++;
  if (who === 'other') asker++;
  cache.clear();
}

function remember(key: string, data: unknown): void {
  cache.delete(key);
  cache.set(key, data);
  for (const oldest of cache.keys()) {
    if (cache.size <= KEPT) break;
    cache.delete(oldest);
  }
}

export type Run<T> = (signal: AbortSignal, progress: (bytes: number) => void) => Promise<T>;

/**
 * Runs a query. `question` is its key, which must be equal only for equal queries, or null to run nothing. `label`
 * names it in the progress box. A query without a label runs in the background.
 */
export function useQuery<T>(label: string, question: string | null, run: Run<T>): QueryState<T> {
  const key = question && `${label ? epoch : `${asker}+`} ${question}`;
  const [state, setState] = useState<{
    key: string | null;
    data: T | undefined;
    loading: boolean;
    error: string | null;
    code: string;
    cancelled: boolean;
  }>({
    key: null,
    data: undefined,
    loading: false,
    error: null,
    code: '',
    cancelled: false,
  });
  const [attempt, setAttempt] = useState(0);
  const latest = useRef(run);
  latest.current = run;

  useEffect(() => {
    if (key === null) {
      setState({ key: null, data: undefined, loading: false, error: null, code: '', cancelled: false });
      return;
    }
    if (cache.has(key)) {
      setState({ key, data: cache.get(key) as T, loading: false, error: null, code: '', cancelled: false });
      return;
    }
    const abort = new AbortController();
    let byUser = false;
    const { progress, end } = label
      ? begin(label, () => {
          byUser = true;
          abort.abort();
        })
      : { progress: () => {}, end: () => {} };
    setState((before) => ({ ...before, loading: true, error: null, code: '', cancelled: false }));
    latest.current(abort.signal, progress).then(
      (data) => {
        end();
        if (abort.signal.aborted) return;
        remember(key, data);
        setState({ key, data, loading: false, error: null, code: '', cancelled: false });
      },
      (error: unknown) => {
        end();
        if (abort.signal.aborted && !byUser) return;
        setState((before) => ({
          ...before,
          loading: false,
          error: byUser ? null : messageOf(error),
          code: error instanceof ApiError ? error.code : '',
          cancelled: byUser,
        }));
      },
    );
    return () => {
      abort.abort();
      end();
    };
  }, [key, label, attempt]);

  const retry = useCallback(() => {
    if (key) cache.delete(key);
    setAttempt((count) => count + 1);
  }, [key]);
  return {
    data: state.data,
    stale: state.key !== key,
    loading: state.loading,
    error: state.error,
    code: state.code,
    cancelled: state.cancelled,
    retry,
  };
}

export function messageOf(error: unknown): string {
  if (error instanceof TypeError) return 'The server cannot be reached. Is it running?';
  return error instanceof Error ? error.message : String(error);
}
