// Runs the services of `integration-tests/clients/incidents` for twelve minutes, and records what their SDKs push. It needs Go, Python and PyPI.
//
// usage: node e2e/incidents/record.mjs

import { execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../server.mjs';
import { readPush, SERVICES, writeRecording } from './recording.mjs';

const MINUTE = 60_000;
const PACKAGES = [
  'flask',
  'opentelemetry-sdk',
  'opentelemetry-instrumentation-flask',
  'pyroscope-io',
  'pyroscope-otel',
];
/** The options with which the SDK for Python counts waiting as CPU time. A second service has them. */
const ADVICE = JSON.stringify({ oncpu: false, gil_only: false });

const folder = mkdtempSync(join(tmpdir(), 'flamelake-incidents-'));
const python = join(folder, 'venv/bin/python');
execFileSync('go', ['build', '-trimpath', '-o', folder, './checkout', './catalog'], {
  cwd: SERVICES,
  stdio: 'inherit',
});
execFileSync('python3', ['-m', 'venv', join(folder, 'venv')]);
execFileSync(python, ['-m', 'pip', '--quiet', 'install', ...PACKAGES], { stdio: 'inherit' });
const pythonHome = execFileSync(python, ['-c', 'import sys; print(sys.base_prefix, end="")'], { encoding: 'utf8' });
/** The paths of this machine, and what the recording has in their place. */
const paths = [
  [realpathSync(folder), '/app'],
  [SERVICES, '/app'],
  [pythonHome, '/usr/local'],
];

const requests = [];
const server = createServer(async (request, response) => {
  requests.push({ url: request.url, headers: request.headers, body: await buffer(request) });
  response.writeHead(200, { 'content-type': 'application/proto' }).end();
});
await new Promise((done) => server.listen(0, '127.0.0.1', done));

/** Starts a pod. `load` has the path, the mean interval and the number of parallel requests of each endpoint. */
async function startPod(command, labels, load) {
  const port = await freePort();
  const env = { ...process.env, ...labels, PORT: port, SERVER: `http://127.0.0.1:${server.address().port}` };
  const child = spawn(command[0], command.slice(1), { env, stdio: 'ignore' });
  process.on('exit', () => child.kill());
  const call = async (path) => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`);
    await response.arrayBuffer();
    return { trace: response.headers.get('x-trace-id'), span: response.headers.get('x-span-id') };
  };
  const keepCalling = async ([path, intervalMs, parallel]) => {
    while (!child.killed) {
      await sleep(intervalMs * (0.5 + Math.random()));
      // A pod refuses connections while it starts.
      for (let i = 0; i < parallel; i++) call(path).catch(() => {});
    }
  };
  load.forEach(keepCalling);
  return { call, stop: () => child.kill() };
}

const checkout = (number) =>
  startPod([join(folder, 'checkout')], { POD: `checkout-${number}`, VERSION: '2.3.1' }, [
    ['/cart', 500, 1],
    ['/pay', 500, 1],
    ['/reserve', 5000, 5],
  ]);
const catalog = (version, number) =>
  startPod([join(folder, 'catalog')], { POD: `catalog-${version}-${number}`, VERSION: version }, [
    ['/search', 330, 1],
    ['/list', 500, 1],
  ]);
const recs = (service, advice) =>
  startPod(
    [python, join(SERVICES, 'recs/app.py')],
    { SERVICE: service, POD: `${service}-1`, VERSION: '7', ADVICE: advice },
    [
      ['/similar', 1800, 1],
      ['/personal', 3000, 1],
    ],
  );

const checkouts = [await checkout(1), await checkout(2)];
const catalogs = [await catalog('1.4.0', 1), await catalog('1.4.0', 2)];
await recs('recs', '{}');
const advised = await recs('recs-advised', ADVICE);
await sleep(MINUTE);
advised.stop();
await sleep(3 * MINUTE);
await checkouts[1].call('/cron');
await sleep(2 * MINUTE);
const computing = await checkouts[0].call('/pay?coupons=25');
const [waiting] = await Promise.all([
  sleep(100).then(() => checkouts[0].call('/reserve')),
  ...Array.from({ length: 6 }, () => checkouts[0].call('/reserve')),
]);
for (const [i, pod] of catalogs.entries()) {
  pod.stop();
  await catalog('1.5.0', i + 1);
  await sleep(20_000);
}
await sleep(5 * MINUTE);

const pushes = (await Promise.all(requests.map((request) => readPush(request, paths)))).flat();
writeRecording({ endMs: Date.now(), requests: { computing, waiting } }, pushes);
rmSync(folder, { recursive: true });
process.exit(0);
