// A customer adds, tests, changes and removes its own receiver.

import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { expect, PER_WORKER, test as base, uiOf } from '../fixtures.mjs';
import { expectAccessible } from '../page.mjs';
import { generateToken, startServer } from '../server.mjs';

const HTML = '<img src=x onerror=alert(1)>';
const SECRET = 'secret-of-the-hook';

async function provideService({}, use) {
  const messages = [];
  const chat = createServer(async (request, response) => {
    messages.push(JSON.parse(await text(request)).text);
    response.end(HTML);
  }).listen(0, '127.0.0.1');
  await once(chat, 'listening');
  const host = `127.0.0.1:${chat.address().port}`;
  const [writer, reader, other] = [
    generateToken('acme', 'query,write-settings'),
    generateToken('acme', 'query'),
    generateToken('beta', 'query,write-settings'),
  ];
  const { url, stop } = await startServer({
    files: {
      tokens: [writer, reader, other].map(({ line }) => line).join('\n'),
      limits: `overrides: {acme: {findings_receiver_hosts: ['${host}']}}`,
    },
    flags: ['--auth.multitenancy-enabled=true', '--auth.tokens-file=tokens', '--runtime-config.file=limits'],
  });
  try {
    await use({ url, ui: await uiOf(url), seededAt: Date.now(), host, messages, writer, reader, other });
  } finally {
    await stop();
    chat.close();
  }
}

const test = base.extend({ server: [provideService, PER_WORKER] });

async function openAs({ token }, open, server) {
  const page = await open(null);
  await page.addInitScript(
    (token) => location.protocol === 'http:' && sessionStorage.setItem('flamelake.token', token),
    token,
  );
  await page.goto(`${server.ui}/?view=receivers`);
  return page;
}

async function add(page, name, url) {
  await page.getByRole('button', { name: 'Add a receiver' }).click();
  await page.getByLabel('Name', { exact: true }).fill(name);
  await page.getByLabel('URL', { exact: true }).fill(url);
  await page.getByRole('button', { name: 'Save' }).click();
}

test('adds, tests, changes and removes a receiver, and never shows its URL', async ({ open, server }) => {
  const page = await openAs(server.writer, open, server);
  const rows = page.getByRole('region', { name: 'Receivers' }).locator('tbody tr');
  await add(page, '#on call', `${server.url}/${SECRET}`);
  await expect(page.getByRole('alert')).toContainText(`its host is not allowed`);
  await expectAccessible(page, 'the form of a receiver');
  await page.getByLabel('URL', { exact: true }).fill(`http://${server.host}/${SECRET}`);
  await page.keyboard.press('Enter');
  await expect(rows).toHaveText([/^#on call.*slack.*incident, leak.*In use/]);

  await page.getByRole('button', { name: 'Change #on call' }).click();
  await expect(page.getByLabel('New URL')).toHaveValue('');
  await page.getByLabel('incident').uncheck();
  await page.getByRole('button', { name: 'Save' }).click();
  await expect(rows).toHaveText([/slackleak, outlier/]);

  await page.getByRole('button', { name: 'Test #on call' }).click();
  await page.getByText('#on call accepted the test message').waitFor();
  await expect(page.locator('main')).toContainText(`200 OK: ${HTML}`);
  expect(server.messages).toEqual([expect.stringContaining('for tenant acme')]);
  expect(await page.content()).not.toContain(SECRET);
  await expectAccessible(page, 'receivers');

  const stranger = await openAs(server.other, open, server);
  await stranger.getByText('ask the operator to allow its host').waitFor();
  await expect(stranger.locator('main')).not.toContainText('#on call');
  await expect(stranger.getByRole('button', { name: 'Add a receiver' })).toHaveCount(0);

  await page.getByRole('button', { name: 'Remove #on call' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Remove' }).click();
  await expect(rows).toHaveCount(0);
});

test('names the permission that a reader lacks', async ({ open, server }) => {
  const page = await openAs(server.reader, open, server);
  await add(page, 'chat', `http://${server.host}/${SECRET}`);
  await expect(page.getByRole('alert')).toContainText('write-settings');
});
