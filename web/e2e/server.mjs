// Starts the servers of the browser tests from the binary in FLAMELAKE_BIN.

import { execFileSync, spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { STEP_TIMEOUT_MS } from './timeouts.mjs';

/** How much of a server's output is kept for error messages. */
const LOG_TAIL_CHARS = 8_000;

/** Held by UDP until this process ends, below the ports that the kernel gives to connections: as the crate testkit does it (ports.rs). */
export async function freePort() {
  for (let port = 10_000 + (process.pid % 1_000) * 22; port < 32_000; port++) {
    const held = createSocket('udp4');
    const free = await new Promise((done) =>
      held.once('error', () => done(false)).bind({ port, address: '127.0.0.1' }, () => done(true)),
    );
    if (free && (await takes(port))) {
      held.unref();
      return port;
    }
    if (free) held.close();
  }
  throw new Error('no port is free');
}

/** Whether a server could listen there. */
function takes(port) {
  const probe = createServer();
  return new Promise((done) =>
    probe.once('error', () => done(false)).listen(port, '127.0.0.1', () => probe.close(() => done(true))),
  );
}

/** The path of the server's binary, which is also the command line client. */
export function binary() {
  if (!process.env.FLAMELAKE_BIN) throw new Error('set FLAMELAKE_BIN to the path of a flamelake binary');
  return resolve(process.env.FLAMELAKE_BIN);
}

/** Generates a token, and its line for the tokens file. */
export function generateToken(tenants, rights, flags = []) {
  const [token, line] = execFileSync(
    binary(),
    ['token', '--for', tenants, '--right', rights, '--name', 'e2e', ...flags],
    {
      encoding: 'utf8',
    },
  )
    .trim()
    .split('\n');
  return { token, line };
}

/** Starts the process of a server and waits until it is ready. Returns a function that kills it, and one that returns the end of its output. */
async function launch(url, folder, flags) {
  const child = spawn(binary(), flags, { cwd: folder, stdio: ['ignore', 'pipe', 'pipe'] });
  await once(child, 'spawn');
  let log = '';
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (data) => (log = (log + data).slice(-LOG_TAIL_CHARS)));
  const closed = once(child, 'close');
  const kill = () => child.kill('SIGKILL');
  process.on('exit', kill);
  const end = async () => {
    process.off('exit', kill);
    kill();
    await closed;
  };
  const deadline = Date.now() + STEP_TIMEOUT_MS;
  while (
    !(await fetch(`${url}/ready`).then(
      (answer) => answer.ok,
      () => false,
    ))
  ) {
    if (Date.now() > deadline || child.exitCode !== null) {
      await end();
      throw new Error(`the server did not become ready:\n${log}`);
    }
    await new Promise((done) => setTimeout(done, 50));
  }
  return { end, log: () => log };
}

/** Starts a server in a temporary folder. `files` maps names to contents; flags can name them by relative path. `restart` kills it and starts it again with its data, and with any further flags. */
export async function startServer({ port, flags = [], files = {} } = {}) {
  port ??= await freePort();
  const folder = mkdtempSync(join(tmpdir(), 'flamelake-e2e-'));
  for (const [name, content] of Object.entries(files)) writeFileSync(join(folder, name), content);
  const common = [
    '--target=all',
    '--server.http-listen-address=127.0.0.1',
    `--server.http-listen-port=${port}`,
    `--storage.filesystem.dir=${join(folder, 'data')}`,
  ];
  const url = `http://127.0.0.1:${port}`;
  const remove = () => rmSync(folder, { recursive: true, force: true });
  const start = (further = []) =>
    launch(url, folder, [...common, ...flags, ...further]).catch((error) => {
      remove();
      throw error;
    });
  let running = await start();
  const restart = async (further) => {
    await running.end();
    running = await start(further);
  };
  return { url, folder, restart, log: () => running.log(), stop: () => running.end().then(remove) };
}

/** Starts `flamelake demo` with `folder` for its temporary files. */
export async function startDemo(folder = tmpdir()) {
  const child = spawn(binary(), ['demo', '--no-browser'], {
    cwd: folder,
    env: { ...process.env, TMPDIR: folder },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const closed = once(child, 'exit');
  process.on('exit', () => child.kill());
  for await (const line of createInterface(child.stdout)) {
    if (line.startsWith('http://')) return { url: new URL(line).origin, stop: () => (child.kill(), closed) };
  }
  throw new Error('the demo printed no address');
}
