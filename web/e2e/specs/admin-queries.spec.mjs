// The operator's list of queries, and its button that cancels one.

import { expect, PER_WORKER, test as base, uiOf } from '../fixtures.mjs';
import { expectAccessible } from '../page.mjs';
import { startServer } from '../server.mjs';

const HTML = '<img src=x onerror=alert(1)>';
const SELECTOR = `process_cpu:cpu:nanoseconds:cpu:nanoseconds{pod!="${HTML}"}`;

/** Starts a server on which every query of a block hangs. */
async function provideHangingServer({}, use) {
  const { url, stop } = await startServer({
    flags: [
      '--findings.enabled=false',
      '--ingester.retain-after-commit=0s',
      '--testing.storage-faults=get /blocks/ hang',
      '--storage.request-timeout=1h',
    ],
  });
  try {
    expect((await fetch(`${url}/ingest?name=shop`, { method: 'POST', body: 'main;work 1' })).ok).toBe(true);
    expect((await fetch(`${url}/ingester/flush`, { method: 'POST' })).ok).toBe(true);
    await use({ url, ui: await uiOf(url), seededAt: Date.now() });
  } finally {
    await stop();
  }
}

const test = base.extend({ server: [provideHangingServer, PER_WORKER] });
const rowsOf = (page, name) => page.getByRole('region', { name, exact: true }).locator('tbody tr');

test('lists a running query, cancels it, and then lists it as slow', async ({ open, server }) => {
  const answer = fetch(`${server.url}/pyroscope/render?${new URLSearchParams({ query: SELECTOR, from: 'now-1h' })}`);
  const readRunningMs = async () =>
    (await (await fetch(`${server.url}/api/v1/admin/queries`)).json()).queries[0]?.running_ms ?? 0;
  await expect.poll(readRunningMs).toBeGreaterThanOrEqual(1000);

  const page = await open(null);
  await page.goto(`${server.ui}/admin`);
  await page.getByRole('link', { name: 'Queries' }).click();
  await expect(rowsOf(page, 'Running queries')).toContainText([SELECTOR]);
  await expect(page.locator('main img')).toHaveCount(0);
  await expectAccessible(page, 'queries');

  await page.getByRole('button', { name: /^Cancel query/ }).click();
  await expect(rowsOf(page, 'Running queries')).toContainText(['Cancelled']);
  expect((await answer).status).toBe(499);

  await page.getByRole('button', { name: 'Refresh' }).click();
  await page.getByText('No query is queued or running.').waitFor();
  await expect(rowsOf(page, 'Recently slow queries')).toContainText([/^canceled/]);
});
