// Single sign-on with a real OpenID Connect provider (the package oidc-provider), for the web UI and for the command line.

import { generateKeyPairSync } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test as base, expect } from '@playwright/test';
import { PER_WORKER } from '../fixtures.mjs';
import { drawn, state } from '../page.mjs';
import { freePort, generateToken, startServer } from '../server.mjs';
import { createCertificates, expectCommandLineSignIn, pushGuardedProfile, startSignIn, statusOf } from '../sign-on.mjs';

const GROUPS = { ann: ['team a', 'choir'], bob: ['choir'], cem: ['dev-a'], dan: ['dev-b'] };
const CLIENT_SECRET = 'a secret: of 100%';

const test = base.extend({
  /** A provider with a private CA. `configure` replaces its signing key, and sets whether it has the scope `groups`. */
  provider: [
    async ({}, use) => {
      const [serverPort, port] = [await freePort(), await freePort()];
      const issuer = `https://127.0.0.1:${port}`;
      const folder = mkdtempSync(join(tmpdir(), 'flamelake-e2e-'));
      const { ca, certificate, key } = createCertificates(folder);
      // Every run loads all test files, and this package is slow to load.
      const { Provider } = await import('oidc-provider');
      let handle;
      const configure = ({ hasGroupsScope = true } = {}) => {
        const redirect_uris = [`http://127.0.0.1:${serverPort}/auth/callback`];
        handle = new Provider(issuer, {
          clients: [
            {
              client_id: 'flamelake',
              client_secret: CLIENT_SECRET,
              redirect_uris,
              id_token_signed_response_alg: 'ES256',
            },
          ],
          jwks: { keys: [generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ format: 'jwk' })] },
          claims: {
            openid: ['sub'],
            profile: ['preferred_username'],
            email: ['email'],
            ...(hasGroupsScope && { groups: ['groups'] }),
          },
          findAccount: (_, id) => ({
            accountId: id,
            claims: () => ({ sub: id, preferred_username: id, groups: GROUPS[id] ?? [] }),
          }),
          features: { devInteractions: { enabled: true } },
        }).callback();
      };
      configure();
      const listener = createServer({ cert: readFileSync(certificate), key: readFileSync(key) }, (request, response) =>
        handle(request, response),
      ).listen(port, '127.0.0.1');
      await use({ issuer, ca, serverPort, configure });
      listener.close();
      rmSync(folder, { recursive: true });
    },
    PER_WORKER,
  ],

  server: [
    async ({ provider }, use) => {
      const { token, line } = generateToken('team-a', 'push');
      const server = await startServerOf(provider, provider.serverPort, line, [
        `--auth.oidc.tls-ca-path=${provider.ca}`,
      ]);
      await pushGuardedProfile(server, token);
      await use(server);
      await server.stop();
    },
    PER_WORKER,
  ],

  context: async ({ context }, use) => {
    // The provider's pages would load a font from the internet.
    await context.route(
      (url) => url.hostname !== '127.0.0.1',
      (route) => route.abort(),
    );
    await use(context);
  },
});

test.use({ ignoreHTTPSErrors: true });

function startServerOf(provider, port, tokenLine, flags) {
  return startServer({
    port,
    files: {
      tokens: `${tokenLine}\ngroup:team%20a team-a query people of team a\ngroups:~dev-* ~team-* query\n`,
      'client-secret': CLIENT_SECRET,
      'session-secret': 's'.repeat(40),
    },
    flags: [
      '--auth.multitenancy-enabled=true',
      '--auth.tokens-file=tokens',
      `--auth.oidc.issuer-url=${provider.issuer}`,
      '--auth.oidc.client-id=flamelake',
      '--auth.oidc.client-secret-file=client-secret',
      '--auth.oidc.session-secret-file=session-secret',
      `--auth.oidc.external-url=http://127.0.0.1:${port}`,
      ...flags,
    ],
  });
}

async function finishSignIn(page, server, name) {
  await page.locator('[name=login]').fill(name);
  await page.locator('[name=password]').fill('x');
  await page.locator('[type=submit]').click();
  // The provider asks for consent.
  await page.getByRole('button', { name: 'Continue' }).click();
  await page.waitForURL((url) => url.origin === server.url);
  return page;
}

const signIn = async (context, server, name) => finishSignIn(await startSignIn(context, server), server, name);
/** Starts a sign-in without a page, and returns the parameters that the provider would get. */
const requestSignIn = async (context, server) =>
  new URL((await context.request.get(`${server.url}/auth/login`, { maxRedirects: 0 })).headers().location).searchParams;

test('a person signs in, and may do what the group may', async ({ context, server }) => {
  const page = await signIn(context, server, 'ann');
  await drawn(page);
  expect(state(page).get('search'), 'the address from before the sign-in').toBe('guarded');
  await page.locator('#tenant').click();
  await page.getByText('Signed in as ann.').first().waitFor();
  expect(await statusOf(page, '/settings.v1.SettingsService/Get')).toBe(200);
  expect(await statusOf(page, '/settings.v1.SettingsService/Set'), 'the group may only query').toBe(403);
  expect(await statusOf(page, '/push.v1.PusherService/Push')).toBe(403);
  await page.getByRole('button', { name: 'Sign out' }).click();
  await page.getByText('Sign in to see profiles').first().waitFor();
});

