// The start page: the incidents that the server computes on demand, grey notes, and a service without CPU time.

import { expect, PER_WORKER, provideServer, test as base } from '../fixtures.mjs';
import { expectAccessible, expectWholeFindings, settled, state } from '../page.mjs';
import { pprof, push } from '../seed.mjs';

const MINUTE = 60_000;
const CPU = [['cpu', 'nanoseconds']];

/** The cores of a pod that serves requests, and that spends `looping` more in a loop. */
const serve = (cores, looping = 0) => ({
  ...Object.fromEntries(['list', 'quote', 'price', 'search', 'pay'].map((name) => [`main.${name}`, cores / 5])),
  'main.retryLoop': looping,
});

/** The pods of each service, by the minutes before now. */
const SERVICES = {
  large: () => [serve(4), serve(4)],
  busier: (ago) => [serve(ago <= 10 ? 2 : 1), serve(ago <= 10 ? 2 : 1)],
  looping: (ago) => [serve(0.3, ago <= 10 ? 1 : 0), serve(0.3, ago <= 10 ? 1 : 0)],
  uneven: (ago) => [serve(0.2), serve(0.2), serve(0.2), serve(0.2, ago <= 10 ? 1 : 0)],
  stopped: (ago) => (ago <= 10 ? [] : [serve(0.1)]),
};

function profileOf(labels, timeMs, types, stacks) {
  const samples = Object.entries(stacks).map(([name, perSecond]) => ({
    stack: [name],
    values: [Math.round(perSecond * 60e9)],
  }));
  return { labels, profile: pprof({ types, samples, timeMs, duration: 60e9 }) };
}

async function pushServices(url, now) {
  for (let ago = 50; ago > 0; ago--) {
    const timeMs = now - ago * MINUTE;
    const ofGo = Object.entries(SERVICES).flatMap(([name, podsAt]) =>
      podsAt(ago).map((cores, pod) =>
        profileOf({ __name__: 'process_cpu', service_name: name, pod: `${name}-${pod}` }, timeMs, CPU, cores),
      ),
    );
    const ofNode = profileOf({ __name__: 'wall', service_name: 'front' }, timeMs, [['wall', 'nanoseconds']], {
      './app.js:render:7': 0.25,
      ':(idle):0': 0.75,
    });
    const ofTiny = [0.002, 0.0005].map((cores, pod) =>
      profileOf({ __name__: 'process_cpu', service_name: 'tiny', pod: `tiny-${pod}` }, timeMs, CPU, {
        'main.poll': cores * 0.9,
        'main.report': cores * 0.1,
      }),
    );
    await push(url, '', [...ofGo, ...ofTiny, ofNode]);
  }
}

const test = base.extend({ server: [({}, use) => provideServer(pushServices, use), PER_WORKER] });

const rowOf = (page, name) => page.locator('.service-row').filter({ has: page.getByRole('link', { name }) });

const findingOf = (page, service) => page.locator('.finding').filter({ has: page.getByText(service, { exact: true }) });

test('each incident has one row with its cause, and more traffic is only a note', async ({ open }) => {
  const page = await open('', { viewport: { width: 1280, height: 720 } });
  await expect(page.locator('.findings-head')).toContainText('3 open findings');
  await expect(findingOf(page, 'looping').locator('.finding-cells > *')).toHaveText([
    /^looping\s*$/,
    /^main\.retryLoop main\.go:\d+$/,
    /^CPU [\d.]+ → [\d.]+ cores/,
    /^since .*\d\d:\d\d$/,
    '',
  ]);
  await expect(findingOf(page, 'looping').locator('.small-chart .fault')).toBeAttached();
  await expect(findingOf(page, 'uneven')).toContainText('uneven-3');
  await expect(findingOf(page, 'stopped')).toContainText('No profiles');
  await expect(page.getByRole('button', { name: /^Dismiss/ })).toHaveCount(0);
  await expectWholeFindings(page);

  const withDot = page.locator('.service-row').filter({ has: page.getByRole('img', { name: 'Has a finding' }) });
  await expect(withDot.getByRole('link')).toHaveText(['looping', 'uneven', 'stopped']);
  await expect(rowOf(page, 'busier').locator('.service-note')).toHaveText('more traffic');
  await expect(page.locator('main')).not.toContainText(/\b(leads?|marks?|the watch)\b/i);
  await expectAccessible(page, 'incidents');
});

