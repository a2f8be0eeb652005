// Pages of other sites must not change anything on a server, while the server's own UI must work, directly and behind proxies.

import { createServer, request } from 'node:http';
import { test as base, expect } from '@playwright/test';
import { PER_WORKER } from '../fixtures.mjs';
import { graph } from '../page.mjs';
import { pprof, push } from '../seed.mjs';
import { generateToken, startServer } from '../server.mjs';

/** The browser resolves this name to loopback (playwright.config.mjs). Its pages use plain HTTP, as in many company networks. */
const NAME = 'profiles.example';

/** What a page can send to another site without a preflight request. */
const REQUESTS = [
  ['/api/v1/delete', '{"selector":"{}"}'],
  ['/ingester/flush', ''],
  ['/ingester/prepare-shutdown', ''],
  ['/ingester/prepare-instance-ring-downscale', ''],
  ['/ring/forget', 'id=all'],
  ['/settings.v1.SettingsService/Set', '{"setting":{"name":"foreign","value":"1"}}'],
  [`/ingest?name=foreign&from=${Math.floor(Date.now() / 1000)}&until=${Math.floor(Date.now() / 1000) + 10}`, 'a;b 1\n'],
];
/** Each is sent by a script and by a beacon, and one by a form. */
const SENT = REQUESTS.length * 2 + 1;
const foreignPage = (server) => `<!doctype html><title>another site</title>
<iframe name="hidden"></iframe><form method="post" target="hidden" action="${server}/ingester/flush"></form>
<script>
const requests = ${JSON.stringify(REQUESTS)};
const url = (path) => ${JSON.stringify(server)} + path;
document.forms[0].submit();
for (const [path, body] of requests) navigator.sendBeacon(url(path), new Blob([body], { type: 'text/plain' }));
Promise.allSettled(requests.map(([path, body]) => fetch(url(path), { method: 'POST', mode: 'no-cors', credentials: 'include', body })))
  .then(() => { document.title = 'done'; });
</script>`;

const test = base.extend({
  /** If true, the server requires a token, and the browser has stored it as an operator's password. */
  storedPassword: [false, { scope: 'worker', option: true }],

  server: [
    async ({ storedPassword }, use) => {
      const { token = '', line } = storedPassword
        ? generateToken('anonymous', 'push,query,write-settings,delete,admin')
        : {};
      const flags = [`--server.allowed-hosts=${NAME}`];
      const { url, stop } = await startServer(
        token ? { files: { tokens: `${line}\n` }, flags: [...flags, '--auth.tokens-file=tokens'] } : { flags },
      );
      const profile = pprof({
        types: [
          ['samples', 'count'],
          ['cpu', 'nanoseconds'],
        ],
        samples: [{ stack: ['main', 'own'], values: [5, 5e7] }],
        timeMs: Date.now() - 60_000,
      });
      await push(url, '', [{ labels: { __name__: 'process_cpu', service_name: 'own' }, profile }], token);
      await use({ url, token, authorization: token ? { authorization: `Bearer ${token}` } : {} });
      await stop();
    },
    PER_WORKER,
  ],
});

/** Serves on a loopback port until the worker ends, and returns the port. */
async function listen(handler) {
  const listening = createServer(handler);
  await new Promise((done) => listening.listen(0, '127.0.0.1', done));
  listening.unref();
  return listening.address().port;
}

/** Starts a proxy in front of the server. It either passes the browser's `Host` header on, or replaces it with the server's address. */
function proxy(server, { replacesHost }) {
  const target = new URL(server.url);
  return listen((incoming, response) => {
    const headers = { ...incoming.headers, ...(replacesHost ? { host: target.host } : {}) };
    const passed = request(
      { host: target.hostname, port: target.port, path: incoming.url, method: incoming.method, headers },
      (from) => {
        response.writeHead(from.statusCode, from.headers);
        from.pipe(response);
      },
    );
    passed.on('error', () => response.destroy());
    incoming.pipe(passed);
  });
}

