// What the UI shows when a query is slow, fails or finds nothing.

import { expect, test, uiOf } from '../fixtures.mjs';
import { drawn, graph, RENDERED, SHOP } from '../page.mjs';
import { seed } from '../seed.mjs';
import { startServer } from '../server.mjs';

/** The request for a flame graph. */
const GRAPH = /\/api\/v1\/readings\?.*include=tree/;

/**
 * Opens the shop. `answer(handler)` then decides what becomes of requests for flame graphs, and `answer()` lets them pass again.
 *
 * The route is there before the page loads. One that is added to a running page can miss or stall the next requests.
 */
async function openIntercepted(open) {
  const page = await open(null);
  let handle;
  await page.route(GRAPH, (route) => (handle ? handle(route) : route.continue()));
  await page.goto(`/?${SHOP}`);
  await drawn(page);
  return { page, answer: (handler) => (handle = handler) };
}

test('a slow query shows progress and can be cancelled', async ({ open }) => {
  const { page, answer } = await openIntercepted(open);
  answer(() => {});
  await page.getByRole('button', { name: /^Refresh/ }).click();
  const cancel = page.getByRole('button', { name: /^Cancel/ });
  // The button cancels every query, so wait until this is the only one.
  await expect(page.locator('.running [role=status]')).toHaveText('Asking for the flame graph');
  await cancel.click();
  await page.getByText('The query was stopped').first().waitFor();
  // What was there stays.
  await expect(graph(page)).toBeVisible();
  answer();
  await page.getByRole('button', { name: 'Run again' }).click();
  await drawn(page);
});

test('a failed refresh keeps the graph, and no page of a proxy is shown', async ({ open }) => {
  const { page, answer } = await openIntercepted(open);
  answer((route) =>
    route.fulfill({ status: 502, contentType: 'text/html', body: '<html><h1>Bad Gateway</h1></html>' }),
  );
  await page.keyboard.press('.');
  const told = page.getByRole('alert').filter({ hasText: 'The query failed' });
  await expect(told).toHaveText(/a proxy answered with status 502[\s\S]*still shown/, RENDERED);
  await expect(graph(page)).toBeVisible();
  await expect(page.locator('body')).not.toContainText('Bad Gateway', RENDERED);
  // One that says that all is well, and is a page all the same.
  answer((route) => route.fulfill({ contentType: 'text/html', body: '<html>Sign in</html>' }));
  await told.getByRole('button', { name: 'Try again' }).click();
  await page.getByText('did not come from Flamelake').first().waitFor();
  answer();
  await told.getByRole('button', { name: 'Try again' }).click();
  await told.waitFor({ state: 'detached' });
  await drawn(page);
});

test('a service without profiles says so, in every view', async ({ open }) => {
  for (const view of ['explore', 'compare', 'heatmap', 'spans']) {
    const page = await open(`service=nobody&view=${view}`);
    await page.getByText('nobody has none here').first().waitFor();
    await page.close();
  }
  const page = await open(`service=${encodeURIComponent('shop/checkout')}&from=now-20h&until=now-19h`);
  await page.getByRole('button', { name: 'Show the newest' }).click();
  await drawn(page);
});

test('an error of the server is shown with its words', async ({ open, server }) => {
  const page = await open(`${SHOP}&from=now-30d&until=now-20d`);
  await page.getByText('No profiles').first().waitFor();
  // A range that the server refuses: its words, and a way out.
  const limited = await startServer({ flags: ['--querier.max-query-length=1d'] });
  try {
    await seed(limited.url, { now: server.seededAt, minutes: 1 });
    const refused = await open(`${SHOP}&from=now-3d`, { at: await uiOf(limited.url) });
    await refused.getByText('The server refused the request').first().waitFor();
    await refused.getByRole('button', { name: 'Last hour' }).click();
    await drawn(refused);
    await refused.close();
  } finally {
    await limited.stop();
  }
  await page.goto(`/?${SHOP}&filter=${encodeURIComponent('version=~"("')}`);
  await page.getByRole('alert').first().waitFor();
});
