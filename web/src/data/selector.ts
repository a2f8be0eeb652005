// Converts between the label filters that users type and the selectors that the API accepts.

import { quoteRegex } from '../flame/search';

export interface Matcher {
  name: string;
  op: '=' | '!=' | '=~' | '!~';
  value: string;
}

/**
 * A value in the quotes that chat programs put in place of straight ones. An apostrophe within a word does not end it.
 */
const CURLY_QUOTED = /^[“”„‘’‚«»](.*?)(?:[“”„‘’‚«»"](?![\p{L}\p{N}])|$)/u;
const PLAIN = /^[a-zA-Z_][a-zA-Z0-9_]*$/;

export function quote(text: string): string {
  return `"${text.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n')}"`;
}

export function formatMatcher({ name, op, value }: Matcher): string {
  return `${PLAIN.test(name) ? name : quote(name)}${op}${quote(value)}`;
}

/**
 * Parses matchers such as `a="x", b!~"y"`, with or without braces. A value without quotes ends at a comma or before the
 * next matcher. For an invalid text, it returns the position of the mistake.
 */
export function parseMatchers(text: string): { matchers: Matcher[] } | { error: string; at: number } {
  const inner = text.trim().replace(/^\{/, '').replace(/\}$/, '');
  const shift = text.indexOf(inner);
  const matchers: Matcher[] = [];
  let at = 0;
  const skip = () => {
    while (at < inner.length && /[\s,]/.test(inner[at])) at++;
  };
  for (skip(); at < inner.length; skip()) {
    const name = readName(inner, at);
    if (!name) return { error: 'a label name is missing', at: at + shift };
    at = name.end;
    while (/\s/.test(inner[at] ?? '')) at++;
    // Programmers often type `==`, so it is accepted for `=`.
    const typed = inner.slice(at).match(/^(=~|!=|!~|==?)/)?.[0];
    if (!typed) return { error: `an operator is missing behind ${name.text}: =, !=, =~ or !~`, at: at + shift };
    const op = (typed === '==' ? '=' : typed) as Matcher['op'];
    at += typed.length;
    while (/\s/.test(inner[at] ?? '')) at++;
    const value = readQuoted(inner, at) ?? readBare(inner, at);
    if (!value)
      return {
        error: /["'`]/.test(inner[at] ?? '')
          ? `the quote behind ${name.text}${op} is not closed`
          : `a value is missing behind ${name.text}${op}`,
        at: at + shift,
      };
    const problem = op.endsWith('~') ? regexProblem(value.text) : null;
    if (problem) return { error: `${name.text}: ${problem}`, at: at + shift };
    matchers.push({ name: name.text, op, value: value.text });
    at = value.end;
    skip();
  }
  return { matchers };
}

function readName(text: string, at: number): { text: string; end: number } | null {
  if (text[at] === '"') return readQuoted(text, at);
  const name = text.slice(at).match(/^[a-zA-Z_][a-zA-Z0-9_.]*/)?.[0];
  return name ? { text: name, end: at + name.length } : null;
}

function readBare(text: string, at: number): { text: string; end: number } | null {
  const value = text.slice(at).match(/^[^\s,"'`](?:[^\s,"'`]|,(?=\d*\})| +(?![\w.]+\s*[=!])(?=[^\s,"'`]))*/)?.[0];
  return value ? { text: value, end: at + value.length } : null;
}

/** Says why a text is not a regular expression. Returns null if it is one, or if only the server can tell. */
export function regexProblem(pattern: string): string | null {
  try {
    // RE2 allows flags within a pattern, which some browsers do not support.
    new RegExp(
      pattern
        .replace(/\(\?[a-zA-Z]+\)/g, '')
        .replace(/\(\?[a-zA-Z]+:/g, '(?:')
        .replace(/\(\?P</g, '(?<'),
    );
    return null;
  } catch (error) {
    const reason = (error as Error).message.split(': ').pop()?.toLowerCase();
    return `${pattern} is not a valid regular expression (${reason})`;
  }
}

function readQuoted(text: string, at: number): { text: string; end: number } | null {
  const curly = CURLY_QUOTED.exec(text.slice(at));
  if (curly) return { text: curly[1], end: at + curly[0].length };
  const mark = text[at];
  if (mark !== '"' && mark !== "'" && mark !== '`') return null;
  let out = '';
  for (let i = at + 1; i < text.length; i++) {
    if (text[i] === mark) return { text: out, end: i + 1 };
    if (text[i] === '\\' && mark !== '`' && i + 1 < text.length) {
      i++;
      // Only what `quote` writes is an escape. Before another character, the backslash is meant, as in the pattern `\d`.
      out += text[i] === 'n' ? '\n' : /["'\\]/.test(text[i]) ? text[i] : `\\${text[i]}`;
    } else out += text[i];
  }
  return null;
}

/** Stands for all services in place of a service's name. */
export const ALL = '*';

export const serviceLabel = (service: string): string => (service === ALL ? 'All services' : service);

/** The selector of a service and further matchers. */
export function selector(service: string, filter: string): string {
  const parsed = parseMatchers(filter);
  const more = 'matchers' in parsed ? parsed.matchers : [];
  const all =
    service && service !== ALL ? [{ name: 'service_name', op: '=', value: service } as Matcher, ...more] : more;
  return `{${all.map(formatMatcher).join(', ')}}`;
}

/** Adds a matcher to a filter. It replaces a matcher with the same name and operator. */
export function withMatcher(filter: string, matcher: Matcher): string {
  const parsed = parseMatchers(filter);
  const kept =
    'matchers' in parsed ? parsed.matchers.filter((each) => each.name !== matcher.name || each.op !== matcher.op) : [];
  return [...kept, matcher].map(formatMatcher).join(', ');
}

/** Returns the values of a label that a filter includes and excludes by name. */
export function chosenValues(filter: string, name: string): { only: string[]; not: string[] } {
  const parsed = parseMatchers(filter);
  const found = { only: [] as string[], not: [] as string[] };
  for (const matcher of 'matchers' in parsed ? parsed.matchers : []) {
    if (matcher.name !== name) continue;
    const values = matcher.op.endsWith('~') ? alternatives(matcher.value) : [matcher.value];
    found[matcher.op.startsWith('!') ? 'not' : 'only'].push(...(values ?? []));
  }
  return found;
}

/** Splits a pattern such as `a|b\\.c` into the texts `a` and `b.c`. Returns null if it is more than a list of texts. */
function alternatives(pattern: string): string[] | null {
  const parts = pattern.split('|');
  const texts = parts.map((part) => part.replace(/\\(.)/g, '$1'));
  return texts.every((text, i) => quoteRegex(text) === parts[i]) ? texts : null;
}

/** Replaces a filter's matchers on a label, so that it includes and excludes the given values. */
export function withValues(
  filter: string,
  name: string,
  { only, not }: { only: readonly string[]; not: readonly string[] },
): string {
  const parsed = parseMatchers(filter);
  const kept = 'matchers' in parsed ? parsed.matchers.filter((each) => each.name !== name) : [];
  const matcher = (values: readonly string[], one: Matcher['op'], many: Matcher['op']): Matcher[] =>
    values.length === 0
      ? []
      : values.length === 1
        ? [{ name, op: one, value: values[0] }]
        : [{ name, op: many, value: values.map(quoteRegex).join('|') }];
  return [...kept, ...matcher(only, '=', '=~'), ...matcher(not, '!=', '!~')].map(formatMatcher).join(', ');
}

/** Removes all matchers on a label from a filter. */
export const withoutLabel = (filter: string, name: string): string => withValues(filter, name, { only: [], not: [] });

export type Wanted =
  | { kind: 'name'; prefix: string; from: number; to: number }
  | { kind: 'op'; name: string; from: number; to: number }
  | { kind: 'value'; name: string; prefix: string; from: number; to: number };

/** What a completion at the cursor should offer, and which part of the text it replaces. */
export function wantedAt(text: string, cursor: number): Wanted {
  const before = text.slice(0, cursor);
  const value = before.match(/(?:^|[,{\s])([a-zA-Z_][a-zA-Z0-9_.]*|"[^"]*")\s*(?:=~|!=|!~|==?)\s*("?)([^",]*)$/);
  if (value) {
    const from = cursor - value[3].length - value[2].length;
    const close = text.slice(cursor).match(/^[^",]*"?/)?.[0].length ?? 0;
    return { kind: 'value', name: value[1].replaceAll('"', ''), prefix: value[3], from, to: cursor + close };
  }
  const op = before.match(/(?:^|[,{\s])([a-zA-Z_][a-zA-Z0-9_.]*)\s+[!=~]*$/);
  if (op) return { kind: 'op', name: op[1], from: cursor - (before.match(/[!=~]*$/)?.[0].length ?? 0), to: cursor };
  const prefix = before.match(/[a-zA-Z0-9_.]*$/)?.[0] ?? '';
  return { kind: 'name', prefix, from: cursor - prefix.length, to: cursor };
}
