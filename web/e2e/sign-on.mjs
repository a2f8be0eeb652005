// What the tests of single sign-on share, whichever provider they use.

import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from '@playwright/test';
import { pprof, push } from './seed.mjs';
import { binary } from './server.mjs';

/** Creates a private CA in `folder`, and a certificate for this machine. Returns the paths of the PEM files. */
export function createCertificates(folder) {
  const create = (name, ...more) => {
    const files = ['-keyout', `${name}.key`, '-out', `${name}.crt`];
    execFileSync(
      'openssl',
      [
        'req',
        '-x509',
        '-newkey',
        'ec',
        '-pkeyopt',
        'ec_paramgen_curve:P-256',
        '-nodes',
        '-days',
        '2',
        '-subj',
        `/CN=${name}`,
        ...files,
        ...more,
      ],
      { cwd: folder, stdio: 'pipe' },
    );
  };
  create('ca');
  create(
    'provider',
    '-CA',
    'ca.crt',
    '-CAkey',
    'ca.key',
    '-addext',
    'basicConstraints=CA:FALSE',
    '-addext',
    'subjectAltName=DNS:localhost,IP:127.0.0.1',
  );
  return { ca: join(folder, 'ca.crt'), certificate: join(folder, 'provider.crt'), key: join(folder, 'provider.key') };
}

/** Pushes a profile of the service `vault`, with the function `guarded`, to the tenant `team-a`. */
export async function pushGuardedProfile(server, token) {
  const profile = pprof({
    types: [
      ['samples', 'count'],
      ['cpu', 'nanoseconds'],
    ],
    samples: [{ stack: ['main', 'guarded'], values: [5, 5e7] }],
    timeMs: Date.now() - 60_000,
  });
  await push(server.url, 'team-a', [{ labels: { __name__: 'process_cpu', service_name: 'vault' }, profile }], token);
}

/** Opens the web UI in a new tab, with `search` in its address, and starts to sign in. */
export async function startSignIn(context, server, search = 'guarded') {
  const page = await context.newPage();
  await page.goto(`${server.url}/?search=${search}`);
  await page.getByRole('button', { name: 'Sign in', exact: true }).click();
  await page.waitForURL((url) => url.origin !== server.url);
  return page;
}

/** The status of an RPC that the page sends for a tenant. */
export const statusOf = (page, path, tenant = 'team-a') =>
  page.evaluate(
    async ([path, tenant]) =>
      (
        await fetch(path, {
          method: 'POST',
          headers: { 'content-type': 'application/json', 'X-Scope-OrgID': tenant },
          body: '{}',
        })
      ).status,
    [path, tenant],
  );

/** Runs `flamelake login` with a page that is signed in at the provider. Checks that commands work until the session is deleted. */
export async function expectCommandLineSignIn(page, server) {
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
  const run = (...args) => promisify(execFile)(binary(), args, { env });
  expect((await run('query', 'labels', 'service_name')).stdout).toMatch(/vault/);
  await run('login', '--forget');
  await expect(run('query', 'labels', 'service_name')).rejects.toThrow(/token is needed/);
}
