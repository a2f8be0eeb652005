// From a real Go profile to the line that is to be changed.

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, test as base, PER_WORKER, provideServer } from '../fixtures.mjs';
import { download, drawn, expectAccessible, functionNames, settled } from '../page.mjs';

const PROFILE = fileURLToPath(new URL('../../../docs/examples/shop.pb.gz', import.meta.url));
const SOURCE = fileURLToPath(new URL('../../../scripts/generate/example-profile.go', import.meta.url));
const push = (url) =>
  execFileSync(process.env.FLAMELAKE_BIN, ['push', PROFILE, '--now', '--label', 'service_name=shop', '--url', url]);
const test = base.extend({ server: [({}, use) => provideServer(push, use), PER_WORKER] });

const packagesOf = async (page) => [...new Set((await functionNames(page)).map((name) => name.split('.')[0]))];

test('a service opens with its own code, and two clicks show the lines', async ({ open }) => {
  const page = await open('service=shop', { realTime: true });
  await drawn(page);
  expect(await packagesOf(page)).toEqual(['main']);
  await page.locator('[data-name="main.search"]').click();
  await page.getByTitle('The cost of each line').click();
  await settled(page, '.lines table');
  const file = page.getByLabel('Open the source file');
  await file.setInputFiles({ name: 'other.go', mimeType: 'text/plain', buffer: Buffer.from('package main\n') });
  await page.getByText('The file does not fit the profile').waitFor();
  await file.setInputFiles(SOURCE);
  await expect(page.getByRole('row').filter({ hasText: 'regexp.MustCompile' })).toContainText('cores');
  await expectAccessible(page, 'lines');
  await page.getByRole('button', { name: 'List all functions' }).click();
  await expect.poll(() => packagesOf(page)).toContain('runtime');
});

test('a filter reaches the chart, exports and uploaded files, and a wrong one can be removed', async ({
  open,
  server,
}) => {
  const page = await open('service=shop&stacks=focus=search+hide=(', { realTime: true });
  await page.getByText('in the filter of stacks').first().waitFor();
  await page.getByTitle('Remove hide=(').click();
  await drawn(page);
  const { total } = await (await fetch(`${server.url}/api/v1/readings?focus=search`)).json();
  await expect(page.getByRole('region', { name: 'Time series' })).toContainText(total.text);
  const stacks = String((await download(page, 'Folded stacks')).bytes)
    .trim()
    .split('\n');
  expect(stacks.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)).toBe(total.sum);

  const body = JSON.stringify({ name: 'shop', profile: readFileSync(PROFILE, 'base64') });
  const { id } = await (
    await fetch(`${server.url}/adhocprofiles.v1.AdHocProfileService/Upload`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body,
    })
  ).json();
  await page.goto(`/?view=files&file=${id}`);
  await page.getByRole('button', { name: 'Own code', exact: true }).click();
  await expect.poll(() => packagesOf(page)).toEqual(['main']);
});

test('shows what counts as own code, and a tenant corrects it', async ({ open }) => {
  const page = await open('service=shop&stacks=own+granularity=package', { realTime: true });
  await page.getByRole('columnheader', { name: 'Package' }).waitFor();
  await page.getByRole('button', { name: 'Stacks' }).click();
  await page.getByRole('button', { name: 'What counts as own code' }).click();
  await expect(page.getByLabel('main', { exact: true })).toBeChecked();
  await page.getByLabel('regexp/syntax').check();
  await page.getByRole('button', { name: 'Save' }).click();
  await expect.poll(() => functionNames(page)).toEqual(['main', 'regexp/syntax']);
});

test('long names that begin alike show the part in which they differ', async ({ open, server }) => {
  const lines = [12, 15, 140];
  const body = lines.map((line) => `serve;orders-controller.js:(anonymous:L#${line}:C#3) ${line}\n`).join('');
  await fetch(`${server.url}/ingest?name=express`, { method: 'POST', body });
  const page = await open('service=express&pane=table', { realTime: true, viewport: { width: 360, height: 740 } });
  const names = page.locator('.table-row .name-parts').filter({ hasText: 'anonymous' });
  await expect(names.locator('.name-own')).toHaveText(['140:C#3)', '15:C#3)', '12:C#3)']);
  const isCut = (parts) => parts.map((part) => part.scrollWidth > part.clientWidth);
  expect(await names.locator('.name-shared').evaluateAll(isCut)).toEqual([true, true, true]);
  expect(await names.locator('.name-head').evaluateAll(isCut)).toEqual([false, false, false]);
});
