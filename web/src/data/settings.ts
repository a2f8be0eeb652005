// The user's preferences, such as the time zone. They are stored in the browser, and are not part of links.

import { useSyncExternalStore } from 'react';

const PREFIX = 'flamelake.';

export interface Settings {
  /** `utc`, or '' for the time of this computer. */
  zone: string;
  /** The address of a line of source code, with the placeholders {file}, {line} and {function}. */
  source: string;
  /** The width of the table beside the flame graph in percent, or '' for the default. */
  split: string;
  /** Seconds between refreshes, '' for none. */
  refresh: string;
}

const known = new Map<keyof Settings, string>();
const listeners = new Set<() => void>();

export function setting(name: keyof Settings): string {
  let value = known.get(name);
  if (value === undefined) {
    try {
      value = localStorage.getItem(PREFIX + name) ?? '';
    } catch {
      value = '';
    }
    known.set(name, value);
  }
  return value;
}

export function setSetting(name: keyof Settings, value: string): void {
  known.set(name, value);
  try {
    if (value) localStorage.setItem(PREFIX + name, value);
    else localStorage.removeItem(PREFIX + name);
  } catch {
    // Without storage, the setting lasts until the page is closed.
  }
  for (const listener of listeners) listener();
}

export function useSetting(name: keyof Settings): string {
  return useSyncExternalStore(
    (listener) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    () => setting(name),
  );
}
