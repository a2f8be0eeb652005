// A link means what it says, or the page says that it cannot read it.

import { expect, test } from '../fixtures.mjs';
import { drawn, expectAccessible, graph, MEMORY, SHOP, state } from '../page.mjs';

/** The range of the first request for readings that a link causes. */
async function requestedRange(page, query) {
  const [request] = await Promise.all([page.waitForRequest(/api\/v1\/readings\?/), page.goto(`/?${SHOP}&${query}`)]);
  return ['from', 'until'].map((name) => Number(new URL(request.url()).searchParams.get(name)));
}

test('a time means what it means on the command line', async ({ open, server }) => {
  const now = server.seededAt;
  const page = await open(null, { timezoneId: 'Europe/Berlin' });
  expect(await requestedRange(page, 'from=now-1.5h')).toEqual([now - 5.4e6, now]);
  await expect(page.locator('#time')).toHaveText('Last 1.5 hours');
  await drawn(page);
  expect(await requestedRange(page, 'from=2 hours ago&until=-10m')).toEqual([now - 7.2e6, now - 6e5]);
  await drawn(page);
  expect([state(page).get('from'), state(page).get('until')]).toEqual(['now-2h', 'now-10m']);
  expect(await requestedRange(page, 'from=2025-11-22T15:00+01:00&until=now+5m')).toEqual([
    Date.parse('2025-11-22T14:00Z'),
    now + 3e5,
  ]);
  // Leave this page, so that none of its requests is taken for one of the next link.
  await page.goto('about:blank');
  // Clocks in Berlin went back by an hour in this night.
  expect(await requestedRange(page, 'from=2025/10/26&until=2025-10-26 12:00')).toEqual([
    Date.parse('2025-10-25T22:00Z'),
    Date.parse('2025-10-26T11:00Z'),
  ]);
});

test('the time menu reads a zone as this computer does, and refuses a text with two readings', async ({ open }) => {
  const page = await open(SHOP, { timezoneId: 'Asia/Shanghai' });
  await drawn(page);
  await page.getByRole('button', { name: /^Time:/ }).click();
  const submit = async (text) => {
    await page.getByLabel('From', { exact: true }).fill(text);
    await page.getByRole('button', { name: 'Apply' }).click();
  };
  await submit('09:00-10:00');
  await expect(page.getByRole('alert')).toContainText('the range from 09:00 to 10:00 or 09:00 UTC-10:00');
  await submit('now+1h');
  await expect(page.getByRole('alert')).toHaveText('Start must be before end.');
  await page.getByLabel('From', { exact: true }).fill('2025-11-22 09:00');
  await page.getByRole('radio', { name: 'UTC', exact: true }).click();
  await expect(page.getByLabel('From', { exact: true })).toHaveValue('2025-11-22 01:00:00');
  await page.getByRole('radio', { name: /^Local/ }).click();
  await submit('Sat Nov 22 09:00:00 CST 2025');
  await page.waitForURL(/from=\d{13}/);
  expect(Number(state(page).get('from'))).toBe(Date.parse('2025-11-22T09:00+08:00'));
});

test('the times of an older link to a comparison are read', async ({ open }) => {
  const sides = 'left.from=now-1h1d&left.until=now-1d&right.from=1 hour ago&right.until=now';
  const page = await open(`${SHOP}&view=compare&controls=all&${sides}`, { timezoneId: 'UTC' });
  await expect(page.getByLabel('Ranges')).toHaveValue('day');
  expect([state(page).get('left.from'), state(page).get('right.from')]).toEqual(['now-25h', 'now-1h']);
});

test('a time that cannot be read shows no other profiles in its place', async ({ open }) => {
  const page = await open(`${SHOP}&from=now-1d/d`);
  await expect(page.getByRole('alert')).toContainText('from "now-1d/d" is not a time');
  await expect(page.locator('#time')).toHaveText('now-1d/d to now');
  await expect(graph(page)).toHaveCount(0);
  await expectAccessible(page, 'an unreadable link');
  await page.getByRole('button', { name: 'Last hour' }).click();
  await drawn(page);
  await page.goto(`/?${SHOP}&view=compare&left.from=soon&left.until=now`);
  await expect(page.getByRole('alert')).toContainText('left.from "soon" is not a time');
  await page.getByRole('button', { name: 'Use the common range' }).click();
  await drawn(page);
});

test('the type of a side stays when the page finds the common type under another name', async ({ open }) => {
  const page = await open(
    new URLSearchParams({
      service: 'shop/checkout',
      type: MEMORY,
      view: 'compare',
      controls: 'all',
      'right.type': 'memory:inuse_space:bytes:space:bytes',
    }).toString(),
  );
  await drawn(page);
  expect(state(page).get('type')).not.toBe(MEMORY);
  await expect(page.getByRole('region', { name: 'Comparison' }).getByRole('button', { name: /^Type/ })).toContainText(
    'Memory in use',
  );
});

test('ignored parameters are named, even after the page has rewritten its address', async ({ open }) => {
  const page = await open(`service=${encodeURIComponent('shop/checkout')}&to=now-30m&nodes=7`);
  await drawn(page);
  expect(state(page).has('nodes')).toBe(false);
  await expect(page.locator('.link-notice')).toContainText(/“to=now-30m” is not a parameter.*“nodes=7” must be one of/);
  await page.getByRole('button', { name: 'Dismiss' }).click();
  await expect(page.locator('.link-notice')).toHaveCount(0);
});
