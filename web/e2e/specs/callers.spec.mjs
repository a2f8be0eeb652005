// What the page shows when the caller changes or is refused, and where a token can end up.

import { exec } from 'node:child_process';
import { promisify } from 'node:util';
import { enterToken, STORE, test } from '../customers.mjs';
import { expect } from '../fixtures.mjs';
import { chooseFile, drawn, expectAccessible, functionNames, settled, state } from '../page.mjs';

/** The whole document and both storages, so that menus and attributes count too. */
const everything = (page) =>
  page.evaluate(() => document.documentElement.outerHTML + JSON.stringify([localStorage, sessionStorage]));
const expectNothingOf = (page, customer) => expect.poll(() => everything(page)).not.toContain(`${customer}_`);

test('the file of one customer does not stay on the screen of another', async ({ openAs, server }) => {
  const { page } = await openAs(server.tokens.acme, `view=files&file=${server.files.acme[0]}`);
  await drawn(page);
  expect(await functionNames(page)).toContain('acme_file_one');
  await enterToken(page, server.tokens.beta);
  await page.getByText('there is no ad hoc profile').waitFor();
  await expect(page.getByRole('note')).toHaveText('beta_banner');
  await expect(page.locator('canvas')).toHaveCount(0);
  await expectNothingOf(page, 'acme');
  await expect(page.locator('#tenant')).toBeFocused();
});

for (const [name, end] of [
  ['is revoked', (page, revoke) => revoke().then(() => page.getByRole('button', { name: /^Refresh/ }).click())],
  [
    'is removed',
    (page) =>
      page
        .locator('#tenant')
        .click()
        .then(() => page.getByRole('button', { name: 'Remove token' }).click()),
  ],
])
  test(`all is forgotten in every tab when the token ${name}`, async ({ openAs, server }) => {
    const { token, revoke } = await server.createToken('acme');
    const { page } = await openAs(token, `${STORE}&tenant=acme`);
    await drawn(page);
    await expect.poll(() => everything(page)).toMatch(/acme_banner[^]*flamelake\.tenants/);
    const second = await page.context().newPage();
    await second.goto(page.url());
    await drawn(second);

    await page.bringToFront();
    await end(page, revoke);
    for (const tab of [page, second]) {
      await tab.getByText('This server requires a token').waitFor();
      await tab.getByRole('button', { name: /^Service/ }).click();
      await expectNothingOf(tab, 'acme');
      expect(await everything(tab)).not.toContain('flamelake.tenants');
    }
    await second.close();
  });

test('a server that refuses only some requests does not make the page loop', async ({ openAs, server }) => {
  const { page, intercept } = await openAs(server.tokens.acme, STORE);
  await drawn(page);
  const refusal = { status: 403, json: { code: 'permission_denied', message: 'not here' } };
  intercept((route) => (route.request().url().includes('discarded') ? route.fulfill(refusal) : route.continue()));
  for (let round = 0; round < 2; round++) {
    const refused = page.waitForResponse(/discarded/);
    await page.keyboard.press('.');
    await refused;
    await drawn(page);
  }
  expect(await functionNames(page)).toContain('acme_east_work');
});

test('the cursor begins in the field that the server asks for', async ({ open, server }) => {
  const page = await open(STORE);
  await page.getByRole('button', { name: 'Tenant and token' }).click();
  await expect(page.getByLabel('Token', { exact: true })).toBeFocused();
  await page.keyboard.insertText(server.tokens.acme);
  await page.keyboard.press('Enter');
  await drawn(page);
  await page.locator('#tenant').click();
  await expect(page.getByLabel('Tenant', { exact: true })).toBeFocused();
});

for (const kind of ['acme', 'plain'])
  test(`a token in the field of the tenant is moved to its own (${kind})`, async ({ openAs, server }) => {
    const token = server.tokens[kind];
    const { page } = await openAs(server.tokens.beta, STORE);
    await drawn(page);
    const addresses = [];
    page.on('framenavigated', (frame) => addresses.push(frame.url()));
    await page.locator('#tenant').click();
    await page.keyboard.insertText(token);
    // Only the server can tell that a text without a prefix is a token.
    if (kind === 'plain') await page.keyboard.press('Enter');
    await page.getByText('That was a token').waitFor();
    await expectAccessible(page, 'moved token');
    await page.keyboard.press('Enter');
    await expect.poll(() => functionNames(page)).toContain('acme_east_work');
    expect(addresses.join()).not.toContain(token);
    expect(await page.evaluate(() => document.body.innerHTML + localStorage['flamelake.tenants'])).not.toContain(token);
  });

