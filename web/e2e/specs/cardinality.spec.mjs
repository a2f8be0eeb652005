// The Cardinality view, which lists a tenant's labels by their number of values.

import { expect, PER_WORKER, provideServer, test as base } from '../fixtures.mjs';
import { expectAccessible } from '../page.mjs';
import { pprof, push } from '../seed.mjs';

// Series stay active for only a few minutes, so the test pushes to a server of its own.
const test = base.extend({
  server: [({}, use) => provideServer(async () => {}, use, ['--ingester.max-global-series-per-tenant=12']), PER_WORKER],
});

test('lists labels by their number of values, and says when the limit is reached', async ({ open, server }) => {
  const page = await open('', { viewport: { width: 360, height: 740 } });
  await page.getByRole('button', { name: 'View: Services' }).waitFor();
  await page.keyboard.press('7');
  await page.waitForURL(/view=cardinality/);
  await page.getByText('No profiles arrived recently').waitFor();

  const profile = pprof({
    types: [['cpu', 'nanoseconds']],
    samples: [{ stack: ['main'], values: [1] }],
    timeMs: Date.now(),
  });
  const series = (i) => ({
    labels: { __name__: 'process_cpu', service_name: `shop-${i % 2}`, pod: `pod-${i % 3}`, request_id: String(i) },
    profile,
  });
  await push(
    server.url,
    '',
    Array.from({ length: 12 }, (_, i) => series(i)),
  );
  await page.getByRole('button', { name: /^Refresh/ }).click();
  await expect(page.getByRole('cell')).toHaveText([
    'request_id',
    '12',
    'pod',
    '3',
    'service_name',
    '2',
    '__name__',
    '1',
  ]);
  await expect(page.getByRole('definition')).toHaveText([/^2 of 50.000$/, '12 of 12']);
  await expect(page.getByRole('alert')).toContainText('New series are refused');
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(360);
  await expectAccessible(page, 'cardinality');
});
