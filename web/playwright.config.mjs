// Configuration of the browser tests. Each project starts its own servers, so the projects can run side by side.

import { defineConfig } from '@playwright/test';
import { executable } from './e2e/browser.mjs';
import { DEFAULT_PROJECT, SPECS_BY_PROJECT } from './e2e/projects.mjs';
import { STEP_TIMEOUT_MS } from './e2e/timeouts.mjs';

if (!executable())
  throw new Error('Chromium was not found: run `apt-get install chromium-headless-shell`, or set CHROMIUM to its path');

const toFiles = (specs) => specs.map((name) => `${name}.spec.mjs`);
/** These flags save CPU time. The tabs of a server share one renderer process, which keeps its compiled scripts (e2e/tabs.mjs). */
const CHROMIUM_FLAGS = ['--disable-gpu', '--process-per-site'];
const V8_FLAGS = '--no-flush-bytecode --no-memory-reducer --min-semi-space-size=32';

/** Most pages are closed before V8's optimising compilers have paid off, so these are off unless `optimises` is set. */
const launchOptions = ({ flags = [], optimises = false } = {}) => ({
  executablePath: executable(),
  args: [...CHROMIUM_FLAGS, `--js-flags=${V8_FLAGS}${optimises ? '' : ' --no-opt --no-maglev'}`, ...flags],
});
const crossSiteLaunchOptions = launchOptions({
  // These names exist only in this browser. It treats them as plain HTTP sites, unlike localhost, which it trusts.
  flags: ['--host-resolver-rules=MAP profiles.example 127.0.0.1, MAP other.example 127.0.0.1'],
});
const optionsByProject = {
  'many-services': { extraServices: process.env.FLAMELAKE_FULL_TESTS ? 10_000 : 1_200 },
  // This project draws a graph of 200,000 nodes hundreds of times.
  files: { launchOptions: launchOptions({ optimises: true }) },
  'cross-site': { launchOptions: crossSiteLaunchOptions },
  'cross-site-password': { launchOptions: crossSiteLaunchOptions, storedPassword: true },
};
const CORPUS_TESTS = /uploads the corpus/;
const filtersByProject = { files: { grepInvert: CORPUS_TESTS }, corpus: { grep: CORPUS_TESTS } };
const projects = Object.entries(SPECS_BY_PROJECT).map(([name, specs]) => ({
  name,
  testMatch: toFiles(specs),
  use: optionsByProject[name],
  ...filtersByProject[name],
}));

export default defineConfig({
  testDir: 'e2e/specs',
  // A test that fails sometimes has a missing wait, or has found a bug. A retry would hide both.
  retries: 0,
  forbidOnly: Boolean(process.env.CI),
  workers: 1,
  reporter: 'list',
  timeout: 5 * STEP_TIMEOUT_MS,
  expect: { timeout: STEP_TIMEOUT_MS, toPass: { timeout: STEP_TIMEOUT_MS } },
  use: {
    launchOptions: launchOptions(),
    // Without this, the browser draws the progress bar 60 times a second while a test waits for the server.
    reducedMotion: 'reduce',
    viewport: { width: 1280, height: 860 },
    actionTimeout: STEP_TIMEOUT_MS,
    navigationTimeout: STEP_TIMEOUT_MS,
  },
  projects: [...projects, { name: DEFAULT_PROJECT, testIgnore: projects.flatMap(({ testMatch }) => testMatch) }],
});
