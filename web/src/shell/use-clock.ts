// The moment that `now` means in all queries. It stands still until the page is refreshed.

import { useCallback, useEffect, useRef, useState } from 'react';
import { useToken } from '../data/auth';
import { forget } from '../data/use-query';

export function useClock(): { now: number; refresh: () => void } {
  const [now, setNow] = useState(() => Date.now());
  const advance = useCallback(() => setNow((before) => Math.max(before + 1, Date.now())), []);
  const refresh = useCallback(() => {
    forget();
    advance();
  }, [advance]);
  // Another user may get other answers, so a new token refreshes too.
  const token = useToken();
  const lastToken = useRef(token);
  useEffect(() => {
    if (lastToken.current === token) return;
    lastToken.current = token;
    forget('other');
    advance();
  }, [token, advance]);
  return { now, refresh };
}
