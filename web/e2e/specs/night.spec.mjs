// The findings of a past range, dismissals, and the banner of an alert.

import { FLAGS, seedNight } from '../findings.mjs';
import { expect, PER_WORKER, provideServer, test as base } from '../fixtures.mjs';
import { expectAccessible, settled, state } from '../page.mjs';

const test = base.extend({ server: [({}, use) => provideServer(seedNight, use, FLAGS), PER_WORKER] });

const HOUR = 3.6e6;
const standingOut = (page) => page.getByRole('region', { name: 'What stands out' });
const rowOfMail = (page) => page.locator('.finding').filter({ hasText: /^Incidentmail/ });
const post = (server, route) => fetch(`${server.url}/api/v1/findings/${route}`, { method: 'POST' });
const list = async (server, query) => (await fetch(`${server.url}/api/v1/findings?${query}`)).json();
const refresh = (page) => page.getByRole('button', { name: /^Refresh/ }).click();

test.afterEach(async ({ server }) => {
  const { findings, dismissals = [] } = await list(server, 'state=dismissed');
  for (const { service } of dismissals) await post(server, `restore-service?service=${service}`);
  for (const { id } of findings) await post(server, `restore?id=${id}`);
});

test('the overview of the night has the findings of the night', async ({ open, server }) => {
  const [from, until] = [6, 4.5].map((ago) => server.seededAt - ago * HOUR);
  const page = await open(`view=overview&service=cart&from=${from}&until=${until}`);
  await expect(standingOut(page).locator('.finding.restarts')).toHaveText([/keep.* to /]);
  await expect(standingOut(page)).not.toContainText(/Nothing stands out|retry/);
  await expectAccessible(page, 'the overview of a night');

  await page.goto('/?view=overview&service=cart&from=now-6h');
  await expect(standingOut(page)).toContainText('retry');
  await expect(standingOut(page).locator('.finding.restarts')).toHaveCount(1);
});

test('a dismissed finding does not return to the overview as a rise', async ({ open, server }) => {
  const [{ id }] = (await list(server, 'service=mail')).findings;
  await post(server, `dismiss?id=${id}`);
  const page = await open('view=overview&service=mail');
  await expect(standingOut(page).locator('.finding')).toHaveText([/^Incident.*dismissed until it is overUndo$/]);
});

test('a dismissed incident is not shown as open while the dismissed findings load', async ({ open, server }) => {
  const [incident] = (await list(server, 'service=mail')).findings;
  await post(server, `dismiss?id=${incident.id}`);
  const page = await open(null);
  // The server computes this incident too if the page's range is not that of the background job.
  await page.route('**/api/v1/overview/marks*', async (route) => {
    const json = await (await route.fetch()).json();
    await route.fulfill({ json: { ...json, findings: [{ ...incident, id: '' }] } });
  });
  const request = Promise.withResolvers();
  await page.route(/\/findings\?state=dismissed/, request.resolve, { times: 1 });
  await page.goto('/');
  const held = await request.promise;
  await expect(page.locator('.finding').first()).toBeVisible();
  expect(await rowOfMail(page).count()).toBe(0);
  await held.continue();
  await settled(page, '.finding');
  await expect(rowOfMail(page)).toHaveCount(0);
});

test('the history has a tick for a rollback, and none for a release that stayed', async ({ open }) => {
  const page = await open('findings=all&from=now-8h');
  const rollbacks = page.getByRole('img', { name: /^Rollback/ });
  await expect(rollbacks).toHaveAccessibleName(/^Rollback of checkout from 1\.42\.0 to 1\.41\.0 at /);
  await settled(page);
  await expect(rollbacks).toHaveCount(1);
  // Two hours ago is at three quarters of the range.
  const place = await page.locator('.history-release.rollback').evaluate(({ style }) => parseFloat(style.left));
  expect(Math.abs(place - 74)).toBeLessThan(4);
  await expectAccessible(page, 'a history with a rollback');
});

