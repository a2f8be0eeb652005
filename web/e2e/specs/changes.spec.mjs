// The pane of the Compare view that lists significant changes.

import { expect, test } from '../fixtures.mjs';
import { isFirefox } from '../firefox.mjs';
import { drawn, expectAccessible, FULL_COMPARE, graph, RENDERED, settled, SHOP } from '../page.mjs';

test('says which functions changed beyond the noise', async ({ open }) => {
  const versions = `left.filter=${encodeURIComponent('version="2.3.1"')}&right.filter=${encodeURIComponent('version="2.4.0"')}`;
  const page = await open(`${SHOP}&view=compare&${versions}`);
  await drawn(page);
  await page.getByRole('radio', { name: 'Changes' }).click();
  await page.waitForURL(/pane=changes/);
  const table = page.getByRole('table', { name: 'Functions that changed' });
  await table.waitFor();
  await expect(page.locator('.verdict')).toHaveText(/^\d+ of \d+ functions changed beyond the noise$/);
  await expect(page.locator('.change-rest')).toContainText('at most 5 %');
  const rows = table.locator('.changes-row');
  await expect(rows.first()).toHaveText(/backtrack[\s\S]*\+\d[\d.]*\s+×2\.\d\d[\s\S]*<0.0001/, RENDERED);
  await drawn(page);
  const all = await rows.count();
  await expectAccessible(page, 'what changed');
  // By keys to the second one, which the graph then shows; a reload shows the same.
  await rows.first().getByRole('button').focus();
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('Enter');
  await page.waitForURL(/func=regexp%2Fsyntax\.Parse/);
  await expect(page.locator('.crumbs')).toHaveText(/regexp\/syntax\.Parse/, RENDERED);
  await page.reload();
  await drawn(page);
  await expect(page.locator('.changes-row.marked')).toHaveText(/syntax\.Parse[\s\S]*new/, RENDERED);
  if (!isFirefox(page)) await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  await page.getByRole('button', { name: 'Markdown' }).click();
  await page.getByText('Copied as Markdown').first().waitFor();
  expect(await page.evaluate(() => navigator.clipboard.readText())).toMatch(
    /^### \d+ of \d+ functions changed[\s\S]*\| `regexp\.\(\*machine\)\.backtrack` \|/,
  );
  await page.getByLabel('Smallest change').selectOption({ label: '≥ 1 % of the total' });
  await page.waitForURL(/least=1/);
  await page
    .getByText(/by 1 percentage point or more beyond/)
    .first()
    .waitFor();
  await settled(page);
  expect(await rows.count()).toBeLessThan(all);
  // Two halves of the same program; so sure that chance does not fail this.
  await page.goto(`/?${SHOP}&${FULL_COMPARE}&pane=changes&sure=99.9&least=1`);
  await page.getByText('No function changed by 1 percentage point or more beyond the noise').first().waitFor();
  await page.goto(
    `/?${SHOP}&${FULL_COMPARE}&pane=changes&from=now-30m&until=${encodeURIComponent('now-29m40s')}&${versions.replaceAll('version', 'pod').replace('2.3.1', 'checkout-7d9f-a').replace('2.4.0', 'checkout-84c2-a')}`,
  );
  await page.getByText('Too few profiles for a result').first().waitFor();
  await page
    .getByText(/The baseline has \d profiles/)
    .first()
    .waitFor();
  // A long test can be stopped.
  await page.route('**/api/v1/compare', () => {});
  await page.goto(`/?${SHOP}&${FULL_COMPARE}&pane=changes&sure=99`);
  // Escape cancels every query, so wait until this is the only one.
  await graph(page).waitFor();
  await page.getByText('Asking for the functions that changed', { exact: true }).waitFor();
  await page.keyboard.press('Escape');
  await page.getByText('The query was stopped').first().waitFor();
  await page.unroute('**/api/v1/compare');
  await page.getByRole('button', { name: 'Run again' }).click();
  await page.locator('.verdict').waitFor();
});