const call = (server, path, options = {}) =>
  fetch(server.url + path, { ...options, headers: { ...server.authorization, ...options.headers } });
const post = (server, path, body) =>
  call(server, path, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });
const getJson = async (server, path) => (await call(server, path)).json();

async function sumMetric(server, pattern) {
  const lines = (await (await call(server, '/metrics')).text()).split('\n').filter((line) => pattern.test(line));
  return lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
}
const countRefusals = (server) => sumMetric(server, /^flamelake_request_duration_seconds_count\{.*status_code="403"/);
const countFlushes = (server) => sumMetric(server, /^flamelake_ingester_flushes_total/);

test.describe('another site', () => {
  test.use({
    httpCredentials: ({ server }, use) =>
      use(server.token ? { username: 'operator', password: server.token } : undefined),
  });

  for (const host of ['127.0.0.1', 'localhost', 'other.example']) {
    test(`a page of ${host} changes nothing`, async ({ page, server }) => {
      // After this request, the browser sends the password by itself.
      if (server.token)
        expect((await page.goto(`${server.url}/ring`)).status(), 'the browser knows the password').toBe(200);
      const [refusals, flushes] = [await countRefusals(server), await countFlushes(server)];
      const port = await listen((_, response) =>
        response.writeHead(200, { 'content-type': 'text/html' }).end(foreignPage(server.url)),
      );
      await page.goto(`http://${host}:${port}/`);
      await expect(page).toHaveTitle('done');
      await expect
        .poll(() => countRefusals(server), 'every request is refused')
        .toBeGreaterThanOrEqual(refusals + SENT);
      await page.close();
      expect(await countFlushes(server), 'a flush').toBe(flushes);
      expect(await getJson(server, '/api/v1/delete')).toEqual({ deletes: [] });
      expect(await getJson(server, '/ingester/prepare-shutdown')).toEqual({ prepared: false });
      expect(await getJson(server, '/ingester/prepare-instance-ring-downscale')).toEqual({ timestamp: 0 });
      const services = await post(server, '/querier.v1.QuerierService/LabelValues', {
        name: 'service_name',
        start: Date.now() - 3.6e6,
        end: Date.now() + 6e4,
      });
      expect(await services.json(), 'a push').toEqual({ names: ['own'] });
      expect(await (await post(server, '/settings.v1.SettingsService/Get', {})).text(), 'a setting').not.toContain(
        'foreign',
      );
    });
  }
});

for (const [how, addressOf] of [
  ['directly', (server) => server.url],
  ['behind a proxy', async (server) => `http://127.0.0.1:${await proxy(server, { replacesHost: false })}`],
  [
    'behind a proxy that names itself',
    async (server) => `http://127.0.0.1:${await proxy(server, { replacesHost: true })}`,
  ],
  [
    'behind a proxy by a name on plain HTTP',
    async (server) => `http://${NAME}:${await proxy(server, { replacesHost: false })}`,
  ],
  [
    'behind a proxy by a name that it does not pass on',
    async (server) => `http://${NAME}:${await proxy(server, { replacesHost: true })}`,
  ],
]) {
  test(`the page works ${how}`, async ({ page, server }) => {
    if (server.token)
      await page.addInitScript((value) => sessionStorage.setItem('flamelake.token', value), server.token);
    await page.goto(await addressOf(server));
    await graph(page).waitFor();
    // The UI's own requests may change things, too.
    const status = await page.evaluate(async (authorization) => {
      const headers = { 'content-type': 'application/json', 'X-Requested-With': 'XMLHttpRequest', ...authorization };
      return (
        await fetch('/settings.v1.SettingsService/Set', {
          method: 'POST',
          headers,
          body: '{"setting":{"name":"own","value":"1"}}',
        })
      ).status;
    }, server.authorization);
    expect(status).toBe(200);
  });
}

test('a client that is not a browser can flush', async ({ server }) => {
  expect((await call(server, '/ingester/flush', { method: 'POST' })).status).toBe(204);
});
