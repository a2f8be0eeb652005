// Reads and edits the text of a filter of stacks, such as `own focus=checkout`. Only the server applies it
// (docs/filters.md).

export interface Term {
  word: string;
  value: string;
}

export type Granularity = 'function' | 'package' | 'file' | 'line';

export const OWN: Term = { word: 'own', value: '' };
export const NO_RUNTIME: Term = { word: 'hide', value: 'origin:runtime' };

const TERM = /([^\s=]+)(?:=("(?:""|[^"])*"|'(?:''|[^'])*'|[“„‘«].*?[”“’»]|\S*))?/g;

const unquote = (value: string): string =>
  /^(["'])[\s\S]*\1$/.test(value)
    ? value.slice(1, -1).replaceAll(value[0].repeat(2), value[0])
    : value.replace(/^[“„‘«](.*)[”“’»]$/, '$1');

export const parseTerms = (text: string): Term[] =>
  [...text.matchAll(TERM)].map(([, word, value = '']) => ({ word: word.toLowerCase(), value: unquote(value) }));

export const formatTerms = (terms: readonly Term[]): string =>
  terms
    .map(({ word, value }) =>
      value ? `${word}=${/\s|^["']/.test(value) ? `"${value.replaceAll('"', '""')}"` : value}` : word,
    )
    .join(' ');

/** Terms that the server or a control writes, and whose text would tell the user little. */
const KNOWN_TERMS = new Map([
  ['own', 'Only own code'],
  ['hide=origin:runtime', 'Without runtime frames'],
  ['focus=origin:own', 'Stacks through own code'],
  ['focus=role:request', 'Stacks that serve a request'],
  ['ignore=role:idle', 'Without idle time'],
]);
const WORDS = new Map([
  ['focus', 'Stacks through'],
  ['ignore', 'Without stacks through'],
  ['hide', 'Without frames of'],
  ['show', 'Only frames of'],
  ['show_from', 'Stacks begin at'],
  ['prune_from', 'Stacks end at'],
  ['granularity', 'By'],
]);

/** Says in words what a term does. A term that is not understood stays as it was typed. */
export function describeTerm(term: Term): string {
  const text = formatTerms([term]);
  const words = term.value && WORDS.get(term.word);
  return KNOWN_TERMS.get(text) ?? (words ? `${words} ${term.value.replace(/^name:/, '')}` : text);
}

export const hasTerm = (text: string, term: Term): boolean =>
  parseTerms(text).some(({ word, value }) => word === term.word && value === term.value);

/** Names the self cost. With only own code, it includes the libraries that a function calls, and is another number. */
export const nameSelfCost = (stacks: string): string => (hasTerm(stacks, OWN) ? 'Self + libs' : 'Self');

/** Adds a term in place of any other for the same frames, or removes it if it is there. */
export function toggled(text: string, term: Term): string {
  const others = parseTerms(text).filter(({ value }) => value !== term.value);
  return formatTerms(hasTerm(text, term) ? others : [...others, term]);
}

export function granularityOf(text = ''): Granularity {
  const value = parseTerms(text)
    .findLast(({ word }) => word === 'granularity')
    ?.value.toLowerCase();
  return (['package', 'file', 'line'] as const).find((each) => value?.startsWith(each)) ?? 'function';
}

export function withGranularity(text: string, value: string): string {
  return formatTerms([
    ...parseTerms(text).filter(({ word }) => word !== 'granularity'),
    ...(value === 'function' ? [] : [{ word: 'granularity', value }]),
  ]);
}

const OLD_SIGNS: Partial<Record<string, string>> = { '~': 'hide', '-': 'ignore', '+': 'focus' };

/** Translates the parameter `frames` of old links: lines such as `~@runtime`, `-@package:log` and `+main.run`. */
export function termsOfOldLink(frames: string): Term[] {
  return frames.split('\n').flatMap((line) => {
    const [word, what] = [OLD_SIGNS[line[0]], line.slice(1)];
    return word && what
      ? [
          {
            word,
            value:
              what === '@runtime' ? NO_RUNTIME.value : what.startsWith('@package:') ? what.slice(1) : `name:${what}`,
          },
        ]
      : [];
  });
}
