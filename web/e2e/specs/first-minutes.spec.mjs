// What a new user sees: the demo, and the first profile on an empty server.

import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, test, uiOf } from '../fixtures.mjs';
import { RENDERED, settled } from '../page.mjs';
import { binary, startDemo, startServer } from '../server.mjs';

const EXAMPLE = fileURLToPath(new URL('../../../docs/examples/shop.pb.gz', import.meta.url));

/** Takes the steps of the first section of docs/quick-start.md, word by word. */
async function followQuickStart(page) {
  await page.getByRole('table', { name: 'Services' }).getByRole('link', { name: 'checkout', exact: true }).click();
  await expect(page.getByRole('region', { name: 'What stands out' })).toContainText('stock.Reserve');
  await page.locator('.overview .finding.regression').getByRole('link').click();
  await page.getByRole('radio', { name: 'Lines' }).click();
  const lines = page.getByRole('region', { name: 'Lines' });
  await expect(lines.locator('td:first-child').last()).toHaveText('87');

  // The flame graph is per pod, and so are the lines. Together they cost what the graph says of their function.
  await settled(page);
  const totals = await lines.locator('tbody td:nth-child(5)').allInnerTexts();
  await page.getByRole('radio', { name: 'Graph' }).click();
  const inGraph = await page.locator('.crumb-value').innerText();
  expect(totals.reduce((sum, text) => sum + (parseFloat(text) || 0), 0)).toBeCloseTo(parseFloat(inGraph), 1);

  await page.getByRole('navigation', { name: 'Views' }).getByRole('link', { name: 'Services' }).click();
  const [trace] = (await page.getByRole('note').innerText()).match(/[0-9a-f]{32}/);
  await page.getByRole('searchbox').fill(trace);
  await expect(page.getByRole('region', { name: 'CPU in checkout' })).toContainText(/4\.20 s.*BestCoupons/);
  await page.close();
}

test('the demo leads to the line of its regression in two clicks, has a lock and a slow trace, and leaves nothing', async ({
  open,
}, { outputDir }) => {
  test.slow();
  mkdirSync(outputDir, { recursive: true });
  const demo = await startDemo(outputDir);
  try {
    const ui = await uiOf(demo.url);
    const listed = execFileSync(binary(), ['findings', '--url', demo.url], { encoding: 'utf8' });
    expect(listed, 'the lock is stored from the start').toContain('stock.Reserve');
    const page = await open('from=now-6h', { at: ui, realTime: true });
    await expect(page.getByRole('note')).toContainText('generated example data');
    await expect(
      page
        .locator('.finding')
        .first()
        .getByRole('button', { name: /^Dismiss/ }),
    ).toBeVisible();
    await expect(page.locator('.finding .badge')).toHaveText(['Pile-up', 'Leak', 'Regression', 'Outlier', 'Advice']);
    await expect(page.locator('.finding').first()).toContainText(/checkout.*stock\.Reserve.*threads waiting/);
    await page.getByRole('link', { name: /^checkout.*ApplyDiscounts/ }).click();
    await page.getByRole('radio', { name: 'Lines' }).click();
    await expect(page.getByRole('region', { name: 'Lines' }).locator('tbody tr')).toHaveText(
      [/^71\s+([\d.]+ cores\s*){2}/, /^87\s+[\d.]+ cores/],
      RENDERED,
    );
    await expect(page.getByRole('navigation', { name: 'Views' }).locator('a, button')).toHaveText([
      'Services',
      'Overview',
      'Explore',
      'Compare',
      'Functions',
      'Files',
      'More',
    ]);
    await expect(page.locator('#tenant')).toHaveCount(0);
    const [trace] = (await page.getByRole('note').innerText()).match(/[0-9a-f]{32}/);
    await page.goto(`${ui}/?service=checkout&view=overview`);
    await expect(page.locator('.overview .finding').filter({ hasText: 'stock.Reserve' })).toHaveText([
      /threads waiting/,
    ]);
    await page.goto(`${ui}/?trace=${trace}`);
    await expect(page.getByRole('region', { name: 'CPU in checkout' })).toContainText(/4\.20 s.*BestCoupons/);
    await page.close();
    await followQuickStart(await open('from=now-6h', { at: ui, realTime: true }));
  } finally {
    await demo.stop();
  }
  expect(readdirSync(outputDir)).toEqual([]);
});

test('an empty server notices its first profile, and gives advice on it and on a file', async ({ open }) => {
  const { url, stop } = await startServer();
  try {
    const ui = await uiOf(url);
    const page = await open('', { at: ui, realTime: true });
    await expect(page.locator('.command')).toContainText(ui);
    execFileSync(binary(), ['push', '--now', EXAMPLE, '--label', 'service_name=shop', '--url', url]);
    await expect(page.locator('.finding')).toContainText(/main.search.*compiles regular expressions/);
    await page.keyboard.press('u');
    await page.locator('input[type=file]').setInputFiles(EXAMPLE);
    await page.locator('dialog button[type=submit]').click();
    await expect(page.locator('.notes')).toContainText(/The program compiles regular expressions.*main.search/);
    await page.close();
  } finally {
    await stop();
  }
});

test('a service with spans has their view at the top', async ({ open }) => {
  const views = (await open()).getByRole('navigation', { name: 'Views' });
  await expect(views.getByRole('link', { name: 'Spans' })).toBeVisible();
  await views.getByRole('button', { name: 'More views' }).click();
  await views.getByRole('link', { name: 'Heatmap' }).click();
  await expect(views.page()).toHaveURL(/view=heatmap/);
});
