// The moment that `now` means in all queries. It stands still until the page is refreshed.

import { useCallback, useState } from 'react';
import { forget } from '../data/use-query';

export function useClock(): { now: number; refresh: () => void } {
  const [now, setNow] = useState(() => Date.now());
  const refresh = useCallback(() => {
    forget();
    setNow((before) => Math.max(before + 1, Date.now()));
  }, []);
  return { now, refresh };
}
