// Shows the name of a function in little room, without its path and shortened in the middle.

import { useContext } from 'react';
import { granularityOf } from '../data/stacks';
import { PageContext } from '../data/state';
import { shortName, withoutArguments } from '../flame/draw';

/** How many letters at the end of a name always stay visible. */
const TAIL = 14;

export function Name({ of, file }: { of: string; file?: string }) {
  // Packages and files often differ only in their folders.
  const text =
    granularityOf(useContext(PageContext)?.state.stacks) === 'function' ? withoutArguments(shortName(of)) : of;
  const cut = text.length > TAIL * 2 ? text.length - TAIL : text.length;
  return (
    <span className="name-parts" data-name={of}>
      <span className="name-text">
        <span className="name-head">{text.slice(0, cut)}</span>
        {cut < text.length && <span className="name-tail">{text.slice(cut)}</span>}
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
