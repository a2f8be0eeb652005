// Starts the Keycloak in KEYCLOAK_HOME, with its data in memory and a certificate of a private CA.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect } from '@playwright/test';
import { freePort } from '../server.mjs';
import { createCertificates } from '../sign-on.mjs';

/** The first start also builds the server, which takes minutes on a busy machine. */
export const START_TIMEOUT_MS = 900_000;
export const ADMIN = { username: 'admin', password: 'only for this test' };

/** Returns the addresses for browsers (`url`) and for administration (`adminUrl`), and a client of the admin API. */
export async function startKeycloak(folder) {
  const home = process.env.KEYCLOAK_HOME;
  if (!home) throw new Error('set KEYCLOAK_HOME, or run scripts/real/keycloak-test.sh');
  const { ca, certificate, key } = createCertificates(folder);
  const [httpPort, httpsPort] = [await freePort(), await freePort()];
  const flags = [
    '--db=dev-mem',
    '--http-host=127.0.0.1',
    `--http-port=${httpPort}`,
    `--https-port=${httpsPort}`,
    `--https-certificate-file=${certificate}`,
    `--https-certificate-key-file=${key}`,
  ];
  // The optimising compiler costs more than it saves in so short a run.
  const env = {
    ...process.env,
    KC_BOOTSTRAP_ADMIN_USERNAME: ADMIN.username,
    KC_BOOTSTRAP_ADMIN_PASSWORD: ADMIN.password,
    JAVA_OPTS_APPEND: '-XX:TieredStopAtLevel=1',
  };
  // The start script runs Java as a child, so it gets a process group that can be ended as a whole.
  const child = spawn(join(home, 'bin/kc.sh'), ['start-dev', ...flags], {
    env,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  await once(child, 'spawn');
  let log = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (log += data));
  const closed = once(child, 'close');
  const hasEnded = () => child.exitCode !== null || child.signalCode !== null;
  const kill = () => hasEnded() || process.kill(-child.pid, 'SIGKILL');
  process.on('exit', kill);

  const adminUrl = `http://127.0.0.1:${httpPort}`;
  const requestToken = () =>
    fetch(`${adminUrl}/realms/master/protocol/openid-connect/token`, {
      method: 'POST',
      body: new URLSearchParams({ grant_type: 'password', client_id: 'admin-cli', ...ADMIN }),
    });
  const isReady = () =>
    requestToken().then(
      (answer) => answer.ok,
      () => false,
    );
  await expect
    .poll(async () => hasEnded() || (await isReady()), { message: 'Keycloak starts', timeout: START_TIMEOUT_MS })
    .toBe(true);
  if (hasEnded()) throw new Error(`Keycloak did not start:\n${log}`);

  const admin = async (method, path, body) => {
    const headers = {
      authorization: `Bearer ${(await (await requestToken()).json()).access_token}`,
      'content-type': 'application/json',
    };
    const answer = await fetch(`${adminUrl}/admin/realms${path}`, { method, headers, body: JSON.stringify(body) });
    const text = await answer.text();
    if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text}`);
    return text && JSON.parse(text);
  };
  const stop = async () => {
    kill();
    await closed;
  };
  // Browsers treat `localhost` as another site than Flamelake's 127.0.0.1, as with a real provider.
  return { home, url: `https://localhost:${httpsPort}`, adminUrl, ca, admin, stop };
}