test('an incident of a past range has a page for that range, and the overview has the same row', async ({ open }) => {
  const page = await open('from=now-45m&until=now-2m');
  const row = findingOf(page, 'looping');
  const change = await row.locator('.finding-change').innerText();
  await row.getByRole('link').click();
  await expect(page.locator('.finding-figures')).toHaveText(change);
  await expect(page.locator('.finding-state')).toContainText(/^Not stored.*, as of /);
  await expect(page.getByRole('button', { name: /^Dismiss/ })).toHaveCount(0);
  await page.getByRole('link', { name: 'Overview' }).click();
  await settled(page, '.overview');
  expect(['view', 'from', 'until'].map((name) => state(page).get(name))).toEqual(['overview', 'now-45m', 'now-2m']);
  await expect(page.locator('.finding-change')).toHaveText([change]);
  await expect(page.getByRole('region', { name: 'CPU', exact: true }).locator('.kind-text')).toContainText('retryLoop');
});

test('the start page does not report calm if the incidents cannot be loaded', async ({ open }) => {
  const page = await open(null);
  await page.route('**/overview/marks?*', (route) => route.fulfill({ status: 500, json: { message: 'broken' } }));
  await page.goto('/');
  await expect(page.getByText('The incidents could not be loaded')).toBeVisible();
  await settled(page);
  await expect(page.locator('.findings-head')).not.toContainText('No open findings');
});

test('a calm service says what it was compared with', async ({ open }) => {
  const page = await open('service=large&view=overview');
  await expect(page.getByRole('region', { name: 'What stands out' })).toContainText('Nothing stands out. Compared CPU');
});

test('a service that sends only wall-clock time has a cost and a chart', async ({ open }) => {
  const page = await open('');
  await expect(rowOf(page, 'front').locator('.cost')).toHaveText(/^0\.250\sthreads\s*wall$/);
  await expect(rowOf(page, 'front').locator('.spark polyline')).toBeAttached();
});

test('a service and a tab open in a new tab, and leave this one as it is', { tag: '@chromium' }, async ({ open }) => {
  const page = await open('from=now-30m');
  const openBeside = async (name) => {
    const address = page.url();
    const [tab] = await Promise.all([
      page.context().waitForEvent('page'),
      page.getByRole('link', { name, exact: true }).click({ modifiers: ['ControlOrMeta'] }),
    ]);
    await tab.waitForURL(/from=now-30m/);
    expect(page.url()).toBe(address);
    return tab;
  };
  // The findings move the rows down.
  await settled(page, '.finding');
  const overview = await openBeside('large');
  await expect(overview.getByRole('heading', { level: 1 })).toHaveText('large');
  await overview.close();
  const functions = await openBeside('Functions');
  await expect(functions.locator('nav [aria-current=page]')).toHaveText('Functions');
  await functions.close();
});

test('costs on both sides of a thousandth of a core have one unit', async ({ open }) => {
  const page = await open('service=tiny&view=overview');
  const costsIn = (name) => page.getByRole('region', { name, exact: true }).locator('.ranking-cost');
  await expect(costsIn('CPU')).toHaveText(['0.00225 cores', '<0.001 cores']);
  await expect(costsIn('Pods')).toHaveText(['0.00200', '<0.001']);
});

test('the chart of a kind in trouble is large and has an axis', async ({ open }) => {
  const page = await open('service=looping&view=overview');
  const chart = page.locator('.kind.unusual .level-chart');
  await expect(chart.locator('.level-tick')).toHaveText(['0', '1 core', '2 cores']);
  expect((await chart.boundingBox()).height).toBeGreaterThan(120);
  await expectAccessible(page, 'a kind in trouble');
});

test('the link in an alert of the team says what is known of its service', async ({ open, server }) => {
  // Without a time, the server looks at its own present, in which the service has fallen silent.
  const page = await open(`since=${server.seededAt - 5 * MINUTE}&alert=alertname=Slow%3Cb%3E,pod=large-1,`);
  await expect(page.locator('.notice').filter({ hasText: 'Your alert' })).toContainText('Slow<b> is about large');
  await page.getByRole('button', { name: 'Open the service' }).click();
  await expect.poll(() => state(page).get('service')).toBe('large');
});

test('harm comes first and only it is red, and a stall is one row', async ({ open }) => {
  const page = await open('');
  await page.route('**/api/v1/overview/marks*', async (route) => {
    const json = await (await route.fetch()).json();
    const find = (name) => json.findings.find(({ service }) => service === name);
    const stalled = ['a', 'b', 'c'].map((service) => ({ ...find('stopped'), service, is_part_of_stall: true }));
    await route.fulfill({
      json: { ...json, findings: [...stalled, find('looping'), { ...find('uneven'), harm: 'pile_up' }] },
    });
  });
  await page.reload();
  await expect(page.locator('.finding-service b')).toHaveText(['uneven', '3 services', 'looping']);
  const badges = page.locator('.finding .badge');
  await expect(badges.first()).toHaveText('Pile-up');
  const colours = await badges.evaluateAll((all) => all.map((badge) => getComputedStyle(badge).color));
  expect(colours.map((colour) => colour === colours[0])).toEqual([true, false, false]);
  await expectAccessible(page, 'the start page with harm');
});
