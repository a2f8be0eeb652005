// The keyboard shortcuts. They work everywhere except in a field or while a dialog is open.

import { useEffect, useRef } from 'react';
import type { View } from '../data/url';

export interface Actions {
  show: (view: View) => void;
  refresh: () => void;
  share: () => void;
  toggleTheme: () => void;
  help: () => void;
  upload: () => void;
  cancel: () => void;
}

const click = (id: string) => document.getElementById(id)?.click();
const focus = (selector: string) => document.querySelector<HTMLElement>(selector)?.focus();

/** Moves the focus through the rows of a list of findings. Each is a link, so Enter opens it. */
function focusRow(by: 1 | -1): void {
  const rows = [
    ...document.querySelectorAll<HTMLElement>('.findings :is(a.finding-cells, a.history-row, .more-values)'),
  ];
  // The focus can also be on the button beside a row's link.
  const at = rows.findIndex((row) => (row.tagName === 'A' ? row.parentElement! : row).contains(document.activeElement));
  rows[at < 0 ? 0 : at + by]?.focus();
}

export function useShortcuts(actions: Actions): void {
  const latest = useRef(actions);
  latest.current = actions;
  useEffect(() => {
    const keys: Record<string, () => void> = {
      '/': () => focus('#search'),
      p: () => click('service'),
      t: () => click('type'),
      l: () => focus('#filter'),
      v: () => click('values'),
      r: () => click('time'),
      g: () => focus('.flame-scroll'),
      j: () => focusRow(1),
      k: () => focusRow(-1),
      '0': () => latest.current.show('services'),
      o: () => latest.current.show('overview'),
      '1': () => latest.current.show('explore'),
      '2': () => latest.current.show('compare'),
      '3': () => latest.current.show('heatmap'),
      '4': () => latest.current.show('spans'),
      '5': () => latest.current.show('functions'),
      '6': () => latest.current.show('files'),
      '7': () => latest.current.show('cardinality'),
      '8': () => latest.current.show('usage'),
      '9': () => latest.current.show('receivers'),
      y: () => latest.current.share(),
      u: () => latest.current.upload(),
      d: () => latest.current.toggleTheme(),
      '.': () => latest.current.refresh(),
      '?': () => latest.current.help(),
      Escape: () => latest.current.cancel(),
    };
    const pressed = (event: KeyboardEvent) => {
      const target = event.target as HTMLElement;
      if (event.ctrlKey || event.metaKey || event.altKey || event.defaultPrevented) return;
      // The page below a dialog must not change. The focus can be outside of the dialog, because a button loses it when
      // it is disabled.
      if (document.querySelector('dialog[open]')) return;
      if (/^(INPUT|TEXTAREA|SELECT)$/.test(target.tagName) && event.key !== 'Escape') return;
      const action = keys[event.key];
      if (!action) return;
      event.preventDefault();
      action();
    };
    addEventListener('keydown', pressed);
    return () => removeEventListener('keydown', pressed);
  }, []);
}
