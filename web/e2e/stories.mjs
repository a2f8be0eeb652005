// Services whose history is known: a release, a pod that stands out, an import, a benchmark, and a week of data before them.

import { generator, pprof, push } from './seed.mjs';

const MINUTE = 60_000;
const DAY = 24 * 60 * MINUTE;
/** The length of each story. A release happens in its middle. */
export const STORY_MINUTES = 40;
/** The server must accept old profiles. */
export const STORY_FLAGS = ['--validation.reject-older-than=0'];

/** The cores of each function of a pod. They add up to one. */
const CORES = {
  applyDiscounts: 0.2,
  parse: 0.2,
  render: 0.15,
  query: 0.15,
  encode: 0.1,
  log: 0.1,
  route: 0.05,
  verify: 0.05,
};

export async function seedStories(url, now) {
  const random = generator(11);
  const series = [];
  const start = now - STORY_MINUTES * MINUTE;
  const middle = (start + now) / 2;
  /** Adds the profiles of one process. `factor(name, time)` multiplies the usual cost of a function. */
  function run(service, labels, from, until, seconds, factor = () => 1) {
    for (let timeMs = from; timeMs + seconds * 1000 <= until; timeMs += seconds * 1000) {
      const samples = Object.entries(CORES).map(([name, cores]) => ({
        stack: ['main.serve', `shop.${name}`],
        values: [Math.round(cores * factor(name, timeMs) * (0.99 + 0.02 * random()) * seconds * 1e9)],
      }));
      series.push({
        labels: { __name__: 'process_cpu', service_name: service, ...labels },
        profile: pprof({ types: [['cpu', 'nanoseconds']], samples, timeMs, duration: seconds * 1e9 }),
      });
    }
  }
  for (let pod = 0; pod < 4; pod++) {
    // The new version has a fifth less work, and one function costs 30 % more for the same work.
    run('release', { pod: `old-${pod}`, version: '1.41.0' }, start, middle, 15);
    run('release', { pod: `new-${pod}`, version: '1.42.0' }, middle, now, 15, (name) =>
      name === 'applyDiscounts' ? 0.8 * 1.3 : 0.8,
    );
    run('release', { pod: `past-${pod}`, version: '1.40.0' }, start - 7 * DAY, now - 7 * DAY, 60, () => 1.25);
  }
  for (let pod = 0; pod < 5; pod++) run('pods', { pod: `api-${pod}` }, start, now, 15, () => (pod === 3 ? 1.8 : 1));
  run('steady', {}, start, now, 10);
  // An import merges the profiles of each step into one.
  run('steady', {}, start - DAY, now - DAY, 120);
  run('bench', { version: '1' }, start, middle, 15);
  run('bench', { version: '2' }, middle, now, 15, () => 2);
  for (let minute = 0; minute < STORY_MINUTES; minute += 2)
    run(
      'busy',
      { service_git_ref: `${minute}`.padEnd(40, 'f') },
      start + minute * MINUTE,
      start + (minute + 2) * MINUTE,
      15,
    );
  for (let i = 0; i < series.length; i += 200) await push(url, '', series.slice(i, i + 200));
}
