// A short message at the bottom of the page, which disappears by itself.

import { useCallback, useEffect, useState } from 'react';

/** A message stays for this time, and a little longer for each of its letters. */
const TOAST_MS = 2500;
const LETTER_MS = 25;

export function useToast(): { text: string | undefined; notify: (text: string) => void } {
  // The text is wrapped in an object, so that the same message restarts the timer.
  const [toast, setToast] = useState<{ text: string } | null>(null);
  const notify = useCallback((text: string) => setToast({ text }), []);
  useEffect(() => {
    if (!toast) return;
    const timer = setTimeout(() => setToast(null), TOAST_MS + toast.text.length * LETTER_MS);
    return () => clearTimeout(timer);
  }, [toast]);
  return { text: toast?.text, notify };
}
