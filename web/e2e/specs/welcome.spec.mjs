// The view of a server without profiles.

import { expect, test } from '../fixtures.mjs';
import { expectAccessible, RENDERED } from '../page.mjs';

test('says how to send the first profile', async ({ open }) => {
  const page = await open(null);
  await page.route('**/LabelValues', (route) => route.fulfill({ contentType: 'application/json', body: '{}' }));
  await page.route('**/GetProfileStats', (route) => route.fulfill({ contentType: 'application/json', body: '{}' }));
  await page.goto('/');
  await page.getByRole('heading', { name: 'Send the first profile' }).waitFor();
  for (const way of ['curl', 'flamelake scrape', 'flamelake push', 'Python', 'Go', 'Java']) {
    await page.getByRole('tab', { name: way }).click();
    await expect(page.locator('.command code')).toContainText('my-app', RENDERED);
  }
  await expectAccessible(page, 'welcome');
});