test('a token is taken out of an old link', async ({ openAs, server }) => {
  const { page } = await openAs(server.tokens.acme, `${STORE}&tenant=${server.tokens.beta}`);
  await drawn(page);
  expect(page.url() + (await everything(page))).not.toContain(server.tokens.beta);
});

test('a token for two tenants gets the choice, and no talk of a header', async ({ openAs, server }) => {
  const { page } = await openAs(server.tokens.both, 'view=files');
  for (const view of ['services', 'overview', 'compare', 'heatmap', 'spans', 'functions', 'cardinality', 'usage']) {
    await page.goto(`/?${STORE}&view=${view}`);
    await settled(page);
    await expect(page.locator('body'), view).not.toContainText(/X-Scope|org id/i);
  }
  await page.goto('/?view=files');
  await expectAccessible(page, 'choice of a tenant');
  await page.getByRole('group', { name: 'Tenants' }).getByRole('button', { name: 'beta' }).click();
  await page.getByRole('button', { name: 'one.folded', exact: true }).waitFor();
  expect([state(page).get('view'), state(page).get('tenant')]).toEqual(['files', 'beta']);

  for (const purpose of ['View it', 'Store in a service']) {
    await page.goto(`/?${STORE}`);
    await drawn(page);
    await page.keyboard.press('u');
    await chooseFile(page, { name: 'late.folded', mimeType: 'text/plain', buffer: Buffer.from('main;beta_late 1') });
    await page.getByRole('dialog').getByText(purpose).click();
    await page.getByRole('button', { name: 'Upload', exact: true }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'beta' }).click();
    await page.waitForURL(/tenant=beta/);
    await page.getByRole('dialog').waitFor({ state: 'detached' });
  }
});

test('every recipe of the welcome page has a place for the token, and the first one works', async ({
  openAs,
  server,
}) => {
  const { token } = await server.createToken('newcomer');
  const { page } = await openAs(token, '');
  await page.getByRole('heading', { name: 'Send the first profile' }).waitFor();
  const command = page.locator('.command code');
  for (const tab of (await page.getByRole('tab').all()).reverse()) {
    await tab.click();
    await expect(command).toContainText(/\bTOKEN\b/);
    await expect(command).not.toContainText(token);
  }
  await promisify(exec)((await command.textContent()).replace('TOKEN', token));
  await page.getByRole('heading', { name: 'Send the first profile' }).waitFor({ state: 'detached' });
});

test('all refused pushes are counted, also those of a revoked token, but not those of strangers', async ({
  openAs,
  server,
}) => {
  const [own, old, foreign] = await Promise.all(['busy', 'busy', 'other'].map((tenant) => server.createToken(tenant)));
  await Promise.all([old.revoke(), foreign.revoke()]);
  const send = async (token, times, status) => {
    const headers = { authorization: `Bearer ${token}`, 'X-Scope-OrgID': 'busy' };
    for (let count = 0; count < times; count++) {
      const response = await fetch(`${server.url}/ingest?name=shop`, { method: 'POST', headers, body: '<html>' });
      expect(response.status, await response.text()).toBe(status);
    }
  };
  await send(own.token, 130, 422);
  await send(old.token, 7, 401);
  await send(foreign.token, 2, 401);
  await send('flk_unknown', 2, 401);
  const { page } = await openAs(own.token, '', { realTime: true });
  await page.getByRole('button', { name: '137 profiles refused' }).click();
  await expect(page.getByRole('dialog').getByRole('listitem')).toHaveText([/7 profiles.*was revoked/, /130 profiles/]);
});

test('the pages for operators also open with a slash', async ({ open }) => {
  const page = await open(null);
  await page.goto('/admin/?view=members');
  await page.getByText('These pages are for operators').waitFor();
  expect(page.url()).toMatch(/\/admin\?view=members$/);
});
