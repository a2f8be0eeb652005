// The call tree as a table that unfolds.

import { expect, PER_WORKER, provideServer, test as base } from '../fixtures.mjs';
import { chooseOtherPane, expectAccessible, settled, state } from '../page.mjs';
import { pprof, push } from '../seed.mjs';

const MARKUP = '<b>bold</b>';
const DEEP = Array.from({ length: 150 }, (_, i) => `layer${i}`).join(';');
const PIPELINE = ['a', 'b', 'c', 'd'].map((method) => `io/netty/channel/Pipeline.${method}`);

/** The cores of each stack of each service. */
const SERVICES = {
  small: { 'main;serve;render;escape': 0.7, 'main;serve;parse;lex': 0.2, [`main;${MARKUP}`]: 0.06, 'gc;sweep': 0.04 },
  netty: { [`${PIPELINE.join(';')};com/shop/Cart.add`]: 1 },
  deep: { [DEEP]: 1 },
};

async function pushServices(url, now) {
  const series = Object.entries(SERVICES).map(([name, stacks]) => {
    const samples = Object.entries(stacks).map(([path, cores]) => ({
      stack: path.split(';'),
      values: [Math.round(cores * 60e9)],
    }));
    const profile = pprof({ types: [['cpu', 'nanoseconds']], samples, timeMs: now - 120_000, duration: 60e9 });
    return { labels: { __name__: 'process_cpu', service_name: name }, profile };
  });
  await push(url, '', series);
}

const test = base.extend({ server: [({}, use) => provideServer(pushServices, use), PER_WORKER] });

const treeOf = (page) => page.getByRole('treegrid', { name: 'Call tree' });
const names = (page) => treeOf(page).locator('[data-name]');
const activeRow = (page) => treeOf(page).locator('.active');
const AT_FIRST = ['total', 'main', 'serve', 'render', 'escape', 'parse', MARKUP, 'gc'];

test('opens along the costliest path, and a click folds and unfolds', async ({ open }) => {
  const page = await open('service=small');
  await settled(page, '.flame-scroll');
  await chooseOtherPane(page, 'Tree');
  await expect(names(page)).toHaveText(AT_FIRST);
  const escape = treeOf(page).getByRole('row').filter({ hasText: 'escape' });
  await expect(escape.locator('.number')).toHaveText(['70.0 %', '0.700', '0.700']);
  await expectAccessible(page, 'the call tree');
  await names(page).getByText('main').click();
  await names(page).getByText('gc').click();
  await expect(names(page)).toHaveText(['total', 'main', 'gc', 'sweep']);
});

test('keys move, unfold and choose a function, and a link opens at that function', async ({ open }) => {
  const page = await open('service=small&pane=tree');
  await settled(page, '.call-tree');
  await treeOf(page).focus();
  for (const [key, name] of [
    ['End', 'gc'],
    ['ArrowUp', MARKUP],
    ['ArrowUp', 'parse'],
    ['ArrowRight', 'parse'],
    ['ArrowRight', 'lex'],
    ['ArrowLeft', 'parse'],
    ['ArrowLeft', 'parse'],
  ]) {
    await page.keyboard.press(key);
    await expect(activeRow(page).locator('[data-name]')).toHaveText(name);
  }
  await expect(activeRow(page)).toHaveAttribute('aria-expanded', 'false');
  await page.keyboard.press('*');
  await page.keyboard.press('Enter');
  await expect.poll(() => state(page).get('func')).toBe('lex');
  await page.reload();
  await expect(names(page)).toHaveText(['total', 'main', 'serve', 'render', 'parse', 'lex', MARKUP, 'gc']);
  await expect(activeRow(page)).toContainText('lex');
});

test('a search unfolds the way to its matches', async ({ open }) => {
  const page = await open('service=small&pane=tree&search=sweep');
  await expect(names(page)).toHaveText(['total', 'main', 'gc', 'sweep']);
  await expect(treeOf(page).locator('.found')).toContainText('sweep');
});

test('the end of a deep stack is shown beside its numbers', async ({ open }) => {
  const page = await open('service=deep&pane=tree');
  await settled(page, '.call-tree');
  await treeOf(page).press('End');
  await expect(activeRow(page).getByText('layer149')).toBeInViewport({ ratio: 1 });
  await expect(activeRow(page).getByText('100 %')).toBeInViewport({ ratio: 0.9 });
  expect(await names(page).count()).toBeLessThan(80);
});

test('a run of library frames is one row, until a click lists them', async ({ open }) => {
  const page = await open('service=netty&pane=tree');
  await settled(page, '.call-tree');
  await expect(names(page)).toHaveText(['total', 'com/shop/Cart.add']);
  await treeOf(page).getByText('4 library frames').click();
  await expect(names(page)).toHaveText(['total', ...PIPELINE, 'com/shop/Cart.add']);
});
