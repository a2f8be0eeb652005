// Shows the name of a function in little room, without its path. It first loses the beginning that its neighbours
// share, and then its middle.

import { useContext } from 'react';
import { granularityOf } from '../data/stacks';
import { PageContext } from '../data/state';
import { shortName, withoutArguments } from '../flame/draw';

/** How many letters at the end of a name always stay visible. */
const TAIL = 14;
/** A shared beginning with fewer letters saves too little room. */
const SHARED_MIN = 8;
/** How many rows above and below a name count as its neighbours. */
const NEIGHBOURS = 5;

/** Returns the rows around the one with this index. */
export const rowsAround = <Row,>(rows: readonly Row[], index: number): Row[] =>
  rows.slice(Math.max(0, index - NEIGHBOURS), index + NEIGHBOURS + 1);

/** Returns the longest beginning that a name shares with another one. It ends before a word or a number. */
export function sharedStart(name: string, others: readonly string[]): string {
  const wordStarts = [...name.matchAll(/(?<=[^\p{L}\d])[\p{L}\d]|(?<=\p{Ll})\p{Lu}/gu)].map(({ index }) => index);
  const isShared = (start: string) => others.some((other) => other !== name && other.startsWith(start));
  const length = wordStarts.findLast((end) => end >= SHARED_MIN && isShared(name.slice(0, end)));
  return name.slice(0, length ?? 0);
}

interface Props {
  of: string;
  /** The names in the rows around it. */
  among: readonly string[];
  file?: string;
}

export function Name({ of, among, file }: Props) {
  // Packages and files often differ only in their folders.
  const isFunction = granularityOf(useContext(PageContext)?.state.stacks) === 'function';
  const textOf = (name: string) => (isFunction ? withoutArguments(shortName(name)) : name);
  const text = textOf(of);
  const shared = sharedStart(text, among.map(textOf));
  const own = text.slice(shared.length);
  const cut = own.length > TAIL * 2 ? own.length - TAIL : own.length;
  return (
    <span className="name-parts" data-name={of}>
      <span className="name-text">
        {shared && <span className="name-shared">{shared}</span>}
        <span className="name-own">
          <span className="name-head">{own.slice(0, cut)}</span>
          {cut < own.length && <span className="name-tail">{own.slice(cut)}</span>}
        </span>
      </span>
      {file && <span className="name-file">{file}</span>}
    </span>
  );
}

/** Writes a place in source code, such as `cart.go:42`. */
export function fileLine({ file, line }: { file: string; line: number }): string {
  if (!file && line) return `line ${line}`;
  return `${file.split(/[/\\]/).pop()}${line ? `:${line}` : ''}`;
}
