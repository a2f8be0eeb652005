// The server's notes on a result: what a person must know to read its numbers correctly.

import type { Note } from '../data/readings';

/** Each list says by itself how many rows it leaves out, and the terms of a filter of stacks are on the page. */
const SAID_ELSEWHERE = ['rows_left_out', 'stacks_left_out'];
/** These notes explain a complete result. All others mean that data is missing. */
const HARMLESS = ['partial_coverage', 'mix_changed', 'no_duration', 'sampled', 'estimated_stacks'];

/** Requests that are a second apart name different times for the same cut. */
const identify = ({ kind, text }: Note): string => (kind === 'range_cut' ? text.replace(/\d{4}-\S+Z/, '') : text);

export function Notes({ notes }: { notes: readonly Note[] | undefined }) {
  const shown = new Map(
    (notes ?? []).filter(({ kind }) => !SAID_ELSEWHERE.includes(kind)).map((note) => [identify(note), note]),
  );
  if (!shown.size) return null;
  return (
    <ul className="notes" aria-label="Notes on these numbers">
      {[...shown].map(([key, { kind, text }]) => (
        <li key={key} className={HARMLESS.includes(kind) ? undefined : 'warning'}>
          {text}
        </li>
      ))}
    </ul>
  );
}
