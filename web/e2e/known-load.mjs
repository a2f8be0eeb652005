// A server whose profiles have a known load, for the tests of tasks and of numbers.

import { test as base, PER_WORKER, provideServer } from './fixtures.mjs';
import { pprof, push } from './seed.mjs';

export const SERVICE = 'tasks/api';
export const KNOWN = 'tasks/known';
export const HEAP = 'memory:inuse_space:bytes:inuse_space:bytes';
/** A server accepts only profiles of the last hour. */
export const MINUTES = 58;
export const [SPIKE_FROM, SPIKE_UNTIL] = [41, 37];
const EVERY_S = 15;
const RELEASE_MIN = 20;

/** The range of the last minutes of the server's data. */
export const lastMinutes = ({ seededAt }, minutes) => ({ from: seededAt - minutes * 60_000, until: seededAt });
export const toQuery = (parameters) => new URLSearchParams(parameters).toString();

/** Cores of each function, by version. */
const LOAD = {
  '1.9.0': { parse: 0.2, render: 0.1, collect: 0.05 },
  '2.0.0': { parse: 0.2, render: 0.1, collect: 0.05, price: 0.25 },
};

function cpu(timeMs, cores) {
  const samples = Object.entries(cores).map(([name, each]) => ({
    stack: ['main.serve', `acme/${name}.Run`],
    values: [Math.round(each * EVERY_S * 1e9)],
  }));
  return pprof({ types: [['cpu', 'nanoseconds']], samples, timeMs, duration: EVERY_S * 1e9 });
}

/** Most of an hour of five pods, of which one costs twice as much; a release, and a spike before it. And a service whose numbers are round. */
async function seed(url, now) {
  const jobs = [];
  for (let ago = MINUTES * 60; ago >= EVERY_S; ago -= EVERY_S) {
    const time = now - ago * 1000;
    const version = ago > RELEASE_MIN * 60 ? '1.9.0' : '2.0.0';
    const spike = ago < SPIKE_FROM * 60 && ago > SPIKE_UNTIL * 60 ? 3 : 1;
    const series = Array.from({ length: 5 }, (_, pod) => {
      const factor = spike * (pod === 3 ? 2 : 1);
      const cores = Object.fromEntries(Object.entries(LOAD[version]).map(([name, each]) => [name, each * factor]));
      return {
        labels: { __name__: 'process_cpu', service_name: SERVICE, pod: `api-${pod}`, version },
        profile: cpu(time, cores),
      };
    });
    series.push({
      labels: { __name__: 'process_cpu', service_name: KNOWN },
      profile: cpu(time, { half: 0.5, quarter: 0.25 }),
    });
    if (ago % 60 === 0) {
      const heap = [
        { stack: ['main.serve', 'acme/cache.Put'], values: [48 * 2 ** 20] },
        { stack: ['main.serve', 'acme/buffer.Grow'], values: [16 * 2 ** 20] },
      ];
      series.push({
        labels: { __name__: 'memory', service_name: KNOWN },
        profile: pprof({ types: [['inuse_space', 'bytes']], samples: heap, timeMs: time, period: 524288 }),
      });
    }
    jobs.push(series);
  }
  await Promise.all(
    [0, 1, 2, 3].map(async (from) => {
      for (let i = from; i < jobs.length; i += 4) await push(url, '', jobs[i]);
    }),
  );
  await fetch(`${url}/adhocprofiles.v1.AdHocProfileService/Upload`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'X-Requested-With': 'XMLHttpRequest' },
    body: JSON.stringify({
      name: 'from-a-colleague.folded',
      profile: Buffer.from('main;slow 9\nmain;fast 1\n').toString('base64'),
    }),
  });
}

export const test = base.extend({
  viewport: { width: 1440, height: 900 },
  server: [({}, use) => provideServer(seed, use), PER_WORKER],
});