test('a double click dismisses once, and does not reach the page below', async ({ open, server }) => {
  const page = await open('');
  await rowOfMail(page).getByRole('button').click();
  const address = page.url();
  const { x, y } = await page.getByRole('button', { name: 'For an hour' }).boundingBox();
  await page.mouse.click(x + 9, y + 9);
  await expect(page.getByRole('dialog')).toHaveCount(0);
  await page.evaluate(() => document.body.addEventListener('click', () => (document.title = 'clicked')));
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  await expect(rowOfMail(page)).toContainText('dismissed until');
  expect([page.url(), await page.title()]).toEqual([address, expect.not.stringContaining('clicked')]);
  expect((await list(server, 'state=dismissed')).findings).toHaveLength(1);
});

test('Enter dismisses for an hour, and a failed save keeps the reason', async ({ open, server }) => {
  const page = await open('');
  const broken = (route) => route.fulfill({ status: 500, json: { code: 'internal', message: 'the bucket is away' } });
  await page.route('**/findings/dismiss?*', broken, { times: 1 });
  await rowOfMail(page).getByRole('button').click();
  await page.getByLabel('Reason').fill('load test');
  await page.keyboard.press('Enter');
  await expect(page.getByRole('dialog').getByRole('alert')).toContainText('the bucket is away');
  await expect(page.getByLabel('Reason')).toHaveValue('load test');
  await expectAccessible(page, 'a dismissal that has failed');
  await page.keyboard.press('Enter');
  await expect(page.getByRole('dialog')).toHaveCount(0);
  const [{ dismissal }] = (await list(server, 'state=dismissed')).findings;
  expect([dismissal.reason, dismissal.until_ms - dismissal.since_ms]).toEqual(['load test', HOUR]);
});

test('a finding is dismissed for good, and Refresh shows what another user has changed', async ({ open, server }) => {
  const page = await open('');
  await rowOfMail(page).getByRole('button').click();
  await page.getByRole('button', { name: 'For good' }).click();
  await expect(rowOfMail(page)).toContainText('dismissed for good');

  const [{ id }] = (await list(server, 'state=dismissed')).findings;
  await post(server, `restore?id=${id}`);
  await post(server, 'dismiss-service?service=mail&reason=moving');
  await refresh(page);
  await expect(page.locator('.findings .notice')).toContainText('service dismissed for good: moving');
  await expect(rowOfMail(page)).toHaveCount(0);

  await post(server, 'restore-service?service=mail');
  await refresh(page);
  await expect(rowOfMail(page)).toContainText(/Dismiss$/);
});

test('a service without a finding is dismissed and restored in its overview', async ({ open, server }) => {
  const page = await open('view=overview&service=quiet');
  await page.getByRole('button', { name: 'Dismiss the service' }).click();
  await page.getByLabel('Reason').fill('load test');
  await page.getByRole('button', { name: 'For a day' }).click();
  await expect(standingOut(page)).toContainText(/service dismissed until .*: load test/);
  expect((await list(server, '')).dismissals).toMatchObject([{ service: 'quiet' }]);
  await expectAccessible(page, 'the overview of a dismissed service');
  await page.getByRole('button', { name: 'Restore the service' }).click();
  await expect(standingOut(page)).not.toContainText('service dismissed');
});

test('the banner of an alert has the time of the page, can be closed, and stays behind', async ({ open, server }) => {
  const since = server.seededAt - 5 * 60_000;
  const query = `alert=alertname=Slow,service=mail&since=${since}`;
  const timeZone = 'Asia/Kathmandu';
  const page = await open(query, { timezoneId: timeZone });
  const banner = page.locator('.notice').filter({ hasText: 'Your alert' });
  await expect(banner).toContainText(new Date(since).toLocaleTimeString('en-GB', { timeZone, timeStyle: 'short' }));
  await expect(banner).not.toContainText('UTC');
  await banner.getByRole('button', { name: 'Close' }).click();
  await expect(banner).toHaveCount(0);
  await expect.poll(() => state(page).get('alert')).toBeNull();

  await page.goto(`/?${query}`);
  await expect(banner).toBeVisible();
  await page.getByRole('navigation', { name: 'Views' }).getByRole('link', { name: 'Files' }).click();
  await expect(banner).toHaveCount(0);
});
