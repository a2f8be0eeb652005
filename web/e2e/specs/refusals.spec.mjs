// Refused pushes: the mark, the list, and the hint where there are no profiles.

import { test as base, expect, PER_WORKER, provideServer } from '../fixtures.mjs';
import { expectAccessible, RENDERED } from '../page.mjs';

async function pushInVain(url) {
  const response = await fetch(`${url}/ingest?name=${encodeURIComponent('push.cpu{service_name="<b>shop"}')}`, {
    method: 'POST',
    body: '<html>',
  });
  expect(response.status).toBe(422);
}

const test = base.extend({
  server: [({}, use) => provideServer(pushInVain, use), PER_WORKER],
});

test('the start page has a mark, and the list has service, reason and remedy', async ({ open }) => {
  const page = await open('', { realTime: true });
  await expect(page.locator('.refused-hint')).toContainText('the server refused 1 profile of <b>shop', RENDERED);
  await page.getByRole('button', { name: '1 profile refused' }).click();
  await expect(page.getByRole('dialog').getByRole('listitem')).toContainText(
    /<b>shop.*malformed_profile.*an HTML page.*What to do: Send a complete profile/,
  );
  await expectAccessible(page, 'refusals');
});

test('an empty view names only the refusals of its service', async ({ open }) => {
  const own = await open(`service=${encodeURIComponent('<b>shop')}`, { realTime: true });
  await own.getByRole('button', { name: 'Show why' }).click();
  await expect(own.getByRole('dialog')).toBeVisible();
  const other = await open('service=cart', { realTime: true });
  await other.getByRole('button', { name: '1 profile refused' }).waitFor();
  await other.getByText('No profiles in this range').waitFor();
  await expect(other.locator('.refused-hint')).toHaveCount(0);
});
