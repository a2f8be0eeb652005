// The start page of a platform team, for all tenants that match a pattern.

import { expect, PER_WORKER, provideServer, test as base } from '../fixtures.mjs';
import { expectAccessible, state } from '../page.mjs';
import { pprof, push } from '../seed.mjs';

const MINUTE = 60_000;
const FLAGS = [
  '--auth.multitenancy-enabled=true',
  '--distributor.tenant-from-label=namespace',
  '--distributor.tenant-prefix=ns-',
];

function profileOf(namespace, service, pod, timeMs, coresByFunction) {
  const samples = Object.entries(coresByFunction).map(([name, cores]) => ({ stack: [name], values: [cores * 60e9] }));
  return {
    labels: { __name__: 'process_cpu', service_name: service, namespace, pod },
    profile: pprof({ types: [['cpu', 'nanoseconds']], samples, timeMs, duration: 60e9 }),
  };
}

/** Two teams have a service `web`. That of the bank is small, and began to loop ten minutes ago. */
async function pushTeams(url, now) {
  for (let ago = 50; ago > 0; ago--) {
    const timeMs = now - ago * MINUTE;
    const profiles = ['a', 'b'].flatMap((pod) => [
      profileOf('shop', 'web', pod, timeMs, { 'main.serve': 4 }),
      profileOf('shop', 'cart', pod, timeMs, { 'main.serve': 1 }),
      profileOf('bank', 'web', pod, timeMs, { 'main.serve': 0.25, 'main.retryLoop': ago <= 10 ? 1 : 0 }),
    ]);
    await push(url, 'pods', profiles);
  }
}

const test = base.extend({ server: [({}, use) => provideServer(pushTeams, use, FLAGS), PER_WORKER] });

test('each service has its tenant, its own cost and its own findings', async ({ open }) => {
  const page = await open('tenant=~ns-*');
  const rows = page.locator('.service-row');
  await expect(rows.locator('.name')).toHaveText(['webns-shop', 'cartns-shop', 'webns-bank']);
  await expect(rows.filter({ has: page.getByRole('img', { name: 'Has a finding' }) })).toHaveText([/^webns-bank/]);
  await expect(rows.locator('.cost .value')).toHaveText([/^8\.0/, /^2\.0/, /^0\.9/]);
  await expect(page.getByRole('status').filter({ hasText: 'together' })).toContainText('10.9');
  await expectAccessible(page, 'teams');
  await page.getByRole('link', { name: /^web ns-bank.*retryLoop/ }).click();
  await expect(page.getByRole('region', { name: 'Finding', exact: true })).toContainText('retryLoop');
  expect(state(page).get('tenant')).toBe('ns-bank');
  await page.getByRole('navigation', { name: 'Views' }).getByRole('link', { name: 'Services' }).click();
  await expect.poll(() => state(page).get('tenant')).toBe('~ns-*');
});

test('the menu lists the tenants, and offers them all', async ({ open }) => {
  const page = await open('tenant=ns-shop');
  await page.locator('#tenant').click();
  const own = page.getByRole('group', { name: 'Your tenants' });
  await expect(own.getByRole('button', { name: 'ns-bank' })).toBeVisible();
  await own.getByRole('button', { name: 'All my tenants' }).click();
  await expect.poll(() => state(page).get('tenant')).toBe('~*');
});

test('one tenant is not named in its rows', async ({ open }) => {
  const page = await open('tenant=ns-shop');
  await expect(page.locator('.service-row .name')).toHaveText(['web', 'cart']);
});
