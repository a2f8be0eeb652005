// The list of services, and the service picker.

import { expect, test } from '../fixtures.mjs';
import { drawn, expectAccessible, RENDERED, settled } from '../page.mjs';

test('a plain address lists all services, and one opens its overview', async ({ open }) => {
  const page = await open('');
  // The costliest first, of many; only the visible ones are drawn.
  const rows = page.locator('.service-row');
  await rows.nth(5).locator('.value').waitFor();
  await settled(page);
  expect(await rows.count()).toBeLessThan(80);
  await expect(rows.first()).toHaveText(/^shop\/checkout[\s\S]*cores/, RENDERED);
  await expectAccessible(page, 'services');
  await page.keyboard.press('/');
  await page.keyboard.type('gate edge');
  await page.waitForFunction(() => document.querySelectorAll('.service-row').length === 1);
  await expect(rows.first()).toHaveText(/^edge\/gateway/, RENDERED);
  await page.keyboard.press('Enter');
  await page.waitForURL(/service=edge%2Fgateway/);
  await page.getByRole('link', { name: 'CPU', exact: true }).click();
  await drawn(page);
  await expect.poll(() => page.getByRole('row').count()).toBeGreaterThan(3);
  await page.goBack();
  await page.goBack();
  await rows.first().waitFor();
});

test('picks one of many services without drawing them all', async ({ open }) => {
  const page = await open();
  await drawn(page);
  await page.keyboard.press('p');
  await page.getByRole('option').first().waitFor();
  expect(await page.getByRole('option').count()).toBeLessThan(60);
  // However far it is scrolled.
  const most = await page.evaluate(async () => {
    const list = document.querySelector('.list');
    const options = [];
    for (let i = 0; i < 90; i++) {
      list.scrollTop += 97;
      await new Promise((done) => requestAnimationFrame(done));
      options.push(list.querySelectorAll('[role=option]').length);
    }
    return Math.max(...options);
  });
  expect(most, `${most} options`).toBeLessThan(60);
  await page.keyboard.type('edge gate');
  await page.getByRole('option', { name: 'edge/gateway' }).waitFor();
  await page.keyboard.press('Enter');
  await page.waitForURL(/edge%2Fgateway/);
  await drawn(page);
});
