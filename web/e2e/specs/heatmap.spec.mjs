// The Heatmap view.

import { expect, test } from '../fixtures.mjs';
import { drawn, settled, SHOP, state } from '../page.mjs';

test('opens a profile from the heatmap, by pointer and by keys', async ({ open }) => {
  const page = await open(`${SHOP}&view=heatmap`);
  await settled(page, '.exemplars .link');
  const all = await page.locator('.exemplars tbody tr').count();
  await page.locator('.heat-grid canvas').focus();
  await page.keyboard.press('ArrowRight');
  await page.getByText('in the selected cell').first().waitFor();
  expect(await page.locator('.exemplars tbody tr').count()).toBeLessThan(all);
  await expect.poll(() => state(page).get('cell')).toMatch(/^\d{13}\.\d+$/);
  await page.locator('.exemplars .link').first().click();
  await page.waitForURL(/profile=/);
  await drawn(page);
  await page.getByText('Single profile').first().waitFor();
});
