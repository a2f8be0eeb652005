// Tenants and tokens.

import { expect, test, uiOf } from '../fixtures.mjs';
import { drawn, expectAccessible, functionNames, RENDERED, SHOP, state } from '../page.mjs';
import { pprof, push } from '../seed.mjs';
import { generateToken, startServer } from '../server.mjs';

test('switches the tenant, keeps it in the address and remembers it', async ({ open }) => {
  const page = await open(`${SHOP}&tenant=anonymous`);
  await drawn(page);
  const choose = async (tenant) => {
    await page.getByRole('button', { name: /^Tenant/ }).click();
    await page.getByLabel('Tenant', { exact: true }).fill(tenant);
  };
  await choose('team/a');
  await expect(page.getByRole('alert')).toHaveText(/not a valid tenant name/, RENDERED);
  await page.getByLabel('Tenant', { exact: true }).fill('team-a');
  const isForServices = (sent) => sent.url().endsWith('/LabelValues') && sent.postDataJSON().name === 'service_name';
  const [request] = await Promise.all([page.waitForRequest(isForServices), page.keyboard.press('Enter')]);
  expect(request.headers()['x-scope-orgid']).toBe('team-a');
  await expect.poll(() => state(page).get('tenant')).toBe('team-a');
  await choose('team-b');
  await page.keyboard.press('Enter');
  await page.waitForURL(/tenant=team-b/);
  await page.getByRole('button', { name: /^Tenant/ }).click();
  await page.getByRole('group', { name: 'Recent tenants' }).getByRole('button', { name: 'team-a' }).click();
  await page.waitForURL(/tenant=team-a/);
});

test('works where the server wants tenants and tokens', async ({ open, server }) => {
  const { token, line } = generateToken('team-a,team-b', 'push,query');
  const guarded = await startServer({
    files: { tokens: `${line}\n` },
    flags: ['--auth.multitenancy-enabled=true', '--auth.tokens-file=tokens'],
  });
  try {
    const profile = pprof({
      types: [
        ['samples', 'count'],
        ['cpu', 'nanoseconds'],
      ],
      samples: [{ stack: ['main', 'guarded'], values: [5, 5e7] }],
      timeMs: server.seededAt - 60_000,
    });
    await push(guarded.url, 'team-a', [{ labels: { __name__: 'process_cpu', service_name: 'vault' }, profile }], token);
    const page = await open('', { at: await uiOf(guarded.url) });
    await page.getByText('This server requires a token').first().waitFor();
    await expectAccessible(page, 'token wanted');
    await page.getByRole('button', { name: 'Tenant and token' }).click();
    await page.getByLabel('Token', { exact: true }).fill('flk_wrong');
    await page.keyboard.press('Enter');
    await page.getByText('the token is not known to this server').first().waitFor();
    await page.getByRole('button', { name: 'Tenant and token' }).click();
    await page.getByLabel('Token', { exact: true }).fill(token);
    await page.keyboard.press('Enter');
    // Without a tenant, the page reads both.
    await drawn(page);
    await page.locator('#tenant').click();
    await page.getByRole('group', { name: 'Your tenants' }).getByRole('button', { name: 'team-a' }).click();
    await page.waitForURL(/tenant=team-a/);
    await drawn(page);
    await expect.poll(() => functionNames(page)).toEqual(['guarded', 'main']);
    expect(page.url(), 'links must not contain the token').not.toContain(token);
    // It holds for uploads and files too, and outlives a reload of the tab.
    await page.reload();
    await drawn(page);
    await page.goto(page.url().replace(/\?.*/, '?tenant=team-c'));
    await page.getByText('Not allowed').first().waitFor();
    await page.goto(page.url().replace(/\?.*/, '?tenant=team-b&view=files'));
    await page.getByText('No files yet').first().waitFor();
  } finally {
    await guarded.stop();
  }
});

test('asks for a tenant where the server wants one', async ({ open }) => {
  const page = await open(null);
  await page.route('**/querier.v1.QuerierService/*', (route) =>
    route.fulfill({
      status: 401,
      contentType: 'application/json',
      body: '{"code":"unauthenticated","message":"no org id"}',
    }),
  );
  await page.goto('/');
  await page.getByRole('button', { name: 'Tenant and token' }).click();
  await page.getByLabel('Tenant', { exact: true }).waitFor();
});
