// The pane with the top functions over time.

import { expect, test } from '../fixtures.mjs';
import { RENDERED, settled, SHOP, state } from '../page.mjs';

test('shows the top functions over time and opens one in the graph', async ({ open }) => {
  const page = await open(`${SHOP}&pane=trend`);
  await page.getByText('Top functions by own value').first().waitFor();
  await page.locator('.legend.column li').nth(4).waitFor();
  // The areas are drawn, and they stand on the ground: the share of the functions is not above the whole.
  const shares = (await page.locator('.legend.column .muted').allInnerTexts()).map((text) => Number.parseFloat(text));
  expect(shares.every((share) => share > 0) && shares.reduce((a, b) => a + b, 0) <= 100.5, String(shares)).toBe(true);
  await page.getByRole('radio', { name: 'Total', exact: true }).click();
  await page.waitForURL(/by=total/);
  await page.getByText('Top functions by total value').first().waitFor();
  await settled(page, '.trend');
  const name = await page.locator('.legend.column .legend-text').nth(2).innerText();
  await page.locator('.legend.column button').nth(2).click();
  await page.waitForURL(/focus=/);
  await expect(page.locator('.crumbs')).toContainText(name, RENDERED);
  expect(state(page).get('pane')).toBeNull();
});
