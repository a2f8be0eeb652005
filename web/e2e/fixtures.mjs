// Fixtures of the browser tests: a server with made-up profiles, and pages that are watched for errors.

import { appendFileSync } from 'node:fs';
import { test as base, expect } from '@playwright/test';
import { front } from './dist.mjs';
import { fillByKeys, isFirefox } from './firefox.mjs';
import { SHOP } from './page.mjs';
import { seed } from './seed.mjs';
import { startServer } from './server.mjs';
import { SharedTabs } from './tabs.mjs';
import { STEP_TIMEOUT_MS } from './timeouts.mjs';

export { expect };

/** Options of a fixture that starts a server once for all tests of a worker. After a failure, Playwright starts a new worker and so a new server. */
export const PER_WORKER = { scope: 'worker', timeout: 3 * STEP_TIMEOUT_MS };
/** Seeding exceeds the default rate limit. On a slow machine, its oldest profiles also become too old while it runs. */
const FAST_PUSHES = [
  '--distributor.ingestion-rate-limit-mb=1000',
  '--distributor.ingestion-burst-size-mb=2000',
  '--validation.reject-older-than=0',
];

/** The address of a server's web UI. With DIST=1, the UI comes from `web/dist` instead of the binary. */
export const uiOf = (url) => (process.env.DIST ? front(url) : url);

/** Skips the running test, and adds it to the summary of skips that `make test` prints (scripts/lib/skips.py). */
export function skipWithoutSharedData(reason) {
  if (process.env.FLAMELAKE_SKIPS)
    appendFileSync(process.env.FLAMELAKE_SKIPS, `shared\t${base.info().titlePath.join(' ')}\t${reason}\n`);
  base.skip(true, reason);
}

/**
 * Provides the `server` fixture. `pushProfiles(url, now, server)` fills the server with profiles that end at `now`.
 *
 * No profiles follow, so after some minutes the background job would report every service as silent. It is therefore off, unless `flags` switch it on.
 * The server then computes incidents on demand, for the time at which the page's clock stands.
 */
export async function provideServer(pushProfiles, use, flags = []) {
  const findings = flags.includes('--findings.enabled=true') ? [] : ['--findings.enabled=false'];
  const server = await startServer({ flags: [...FAST_PUSHES, ...findings, ...flags] });
  const { url, stop } = server;
  try {
    const seededAt = Date.now();
    await pushProfiles(url, seededAt, server);
    await use({ url, ui: await uiOf(url), seededAt });
  } finally {
    await stop();
  }
}

export const test = base.extend({
  /** How many services with a single profile the server has besides the shop. */
  extraServices: [200, { scope: 'worker', option: true }],

  server: [
    ({ extraServices }, use) => provideServer((url, now) => seed(url, { now, services: extraServices }), use),
    PER_WORKER,
  ],

  baseURL: ({ server }, use) => use(server.ui),

  sharedTabs: [
    async ({ browser, server }, use) => {
      const tabs = new SharedTabs(browser, server.ui);
      await use(tabs);
      await tabs.close();
    },
    PER_WORKER,
  ],

  /**
   * `open(query, options)` opens the UI in a new tab with empty storage. `at` is the address of another server's UI; other options are those of a browser context.
   * The test fails if a page throws, logs an error, violates the content security policy, or sends a request to another origin.
   *
   * The page's clock stands still at the end of the seeded data, so that "the last hour" holds the same profiles however long earlier tests took.
   * A test of profiles that get the current time needs `realTime`, and a test of what the browser downloads needs `coldCache`.
   */
  open: async ({ browser, browserName, server, sharedTabs }, use) => {
    const problems = [];
    const pages = [];
    await use(async (query = SHOP, { at = server.ui, realTime = false, coldCache = false, ...options } = {}) => {
      const isShared = browserName === 'chromium' && !coldCache && sharedTabs.canOpen(at, options);
      // `browser.newPage` creates a context that is closed with the page.
      const page = await (isShared ? sharedTabs.open(options) : browser.newPage(options));
      pages.push(page);
      // Playwright's own clock would also replace animation frames and the performance entries, which tests read.
      if (!realTime) await page.addInitScript((now) => (Date.now = () => now), server.seededAt);
      if (isFirefox(page)) fillByKeys(page);
      page.on('pageerror', (error) => problems.push(`error: ${error.message}`));
      page.on(
        'console',
        (message) =>
          message.type() === 'error' &&
          !/status of (4|5)\d\d/.test(message.text()) &&
          problems.push(`console: ${message.text()}`),
      );
      page.on('request', (request) => {
        if (!request.url().startsWith(at) && !/^(data|blob):/.test(request.url()))
          problems.push(`request to ${request.url()}`);
      });
      // With `null`, the test sets up its routes first and then navigates.
      if (query !== null) await page.goto(`${at}/${query ? `?${query}` : ''}`);
      return page;
    });
    const found = [...problems];
    for (const page of pages) await page.close();
    expect(found, 'errors and foreign requests of the pages').toEqual([]);
  },
});
