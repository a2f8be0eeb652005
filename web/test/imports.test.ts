// The modules of `src` must not import each other in a circle. Imports of types count too.

import { expect, test } from 'vitest';

type Sources = Record<string, string>;

const SOURCES: Sources = import.meta.glob('/src/**/*.{ts,tsx}', { query: '?raw', import: 'default', eager: true });
/** Matches `from './a'`, `import './a'` and `import('./a')`. */
const RELATIVE_IMPORT = /\b(?:from|import)\s*\(?\s*['"](\.{1,2}(?:\/[^'"]*)?)['"]/g;

/** The modules that a module imports. An unresolved import is an error, because it could hide a circle. */
function importsOf(path: string, sources: Sources): string[] {
  return [...sources[path].matchAll(RELATIVE_IMPORT)].flatMap(([, specifier]) => {
    if (/\.(css|json|html\?raw|txt\?url)$/.test(specifier)) return [];
    const stem = new URL(specifier, `file://${path}`).pathname.replace(/\/$/, '');
    const found = ['', '.ts', '.tsx', '/index.ts', '/index.tsx']
      .map((ending) => stem + ending)
      .find((each) => each in sources);
    if (!found) throw new Error(`${path} imports ${specifier}, which is not a module of src`);
    return [found];
  });
}

/** One line for each import that closes a circle. */
function findCircles(sources: Sources): string[] {
  const circles: string[] = [];
  const visited = new Set<string>();
  const visit = (path: string, importers: string[]) => {
    if (importers.includes(path)) circles.push([...importers.slice(importers.indexOf(path)), path].join(' -> '));
    if (visited.has(path)) return;
    visited.add(path);
    for (const imported of importsOf(path, sources)) visit(imported, [...importers, path]);
  };
  for (const path of Object.keys(sources)) visit(path, []);
  return circles;
}

test('no modules import each other in a circle', () => {
  expect(importsOf('/src/main.tsx', SOURCES)).toContain('/src/app.tsx');
  expect(findCircles(SOURCES)).toEqual([]);
});

test('a circle is found through every form of import', () => {
  const sources = {
    '/a.ts': "import type {\n  B,\n} from './ui/b';",
    '/ui/b.tsx': "export * from '../c';",
    '/c.ts': "const d = await import('./d');",
    '/d.ts': 'import "./a";',
  };
  expect(findCircles(sources)).toEqual(['/a.ts -> /ui/b.tsx -> /c.ts -> /d.ts -> /a.ts']);
  expect(findCircles({ ...sources, '/d.ts': '' })).toEqual([]);
});
