// The flame graph: zooming, drawing, frame filters and source locations.

import { expect, test } from '../fixtures.mjs';
import { LARGE, move, uploadLarge } from '../large.mjs';
import { drawn, functionNames, graph, moveGraph, RENDERED, SHOP, state } from '../page.mjs';

/** Other tests run without animations. */
const ANIMATED = { reducedMotion: 'no-preference' };

test('zooms by click and by keys, and goes back', async ({ open }) => {
  const page = await open(SHOP, ANIMATED);
  await drawn(page);
  const box = await graph(page).boundingBox();
  await page.mouse.click(box.x + 40, box.y + 5 * 20 + 8);
  await page.waitForURL(/focus=/);
  await expect(page.locator('.crumbs')).toHaveText(/middleware/, RENDERED);
  await page.keyboard.press('Escape');
  await page.waitForFunction(() => !location.search.includes('focus='));
  await page.keyboard.press('g');
  for (const key of ['Home', 'ArrowDown', 'ArrowDown', 'Enter']) await page.keyboard.press(key);
  await page.waitForURL(/focus=/);
  await expect(page.locator('.flame-selection')).toHaveText(/total .* self /, RENDERED);
  await page.goBack();
  await page.waitForFunction(() => !location.search.includes('focus='));
});

test('of a flame graph of 200,000 nodes a frame draws what is visible, once', async ({ open }) => {
  const page = await open(LARGE, { ...ANIMATED, viewport: { width: 1440, height: 900 } });
  await uploadLarge(page);
  await drawn(page);
  // After 250 ms without input the graph ends the gesture and draws once more. On a busy machine one frame takes longer than that, so timers are disabled.
  await page.evaluate(() => void (window.setTimeout = () => 0));
  const visible = await page.evaluate(() => {
    const { clientWidth, clientHeight } = document.querySelector('.flame-scroll');
    return { width: clientWidth, rows: clientHeight / 20 + 1 };
  });
  // A bar or a run of them takes at least a pixel and a half.
  const shapes = (visible.width / 1.5) * visible.rows;
  for (const how of ['zoom', 'pan', 'scroll']) {
    const taken = await move(page, how);
    const most = Math.max(...taken.map((each) => each.filled / Math.max(1, each.drawn)));
    expect(most > 100 && most <= shapes, `${how}: ${most} shapes`).toBe(true);
    const draws = taken.reduce((sum, each) => sum + each.drawn, 0);
    expect(
      draws > taken.length / 2 && draws <= taken.length * 1.1,
      `${how}: drawn ${draws} times in ${taken.length} frames`,
    ).toBe(true);
  }
});

test('zooms by wheel and by keys, drags, and keeps it in the address', async ({ open }) => {
  const page = await open(SHOP, ANIMATED);
  await drawn(page);
  const box = await graph(page).boundingBox();
  await page.mouse.move(box.x + box.width / 2, box.y + 90);
  await page.keyboard.down('Control');
  for (let i = 0; i < 4; i++) await moveGraph(page, () => page.mouse.wheel(0, -100));
  await page.keyboard.up('Control');
  await page.waitForURL(/part=0\.\d+-0\.\d+/);
  const [from, to] = state(page).get('part').split('-').map(Number);
  expect(from > 0.2 && to < 0.8 && to - from < 0.3, `${from} to ${to}`).toBe(true);
  await page.mouse.move(box.x + 400, box.y + 90);
  await page.mouse.down();
  for (const x of [380, 360, 340, 320, 300]) await moveGraph(page, () => page.mouse.move(box.x + x, box.y + 90));
  await page.mouse.up();
  await page.waitForFunction(
    (before) => Number(new URLSearchParams(location.search).get('part')?.split('-')[0]) > before,
    from,
  );
  expect(state(page).get('focus'), 'a drag is no click').toBeNull();
  // A reload shows the same part; Escape the whole; keys do it too.
  const link = page.url();
  await page.reload();
  await drawn(page);
  expect(page.url()).toBe(link);
  await page.keyboard.press('g');
  await page.keyboard.press('Escape');
  await page.waitForFunction(() => !location.search.includes('part='));
  await page.keyboard.press('+');
  await page.waitForURL(/part=/);
});

test('hides the runtime, keeps the stacks of one function, and undoes both', async ({ open }) => {
  const page = await open();
  await drawn(page);
  await page.getByRole('button', { name: 'Stacks' }).click();
  await page.getByLabel('Hide runtime frames').check();
  await page.waitForURL(/stacks=/);
  await page.keyboard.press('Escape');
  await drawn(page);
  expect((await functionNames(page)).filter((name) => name.startsWith('runtime.'))).toEqual([]);
  const box = await graph(page).boundingBox();
  await page.mouse.click(box.x + box.width / 2, box.y + 4 * 20 + 8, { button: 'right' });
  await page.getByRole('menuitem', { name: 'Show only its stacks' }).click();
  const chips = page.getByRole('list', { name: 'Filter of stacks' }).getByRole('button');
  await chips.nth(1).waitFor();
  await page.reload();
  await drawn(page);
  await expect(chips).toHaveCount(2);
  await chips.first().click();
  await expect(chips).toHaveCount(1);
  await chips.first().click();
  await page.waitForURL((url) => !url.searchParams.has('stacks'));
});

test('says where functions stand, and opens them where a person reads code', async ({ open }) => {
  const page = await open();
  await drawn(page);
  await page.locator('.name-file').first().waitFor();
  await expect(page.locator('.name-file').first()).toHaveText(/^main\.go:\d+$/, RENDERED);
  const box = await graph(page).boundingBox();
  await page.mouse.move(box.x + 60, box.y + 4 * 20 + 8);
  await page.locator('.tooltip-place').waitFor();
  await page.mouse.click(box.x + 60, box.y + 4 * 20 + 8, { button: 'right' });
  await page.getByRole('menuitem', { name: 'Open source' }).click();
  await page.getByLabel('URL template').fill('{file}');
  await page.getByText('This is not a valid URL').first().waitFor();
  await page.getByLabel('URL template').fill('https://code.example.org/{file}#L{line}');
  await page.getByText('https://code.example.org/main.go#L').first().waitFor();
});
