// Search in a flame graph: which functions match, and which share of the whole they are.

import { NO_PACKAGE, packageOf, type Files } from './package';
import type { FlameTree } from './tree';

export interface Found {
  /** 1 for each name that matches. */
  names: Uint8Array;
  /** How many nodes match. */
  nodes: number;
  /** The total value of the matches. A match below another match counts once. */
  value: number;
}

const PACKAGE = 'package:';

/**
 * Returns the test for a search. Plain text matches any part of a name, ignoring case. `/…/` is a regular expression,
 * `"…"` is a whole name, and `package:…` matches all functions of a package.
 */
export function matcher(query: string, files?: Files): ((name: string) => boolean) | null {
  const text = query.trim();
  if (!text) return null;
  if (text.length > 2 && text.startsWith('"') && text.endsWith('"')) {
    const whole = text.slice(1, -1);
    return (name) => name === whole;
  }
  if (text.length > 2 && text.startsWith('/') && text.endsWith('/')) {
    try {
      const pattern = new RegExp(text.slice(1, -1), 'i');
      return (name) => pattern.test(name);
    } catch {
      return () => false;
    }
  }
  if (text.startsWith(PACKAGE)) {
    const wanted = text.slice(PACKAGE.length);
    return (name) => (packageOf(name, files) || NO_PACKAGE) === wanted;
  }
  const lower = text.toLowerCase();
  return (name) => name.toLowerCase().includes(lower);
}

/** Escapes a text, so that as a regular expression it matches only itself. */
export function quoteRegex(text: string): string {
  return text.replace(/[\\.+*?()|[\]{}^$]/g, '\\$&');
}

/** Translates a search for the server, which matches whole names with RE2. Returns null for an empty search. */
export function asRegex(query: string): { function: string } | { regex: string } | null {
  const text = query.trim();
  if (!text) return null;
  if (text.length > 2 && text.startsWith('"') && text.endsWith('"')) return { function: text.slice(1, -1) };
  // The name of a package is followed by a dot, a slash or colons, and then by the rest of the function's name.
  if (text.startsWith(PACKAGE)) return { regex: `${quoteRegex(text.slice(PACKAGE.length))}[./:].*` };
  const inner =
    text.length > 2 && text.startsWith('/') && text.endsWith('/') ? `(?:${text.slice(1, -1)})` : quoteRegex(text);
  return { regex: `(?i).*${inner}.*` };
}

export function search(tree: FlameTree, query: string, files?: Files): Found | null {
  const matches = matcher(query, files);
  if (!matches) return null;
  const names = Uint8Array.from(tree.names, (name) => (matches(name) ? 1 : 0));
  const inside = new Uint8Array(tree.x.length);
  let nodes = 0;
  let value = 0;
  // Parents come before their children. The virtual root is not a function.
  for (let node = 1; node < tree.x.length; node++) {
    const hit = names[tree.name[node]];
    nodes += hit;
    if (inside[tree.parent[node]]) inside[node] = 1;
    else if (hit) {
      inside[node] = 1;
      value += tree.total[node];
    }
  }
  return { names, nodes, value };
}
