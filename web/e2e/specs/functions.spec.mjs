// The Functions view, which searches all services.

import { expect, test } from '../fixtures.mjs';
import { drawn, RENDERED, SHOP, state } from '../page.mjs';

test('finds a function in all services', async ({ open }) => {
  const page = await open(`${SHOP}&view=functions`);
  await page.locator('#search').fill('backtrack');
  await page.waitForURL(/find=backtrack/);
  const found = page.locator('.function-list li').filter({ hasText: 'regexp.(*machine).backtrack' });
  await found.getByRole('button', { name: 'Shares' }).click();
  await page.waitForURL(/func=regexp/);
  const row = found.getByRole('row').filter({ hasText: 'shop/checkout' });
  await row
    .getByText(/[1-9].* %/)
    .first()
    .waitFor();
  await row.getByRole('button', { name: 'shop/checkout' }).click();
  await page.waitForURL(/view=explore|^(?!.*view=)/);
  await drawn(page);
  await expect.poll(() => state(page).get('func')).toBe('regexp.(*machine).backtrack');
  await expect(page.locator('.search-share')).toHaveText(/^[1-9]/, RENDERED);
});
