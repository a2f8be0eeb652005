// Verdicts of comparisons, and the backdrop of charts, for services whose history is known.

import { expect, PER_WORKER, provideServer, test as base } from '../fixtures.mjs';
import { chooseOtherPane, CPU, download, drawn, expectAccessible, RENDERED, settled } from '../page.mjs';
import { seedStories, STORY_FLAGS, STORY_MINUTES } from '../stories.mjs';

const test = base.extend({ server: [({}, use) => provideServer(seedStories, use, STORY_FLAGS), PER_WORKER] });

const story = (service, parameters = {}) =>
  new URLSearchParams({ service, type: CPU, from: `now-${STORY_MINUTES}m`, ...parameters }).toString();
const row = (page, name) => page.locator('.table-row').filter({ hasText: name });

/** The functions that are red and those that are blue in the exported diff. */
async function colours(page) {
  await drawn(page);
  const svg = (await download(page, /^SVG/)).bytes.toString();
  const blocks = [...svg.matchAll(/<title>shop\.(\w+):[^<]*<\/title><rect[^>]* fill="#(..)..(..)"/g)].map(
    ([, name, red, blue]) => ({ name, warmth: Number.parseInt(red, 16) - Number.parseInt(blue, 16) }),
  );
  expect(blocks).toHaveLength(8);
  const names = (isChosen) => blocks.filter(({ warmth }) => isChosen(warmth)).map(({ name }) => name);
  return { red: names((warmth) => warmth > 12), blue: names((warmth) => warmth < -12) };
}

test('a release with less work and a slower function says both', async ({ open }) => {
  const page = await open(story('release', { view: 'compare', controls: 'all' }));
  await expect(page.getByRole('button', { name: 'Last release: 1.41.0 → 1.42.0' })).toHaveAttribute(
    'aria-pressed',
    'true',
  );
  await expect(page.locator('.headline b')).toHaveText(/^\S*applyDiscounts costs 30 % more for the same work\.$/);
  await expect(page.locator('.headline-summary')).toHaveText(
    /^Total −15(\.\d)? %.*Work −20(\.\d)? % \(.*\)\. For the same work, 1\.42\.0 costs (6|6\.\d|5\.9) % more: (shop\.)?applyDiscounts \+30 %/,
  );
  expect(await colours(page)).toEqual({ red: ['applyDiscounts'], blue: [] });
  await expect(row(page, 'applyDiscounts')).toHaveText(/×1\.30/, RENDERED);
  await page.getByRole('radio', { name: 'Changes' }).click();
  await expect(page.locator('.changes-row')).toHaveText([/applyDiscounts[\s\S]*×1\.30/], RENDERED);
  await expectAccessible(page, 'a verdict');
  await page.getByRole('radio', { name: 'Cost', exact: true }).click();
  await page.waitForURL(/scale=value/);
  expect((await colours(page)).blue).toHaveLength(7);
});

test('a pod is compared with the average of its peers', async ({ open }) => {
  const page = await open(story('pods', { group: 'pod', controls: 'all' }));
  await page.getByRole('button', { name: 'Compare api-3 with the others' }).click();
  await page.getByText('Details', { exact: true }).click();
  await expect(page.locator('.headline')).toHaveText(
    /^Total \+80 % per pod[\s\S]*(1\.00|0\.999) cores → 1\.80 cores per pod$/,
    RENDERED,
  );
  expect(await colours(page)).toEqual({ red: [], blue: [] });
  await page.getByRole('radio', { name: 'Cost', exact: true }).click();
  await expect(row(page, 'main.serve')).toHaveText(/×1\.80/, RENDERED);
});