test('a sign-out empties the other tabs', async ({ context, server }) => {
  const page = await signIn(context, server, 'ann');
  await drawn(page);
  const second = await context.newPage();
  await second.goto(page.url());
  await drawn(second);
  await page.locator('#tenant').click();
  await page.getByRole('button', { name: 'Sign out' }).click();
  await second.getByText('Sign in to see profiles').waitFor();
  await second.getByRole('button', { name: /^Service/ }).click();
  await expect(second.getByRole('option')).toHaveCount(0);
  await expect(second.locator('canvas')).toHaveCount(0);
});

test('a stale token is named, and does not keep a person from signing in', async ({ context, server }) => {
  const page = await context.newPage();
  await page.goto(`${server.url}/ready`);
  await page.evaluate(() => localStorage.setItem('flamelake.token', 'flk_stale'));
  await page.goto(server.url);
  await expect(page.getByRole('main')).toContainText(/Signing in removes the token.*the token is not known/);
  await page.getByRole('button', { name: 'Sign in', exact: true }).click();
  await drawn(await finishSignIn(page, server, 'ann'));
});

test('a refused sign-in is a page, on which the words of the provider stay text', async ({ context, server }) => {
  const state = (await requestSignIn(context, server)).get('state');
  const page = await context.newPage();
  const response = await page.goto(`${server.url}/auth/callback?state=${state}&error=<b>no</b>`);
  expect(response.status()).toBe(403);
  await expect(page.getByRole('heading')).toHaveText('The sign-in failed');
  await expect(page.getByRole('alert')).toContainText('the provider refused the sign-in: <b>no</b>');
  await page.getByRole('link', { name: 'Back to Flamelake' }).click();
  await page.getByText('Sign in to see profiles').waitFor();
});

test('a pattern of groups gives a person only the tenant of the same name', async ({ context, server }) => {
  const settings = '/settings.v1.SettingsService/Get';
  const cem = await signIn(context, server, 'cem');
  await drawn(cem);
  expect(await statusOf(cem, settings, 'team-b')).toBe(403);
  await context.clearCookies();
  const dan = await signIn(context, server, 'dan');
  expect([await statusOf(dan, settings, 'team-a'), await statusOf(dan, settings, 'team-b')]).toEqual([403, 200]);
});

test('the command line signs in by the browser', async ({ context, server }) => {
  const page = await signIn(context, server, 'ann');
  await drawn(page);
  await expectCommandLineSignIn(page, server);
});

test('the first of two tabs signs in, also with a new signing key', async ({ context, provider, server }) => {
  await requestSignIn(context, server);
  provider.configure();
  const first = await startSignIn(context, server, 'first');
  await requestSignIn(context, server);
  await drawn(await finishSignIn(first, server, 'ann'));
  expect(state(first).get('search')).toBe('first');
});

test('abandoned sign-ins make room for new ones', async ({ context, server }) => {
  const states = [];
  for (let count = 0; count < 20; count++) states.push((await requestSignIn(context, server)).get('state'));
  const cookies = await context.cookies(`${server.url}/auth/callback`);
  expect(cookies.map(({ name, value }) => `${name}=${value}`).join('; ').length).toBeLessThan(5200);
  const refuse = async (state) =>
    (await context.request.get(`${server.url}/auth/callback?state=${state}&error=invalid_scope`)).text();
  expect(await refuse(states[0])).toContain('this sign-in has expired');
  expect(await refuse(states[10])).toMatch(/invalid_scope.*auth\.oidc\.scopes/);
});

test('a refusal names its cause, and the scope groups is requested only where it is listed', async ({
  context,
  provider,
  server,
}) => {
  expect((await requestSignIn(context, server)).get('scope')).toBe('openid profile email groups');
  const bob = await signIn(context, server, 'bob');
  await expect(bob.locator('body')).toContainText(
    'none of their groups has a line in auth.tokens-file; the claim groups contains choir',
  );
  await context.clearCookies();
  provider.configure({ hasGroupsScope: false });
  expect((await requestSignIn(context, server)).get('scope')).toBe('openid profile email');
  await expect((await signIn(context, server, 'ann')).locator('body')).toContainText(
    'the provider sent no claim groups',
  );
  await expect.poll(server.log).toMatch(/sign-in-refused.*ann is signed in at the provider.*no claim groups/);
  expect(server.log()).not.toMatch(/a person signed in.*bob/);
  provider.configure();
});

test('a private CA must be named', async ({ provider, request, server }) => {
  expect(await (await request.get(`${server.url}/metrics`)).text()).toContain(
    'flamelake_certificate_expiry_timestamp_seconds{file="tls-sign-on"',
  );
  const untrusting = await startServerOf(provider, await freePort(), '', []);
  const answer = await request.get(`${untrusting.url}/auth/login`, { maxRedirects: 0 });
  await untrusting.stop();
  expect(await answer.text()).toContain('set auth.oidc.tls-ca-path to a PEM file');
  await expect(startServerOf(provider, await freePort(), '', ['--auth.oidc.tls-ca-path=tokens'])).rejects.toThrow(
    /tls-ca-path tokens does not contain a certificate/,
  );
});
