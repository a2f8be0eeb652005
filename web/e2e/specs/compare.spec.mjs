// The Compare view.

import { expect, test } from '../fixtures.mjs';
import { download, drawn, FULL_COMPARE, MEMORY, RENDERED, SHOP, state } from '../page.mjs';

test('compares two versions', async ({ open }) => {
  const page = await open(
    `${SHOP}&${FULL_COMPARE}&left.filter=${encodeURIComponent('version="2.3.1"')}&right.filter=${encodeURIComponent('version="2.4.0"')}`,
  );
  await drawn(page);
  await expect(page.locator('.headline b')).toHaveText(/pricing\.matchRule costs \D*[\d.]+\D*$/, RENDERED);
  await expect(page.locator('.headline-summary')).toBeHidden();
  await page.getByText('Details', { exact: true }).click();
  await expect(page.locator('.headline-summary')).toBeVisible();
  await expect(page.locator('.headline-summary')).toHaveText(
    /Total \+1\d %.*This is a regression: \S*pricing\.matchRule costs/,
    RENDERED,
  );
  await expect(page.locator('.table-row').filter({ hasText: 'pricing.matchRule' })).toHaveText(
    /\+0\.\d+\s+×\d\.\d\d/,
    RENDERED,
  );
  await page.getByRole('radio', { name: 'Share', exact: true }).click();
  await page.waitForURL(/scale=share/);
  await drawn(page);
  const first = page.locator('.table-row').first();
  await expect(first).toHaveText(/pricing/, RENDERED);
  await expect(first).toHaveText(/\+\d/, RENDERED);
  // The same against other times: relative in the address, and the chart of the baseline shows where it lies.
  const ranges = page.getByLabel('Ranges');
  await page.goto(`/?${SHOP}&${FULL_COMPARE}&from=now-20m`);
  await drawn(page);
  await expect(ranges).toHaveValue('');
  await ranges.selectOption({ label: 'With the time before' });
  await page.waitForURL(/left\.from=now-40m/);
  await drawn(page);
  await expect.poll(() => state(page).get('right.from')).toBe('now-20m');
  await expect(page.getByRole('region', { name: 'Baseline' })).toHaveText(/mean \d/, RENDERED);
  await page.reload();
  await drawn(page);
  await expect(ranges).toHaveValue('before');
  await ranges.selectOption({ label: 'Halves of the range' });
  await page.waitForURL((url) => !url.searchParams.has('left.from'));
  await drawn(page);
  await page.getByRole('radio', { name: 'Side by side' }).click();
  await page.waitForURL(/side=both/);
  await page.locator('.twin canvas').nth(1).waitFor();
});

test('compares two services, and types of one unit', async ({ open, server }) => {
  // Fixed, so that somebody else sees the same a minute later.
  const page = await open(`${SHOP}&${FULL_COMPARE}&from=${server.seededAt - 3.6e6}&until=${server.seededAt}`);
  await drawn(page);
  const side = page.getByRole('region', { name: 'Comparison' });
  await side.getByRole('button', { name: /^Service/ }).click();
  await page.keyboard.type('shop catalog');
  await page.keyboard.press('Enter');
  await page.waitForURL(/right\.service=shop%2Fcatalog/);
  await drawn(page);
  // Only the one that is not common stands in the address; both are looked at for the whole of the range.
  expect(state(page).get('left.service')).toBeNull();
  await page.locator('#search').fill('backtrack');
  const pricing = page.locator('.table-row').filter({ hasText: 'regexp.(*machine).backtrack' });
  await expect(pricing).toHaveText(/−\d/, RENDERED);
  const other = await open(page.url().split('?')[1]);
  await drawn(other);
  const firstRow = (of) => of.locator('.table-row').first().innerText();
  await expect(async () => expect(await firstRow(other)).toBe(await firstRow(page))).toPass();
  await other.close();
  await page.getByRole('button', { name: 'Swap' }).click();
  await page.waitForURL(/left\.service=shop%2Fcatalog/);
  await drawn(page);
  await expect(pricing).toHaveText(/\+\d/, RENDERED);
  await page.getByRole('radio', { name: 'Changes' }).click();
  // Only half of the pods run the slower version, so it could be chance. The pods of that version differ for sure.
  await expect(page.getByRole('list', { name: 'Differences that may be chance' })).toContainText('backtrack');
  await page.goto(`${page.url()}&right.filter=version%3D2.4.0`);
  await page
    .locator('.verdict')
    .getByText(/functions changed beyond the noise/)
    .first()
    .waitFor();
  await drawn(page);
  // Its file is called by both.
  expect((await download(page, /^PNG/)).name).toBe('shop-catalog-cpu-shop-checkout-cpu.png');
  // Types: those of the other side's unit are offered, and those of another one have no diff.
  await page.goto(
    `/?service=${encodeURIComponent('shop/checkout')}&type=${encodeURIComponent(MEMORY)}&${FULL_COMPARE}`,
  );
  await drawn(page);
  await side.getByRole('button', { name: /^Type/ }).click();
  await expect(page.getByRole('listbox').getByRole('option').locator('.option-text')).toHaveText([
    'Memory allocated',
    'Memory in use',
  ]);
  await page.getByRole('option', { name: 'Memory in use' }).click();
  await page.waitForURL(/right\.type=memory%3Ainuse_space/);
  await drawn(page);
  await page.getByRole('radio', { name: 'Changes' }).click();
  await page.getByText('The sides have different types').first().waitFor();
  await page.goto(`/?${SHOP}&${FULL_COMPARE}&right.type=${encodeURIComponent(MEMORY)}`);
  await page.getByText('CPU is measured in nanoseconds, Memory allocated in bytes').first().waitFor();
  // A service without the common type says so.
  await page.goto(
    `/?service=${encodeURIComponent('shop/checkout')}&type=${encodeURIComponent(MEMORY)}&${FULL_COMPARE}&left.service=${encodeURIComponent('edge/auth')}`,
  );
  await page.getByText('edge/auth has no Memory allocated profiles here').first().waitFor();
  // What is only on one side is no change.
  await page.getByText('The baseline has no profiles').first().waitFor();
  await page.getByRole('button', { name: 'Side by side' }).click();
  await page.locator('.twin canvas').first().waitFor();
});