test('one steady core equals its import of yesterday', async ({ open }) => {
  const page = await open(story('steady', { view: 'compare', controls: 'all', sides: 'halves' }));
  await page.getByLabel('Ranges').selectOption({ label: 'With a day before' });
  await page.waitForURL(/left\.until=now-1d/);
  await drawn(page);
  await page.getByText('Details', { exact: true }).click();
  await expect(page.locator('.headline')).toHaveText(
    /^Total ([+−±]?0(\.\d+)? %|unchanged)[\s\S]*no function changed[\s\S]*(1\.00|0\.999) cores → (1\.00|0\.999) cores$/,
    RENDERED,
  );
  expect(await colours(page)).toEqual({ red: [], blue: [] });
});

test('under the same load, twice the cost is a regression', async ({ open }) => {
  const page = await open(
    story('bench', { view: 'compare', controls: 'all', 'left.filter': 'version=1', 'right.filter': 'version=2' }),
  );
  await expect(page.locator('.headline')).toHaveText(/Work \+100 % \(.*\)\. For the same work, no function changed/);
  await page.getByRole('checkbox', { name: 'Same load' }).check();
  await page.waitForURL(/load=same/);
  await expect(page.locator('.headline')).toHaveText(/For the same load, version=2 costs 100 % more/);
  expect((await colours(page)).red).toHaveLength(8);
});

test('a comparison shows the notes of the server', { tag: '@chromium' }, async ({ open }) => {
  const page = await open(
    story('bench', {
      view: 'compare',
      controls: 'all',
      from: 'now-6h',
      'left.filter': 'version=1',
      'right.filter': 'version=2',
    }),
  );
  await page.route('**/api/v1/compare', async (route) => {
    const answer = await (await route.fetch()).json();
    await route.fulfill({
      json: { ...answer, notes: [...answer.notes, { kind: 'range_cut', text: 'A <b>note</b>.' }] },
    });
  });
  await page.reload();
  await expect(page.getByRole('list', { name: 'Notes on these numbers' })).toContainText('A <b>note</b>.');
});

test('charts show a week earlier, and mark releases', async ({ open }) => {
  const page = await open(story('release'));
  const legends = page.locator('.chart-legend[aria-busy=false]');
  const both = /a week earlier\s*release: 1\.42\.0 at [\d-]+ [\d:]+$/;
  await expect(legends).toHaveText([both]);
  await drawn(page);
  const plot = page.locator('.series .u-over');
  const { width, height } = await plot.boundingBox();
  await plot.hover({ position: { x: width / 2, y: height / 2 } });
  await expect(page.locator('.chart-tip')).toHaveText(/a week earlier(5\.0\d|4\.9\d) cores\s*release 1\.42\.0/);
  await chooseOtherPane(page, 'Trend');
  await expect(legends).toHaveText([both, both]);
  await page.goto(`/?${story('release', { view: 'compare', controls: 'all', sides: 'halves' })}`);
  await expect(legends).toHaveText([both, both]);
  // The version that already ran is not a release, and an earlier total does not belong among groups.
  await page.goto(`/?${story('release', { from: 'now-10m' })}`);
  await expect(legends).toHaveText([/^\s*a week earlier$/]);
  await page.goto(`/?${story('release', { group: 'pod' })}`);
  await expect(legends).toHaveText([/^\s*release: 1\.42\.0/]);
  await page.goto(`/?${story('busy')}`);
  await expect(legends).toHaveText([/^\s*19 releases/]);
});

test('the time picker offers weeks', async ({ open }) => {
  const page = await open(story('release'));
  for (const [name, from] of [
    ['Last 7 days', 'now-7d'],
    ['Last 30 days', 'now-30d'],
  ]) {
    await page.locator('#time').click();
    await page.getByRole('button', { name, exact: true }).click();
    await page.waitForURL((url) => url.searchParams.get('from') === from);
    await settled(page, '.flame-scroll canvas');
    await expect(page.getByRole('alert')).toHaveCount(0);
  }
  await expect(page.locator('.chart-legend')).toHaveText(/2 releases: 1\.41\.0 at .*, 1\.42\.0 at/);
});
