// The Explore view: choosing the type, labels and range, its panes, links and exports.

import { gunzipSync } from 'node:zlib';
import { expect, test } from '../fixtures.mjs';
import { download, drawn, functionNames, nextFrame, RENDERED, SHOP, state } from '../page.mjs';
import { pprof, push } from '../seed.mjs';

test('picks a type by key', async ({ open }) => {
  const page = await open();
  await drawn(page);
  await page.keyboard.press('t');
  await page.keyboard.type('memory in use');
  await page.keyboard.press('Enter');
  await page.waitForURL(/inuse_space/);
  await drawn(page);
  // What is in use is the mean of a profile, not the sum of an hour.
  await expect(page.locator('.crumb-value')).toHaveText(/B · mean of \d+ profiles$/, RENDERED);
});

test('searches and says the share', async ({ open }) => {
  const page = await open();
  await drawn(page);
  await page.keyboard.press('/');
  await page.keyboard.type('json');
  await expect(page.locator('.search-share')).toHaveText(/^\d+(\.\d+)? %/, RENDERED);
  await expect.poll(() => state(page).get('search')).toBe('json');
  // The table follows the field in a deferred render.
  await expect(async () => {
    const names = await functionNames(page);
    expect(names).not.toEqual([]);
    for (const name of names) expect(name).toMatch(/json/i);
  }).toPass();
});

test('completes labels and filters by them', async ({ open }) => {
  const page = await open();
  await drawn(page);
  await page.keyboard.press('l');
  await page.keyboard.type('ver');
  await page.getByRole('option', { name: 'version' }).waitFor();
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('Enter');
  await page.getByRole('option', { name: '2.4.0' }).waitFor();
  // The field places its cursor in the next frame.
  await nextFrame(page);
  await page.keyboard.type('"2.4');
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('Enter');
  await page.waitForURL(/filter=version/);
  await expect.poll(() => state(page).get('filter')).toBe('version="2.4.0"');
  await drawn(page);
});

test('brushes a range', async ({ open }) => {
  const page = await open();
  await drawn(page);
  const box = await page.locator('.chart .u-over').boundingBox();
  await page.mouse.move(box.x + box.width * 0.5, box.y + 30);
  await page.mouse.down();
  await page.mouse.move(box.x + box.width * 0.8, box.y + 30, { steps: 4 });
  await page.mouse.up();
  await page.waitForURL(/from=\d{13}/);
  await drawn(page);
});

test('shows callers and callees', async ({ open }) => {
  const page = await open(`${SHOP}&pane=sandwich&func=encoding%2Fjson.Marshal`);
  await page.getByText('Callers of').first().waitFor();
  await drawn(page);
  await expect(page.locator('.half')).toHaveCount(2);
  // A block of the callees is focused, in the address too.
  const box = await page.locator('.half canvas').nth(2).boundingBox();
  await page.mouse.click(box.x + 20, box.y + 28);
  await page.waitForURL(/below=/);
  await page.reload();
  await page.getByText('Callees of').first().waitFor();
  await page.waitForURL(/below=/);
});

test('a link shows the same to somebody else', async ({ open }) => {
  const page = await open(`${SHOP}&search=pq&orientation=flame&color=function&sort=total&from=now-30m`);
  await drawn(page);
  await page.locator('.table-row').first().click();
  await page.waitForURL(/func=/);
  const other = await open(page.url().split('?')[1]);
  await drawn(other);
  await expect(other.locator('#search')).toHaveValue('pq');
  await other.getByRole('button', { name: 'Display' }).click();
  await expect(other.getByRole('radio', { name: 'Up', exact: true })).toHaveAttribute('aria-checked', 'true');
  await expect(other.locator('.table-row.marked')).toHaveCount(1);
  expect(other.url()).toBe(page.url());
  await other.close();
});

test('a native program without symbols is one frame, has addresses on request, and says how it gets names', async ({
  open,
  server,
}) => {
  const types = [
    ['samples', 'count'],
    ['cpu', 'nanoseconds'],
  ];
  const profile = pprof({
    types,
    samples: [{ stack: ['a', 'b'], values: [5, 5e7] }],
    timeMs: server.seededAt - 60_000,
    binary: '/usr/bin/shop',
  });
  await push(server.url, '', [{ labels: { __name__: 'process_cpu', service_name: 'native/shop' }, profile }]);
  const page = await open('service=native%2Fshop');
  await drawn(page);
  await page.getByRole('row', { name: /^shop .*100.* flamelake debuginfo upload \.\/shop$/ }).waitFor();
  await page.locator('.table-row').first().waitFor();
  expect(await functionNames(page)).toEqual(['[shop]']);
  await page.getByRole('button', { name: 'Show addresses' }).click();
  await expect.poll(async () => (await functionNames(page)).join(' ')).toMatch(/^shop!0x[0-9a-f]+ shop!0x[0-9a-f]+$/);
});

test('exports PNG, SVG, folded stacks and pprof', async ({ open }) => {
  const page = await open();
  await drawn(page);
  const png = await download(page, /^PNG/);
  expect([...png.bytes.subarray(1, 4)]).toEqual([...Buffer.from('PNG')]);
  expect(png.name).toBe('shop-checkout-cpu.png');
  expect((await download(page, /^SVG/)).bytes.toString()).toMatch(/^<svg[\s\S]*middleware\.Auth/);
  expect((await download(page, /^Folded/)).bytes.toString()).toMatch(/^runtime\.goexit;.* \d+$/m);
  const file = await download(page, /^pprof/);
  expect(file.name).toBe('shop-checkout-cpu.pb.gz');
  expect(gunzipSync(file.bytes).toString()).toContain('regexp.(*machine).backtrack');
  // Of callers and callees too: one picture, as high as both.
  await page.getByRole('radio', { name: 'Callers' }).click();
  await page.getByText('Callees of').first().waitFor();
  await drawn(page);
  await page.waitForFunction(() => [...document.querySelectorAll('.half canvas')].every((each) => each.height > 50));
  const both = (await download(page, /^PNG/)).bytes;
  const heights = await page.locator('.half canvas:not(.over)').evaluateAll((all) => all.map((each) => each.height));
  expect(both.readUInt32BE(20)).toBe(heights[0] + heights[1]);
});

test('a link with a type that the service lacks offers those that it has', async ({ open }) => {
  const page = await open(
    `service=${encodeURIComponent('shop/checkout')}&type=goroutine%3Agoroutine%3Acount%3Agoroutine%3Acount`,
  );
  await page.getByText('shop/checkout has no Goroutines profiles in this range').first().waitFor();
  await page.getByRole('button', { name: 'Memory in use' }).click();
  await drawn(page);
  await expect.poll(() => state(page).get('type')).toMatch(/inuse_space/);
});

test('an open list moves nothing', async ({ open }) => {
  const page = await open();
  await drawn(page);
  const before = await page.locator('.series').boundingBox();
  await page.getByRole('button', { name: /^Group by/ }).click();
  await page.getByRole('option').first().waitFor();
  expect(await page.locator('.series').boundingBox()).toEqual(before);
  expect(await page.locator('main').evaluate((main) => main.scrollTop)).toBe(0);
});
