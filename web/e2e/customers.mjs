// A server with two customers and their tokens. Every name in a customer's data has the customer's name in it, so a test
// can tell whose data a page shows.

import { expect, PER_WORKER, test as base, uiOf } from './fixtures.mjs';
import { CPU } from './page.mjs';
import { post, pprof, push } from './seed.mjs';
import { generateToken, startServer } from './server.mjs';

export const CUSTOMERS = ['acme', 'beta'];
export const PODS = ['east', 'west'];
/** Both customers have this service. */
export const STORE = `service=store&type=${encodeURIComponent(CPU)}`;
const RIGHTS = ['push', 'query', 'write-settings'];
const MINUTE = 60_000;

/** The pod `east` of `acme` has the function `acme_east_work`. */
function listProfiles(customer, now) {
  const profileOf = (service, pod, timeMs) => {
    const samples = ['work', 'wait'].map((name) => ({ stack: ['main', `${customer}_${pod}_${name}`], values: [6e9] }));
    const profile = pprof({ types: [['cpu', 'nanoseconds']], samples, timeMs, duration: 60e9 });
    return { labels: { __name__: 'process_cpu', service_name: service, pod }, profile };
  };
  const times = Array.from({ length: 55 }, (_, ago) => now - (ago + 1) * MINUTE);
  const ofStore = times.flatMap((timeMs) => PODS.map((pod) => profileOf('store', pod, timeMs)));
  return [...ofStore, profileOf(`${customer}_service`, 'north', now - MINUTE)];
}

async function provideCustomers({}, use) {
  const root = generateToken('*', 'admin');
  // An operator can also put a secret of any form into the tokens file.
  const plain = generateToken('acme', 'query', ['--datadog']);
  const { url, stop } = await startServer({
    files: { tokens: `${root.line}\n${plain.line}\n` },
    flags: ['--auth.multitenancy-enabled=true', '--auth.tokens-file=tokens', '--findings.enabled=false'],
  });
  try {
    const call = async (token, method, path, body) => {
      const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
      const response = await fetch(`${url}/${path}`, { method, headers, body: JSON.stringify(body) });
      expect(response.status, `${method} ${path}`).toBeLessThan(300);
      return response.json();
    };
    let count = 0;
    const createToken = async (...tenants) => {
      const path = `api/v1/admin/tokens/token-${count++}`;
      const { token } = await call(root.token, 'PUT', path, { tenants, rights: RIGHTS });
      return { token, revoke: () => call(root.token, 'DELETE', path) };
    };
    const seededAt = Date.now();
    const tokens = { plain: plain.token, both: (await createToken(...CUSTOMERS)).token };
    const files = {};
    for (const customer of CUSTOMERS) {
      const { token } = await createToken(customer);
      tokens[customer] = token;
      await push(url, customer, listProfiles(customer, seededAt), token);
      const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
      const banner = { setting: { name: 'banner', value: `${customer}_banner` } };
      await post(`${url}/settings.v1.SettingsService/Set`, headers, JSON.stringify(banner));
      files[customer] = [];
      for (const [i, name] of ['one', 'two', 'three'].entries()) {
        const upload = { name: `${name}.folded`, profile: btoa(`main;${customer}_file_${name} ${100 * (i + 1)}`) };
        files[customer].push((await call(token, 'POST', 'adhocprofiles.v1.AdHocProfileService/Upload', upload)).id);
      }
    }
    await use({ url, ui: await uiOf(url), seededAt, tokens, files, createToken, call });
  } finally {
    await stop();
  }
}

export const test = base.extend({
  server: [provideCustomers, PER_WORKER],

  /**
   * `openAs(token, query)` opens a page whose user has entered a token. `intercept(handler)` then decides what becomes
   * of its requests to the API, and `intercept()` lets them pass again.
   */
  openAs: ({ open }, use) =>
    use(async (token, query, options) => {
      const page = await open(null, options);
      let handle;
      await page.route(/\/(api\/v1|\w+\.v1\.\w+)\//, (route) => (handle ? handle(route) : route.continue()));
      await page.goto('/ready');
      await page.evaluate((value) => localStorage.setItem('flamelake.token', value), token);
      await page.goto(`/?${query}`);
      return { page, intercept: (handler) => (handle = handler) };
    }),
});

export async function enterToken(page, token, options) {
  await page.locator('#tenant').click(options);
  await page.getByLabel('Token', { exact: true }).fill(token, options);
  await page.keyboard.press('Enter');
}

export async function setFilter(page, filter) {
  await page.locator('#filter').fill(filter);
  await page.keyboard.press('Enter');
  await page.locator('#filter').blur();
}

export const fail = (route) => route.fulfill({ status: 500, json: { code: 'internal', message: 'out of order' } });
