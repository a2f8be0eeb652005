// Plans and quotas for operators, and what a customer sees of its own account.

import { expect, PER_WORKER, test as base, uiOf } from '../fixtures.mjs';
import { expectAccessible } from '../page.mjs';
import { pprof, push } from '../seed.mjs';
import { generateToken, startServer } from '../server.mjs';

async function provideService({}, use) {
  const root = generateToken('*', 'admin');
  const { url, stop } = await startServer({
    files: { tokens: root.line },
    flags: ['--auth.multitenancy-enabled=true', '--auth.tokens-file=tokens', '--findings.enabled=false'],
  });
  try {
    const call = async (method, path, body) => {
      const headers = { authorization: `Bearer ${root.token}` };
      const response = await fetch(`${url}/api/v1/admin/${path}`, { method, headers, body: JSON.stringify(body) });
      expect(response.status, `${method} ${path}`).toBe(200);
      return response.json();
    };
    await call('PUT', 'plans/tiny', { limits: { monthly_quota_bytes: '10' } });
    const tokens = { root: root.token };
    for (const tenant of ['acme', 'beta']) await call('PUT', `tenants/${tenant}`, { plan: 'tiny' });
    for (const [name, ...rights] of [
      ['owner', 'admin', 'push', 'query'],
      ['reader', 'query'],
    ])
      tokens[name] = (await call('PUT', `tokens/${name}`, { tenants: ['acme'], rights })).token;
    await call('POST', 'usage/close?month=2020-01');
    await use({ url, ui: await uiOf(url), seededAt: Date.now(), tokens });
  } finally {
    await stop();
  }
}

const test = base.extend({ server: [provideService, PER_WORKER] });
const rowsOf = (page, name) => page.getByRole('region', { name, exact: true }).locator('tbody tr');

async function openAs(open, token, address) {
  const page = await open(null);
  await page.addInitScript(
    (value) => location.protocol === 'http:' && sessionStorage.setItem('flamelake.token', value),
    token,
  );
  await page.goto(address);
  return page;
}

test('shows an operator the plans and the closed months', async ({ open, server }) => {
  const page = await openAs(open, server.tokens.root, `${server.ui}/admin`);
  await expect(rowsOf(page, 'Tenants').filter({ hasText: 'beta' })).toContainText('tiny');
  await page.getByRole('link', { name: 'Plans' }).click();
  await expect(rowsOf(page, 'Plans').getByRole('cell')).toHaveText(['tiny', '2', 'monthly_quota_bytes=10']);
  await expectAccessible(page, 'plans');
  await page.goto(`${server.ui}/admin?tenant=acme&month=2020-01`);
  await page.getByText('This month was closed on').waitFor();
});

test('shows a customer its quota, and its audit trail if it is an admin', async ({ open, server }) => {
  const address = `${server.ui}/?tenant=acme&view=usage`;
  const reader = await openAs(open, server.tokens.reader, address);
  await reader.getByText('Plan: tiny').waitFor();
  await reader.getByRole('button', { name: 'Show the audit trail' }).click();
  await reader.getByText('It requires a token with the permission').waitFor();

  const samples = [{ stack: ['main'], values: [1e9] }];
  const profile = pprof({ types: [['cpu', 'nanoseconds']], samples, timeMs: Date.now() });
  const labels = { __name__: 'process_cpu', service_name: 'shop' };
  await push(server.url, 'acme', [{ labels, profile }], server.tokens.owner);
  const owner = await openAs(open, server.tokens.owner, address);
  await owner.getByText('The monthly quota is used up').waitFor();
  await owner.getByRole('button', { name: 'Show the audit trail' }).click();
  await expect(rowsOf(owner, 'Audit trail')).toHaveText([/token reader/, /token owner/, /the operator.*plan=tiny/]);
  await expectAccessible(owner, 'account');
});
