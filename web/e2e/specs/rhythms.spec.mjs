// Known loads in the rhythms of real agents must be the same numbers in the web UI, on the command line, in MCP and in PromQL.

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, PER_WORKER, provideServer, test as base } from '../fixtures.mjs';
import { toQuery } from '../known-load.mjs';
import { CPU, drawn, RENDERED, settled } from '../page.mjs';
import { pprof, push } from '../seed.mjs';
import { binary, startServer } from '../server.mjs';

const SECONDS = 1800;
/** Each run is `[from, until, interval, duration]` in seconds. Loads differ, so that a mix-up of services shows. */
const LOADS = [
  { service: 'every-10s', cores: 1, runs: [[0, SECONDS, 10, 10]] },
  { service: 'every-15s', cores: 1.5, runs: [[0, SECONDS, 15, 15]] },
  { service: 'every-60s', cores: 2, runs: [[0, SECONDS, 60, 60]] },
  { service: 'scraped', cores: 2.5, runs: [[0, SECONDS, 60, 10]] },
  {
    service: 'changed',
    cores: 3,
    runs: [
      [0, 900, 10, 10],
      [900, SECONDS, 60, 10],
    ],
  },
  { service: 'imported', cores: 3.5, runs: [[0, SECONDS, 15, 15]], isImported: true },
  {
    service: 'restarted',
    cores: 4,
    runs: [
      [0, 600, 15, 15],
      [645, SECONDS, 15, 15],
    ],
  },
];
/** The part of each load that is in the function `work`. */
const WORK = 0.8;

/** Half an hour that ends at a whole minute, because an import has steps of one minute. */
function rangeOf(now) {
  const until = Math.floor(now / 60_000) * 60_000 - 120_000;
  return { from: until - SECONDS * 1000, until };
}

const flamelake = async (...words) =>
  (await promisify(execFile)(binary(), words.map(String), { env: { ...process.env, NO_COLOR: '1' } })).stdout;

function profilesOf({ service, cores, runs }, start) {
  return runs.flatMap(([from, until, interval, duration]) =>
    Array.from({ length: (until - from) / interval }, (_, i) => {
      const samples = [
        ['work', WORK],
        ['rest', 1 - WORK],
      ].map(([name, part]) => ({ stack: ['main', name], values: [Math.round(cores * part * duration * 1e9)] }));
      const timeMs = start + (from + i * interval) * 1000;
      return {
        timeMs,
        labels: { __name__: 'process_cpu', service_name: service },
        profile: pprof({ types: [['cpu', 'nanoseconds']], samples, timeMs, duration: duration * 1e9 }),
      };
    }),
  );
}

/** The server is killed in the middle, so the first half has to survive a crash. */
async function seed(url, now, server) {
  const { from, until } = rangeOf(now);
  const profiles = LOADS.filter(({ isImported }) => !isImported).flatMap((load) => profilesOf(load, from));
  const isEarly = ({ timeMs }) => timeMs < (from + until) / 2;
  await push(url, '', profiles.filter(isEarly));
  await server.restart();
  await push(
    url,
    '',
    profiles.filter((each) => !isEarly(each)),
  );
  const source = await startServer();
  try {
    await push(
      source.url,
      '',
      LOADS.filter(({ isImported }) => isImported).flatMap((load) => profilesOf(load, from)),
    );
    await flamelake(
      'import',
      '--source',
      source.url,
      '--url',
      url,
      '--from',
      from,
      '--until',
      until,
      '--state',
      join(source.folder, 'import.jsonl'),
    );
  } finally {
    await source.stop();
  }
}

const test = base.extend({ server: [({}, use) => provideServer(seed, use), PER_WORKER] });

async function mcp(url, name, parameters) {
  const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'tools/call', params: { name, arguments: parameters } });
  const answer = await (
    await fetch(`${url}/mcp`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', accept: 'application/json, text/event-stream' },
      body,
    })
  ).text();
  return JSON.parse(answer.match(/\{.*\}/)[0]).result.content[0].text;
}

async function promqlCores(url, series, time) {
  const answer = await (
    await fetch(
      `${url}/prometheus/api/v1/query?${toQuery({ query: `sum(rate(${series}[${SECONDS}s])) / 1e9`, time: time / 1000 })}`,
    )
  ).json();
  return Number(answer.data.result[0].value[1]);
}

const text = (cores) => `${cores.toPrecision(3)} cores`;
const lineOf = (output, word) =>
  output.split('\n').find((line) => new RegExp(`\\b${word}\\b`).test(line) && line.includes('cores')) ?? output;

test('known loads in every rhythm are the same numbers in all clients', async ({ open, server }) => {
  const { url } = server;
  const { from, until } = rangeOf(server.seededAt);
  const page = await open(toQuery({ view: 'services', from, until }));
  await settled(page, '.service-row .value');
  const listed = Object.fromEntries(
    await page
      .locator('.service-row')
      .evaluateAll((rows) =>
        rows.map((row) => [row.querySelector('a').textContent, row.querySelector('.value').textContent]),
      ),
  );
  const ranking = await flamelake('top', '--by', 'service_name', '--url', url, '--from', from, '--until', until);
  const services = await mcp(url, 'list_services', { from: String(from), until: String(until) });

  for (const { service, cores } of LOADS) {
    await test.step(service, async () => {
      const [total, work] = [text(cores), text(cores * WORK)];
      expect.soft(listed[service], 'the list of services').toBe(total);
      expect.soft(lineOf(ranking, service), 'flamelake top --by').toContain(total);
      expect.soft(lineOf(services, service), 'list_services').toContain(total);

      await page.goto(`/?${toQuery({ service, type: CPU, from, until })}`);
      await drawn(page);
      expect.soft(await page.locator('.series .card-head .muted').innerText(), 'the chart').toBe(`mean ${total}`);
      expect
        .soft(await page.locator('.series .chart').getAttribute('aria-label'), 'the steps of the chart')
        .toContain(`From ${total} to ${total}.`);
      expect.soft(await page.locator('.crumb-value').innerText(), 'the graph').toContain(`${total} · `);
      expect
        .soft(
          await page.locator('.table-row').filter({ hasText: 'work' }).locator('.value').first().innerText(),
          'the table',
        )
        .toBe(work);

      const top = await flamelake('top', service, '--url', url, '--from', from, '--until', until);
      expect.soft(top, 'flamelake top').toContain(total);
      expect.soft(lineOf(top, 'work'), 'flamelake top').toContain(work);

      const hotspots = await mcp(url, 'find_hotspots', { service, from: String(from), until: String(until) });
      expect.soft(hotspots, 'find_hotspots').toContain(total);
      expect.soft(lineOf(hotspots, 'work'), 'find_hotspots').toContain(work);

      const labels = `service_name="${service}", profile_type="${CPU}"`;
      expect.soft(text(await promqlCores(url, `flamelake_profile_value{${labels}}`, until)), 'PromQL').toBe(total);
      expect
        .soft(
          text(await promqlCores(url, `flamelake_function_self_value{${labels}, function="work"}`, until)),
          'PromQL of a function',
        )
        .toBe(work);
    });
  }
  await page.goto(`/?${toQuery({ view: 'functions', from, until })}`);
  const all = LOADS.reduce((sum, { cores }) => sum + cores, 0);
  await expect(page.locator('.function-list li').first()).toHaveText(
    new RegExp(`^work\\s+${text(all * WORK)}\\s+in ${LOADS.length} services`),
    RENDERED,
  );
});
