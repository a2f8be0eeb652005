// What a person does with frames: leaves functions out, keeps only the stacks of one, puts the functions of a package or a file together.
//
// Rules are texts, for links: `~name` merges a function into its callers, `-name` drops the stacks that have it, `+name` keeps only those.
// `@runtime` in place of a name stands for all that a language's runtime does, `@package:name` for a package.

import { Builder, collapseRecursion } from './build';
import { packageOf, type Files } from './package';
import type { FlameTree } from './tree';

export type FrameRule = { how: 'merge' | 'drop' | 'keep'; what: string };
export type FrameUnit = 'function' | 'package' | 'file';

const SIGNS = { merge: '~', drop: '-', keep: '+' } as const;

export const RUNTIME = '@runtime';
const PACKAGE = '@package:';

export function parseRules(text: string): FrameRule[] {
  return text.split('\n').flatMap((line) => {
    const how = (Object.keys(SIGNS) as FrameRule['how'][]).find((each) => line.startsWith(SIGNS[each]));
    return how && line.length > 1 ? [{ how, what: line.slice(1) }] : [];
  });
}

export function formatRules(rules: readonly FrameRule[]): string {
  return rules.map(({ how, what }) => SIGNS[how] + what).join('\n');
}

/** Puts a rule in, or takes it out if it is there. */
export function toggled(text: string, rule: FrameRule): string {
  const rules = parseRules(text);
  const others = rules.filter(({ what }) => what !== rule.what);
  return formatRules(rules.some(({ how, what }) => how === rule.how && what === rule.what) ? others : [...others, rule]);
}

/** `Hidden: runtime`, `Only: main.work`. */
export function describeRule({ how, what }: FrameRule): string {
  const name = what === RUNTIME ? 'runtime' : what.startsWith(PACKAGE) ? what.slice(PACKAGE.length) : what;
  return `${{ merge: 'Hidden', drop: 'Excluded', keep: 'Only' }[how]}: ${name}`;
}

/** What languages do by themselves: schedulers, collectors, allocators, starters of threads. */
const RUNTIMES = [
  /^runtime(\/[^.]*)?\./,
  /^(internal\/(runtime|abi|cpu|bytealg)[^.]*|syscall|internal\/runtime\/syscall)\./,
  /^<?(std|core|alloc)::/,
  /^(__rust_|rust_begin|_rust_|__GI_|__libc_|_start$|start_thread$|clone3?$)/,
  /^(java[./]lang[./](Thread|reflect|invoke)|jdk[./]internal|sun[./]|libjvm|\[vdso\])/,
  /^(node:internal|\((garbage collector|program|idle|root)\))/,
  /(^|\/)(threading|runpy)\.py\b|^<frozen /,
];

export const isRuntime = (name: string): boolean => RUNTIMES.some((pattern) => pattern.test(name));

function matcherOf(what: string, files: Files): (name: string) => boolean {
  if (what === RUNTIME) return isRuntime;
  if (what.startsWith(PACKAGE)) return (name) => packageOf(name, files) === what.slice(PACKAGE.length);
  return (name) => name === what;
}

export const ofPackage = (name: string, files?: Files): string => PACKAGE + packageOf(name, files);

/** The tree after all rules. The whole stays what it was, but for stacks that are dropped. */
export function reshape(tree: FlameTree, rules: readonly FrameRule[], unit: FrameUnit = 'function', fileOf: (name: string) => string = () => ''): FlameTree {
  const files = new Map(tree.names.map((name) => [name, { file: fileOf(name) }]));
  let out = tree;
  for (const { how, what } of rules) {
    const matches = matcherOf(what, files);
    const hit = Uint8Array.from(out.names, (name) => (matches(name) ? 1 : 0));
    out = how === 'merge' ? mergeFrames(out, hit) : chooseStacks(out, hit, how === 'keep');
  }
  if (unit === 'function') return out;
  return collapseRecursion(renamed(out, unit === 'package' ? (name) => packageOf(name, files) || name : (name) => fileOf(name) || '(no file)'));
}

/** Frames that are left out; what they cost themselves goes to who called them. */
function mergeFrames(tree: FlameTree, hit: Uint8Array): FlameTree {
  const builder = new Builder(tree.names, tree, tree.name[0] ?? 0);
  const map = new Int32Array(tree.x.length);
  for (let node = 0; node < tree.x.length; node++) {
    const parent = tree.parent[node];
    if (parent >= 0) map[node] = hit[tree.name[node]] ? map[parent] : builder.child(map[parent], tree.name[node]);
    builder.addSelf(map[node], node);
  }
  return builder.finish();
}

/** The stacks with such a frame, or those without. */
function chooseStacks(tree: FlameTree, hit: Uint8Array, keep: boolean): FlameTree {
  const builder = new Builder(tree.names, tree, tree.name[0] ?? 0);
  const inside = new Uint8Array(tree.x.length);
  for (let node = 1; node < tree.x.length; node++) inside[node] = inside[tree.parent[node]] || hit[tree.name[node]] ? 1 : 0;
  const needed = Uint8Array.from(inside, (each) => (Boolean(each) === keep ? 1 : 0));
  needed[0] = 1;
  // Parents come before their children, so going back marks all callers.
  for (let node = tree.x.length - 1; node > 0; node--) if (needed[node]) needed[tree.parent[node]] = 1;
  const map = new Int32Array(tree.x.length);
  for (let node = 0; node < tree.x.length; node++) {
    if (!needed[node]) continue;
    if (node > 0) map[node] = builder.child(map[tree.parent[node]], tree.name[node]);
    if (Boolean(inside[node]) === keep) builder.addSelf(map[node], node);
  }
  return builder.finish();
}

/** The same shape by other names; who has the same name and parent is one. */
function renamed(tree: FlameTree, rename: (name: string) => string): FlameTree {
  const names: string[] = [];
  const numbers = new Map<string, number>();
  const map = Int32Array.from(tree.names, (name, i) => {
    const next = i === tree.name[0] || name === 'other' ? name : rename(name);
    let number = numbers.get(next);
    if (number === undefined) numbers.set(next, (number = names.push(next) - 1));
    return number;
  });
  const builder = new Builder(names, tree, map[tree.name[0]] ?? 0);
  const nodes = new Int32Array(tree.x.length);
  for (let node = 0; node < tree.x.length; node++) {
    if (node > 0) nodes[node] = builder.child(nodes[tree.parent[node]], map[tree.name[node]]);
    builder.addSelf(nodes[node], node);
  }
  return builder.finish();
}
