// The start page: which services it marks, and what it shows for one without CPU time.

import { expect, PER_WORKER, provideServer, test as base } from '../fixtures.mjs';
import { expectAccessible } from '../page.mjs';
import { pprof, push } from '../seed.mjs';

const MINUTE = 60_000;
const CPU = [['cpu', 'nanoseconds']];

/** The cores of each pod of a service, by the minutes before now. */
const SERVICES = {
  large: () => [4, 4],
  looping: (ago) => (ago <= 10 ? [1.3, 1.3] : [0.3, 0.3]),
  uneven: (ago) => [0.2, 0.2, 0.2, ago <= 10 ? 1.2 : 0.2],
  stopped: (ago) => (ago <= 10 ? [] : [0.1]),
};

function profileOf(labels, timeMs, types, stacks) {
  const samples = Object.entries(stacks).map(([name, seconds]) => ({
    stack: [name],
    values: [Math.round(seconds * 1e9)],
  }));
  return { labels, profile: pprof({ types, samples, timeMs, duration: 60e9 }) };
}

async function pushServices(url, now) {
  for (let ago = 50; ago > 0; ago--) {
    const timeMs = now - ago * MINUTE;
    const ofGo = Object.entries(SERVICES).flatMap(([name, coresAt]) =>
      coresAt(ago).map((cores, pod) =>
        profileOf({ __name__: 'process_cpu', service_name: name, pod: `${name}-${pod}` }, timeMs, CPU, {
          'main.serve': 60 * cores,
        }),
      ),
    );
    const ofNode = profileOf({ __name__: 'wall', service_name: 'front' }, timeMs, [['wall', 'nanoseconds']], {
      './app.js:render:7': 15,
      ':(idle):0': 45,
    });
    await push(url, '', [...ofGo, ofNode]);
  }
}

const test = base.extend({ server: [({}, use) => provideServer(pushServices, use), PER_WORKER] });

const rowOf = (page, name) => page.locator('.service-row').filter({ has: page.getByRole('button', { name }) });

test('services in trouble are marked and come before costlier ones', async ({ open }) => {
  const page = await open('');
  for (const [name, mark] of Object.entries({ looping: 'above usual', uneven: 'odd pod', stopped: 'silent' }))
    await expect(rowOf(page, name).locator('.mark')).toHaveText(mark);
  await expect(page.locator('.service-row .name button')).toHaveText([
    'looping',
    'uneven',
    'stopped',
    'large',
    'front',
  ]);
  await expectAccessible(page, 'marks');
  const sentence = await rowOf(page, 'uneven').locator('.mark').getAttribute('title');
  await rowOf(page, 'uneven').click();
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
