// Configuration of the browser tests. Each project starts its own servers, so the projects can run side by side.

import { defineConfig } from '@playwright/test';
import { executable } from './e2e/browser.mjs';
import { STEP_TIMEOUT_MS } from './e2e/timeouts.mjs';

if (!executable())
  throw new Error('Chromium was not found: run `apt-get install chromium-headless-shell`, or set CHROMIUM to its path');

const specs = (...names) => names.map((name) => `${name}.spec.mjs`);
const launchOptions = { executablePath: executable() };
const crossSite = {
  testMatch: specs('cross-site'),
  // These names exist only in this browser. It treats them as plain HTTP sites, unlike localhost, which it trusts.
  use: {
    launchOptions: {
      ...launchOptions,
      args: ['--host-resolver-rules=MAP profiles.example 127.0.0.1, MAP other.example 127.0.0.1'],
    },
  },
};
const projects = [
  {
    name: 'many-services',
    testMatch: specs('services', 'explore', 'trend', 'compare', 'changes', 'heatmap', 'spans', 'functions'),
    use: { extraServices: process.env.FLAMELAKE_FULL_TESTS ? 10_000 : 1_200 },
  },
  { name: 'tasks', testMatch: specs('tasks', 'numbers', 'rhythms', 'fleet') },
  { name: 'cross-site', ...crossSite },
  { name: 'cross-site-password', ...crossSite, use: { ...crossSite.use, storedPassword: true } },
  { name: 'sign-on', testMatch: specs('sign-on') },
];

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
    launchOptions,
    viewport: { width: 1280, height: 860 },
    actionTimeout: STEP_TIMEOUT_MS,
    navigationTimeout: STEP_TIMEOUT_MS,
  },
  // The last project takes all other files, so a new file cannot be left out.
  projects: [...projects, { name: 'few-services', testIgnore: projects.flatMap(({ testMatch }) => testMatch) }],
});
