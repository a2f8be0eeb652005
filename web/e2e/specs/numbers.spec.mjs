// A known load must be the same number in every view and on the command line.

import { execFileSync } from 'node:child_process';
import { expect } from '../fixtures.mjs';
import { HEAP, KNOWN, lastMinutes, MINUTES, test, toQuery } from '../known-load.mjs';
import { chooseOtherPane, CPU, download, drawn, settled } from '../page.mjs';
import { binary } from '../server.mjs';

const numberIn = (text, unit) => Number(text.match(new RegExp(`([\\d.]+) ${unit}`))?.[1]);

function expectNear(value, wanted, where, tolerance = 0.03) {
  expect(Math.abs(value / wanted - 1), `${where}: ${value}, expected ${wanted}`).toBeLessThan(tolerance);
}

/** Checks the load in every place where the UI shows it. */
async function expectEverywhere({ open, server }, type, unit, wanted) {
  const range = lastMinutes(server, 50);
  const page = await open(toQuery({ service: KNOWN, type, ...range }));
  const expectLoad = (locator, where) =>
    expect(async () => expectNear(numberIn(await locator.innerText(), unit), wanted, where)).toPass();
  await drawn(page);
  await page.locator('.series .muted').getByText('mean').first().waitFor();
  await expectLoad(page.locator('.series .card-head .muted').first(), 'the chart');
  await expectLoad(page.locator('.crumb-value'), 'the graph');
  if (type === HEAP) {
    await expectLoad(
      page.locator('.table-row').filter({ hasText: 'main.serve' }).locator('.value').last(),
      'the table',
    );
    const lines = (await download(page, /^Folded/)).bytes.toString().trim().split('\n');
    expectNear(lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0) / 2 ** 20, wanted, 'the export');
  }
  await chooseOtherPane(page, 'Trend');
  await page.getByRole('radio', { name: 'Total', exact: true }).click();
  await page.getByText('Top functions by total value').first().waitFor();
  await settled(page, '.trend');
  await expectLoad(page.locator('.legend.column li').filter({ hasText: 'main.serve' }), 'the trend');
  await page.getByRole('link', { name: 'Compare', exact: true }).click();
  await settled(page, '.headline');
  await page.getByRole('button', { name: 'Sides and options' }).click();
  await page.getByRole('region', { name: 'Baseline' }).getByText(/mean/).first().waitFor();
  await expectLoad(page.getByRole('region', { name: 'Baseline' }), 'the baseline');
  await page.getByText('Details', { exact: true }).click();
  await expectLoad(page.locator('.headline'), 'the comparison');
  await page.goto(`/?${toQuery({ view: 'services', type, find: KNOWN, ...range })}`);
  await settled(page, '.service-row .value');
  await expectLoad(page.locator('.service-row').first(), 'the list of services');
}

/** A function's own value according to `flamelake query top`. */
function selfOnCommandLine(server, type, name) {
  const { from, until } = lastMinutes(server, 60);
  const args = [
    'query',
    'top',
    '--query',
    `{service_name="${KNOWN}"}`,
    '--type',
    type,
    '--url',
    server.url,
    '--output',
    'json',
    '--from',
    String(from),
    '--until',
    String(until),
  ];
  return JSON.parse(execFileSync(binary(), args, { encoding: 'utf8' })).find((row) => row.function === name).self;
}

test('half a core and a quarter are so much everywhere', async ({ open, server }) => {
  await expectEverywhere({ open, server }, CPU, 'cores', 0.75);
  expectNear(selfOnCommandLine(server, CPU, 'acme/half.Run') / 1e9 / 60 / MINUTES, 0.5, 'the command line');
});

test('64 MiB of heap are so much everywhere', async ({ open, server }) => {
  await expectEverywhere({ open, server }, HEAP, 'MiB', 64);
  expect(Math.round(selfOnCommandLine(server, HEAP, 'acme/cache.Put') / 2 ** 20)).toBe(48);
});

test('a service that ran for a part of the range costs the same in the list and in its graph', async ({
  open,
  server,
}) => {
  const range = lastMinutes(server, MINUTES + 3);
  const page = await open(toQuery({ service: KNOWN, type: CPU, ...range }));
  await drawn(page);
  const inGraph = numberIn(await page.locator('.crumb-value').innerText(), 'cores');
  await page.goto(`/?${toQuery({ view: 'services', type: CPU, find: KNOWN, ...range })}`);
  await settled(page, '.service-row .value');
  expectNear(numberIn(await page.locator('.service-row').first().innerText(), 'cores'), inGraph, 'the list', 0.005);
});
