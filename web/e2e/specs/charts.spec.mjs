// The values that charts show must be those that were pushed, also while pods come and go.

import { expect, PER_WORKER, provideServer, test as base } from '../fixtures.mjs';
import { CPU, nextFrame, settled } from '../page.mjs';
import { pprof, push } from '../seed.mjs';

const SECONDS = 2400;
const PROFILE_SECONDS = 15;
/** Each pod pushes a profile every `interval` seconds, from the second `from` to before `until`. */
const PODS = [
  ...[900, 1200, 1500].flatMap((replaced, i) => [
    { service: 'rollout', pod: `old-${i}`, version: '1', cores: 2.2, from: 0, until: replaced },
    { service: 'rollout', pod: `new-${i}`, version: '2', cores: 3, from: replaced, until: SECONDS },
  ]),
  // A fourth pod makes the sides differ in their number of pods.
  { service: 'rollout', pod: 'new-3', version: '2', cores: 3, from: 900, until: SECONDS },
  { service: 'crashing', pod: 'a', cores: 1, from: 0, until: 600 },
  { service: 'crashing', pod: 'a', cores: 1, from: 900, until: SECONDS, interval: 300 },
  { service: 'seldom', pod: 'a', cores: 1, from: 0, until: SECONDS, interval: 300 },
];

const startOf = (now) => Math.floor(now / 300_000) * 300_000 - (SECONDS + 300) * 1000;

function profilesOf({ service, pod, version = '1', cores, from, until, interval = PROFILE_SECONDS }, start) {
  const samples = [{ stack: ['main', 'work'], values: [Math.round(cores * PROFILE_SECONDS * 1e9)] }];
  return Array.from({ length: (until - from) / interval }, (_, i) => {
    const timeMs = start + (from + i * interval) * 1000;
    return {
      labels: { __name__: 'process_cpu', service_name: service, pod, version },
      profile: pprof({ types: [['cpu', 'nanoseconds']], samples, timeMs, duration: PROFILE_SECONDS * 1e9 }),
    };
  });
}

async function seed(url, now) {
  for (const pod of PODS) await push(url, '', profilesOf(pod, startOf(now)));
}

const test = base.extend({
  server: [({}, use) => provideServer(seed, use), PER_WORKER],
});

function queryOf(server, service, more = {}) {
  const from = startOf(server.seededAt);
  return new URLSearchParams({ service, type: CPU, from, until: from + SECONDS * 1000, ...more }).toString();
}

/** Points at each of the `seconds` in a chart, and returns the values that its tooltip shows there. */
async function readChart(chart, seconds) {
  const plot = chart.locator('.u-over');
  const { width, height } = await plot.boundingBox();
  const values = [];
  for (const second of seconds) {
    await plot.hover({ position: { x: (width * second) / SECONDS, y: height / 2 } });
    await nextFrame(chart.page());
    const texts = await chart.locator('.chart-tip b').allInnerTexts();
    values.push(texts.filter((text) => text.endsWith('cores')).map(parseFloat));
  }
  return values;
}

test('the cost per pod stays the same while a rollout replaces the pods', async ({ open, server }) => {
  const sides = { view: 'compare', 'left.filter': 'version="1"', 'right.filter': 'version="2"' };
  const page = await open(queryOf(server, 'rollout', sides));
  await settled(page, '.chart[aria-label^="Cost per pod"]');
  expect(await readChart(page.locator('.both-sides .chart'), [450, 1050, 1350, 1950])).toEqual([
    [2.2],
    [3, 2.2],
    [3, 2.2],
    [3],
  ]);
  await page.getByRole('button', { name: 'Sides and options' }).click();
  await settled(page, '.side .chart');
  await expect(page.locator('.side.left .chart')).toHaveAccessibleName(/From 2\.20 cores to 2\.20 cores/);
  await expect(page.locator('.side.right .chart')).toHaveAccessibleName(/From 3\.00 cores to 3\.00 cores/);
});

test('a crash loop has gaps, and a pod that is profiled seldom on purpose has none', async ({ open, server }) => {
  for (const [service, stacks, betweenProfiles] of [
    ['crashing', '', []],
    ['crashing', 'focus=work', []],
    ['seldom', '', [1]],
    ['seldom', 'focus=work', [1]],
  ]) {
    const page = await open(queryOf(server, service, { stacks }));
    await settled(page, '.series .u-over');
    const values = await readChart(page.locator('.series .chart'), [450, 1205, 1350, 1505, 1950]);
    expect(values, `${service} ${stacks}`).toEqual([[1], [1], betweenProfiles, [1], betweenProfiles]);
    await page.close();
  }
});
