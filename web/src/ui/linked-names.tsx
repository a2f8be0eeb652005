// A sentence in which the names of functions lead to these functions.

import { Fragment } from 'react';
import { shortName } from '../flame/draw';

const escapeRegex = (text: string) => text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');

/** Splits a sentence so that the parts with an odd index are names. A name within a longer word does not count. */
export function splitAtNames(text: string, names: string[]): string[] {
  const longestFirst = names.filter((name) => name && text.includes(name)).sort((a, b) => b.length - a.length);
  if (longestFirst.length === 0) return [text];
  return text.split(new RegExp(`(?<![\\w.])(${longestFirst.map(escapeRegex).join('|')})(?!\\.?\\w)`));
}

interface Props {
  text: string;
  /** The full names of the functions that the sentence may mention, with or without their path. */
  names: string[];
  open: (name: string) => void;
}

export function LinkedNames({ text, names, open }: Props) {
  const fullNames = new Map<string, string>();
  for (const name of names)
    for (const spelling of [name, shortName(name)]) if (!fullNames.has(spelling)) fullNames.set(spelling, name);
  return splitAtNames(text, [...fullNames.keys()]).map((part, index) => {
    if (index % 2 === 0) return <Fragment key={index}>{part}</Fragment>;
    const name = fullNames.get(part)!;
    return (
      <button key={index} type="button" className="link in-text" title={name} onClick={() => open(name)}>
        {part}
      </button>
    );
  });
}
