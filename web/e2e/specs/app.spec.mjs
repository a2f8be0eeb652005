// What all views share: keys, time zones, themes and the size of the scripts.

import { expect, test } from '../fixtures.mjs';
import { drawn, SHOP, state } from '../page.mjs';

const SCRIPT_BYTES_MAX = 184 * 1024;

test('keys go from view to view, and type nowhere', async ({ open }) => {
  const page = await open();
  await drawn(page);
  await page.keyboard.press('5');
  await page.waitForURL(/view=functions/);
  await page.keyboard.press('6');
  await page.waitForURL(/view=files/);
  await page.keyboard.press('0');
  await page.waitForURL(/view=services/);
  expect(state(page).get('find')).toBeNull();
});

test('shows times in UTC, and a typed range as moments', async ({ open, server }) => {
  const page = await open(`${SHOP}&from=now-30m`, { timezoneId: 'Asia/Kolkata' });
  await drawn(page);
  await page.getByRole('button', { name: /^Time:/ }).click();
  await page.getByText('Local, UTC+5:30').first().waitFor();
  await page.getByRole('radio', { name: 'UTC', exact: true }).click();
  const start = new Date(server.seededAt - 20 * 60_000);
  await page.getByLabel('From', { exact: true }).fill(start.toISOString().slice(0, 16).replace('T', ' '));
  await page.getByRole('button', { name: 'Apply' }).click();
  await page.waitForURL(/from=\d{13}/);
  expect(Number(state(page).get('from'))).toBe(Math.floor(start.getTime() / 60_000) * 60_000);
});

test('is dark or light, as the system or a person says', async ({ open }) => {
  const page = await open(SHOP, { colorScheme: 'dark' });
  await drawn(page);
  const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  const dark = await background();
  await page.keyboard.press('d');
  await expect.poll(() => background()).not.toBe(dark);
  await page.reload();
  await drawn(page);
  await expect.poll(() => background()).not.toBe(dark);
});

test('lists its keys', async ({ open }) => {
  const page = await open();
  await drawn(page);
  await page.keyboard.press('?');
  await page.getByRole('dialog', { name: 'Keys' }).waitFor();
  await page.keyboard.press('Escape');
  await page.getByRole('dialog', { name: 'Keys' }).waitFor({ state: 'hidden' });
});

test('links to the licences of the software in it', async ({ open }) => {
  const page = await open();
  await drawn(page);
  await page.keyboard.press('?');
  const url = await page.getByRole('link', { name: 'Licences' }).evaluate((link) => link.href);
  const response = await page.request.get(url);
  expect(response.headers()['content-type']).toBe('text/plain; charset=utf-8');
  expect(await response.text()).toContain('Copyright (c) Meta Platforms');
});

test('opens panels by key, which Escape closes', async ({ open }) => {
  const page = await open();
  await drawn(page);
  for (const [key, name] of [
    ['r', /^Time/],
    ['v', /^Labels|^Values/],
    ['p', 'Service'],
  ]) {
    await page.keyboard.press(key);
    const panel = page.getByRole('dialog', { name });
    await panel.waitFor();
    await panel.and(page.locator(':focus-within')).waitFor();
    await page.keyboard.press('Escape');
    await panel.waitFor({ state: 'hidden' });
  }
});

test('its scripts are within the budget', async ({ open }) => {
  const page = await open(SHOP, { coldCache: true });
  await drawn(page);
  const bytes = await page.evaluate(() =>
    performance
      .getEntriesByType('resource')
      .filter((each) => each.name.endsWith('.js'))
      .reduce((sum, each) => sum + each.encodedBodySize, 0),
  );
  expect(bytes > 0 && bytes <= SCRIPT_BYTES_MAX, `${bytes} bytes`).toBe(true);
});
