// People sign in through a real Keycloak. Its client, the server's configuration and the lines of groups are the blocks of docs/sign-on.md.

import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test as base, expect } from '@playwright/test';
import { drawn, state } from '../page.mjs';
import { freePort, generateToken, startServer } from '../server.mjs';
import { expectCommandLineSignIn, pushGuardedProfile, startSignIn, statusOf } from '../sign-on.mjs';
import { ADMIN, START_TIMEOUT_MS, startKeycloak } from './keycloak.mjs';

const MANUAL = readFileSync(new URL('../../../docs/sign-on.md', import.meta.url), 'utf8');
const PASSWORD = 'correct horse';
const person = (username, more) => ({
  username,
  enabled: true,
  email: `${username}@example.org`,
  firstName: username,
  lastName: 'Test',
  credentials: [{ type: 'password', value: PASSWORD }],
  ...more,
});
/** What a company has before it installs Flamelake. */
const REALM = {
  realm: 'main',
  enabled: true,
  groups: [{ name: 'team-a' }, { name: 'choir' }],
  roles: { realm: [{ name: 'team-a' }] },
  users: [
    person('ann', { groups: ['/team-a', '/choir'], realmRoles: ['team-a'], emailVerified: true }),
    person('bob', { groups: ['/choir'] }),
    person('cat'),
  ],
};

const test = base.extend({
  /** Keycloak after the recipe. `block(language)` returns the manual's first block in that language, with the addresses and folders of this test. */
  keycloak: [
    async ({}, use) => {
      const folder = mkdtempSync(join(tmpdir(), 'flamelake-keycloak-'));
      const [keycloak, port] = [await startKeycloak(folder), await freePort()];
      const block = (language) => {
        const [, indent, text] = new RegExp(`^( *)\`\`\`${language}\n(.*?)^\\1\`\`\``, 'ms').exec(MANUAL);
        const local = text
          .replaceAll('https://profiles.example.org', `http://127.0.0.1:${port}`)
          .replaceAll('https://sso.example.org', keycloak.url);
        return local.replace(/\/secrets|\/etc\/flamelake/g, folder).replace(new RegExp(`^${indent}`, 'gm'), '');
      };
      try {
        await keycloak.admin('POST', '', REALM);
        writeFileSync(join(folder, 'oidc-client'), 'c'.repeat(32));
        writeFileSync(join(folder, 'session'), 's'.repeat(64));
        copyFileSync(keycloak.ca, join(folder, 'sso-ca.crt'));
        const signIn = `kcadm.sh config credentials --server ${keycloak.adminUrl} --realm master --user ${ADMIN.username} --password '${ADMIN.password}'`;
        // The tool stores its session in the home folder.
        const env = {
          ...process.env,
          PATH: `${keycloak.home}/bin:${process.env.PATH}`,
          KC_OPTS: `-Duser.home=${folder}`,
        };
        execFileSync('bash', ['-ec', `${signIn}\n${block('sh,norun')}`], { env, stdio: 'pipe' });
        await use({ ...keycloak, folder, port, block });
      } finally {
        await keycloak.stop();
        rmSync(folder, { recursive: true });
      }
    },
    { scope: 'worker', timeout: START_TIMEOUT_MS },
  ],

  /** `serve({ flags, lines })` starts a server as the manual says, with more flags and more lines in the tokens file. It replaces the previous server. */
  serve: async ({ keycloak }, use) => {
    let server;
    await use(async ({ flags = [], lines = '' } = {}) => {
      await server?.stop();
      const { token, line } = generateToken('team-a', 'push');
      writeFileSync(join(keycloak.folder, 'tokens'), `${line}\n${keycloak.block('text')}${lines}`);
      server = await startServer({
        port: keycloak.port,
        files: { 'config.yaml': keycloak.block('yaml') },
        flags: ['--config.file=config.yaml', ...flags],
      });
      await pushGuardedProfile(server, token);
      return server;
    });
    await server?.stop();
  },
});

test.use({ ignoreHTTPSErrors: true });

async function enterPassword(page, server, name) {
  await page.locator('#username').fill(name);
  await page.locator('#password').fill(PASSWORD);
  await page.locator('#kc-login').click();
  await page.waitForURL((url) => url.origin === server.url);
  return page;
}

/** Signs in as a person who has no session yet, neither here nor at Keycloak. */
async function signIn(context, server, name) {
  for (const page of context.pages()) await page.close();
  await context.clearCookies();
  return enterPassword(await startSignIn(context, server), server, name);
}

const expectRefusal = async (context, server, name, text) =>
  expect((await signIn(context, server, name)).locator('body')).toContainText(text);

