// Single sign-on with a real OpenID Connect provider (the package oidc-provider), for the web UI and for the command line.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { test as base, expect } from '@playwright/test';
import { PER_WORKER } from '../fixtures.mjs';
import { drawn, state } from '../page.mjs';
import { pprof, push } from '../seed.mjs';
import { binary, freePort, generateToken, startServer } from '../server.mjs';

const GROUPS = { ann: ['team a', 'choir'], bob: ['choir'] };
const CLIENT_SECRET = 'a secret: of 100%';
const run = promisify(execFile);

const test = base.extend({
  server: [
    async ({}, use) => {
      const [port, providerPort] = [await freePort(), await freePort()];
      const issuer = `http://127.0.0.1:${providerPort}`;
      // Every run loads all test files, and this package is slow to load.
      const { Provider } = await import('oidc-provider');
      const provider = new Provider(issuer, {
        clients: [{ client_id: 'flamelake', client_secret: CLIENT_SECRET, redirect_uris: [`http://127.0.0.1:${port}/auth/callback`] }],
        claims: { openid: ['sub'], profile: ['preferred_username'], groups: ['groups'] },
        scopes: ['openid', 'profile', 'groups'],
        findAccount: (_, id) => ({ accountId: id, claims: () => ({ sub: id, preferred_username: id, groups: GROUPS[id] ?? [] }) }),
        features: { devInteractions: { enabled: true } },
      }).listen(providerPort, '127.0.0.1');
      const { token, line } = generateToken('team-a', 'push');
      const server = await startServer({
        port,
        files: { tokens: `${line}\ngroup:team%20a team-a query people of team a\n`, 'client-secret': CLIENT_SECRET, 'session-secret': 's'.repeat(40) },
        flags: [
          '--auth.multitenancy-enabled=true', '--auth.tokens-file=tokens', `--auth.oidc.issuer-url=${issuer}`, '--auth.oidc.client-id=flamelake',
          '--auth.oidc.client-secret-file=client-secret', '--auth.oidc.session-secret-file=session-secret',
          `--auth.oidc.external-url=http://127.0.0.1:${port}`, '--auth.oidc.scopes=openid,profile,groups',
        ],
      });
      const profile = pprof({ types: [['samples', 'count'], ['cpu', 'nanoseconds']], samples: [{ stack: ['main', 'guarded'], values: [5, 5e7] }], timeMs: Date.now() - 60_000 });
      await push(server.url, 'team-a', [{ labels: { __name__: 'process_cpu', service_name: 'vault' }, profile }], token);
      await use(server);
      await server.stop();
      provider.close();
    },
    PER_WORKER,
  ],
});

async function signIn(context, server, name) {
  // The provider's pages would load a font from the internet.
  await context.route((url) => url.hostname !== '127.0.0.1', (route) => route.abort());
  const page = await context.newPage();
  await page.goto(`${server.url}/?search=guarded`);
  await page.getByRole('button', { name: 'Sign in', exact: true }).click();
  await page.locator('[name=login]').fill(name);
  await page.locator('[name=password]').fill('x');
  await page.locator('[type=submit]').click();
  // The provider asks for consent.
  await page.getByRole('button', { name: 'Continue' }).click();
  await page.waitForURL((url) => url.origin === server.url);
  return page;
}

test('a person signs in, and may do what the group may', async ({ context, server }) => {
  const page = await signIn(context, server, 'ann');
  await drawn(page);
  expect(state(page).get('search'), 'the address from before the sign-in').toBe('guarded');
  await page.locator('#tenant').click();
  await page.getByText('Signed in as ann.').first().waitFor();
  const statusOf = (path) => page.evaluate(async (path) => (await fetch(path, { method: 'POST', headers: { 'content-type': 'application/json', 'X-Scope-OrgID': 'team-a' }, body: '{}' })).status, path);
  expect(await statusOf('/settings.v1.SettingsService/Get')).toBe(200);
  expect(await statusOf('/settings.v1.SettingsService/Set'), 'the group may only query').toBe(403);
  expect(await statusOf('/push.v1.PusherService/Push')).toBe(403);
});

test('the command line signs in by the browser', async ({ context, server }) => {
  const page = await signIn(context, server, 'ann');
  await drawn(page);
  const env = { ...process.env, HOME: server.folder, XDG_CONFIG_HOME: '', FLAMELAKE_URL: server.url };
  delete env.FLAMELAKE_TOKEN;
  const login = spawn(binary(), ['login', '--no-browser'], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  try {
    const exited = once(login, 'exit');
    let output = '';
    login.stdout.on('data', (data) => (output += data));
    const address = /(http\S+)\n/;
    await expect.poll(() => output).toMatch(address);
    await page.goto(address.exec(output)[1]);
    await page.getByText('You are signed in').first().waitFor();
    expect((await exited)[0]).toBe(0);
  } finally {
    login.kill();
  }
  const queryServices = () => run(binary(), ['query', 'labels', 'service_name'], { env });
  expect((await queryServices()).stdout).toMatch(/vault/);
  await run(binary(), ['login', '--forget'], { env });
  await expect(queryServices()).rejects.toThrow(/token is needed/);
});

test('signing out ends the session, and a person without a known group is refused', async ({ browser, context, server }) => {
  const page = await signIn(context, server, 'ann');
  await drawn(page);
  await page.locator('#tenant').click();
  await page.getByRole('button', { name: 'Sign out' }).click();
  await page.getByText('Sign in to see profiles').first().waitFor();
  const stranger = await signIn(await browser.newContext(), server, 'bob');
  await stranger.getByText('none of their groups').first().waitFor();
  await stranger.context().close();
});
