// The usual tasks of a performance engineer, each with the maximum number of clicks that it may take.

import { readFileSync } from 'node:fs';
import { expect } from '../fixtures.mjs';
import { KNOWN, SERVICE, SPIKE_FROM, SPIKE_UNTIL, lastMinutes, test, toQuery } from '../known-load.mjs';
import { CPU, drawn, graph, RENDERED, settled, state } from '../page.mjs';

const link = (page, name) => page.getByRole('link', { name, exact: true });
const firstRow = (page) => page.locator('.table-row [data-name]').first().getAttribute('data-name');

/** Declares a task that starts at the address with `parameters`, or at the service's CPU profiles. `steps` must click through the user that it is given. */
function task(name, { clicks, parameters }, steps) {
  test(name, async ({ open, server }) => {
    const page = await open(toQuery(parameters ?? { service: SERVICE, type: CPU, ...lastMinutes(server, 60) }));
    const user = {
      page,
      clicks: 0,
      async click(target, options) {
        user.clicks++;
        await (typeof target === 'string' ? page.getByRole('button', { name: target, exact: true }) : target).click(
          options,
        );
      },
      /** Clicks a block of the flame graph, given its level and its position as a fraction of the width. */
      async block(level, at, options) {
        const box = await graph(page).boundingBox();
        user.clicks++;
        await page.mouse.click(box.x + box.width * at, box.y + level * 20 + 8, options);
      },
    };
    await steps(user);
    expect(user.clicks, 'clicks').toBeLessThanOrEqual(clicks);
  });
}

task('the hottest function of a service', { clicks: 1, parameters: { find: 'tasks' } }, async ({ page, click }) => {
  await click(link(page, SERVICE));
  const firstIn = (name) =>
    page.getByRole('region', { name: 'CPU' }).getByRole('list', { name, exact: true }).locator('[data-name]').first();
  await expect(firstIn('Own functions')).toHaveAttribute('data-name', 'acme/parse.Run');
  await expect(firstIn('Own functions that grew')).toHaveAttribute('data-name', 'acme/price.Run');
});

task('what the last release changed', { clicks: 1 }, async ({ page, click }) => {
  await drawn(page);
  await click(link(page, 'Compare'));
  await expect(page.locator('.sides-line')).toHaveText(/1\.9\.0.*2\.0\.0/);
  await drawn(page);
  // 0.35 cores a pod and 0.6 after it, with the spike in the time before.
  await expect(page.locator('.headline-summary')).toHaveText(/^Total \+(4|5)\d %/);
  // The new function costs 1.50 cores. With the spike the baseline did a fifth more work, and for that work it would cost 1.80.
  const price = page.locator('.table-row').filter({ hasText: 'price.Run' });
  await expect(price).toHaveText(/^new\s[\s\S]*\+1\.80$/, RENDERED);
  await page.goto(`${page.url()}&scale=value`);
  await expect(price).toHaveText(/^new\s[\s\S]*\+1\.50$/, RENDERED);
});

task('the pod that stands out', { clicks: 2 }, async ({ page, click }) => {
  await drawn(page);
  await click(page.getByRole('button', { name: 'Values of labels' }));
  const pods = page.getByRole('region', { name: 'pod' });
  await pods.getByRole('listitem').nth(4).waitFor();
  await settled(page);
  await click(pods.getByRole('listitem').first().getByRole('button').first());
  await page.waitForURL(/filter=/);
  await expect.poll(() => state(page).get('filter')).toBe('pod="api-3"');
});

task('callers and callees', { clicks: 2 }, async ({ page, click, block }) => {
  await drawn(page);
  await block(2, 0.1, { button: 'right' });
  await click(page.getByRole('menuitem', { name: 'Callers and callees' }));
  await page.getByText('Callers of').first().waitFor();
});

task('focus, and back', { clicks: 2 }, async ({ page, click, block }) => {
  await drawn(page);
  await block(2, 0.5);
  await page.waitForURL(/focus=/);
  // The table follows: one function is left, and nothing lies over it.
  await expect(page.locator('.table-row')).toHaveCount(1);
  await expect(page.locator('.tooltip')).toHaveCount(0);
  await click(page.getByRole('button', { name: /^Reset/ }));
  await page.waitForURL((url) => !url.searchParams.has('focus'));
});

