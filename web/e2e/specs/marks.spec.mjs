// The start page: which services it marks, and what it shows for one without CPU time.

import { expect, PER_WORKER, provideServer, test as base } from '../fixtures.mjs';
import { expectAccessible } from '../page.mjs';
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

test('services with a fault are red, show their lead and come before costlier ones', async ({ open }) => {
  const page = await open('');
  for (const [name, mark] of Object.entries({ looping: 'Rise', uneven: 'Odd pod', stopped: 'Silent' }))
    await expect(rowOf(page, name).locator('.mark.fault')).toHaveText(mark);
  await expect(rowOf(page, 'busier').locator('.mark:not(.fault)')).toHaveText('More work');
  await expect(page.locator('.service-row .name a')).toHaveText([
    'looping',
    'uneven',
    'stopped',
    'large',
    'busier',
    'tiny',
    'front',
  ]);
  await expectAccessible(page, 'marks');
  const lead = page.locator('.service-lead').filter({ hasText: 'on uneven-3' });
  await expect(lead).toContainText('retryLoop');
  const sentence = await lead.innerText();
  await lead.click();
  await expect(page.getByRole('region', { name: 'What stands out' })).toContainText(sentence);
});

test('a calm service says what it was compared with', async ({ open }) => {
  const page = await open('service=large&view=overview');
  await expect(page.getByRole('region', { name: 'What stands out' })).toContainText('Nothing stands out. Compared CPU');
});

test('a service that sends only wall-clock time has a cost and a chart', async ({ open }) => {
  const page = await open('');
  await expect(rowOf(page, 'front').locator('.cost')).toHaveText(/^0\.250\ss\/s\s*wall$/);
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
  // The marks change the order of the rows.
  await rowOf(page, 'looping').locator('.mark').waitFor();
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
  await expect(costsIn('Pods')).toHaveText(['0.00200 cores', '<0.001 cores']);
});

test('the chart of a kind in trouble is large and has an axis', async ({ open }) => {
  const page = await open('service=looping&view=overview');
  const chart = page.locator('.kind.unusual .level-chart');
  await expect(chart.locator('.level-tick')).toHaveText(['0', '1 core', '2 cores']);
  expect((await chart.boundingBox()).height).toBeGreaterThan(120);
  await expectAccessible(page, 'a kind in trouble');
});
