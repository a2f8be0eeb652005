// `make test` must run every browser test.

import { existsSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { DEFAULT_PROJECT, SPECS_BY_PROJECT } from '../e2e/projects.mjs';

test('each Playwright project has one Rust test', () => {
  const rust = readFileSync(new URL('../../integration-tests/tests/it/causes/web_page.rs', import.meta.url), 'utf8');
  const calls = rust.matchAll(/^#\[test\]\nfn .*\n +run_browser_tests\("(.+)"\)$/gm);
  const projects = [...Object.keys(SPECS_BY_PROJECT), DEFAULT_PROJECT];
  expect(Array.from(calls, ([, project]) => project).sort()).toEqual(projects.sort());
});

test('the projects name only files that exist', () => {
  const isMissing = (name) => !existsSync(new URL(`../e2e/specs/${name}.spec.mjs`, import.meta.url));
  expect(Object.values(SPECS_BY_PROJECT).flat().filter(isMissing)).toEqual([]);
});
