// Small screens, touch, and the findings of axe in every view.

import { expect, test } from '../fixtures.mjs';
import { drawn, expectAccessible, graph, moveGraph, nextFrame, settled, SHOP, state } from '../page.mjs';
import { uploadSmallFile } from '../seed.mjs';

test('is usable at 360 px', { tag: '@chromium' }, async ({ open }) => {
  for (const query of [
    SHOP,
    `${SHOP}&view=compare`,
    `${SHOP}&view=compare&pane=changes`,
    `${SHOP}&view=heatmap`,
    `${SHOP}&view=spans`,
    `${SHOP}&pane=sandwich`,
    `${SHOP}&pane=table`,
  ]) {
    const page = await open(query, { viewport: { width: 360, height: 740 }, hasTouch: true });
    await settled(page, 'main canvas');
    const wide = await page.evaluate(() => document.documentElement.scrollWidth);
    expect(wide, `${query} is ${wide} px wide`).toBeLessThanOrEqual(360);
    // Nothing lies over the tools.
    const head = await page.locator('.table-head, .changes-head, .exemplars, .verdict').first().boundingBox();
    expect(
      head.height > 0 && (await page.locator('.table, .change-scroll, .exemplars').first().boundingBox()).height > 150,
      `${query}: no room for the table`,
    ).toBe(true);
    expect(head.y, `${query}: the table is at ${head.y}`).toBeGreaterThan(120);
    await page.close();
  }
  const overview = await open(`${SHOP}&view=overview`, { viewport: { width: 360, height: 740 } });
  await settled(overview, '.kind');
  expect(await overview.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(360);
  const page = await open(SHOP, { viewport: { width: 360, height: 740 }, hasTouch: true });
  await drawn(page);
  // Two fingers zoom, as a hand does it.
  const box = await graph(page).boundingBox();
  const touch = await page.context().newCDPSession(page);
  const fingers = (type, apart) =>
    touch.send('Input.dispatchTouchEvent', {
      type,
      touchPoints:
        apart === null
          ? []
          : [-1, 1].map((side, id) => ({ id, x: box.x + box.width / 2 + side * apart, y: box.y + 60 })),
    });
  await page.evaluate((top) => scrollBy(0, top), box.y - 300);
  await nextFrame(page);
  box.y = 300;
  await fingers('touchStart', 20);
  for (const apart of [30, 45, 60, 80]) await moveGraph(page, () => fingers('touchMove', apart));
  await fingers('touchEnd', null);
  await page.waitForURL(/part=/);
  const [from, to] = state(page).get('part').split('-').map(Number);
  expect(to - from, `${from} to ${to}`).toBeLessThan(0.5);
  await page.evaluate(() => scrollTo(0, 0));
  await page.getByRole('button', { name: 'View: Explore' }).click();
  await page.getByRole('link', { name: 'Files', exact: true }).click();
  await page.waitForURL(/view=files/);
  await settled(page, 'main.files');
  expect(await page.evaluate(() => document.documentElement.scrollWidth), 'files').toBeLessThanOrEqual(360);
  await page.goBack();
  await drawn(page);
  await page.getByRole('button', { name: /^Service/ }).click();
  const panel = await page.locator('.panel').boundingBox();
  expect(panel.x >= 0 && panel.x + panel.width <= 360).toBe(true);
});

test('axe finds nothing serious', { tag: '@chromium' }, async ({ open, server }) => {
  const queries = {
    services: 'view=services',
    explore: SHOP,
    grouped: `${SHOP}&group=version`,
    sandwich: `${SHOP}&pane=sandwich`,
    compare: `${SHOP}&view=compare`,
    changes: `${SHOP}&view=compare&pane=changes`,
    heatmap: `${SHOP}&view=heatmap`,
    spans: `${SHOP}&view=spans`,
    files: 'view=files',
    search: `${SHOP}&search=json&pane=table`,
  };
  await uploadSmallFile(server.url);
  for (const [name, query] of Object.entries(queries)) {
    const page = await open(query, { colorScheme: 'light' });
    await settled(page, '.table, .verdict, .exemplars, .service-row');
    await expectAccessible(page, `${name}, light`);
    // The same page in other colours.
    await page.emulateMedia({ colorScheme: 'dark' });
    await expect(page.locator('html')).toHaveAttribute('data-theme', 'dark');
    await expectAccessible(page, `${name}, dark`, { runOnly: ['color-contrast'] });
    await page.close();
  }
  const page = await open();
  await drawn(page);
  await page.keyboard.press('p');
  await page.getByRole('option').first().waitFor();
  await expectAccessible(page, 'picker');
  await page.keyboard.press('Escape');
  await page.keyboard.press('v');
  await page.getByRole('region', { name: 'pod' }).getByRole('listitem').first().waitFor();
  await expectAccessible(page, 'values of labels');
  await page.keyboard.press('Escape');
  await page.getByRole('button', { name: 'Display' }).click();
  await expectAccessible(page, 'display');
  await page.keyboard.press('Escape');
  await page.keyboard.press('u');
  await page.getByRole('dialog', { name: 'Upload profiles' }).waitFor();
  await expectAccessible(page, 'upload');
  await page.keyboard.press('Escape');
  await page.goto(`/?${SHOP}&tenant=anonymous`);
  await page.getByRole('button', { name: /^Tenant/ }).click();
  await expectAccessible(page, 'tenant and token');
  await page.goto(`/?${SHOP}&pane=trend`);
  await settled(page, '.trend');
  await expectAccessible(page, 'trend');
  await page.goto(`/?${SHOP}&view=functions&find=json`);
  await settled(page, '.function-list li');
  await expectAccessible(page, 'functions');
});
