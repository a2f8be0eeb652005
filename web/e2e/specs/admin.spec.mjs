// The pages for operators, a tenant's own usage, and several tenants at once.

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, PER_WORKER, test as base, uiOf } from '../fixtures.mjs';
import { isFirefox } from '../firefox.mjs';
import { expectAccessible } from '../page.mjs';
import { pprof, push } from '../seed.mjs';
import { generateToken, startServer } from '../server.mjs';

const HTML = '<img src=x onerror=alert(1)>';
const DAY_MS = 86_400_000;
/** How long the tests of this file may take on a slow machine. */
const MIDNIGHT_MARGIN_MS = 300_000;

/** Sleeps past midnight UTC if it is near. The tests read today's and this month's usage, so the date must not change while they run. */
async function avoidMidnight() {
  const leftMs = DAY_MS - (Date.now() % DAY_MS);
  // A timer can fire slightly early.
  if (leftMs < MIDNIGHT_MARGIN_MS) await sleep(leftMs + 1000);
}

async function provideService({}, use) {
  await avoidMidnight();
  const root = generateToken('*', 'admin');
  const { url, folder, stop } = await startServer({
    files: { tokens: root.line },
    flags: ['--auth.multitenancy-enabled=true', '--auth.tokens-file=tokens', '--findings.enabled=false'],
  });
  try {
    const call = async (method, path, body) =>
      (
        await fetch(`${url}/api/v1/admin/${path}`, {
          method,
          headers: { authorization: `Bearer ${root.token}` },
          body: JSON.stringify(body),
        })
      ).json();
    await call('PUT', 'tenants/acme', { title: HTML, limits: { max_stored_bytes: '1GiB', price_currency: HTML } });
    const { token } = await call('PUT', `tokens/${encodeURIComponent(HTML)}`, {
      tenants: ['acme', 'beta', 'gone'],
      rights: ['push', 'query'],
    });
    const profile = pprof({
      types: [['cpu', 'nanoseconds']],
      samples: [{ stack: ['main'], values: [1e9] }],
      timeMs: Date.now(),
    });
    for (const [tenant, ...services] of [
      ['acme', HTML, 'shop'],
      ['beta', 'cart'],
      ['gone', 'cart'],
    ]) {
      await push(
        url,
        tenant,
        services.map((name) => ({ labels: { __name__: 'process_cpu', service_name: name }, profile })),
        token,
      );
    }
    await call('POST', 'tenants/acme/recount');
    await call('DELETE', 'tenants/gone');
    for (const tenant of ['gone', HTML])
      await fetch(`${url}/ingest`, {
        method: 'POST',
        headers: { authorization: `Bearer ${token}`, 'X-Scope-OrgID': tenant },
      });
    for (let i = 3; i < 10_000; i++) {
      mkdirSync(join(folder, `data/tenants/t${i}`));
      writeFileSync(join(folder, `data/tenants/t${i}/note`), '');
    }
    await use({ url, ui: await uiOf(url), seededAt: Date.now(), root: root.token, token });
  } finally {
    await stop();
  }
}

const test = base.extend({
  server: [provideService, { ...PER_WORKER, timeout: PER_WORKER.timeout + MIDNIGHT_MARGIN_MS }],
});
const rowsOf = (page, name) => page.getByRole('region', { name, exact: true }).locator('tbody tr');

for (const colorScheme of ['light', 'dark']) {
  test(`shows tenants, refusals and members to operators only, in ${colorScheme}`, async ({ open, server }, info) => {
    const page = await open(null, { colorScheme });
    const check = async (name) => {
      await expect(page.locator('main img')).toHaveCount(0);
      await expectAccessible(page, name);
      // In Firefox, a screenshot injects a style that the page's policy refuses.
      if (!isFirefox(page)) await page.screenshot({ path: info.outputPath(`${name}.png`) });
    };
    await page.goto(`${server.ui}/admin`);
    for (const [said, token] of [
      ['These pages are for operators', server.token],
      ['lacks the permission admin', server.root],
    ]) {
      await page.getByText(said).waitFor();
      await page.getByLabel('Token').fill(token);
      await page.keyboard.press('Enter');
    }
    await page.getByText(/^10.000 in all/).waitFor();
    await page.getByRole('button', { name: 'Profiles today' }).click();
    await expect(rowsOf(page, 'Tenants').first()).toContainText(`acme ${HTML}`);
    await check('tenants');
    await page.getByLabel('Find a tenant').fill('T9999');
    await expect(rowsOf(page, 'Tenants')).toHaveText([/^t9999/]);
    await page.getByLabel('Find a tenant').fill('onerror');
    await page.getByRole('link', { name: 'acme' }).click();
    for (const table of ['Tokens', 'Limits', 'By service'])
      await expect(rowsOf(page, table).filter({ hasText: HTML })).toHaveCount(1);
    await check('tenant');
    await page.getByRole('link', { name: 'Refused', exact: true }).click();
    await expect(page.getByRole('row').filter({ hasText: 'gone was removed' })).toContainText(HTML);
    await check('refused');
    await page.getByRole('link', { name: 'Members' }).click();
    await page.getByText('1 of 1 healthy').waitFor();
    await check('members');
    await page.goto(`${server.ui}/admin?tenant=gone`);
    await page.getByText('To undo it').waitFor();
  });
}

test('shows a tenant its usage, and several tenants together', async ({ open, server }) => {
  const page = await open(null, { viewport: { width: 360, height: 740 } });
  await page.addInitScript(
    (token) => location.protocol === 'http:' && sessionStorage.setItem('flamelake.token', token),
    server.token,
  );
  await page.goto(`${server.ui}/?tenant=acme&view=usage`);
  await expect(rowsOf(page, 'Usage').getByRole('cell').nth(1)).toHaveText('2');
  await expect(rowsOf(page, 'Limits').filter({ hasText: 'max_stored_bytes' })).toContainText('1GiB');
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(360);
  await expectAccessible(page, 'usage');

  const failed = [];
  page.on('response', (response) => response.status() >= 400 && failed.push(response.url()));
  await page.goto(`${server.ui}/?tenant=acme|beta`);
  for (const service of ['shop', 'cart']) await page.getByText(service, { exact: true }).first().waitFor();
  await page.keyboard.press('7');
  await expect(page.getByRole('definition')).toHaveText(['3', '3']);
  expect(failed).toEqual([]);
});