task('search by a regular expression', { clicks: 0 }, async ({ page }) => {
  await drawn(page);
  await page.keyboard.press('/');
  await page.keyboard.type('/(price|render)\\.Run/');
  await page.waitForFunction(() => document.querySelectorAll('.table-row').length === 2);
  await expect(page.locator('.search-share')).toHaveText(/^\d+\.\d %/, RENDERED);
  await page.keyboard.type('(/');
  await page.getByText('invalid regular expression').first().waitFor();
});

task('filter by two values', { clicks: 3 }, async ({ page, click }) => {
  await drawn(page);
  await click(page.getByRole('button', { name: 'Values of labels' }));
  const pods = page.getByRole('region', { name: 'pod' });
  await settled(page, '.label-group li');
  await click(pods.getByRole('button', { name: /^api-1/ }));
  await page.waitForURL(/api-1/);
  await settled(page);
  await click(pods.getByRole('button', { name: /^api-2/ }));
  await page.waitForURL(/api-2/);
  await expect.poll(() => state(page).get('filter')).toBe('pod=~"api-1|api-2"');
  await drawn(page);
  await expect(page.locator('.crumb-value')).toHaveText(/cores/, RENDERED);
});

task('zoom into a spike, and back', { clicks: 2 }, async (user) => {
  const { page, click } = user;
  await drawn(page);
  const from = state(page).get('from');
  const whole = await page.locator('.crumb-value').innerText();
  const box = await page.locator('.series .u-over').boundingBox();
  const at = (minutes) => box.x + box.width * (1 - minutes / 60);
  user.clicks++;
  await page.mouse.move(at(SPIKE_FROM + 1), box.y + 40);
  await page.mouse.down();
  await page.mouse.move(at(SPIKE_UNTIL - 1), box.y + 40, { steps: 5 });
  await page.mouse.up();
  await page.waitForURL((url) => url.searchParams.get('from') !== from);
  await drawn(page);
  await expect(page.locator('.crumb-value')).not.toHaveText(whole, RENDERED);
  await click(page.getByRole('button', { name: 'Zoom out' }));
  await page.waitForURL((url) => url.searchParams.get('from') === from);
});

task('export', { clicks: 2 }, async ({ page, click }) => {
  await drawn(page);
  await click('Export');
  const [file] = await Promise.all([
    page.waitForEvent('download'),
    click(page.getByRole('button', { name: /^Folded/ })),
  ]);
  expect(readFileSync(await file.path(), 'utf8')).toMatch(/^main\.serve;acme\/parse\.Run \d+$/m);
});

task('copy a link', { clicks: 1 }, async ({ page, click }) => {
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  await drawn(page);
  await click('Copy a link to what is shown');
  await page
    .getByText(/^Link copied/)
    .first()
    .waitFor();
  const link = new URL(await page.evaluate(() => navigator.clipboard.readText()));
  // The same moments for whoever opens it, whenever that is.
  expect(link.searchParams.get('from')).toMatch(/^\d{13}$/);
  expect(link.searchParams.get('until')).toMatch(/^\d{13}$/);
  expect(link.searchParams.get('service')).toBe(SERVICE);
});

task('compare two versions', { clicks: 3 }, async ({ page, click }) => {
  await drawn(page);
  await click(page.getByRole('button', { name: 'Values of labels' }));
  await settled(page, '.label-group li');
  await click('Compare 1.9.0');
  await click('Compare 2.0.0');
  await page.waitForURL(/view=compare/);
  expect([state(page).get('left.filter'), state(page).get('right.filter')]).toEqual([
    'version="1.9.0"',
    'version="2.0.0"',
  ]);
  await page.locator('.headline').waitFor();
});

task('open a file of a colleague', { clicks: 2 }, async ({ page, click }) => {
  await drawn(page);
  await click(link(page, 'Files'));
  await click(
    page
      .getByRole('region', { name: 'Files, scrolls' })
      .getByRole('button', { name: 'from-a-colleague.folded' })
      .first(),
  );
  await drawn(page);
  await expect.poll(() => firstRow(page)).toBe('slow');
});

task('who else runs a function', { clicks: 2 }, async ({ page, click, block }) => {
  await drawn(page);
  await block(1, 0.5, { button: 'right' });
  await click(page.getByRole('menuitem', { name: 'In which services?' }));
  await page.getByRole('button', { name: KNOWN }).waitFor();
});
