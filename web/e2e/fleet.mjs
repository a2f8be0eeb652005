// A server with a fleet whose costs are known: weeks of 21 services, and services with profiles that are easy to misread.

import { readFileSync } from 'node:fs';
import { test as base, PER_WORKER, provideServer } from './fixtures.mjs';
import { pprof, push } from './seed.mjs';

const HOUR = 3.6e6;
export const DAY = 24 * HOUR;
export const SERVICES = 21;
export const DAYS = 20;
export const ENCODE = 'go.uber.org/zap/zapcore.(*jsonEncoder).safeAddString';
export const ALLOY_GOROUTINES = 'goroutine:goroutine:count:goroutine:count';
export const SDK_GOROUTINES = 'goroutines:goroutine:count:goroutine:count';
/** The cases of tables and recursion that the Rust tests and the unit tests read too. */
export const CALLS = JSON.parse(
  readFileSync(new URL('../../crates/values/readings/testdata/calls.json', import.meta.url), 'utf8'),
);
/** 12,000 stacks in which `malloc` has 60 s, and one in which `big` has 45 s. A graph of 2,048 nodes shows hardly any `malloc`. */
export const WIDE = Array.from({ length: 6000 }, (_, i) => [`main;h${i % 100};g${Math.floor(i / 100)}`, i])
  .flatMap(([path, i]) => [
    [`${path};malloc`, 1e7 + i - 2999.5],
    [path, 5e6],
  ])
  .concat([['main;big', 45e9]]);

const cpu = (labels, timeMs, seconds, stacks) => ({
  labels: { __name__: 'process_cpu', ...labels },
  profile: pprof({
    types: [['cpu', 'nanoseconds']],
    samples: stacks.map(([path, value]) => ({ stack: path.split(';'), values: [Math.round(value)] })),
    timeMs,
    duration: seconds * 1e9,
  }),
});

const goroutines = (name, service, timeMs, stacks) => ({
  labels: { __name__: name, service_name: service },
  profile: pprof({
    types: [['goroutine', 'count']],
    samples: stacks.map(([path, value]) => ({ stack: path.split(';'), values: [value] })),
    timeMs,
    duration: 0,
    period: 1,
  }),
});

export async function seedFleet(url, now) {
  // The fleet ends a day ago, so that the last hour has only the other services.
  for (let service = 0; service < SERVICES; service++) {
    const cores = [
      [`main.serve;${ENCODE}`, 0.03],
      ['main.serve;go.uber.org/zap/zapcore.(*jsonEncoder).AddInt', 0.01],
      [`main.serve;shop/app${service}.Run`, 0.01 * (service + 1)],
    ];
    const profile = (_, i) =>
      cpu(
        { service_name: `fleet/${service}` },
        now - DAY - (i + 1) * 12 * HOUR,
        12 * 3600,
        cores.map(([path, each]) => [path, each * 12 * 3600e9]),
      );
    await push(url, '', Array.from({ length: DAYS * 2 }, profile));
  }
  const series = [
    cpu({ service_name: 'wide' }, now - 600_000, 60, WIDE),
    cpu({ service_name: 'untimed' }, now - 600_000, 0, [['main;work', 30e9]]),
  ];
  for (const [i, { stacks }] of CALLS.entries())
    series.push(
      cpu(
        { service_name: `calls/${i}` },
        now - 600_000,
        1,
        stacks.map((line) => [line.split(' ')[0], line.split(' ')[1] * 1e9]),
      ),
    );
  for (let minute = 1; minute <= 60; minute++) {
    const timeMs = now - minute * 60_000;
    series.push(cpu({ service_name: 'released', version: minute > 20 ? '1' : '2' }, timeMs, 60, [['main;work', 60e9]]));
    series.push(goroutines('goroutine', 'scraped', timeMs, [['main.leak;runtime.gopark', 9000]]));
    series.push(
      goroutines('goroutines', 'pushed', timeMs, [
        ['main.serve;runtime.gopark', 12],
        ...(minute % 3 ? [] : [['main.export;runtime.gopark', 31]]),
      ]),
    );
  }
  await push(url, '', series);
}

export const test = base.extend({
  server: [({}, use) => provideServer(seedFleet, use), PER_WORKER],
});