/** Changes the settings of a mapper while `check` runs. `owner` is the path of a client or client scope. */
async function withMapper(keycloak, owner, name, change, check) {
  const mapper = (await keycloak.admin('GET', `${owner}/protocol-mappers/models`)).find((each) => each.name === name);
  const store = (config) =>
    keycloak.admin('PUT', `${owner}/protocol-mappers/models/${mapper.id}`, { ...mapper, config });
  await store({ ...mapper.config, ...change });
  await check();
  await store(mapper.config);
}

const clientPath = async (keycloak) =>
  `/main/clients/${(await keycloak.admin('GET', '/main/clients?clientId=flamelake'))[0].id}`;
const scopePath = async (keycloak, name) =>
  `/main/client-scopes/${(await keycloak.admin('GET', '/main/client-scopes')).find((scope) => scope.name === name).id}`;

test('a person signs in to the web UI and the command line, with the rights of the group', async ({
  context,
  serve,
}) => {
  const server = await serve();
  const page = await signIn(context, server, 'ann');
  await drawn(page);
  expect(state(page).get('search'), 'the address from before the sign-in').toBe('guarded');
  await page.locator('#tenant').click();
  await page.getByText('Signed in as ann.').first().waitFor();
  expect(await statusOf(page, '/settings.v1.SettingsService/Get')).toBe(200);
  expect(await statusOf(page, '/settings.v1.SettingsService/Get', 'team-b')).toBe(403);
  expect(await statusOf(page, '/push.v1.PusherService/Push')).toBe(403);
  await expectCommandLineSignIn(page, server);
});

test('two tabs sign in', async ({ context, serve }) => {
  const server = await serve();
  const tabs = {
    first: await startSignIn(context, server, 'first'),
    second: await startSignIn(context, server, 'second'),
  };
  // Keycloak completes the other tab by itself.
  await enterPassword(tabs.first, server, 'ann');
  for (const [search, page] of Object.entries(tabs)) {
    await page.bringToFront();
    await page.waitForURL((url) => url.searchParams.get('search') === search);
    await drawn(page);
  }
});

test('a new signing key is accepted at once', async ({ context, keycloak, serve }) => {
  const server = await serve();
  await drawn(await signIn(context, server, 'ann'));
  const activeKey = async () => (await keycloak.admin('GET', '/main/keys')).active.RS256;
  const before = await activeKey();
  await keycloak.admin('POST', '/main/components', {
    name: 'next',
    providerId: 'rsa-generated',
    providerType: 'org.keycloak.keys.KeyProvider',
    config: { priority: ['1000'] },
  });
  expect(await activeKey()).not.toBe(before);
  await drawn(await signIn(context, server, 'ann'));
});

test('a person without a listed group learns why', async ({ context, serve }) => {
  const server = await serve();
  await expectRefusal(context, server, 'bob', 'the claim groups contains choir');
  await expectRefusal(context, server, 'cat', 'the provider sent no claim groups');
});

test('a group with its full path needs that path in its line', async ({ context, keycloak, serve }) => {
  await withMapper(keycloak, await clientPath(keycloak), 'groups', { 'full.path': 'true' }, async () => {
    await expectRefusal(context, await serve(), 'ann', 'write group:/team-a in that file');
    await drawn(await signIn(context, await serve({ lines: 'group:/team-a team-a query' }), 'ann'));
  });
});

test('realm roles serve as groups', async ({ context, keycloak, serve }) => {
  await withMapper(
    keycloak,
    await scopePath(keycloak, 'roles'),
    'realm roles',
    { 'id.token.claim': 'true' },
    async () => {
      await expectRefusal(
        context,
        await serve({ flags: ['--auth.oidc.groups-claim=roles'] }),
        'ann',
        'set auth.oidc.groups-claim to realm_access.roles',
      );
      await drawn(
        await signIn(context, await serve({ flags: ['--auth.oidc.groups-claim=realm_access.roles'] }), 'ann'),
      );
    },
  );
});

test('only a verified address serves as a group', async ({ context, serve }) => {
  const server = await serve({
    flags: ['--auth.oidc.groups-claim=email'],
    lines: 'group:ann@example.org team-a query\ngroup:bob@example.org team-a query',
  });
  await expectRefusal(context, server, 'bob', 'has not verified it');
  await drawn(await signIn(context, server, 'ann'));
});

test('a scope groups of the realm must be assigned to the client', async ({ context, keycloak, serve }) => {
  await keycloak.admin('POST', '/main/client-scopes', { name: 'groups', protocol: 'openid-connect' });
  const scope = await scopePath(keycloak, 'groups');
  const server = await serve();
  const page = await context.newPage();
  await page.goto(`${server.url}/auth/login`);
  await expect(page.locator('body')).toContainText(/invalid_scope.*allow these scopes for the client/);
  await keycloak.admin('PUT', `${await clientPath(keycloak)}/optional-client-scopes/${scope.split('/').at(-1)}`);
  await drawn(await signIn(context, server, 'ann'));
  await keycloak.admin('DELETE', scope);
});
