// Runs one query of a component. It starts when its key changes, and is aborted when the key changes again. Answers are
// cached, so that going back is fast.
//
// An answer belongs to the request that got it. It stays on the screen while the next one loads. If that fails, it
// stays only if the user has asked for nothing else than a refresh.

import { useCallback, useEffect, useRef, useState, useSyncExternalStore } from 'react';
import { begin } from './activity';
import { ApiError } from './api';
import { onNewCaller } from './auth';

export interface QueryState<T> {
  data: T | undefined;
  /**
   * Whether the current query has no answer, because it is still running, has failed or was cancelled. If there is
   * `data`, it is that of an older key.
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
onNewCaller(() => cache.clear());

let refreshes = 0;
const listeners = new Set<() => void>();

function onRefresh(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Empties the cache, and runs all queries again. */
export function forget(): void {
  refreshes++;
  cache.clear();
  for (const listener of listeners) listener();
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

interface Options {
  /** Whether a refresh leaves the answer as it is, because it is costly and hardly changes. */
  outlastsRefresh?: boolean;
}

interface Held<T> {
  /** The key to which `data` belongs. */
  key: string | null;
  data: T | undefined;
  loading: boolean;
  failure: { key: string; error: string | null; code: string; cancelled: boolean } | null;
}

const NOTHING = { key: null, data: undefined, loading: false, failure: null };

/**
 * Runs a query. `question` is its key, which must be equal only for equal queries, or null to run nothing. `label`
 * names it in the progress box. A query without a label runs in the background.
 */
export function useQuery<T>(label: string, question: string | null, run: Run<T>, options: Options = {}): QueryState<T> {
  const refresh = useSyncExternalStore(onRefresh, () => (options.outlastsRefresh ? 0 : refreshes));
  const key = question && `${refresh} ${question}`;
  const [held, setHeld] = useState<Held<T>>(NOTHING);
  const [attempt, setAttempt] = useState(0);
  const latest = useRef(run);
  latest.current = run;
  /** The address of the page and the number of refreshes when `held.data` was last the current answer. */
  const shownAt = useRef({ address: '', refresh });
  if (held.key === key) shownAt.current = { address: location.search, refresh };

  useEffect(() => {
    if (key === null) return setHeld(NOTHING);
    if (cache.has(key)) return setHeld({ ...NOTHING, key, data: cache.get(key) as T });
    const abort = new AbortController();
    let byUser = false;
    const { progress, end } = label
      ? begin(label, () => {
          byUser = true;
          abort.abort();
        })
      : { progress: () => {}, end: () => {} };
    setHeld((before) => ({ ...before, loading: true, failure: null }));
    latest.current(abort.signal, progress).then(
      (data) => {
        end();
        if (abort.signal.aborted) return;
        remember(key, data);
        setHeld({ ...NOTHING, key, data });
      },
      (error: unknown) => {
        end();
        if (abort.signal.aborted && !byUser) return;
        const code = error instanceof ApiError ? error.code : '';
        const failure = { key, error: byUser ? null : messageOf(error), code, cancelled: byUser };
        const isOnlyRefresh = shownAt.current.address === location.search && shownAt.current.refresh < refresh;
        setHeld((before) => ({ ...(isOnlyRefresh || before.key === key ? before : NOTHING), loading: false, failure }));
      },
    );
    return () => {
      abort.abort();
      end();
    };
  }, [key, refresh, label, attempt]);

  const retry = useCallback(() => {
    if (key) cache.delete(key);
    setAttempt((count) => count + 1);
  }, [key]);
  const { error = null, code = '', cancelled = false } = held.failure?.key === key ? held.failure : {};
  return { data: held.data, stale: held.key !== key, loading: held.loading, error, code, cancelled, retry };
}

export function messageOf(error: unknown): string {
  if (error instanceof TypeError) return 'The server cannot be reached. Is it running?';
  return error instanceof Error ? error.message : String(error);
}
