// A made-up fleet with one finding of each kind, and services that have none. The server finds them by itself.

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generator, pprof, push } from './seed.mjs';

const MINUTE = 60_000;
const STEP = 10 * MINUTE;
const HOUR = 3.6e6;
/** The profiles go on for this long after the seeding. Otherwise the server would soon report every service as silent. */
const AHEAD = HOUR;
const MIB = 1 << 20;
const SERVE = 'runtime.goexit;net/http.(*conn).serve;net/http.serverHandler.ServeHTTP';
const own = (...names) => names.map((name) => `github.com/acme/shop/${name}`).join(';');

export const SLOWER = own('pricing.applyDiscounts');
export const LEAKING = own('store.(*Cache).remember');
export const ODD = own('index.(*Shard).rebuild');
export const WASTEFUL = own('routing.matchTenant');
export const LOOPING = own('mail.retry');
export const HOARDING = own('cart.(*Basket).keep');
/** The server must accept old and future profiles, and store findings. */
export const FLAGS = [
  '--validation.reject-older-than=0',
  '--validation.reject-newer-than=2h',
  '--findings.enabled=true',
];

/** Each kind of request, with the stacks below it and their cores. */
const requests = (service) => [
  [
    own(`${service}.(*Handler).List`),
    [
      ['encoding/json.Marshal', 0.12],
      ['database/sql.(*DB).Query', 0.08],
      ['sort.Slice', 0.04],
      [own('render.Page'), 0.05],
    ],
  ],
  [
    own(`${service}.(*Handler).Update`),
    [
      ['encoding/json.Unmarshal', 0.1],
      ['database/sql.(*Tx).Commit', 0.07],
      [own('audit.Record'), 0.05],
      [own('rules.Validate'), 0.06],
    ],
  ],
];

/** Eight hours of CPU profiles. `further(pod, hoursAgo)` returns the pod's version, and further stacks of the second kind of request. */
function cpu(service, pods, now, random, further) {
  const series = [];
  for (let timeMs = now - 8 * HOUR; timeMs < now + AHEAD; timeMs += STEP) {
    const loads = [0, 1].map((kind) => 1 + 0.3 * Math.sin((timeMs - now) / HOUR / (0.8 + kind) + service.length));
    for (let pod = 1; pod <= pods; pod++) {
      const [version, more] = further(pod, (now - timeMs) / HOUR);
      const samples = requests(service).flatMap(([handler, stacks], kind) =>
        [...stacks, ...(kind ? more : [])].map(([path, cores]) => ({
          stack: `${SERVE};${handler};${path}`.split(';'),
          values: [Math.round(cores * loads[kind] * (0.98 + 0.04 * random()) * 60_000) * 1e7],
        })),
      );
      series.push({
        labels: { __name__: 'process_cpu', service_name: service, version, pod: `${service}-${pod}` },
        profile: pprof({ types: [['cpu', 'nanoseconds']], samples, timeMs, duration: STEP * 1e6 }),
      });
    }
  }
  return series;
}

/** Thirty hours of a heap that leaks in five of six pods. Each pod restarts every twelve hours. */
function heaps(now, random) {
  const series = [];
  for (let timeMs = now - 30 * HOUR; timeMs < now + AHEAD; timeMs += STEP) {
    for (let pod = 1; pod <= 6; pod++) {
      const age = ((timeMs - now) / HOUR + 36 + 2 * pod) % 12;
      const stacks = [
        [`${own('sessions.(*Handler).Login')};${LEAKING}`, pod < 6 ? 1 + 38 * age : 1],
        [own('sessions.(*Handler).Read', 'render.Page'), 40 + 20 * random()],
        ['bufio.NewReaderSize', 20 + 5 * random()],
      ];
      const samples = stacks.map(([path, mib]) => ({
        stack: `${SERVE};${path}`.split(';'),
        values: [Math.round(mib * MIB)],
      }));
      series.push({
        labels: { __name__: 'memory', service_name: 'sessions', version: '1.4.2', pod: `sessions-${pod}` },
        profile: pprof({ types: [['inuse_space', 'bytes']], samples, timeMs, duration: 0, period: 1 << 19 }),
      });
    }
  }
  return series;
}

/** Since ten minutes, each pod of `mail` loops with one core. A rollout has meanwhile replaced its three pods with two. */
function loop(now) {
  const series = [];
  for (let minute = -50; minute < AHEAD / MINUTE; minute++) {
    const stacks = [...requests('mail')[0][1], [LOOPING, minute < -10 ? 0.01 : 1]];
    const samples = stacks.map(([path, cores]) => ({ stack: `${SERVE};${path}`.split(';'), values: [cores * 60e9] }));
    const profile = pprof({ types: [['cpu', 'nanoseconds']], samples, timeMs: now + minute * MINUTE, duration: 60e9 });
    for (const pod of minute < -20 ? [1, 2, 3] : [4, 5])
      series.push({ labels: { __name__: 'process_cpu', service_name: 'mail', pod: `mail-${pod}` }, profile });
  }
  return series;
}

/** Since 24 minutes, the heap of `cart-1` climbs until its container is replaced, which happens every four minutes. */
function crashes(now) {
  const series = [];
  for (let minute = -60; minute < AHEAD / MINUTE; minute++) {
    for (const pod of [1, 2]) {
      const sick = pod === 1 ? Math.max(0, minute + 24) : 0;
      const samples = [
        { stack: `${SERVE};${HOARDING}`.split(';'), values: [(10 + 100 * (sick % 4)) * MIB] },
        { stack: `${SERVE};bufio.NewReaderSize`.split(';'), values: [20 * MIB] },
      ];
      const container = `c${pod}-${Math.floor(sick / 4)}`;
      const timeMs = now + minute * MINUTE;
      series.push({
        labels: { __name__: 'memory', service_name: 'cart', pod: `cart-${pod}`, 'container.id': container },
        profile: pprof({ types: [['inuse_space', 'bytes']], samples, timeMs, duration: 0, period: 1 << 19 }),
      });
    }
  }
  return series;
}

/**
 * The check that stores incidents begins three minutes after the start of a server. To spare that wait, the same detector judges on
 * demand, and its findings become the tenant's first document (docs/formats/documents.md#findings).
 */
async function computeIncidents(url, services, now) {
  const query = new URLSearchParams({ query: `{service_name=~"${services}"}`, from: now - HOUR, until: now });
  return (await (await fetch(`${url}/api/v1/overview/marks?${query}`)).json()).findings;
}

function storeIncidents(folder, findings) {
  const incidents = findings.map((finding, i) => ({ finding: { ...finding, id: `ab${i}` } }));
  const states = join(folder, 'data/tenants/anonymous/findings');
  mkdirSync(states, { recursive: true });
  writeFileSync(
    join(states, `${'1'.padStart(20, '0')}.json`),
    JSON.stringify({ format: 1, writer: '1', previous: '', findings: incidents }),
    { flag: 'wx' },
  );
}

/** Pushes the fleet, and has the server judge it. */
export async function seedFindings(url, seededAt, { folder }) {
  const minute = Math.floor(seededAt / MINUTE) * MINUTE;
  await push(url, '', [...loop(minute), ...crashes(minute)]);
  storeIncidents(folder, await computeIncidents(url, 'mail|cart', minute));

  const [now, random] = [Math.floor(seededAt / STEP) * STEP, generator(1)];
  const all = [
    ...cpu('checkout', 4, now, random, (_, ago) =>
      ago > 3 ? ['1.41.0', [[SLOWER, 0.08]]] : ['1.42.0', [[SLOWER, 0.16]]],
    ),
    ...cpu('search', 5, now, random, (pod, ago) => ['2.7.1', [[ODD, pod === 3 && ago <= 3 ? 0.5 : 0.01]]]),
    ...cpu('gateway', 3, now, random, () => ['5.0.3', [[`${WASTEFUL};regexp.MustCompile;regexp.compile`, 0.07]]]),
    ...cpu('catalog', 3, now, random, (_, ago) => [ago > 4 ? '0.9.0' : '0.10.0', []]),
    ...cpu('sessions', 2, now, random, () => ['1.4.2', []]),
    ...heaps(now, random),
  ];
  await pushAndJudge(url, all);
}

/**
 * Pushes a night and its morning. `cart` kept restarting five hours ago, and has another incident now. `checkout` was
 * released five hours ago, and rolled back two hours ago. `mail` loops now, and `quiet` has no finding.
 */
export async function seedNight(url, seededAt, { folder }) {
  const minute = Math.floor(seededAt / MINUTE) * MINUTE;
  const night = minute - 5 * HOUR;
  await push(url, '', [...loop(minute), ...crashes(night)]);
  const [restarts] = await computeIncidents(url, 'cart', night);
  const [looping] = await computeIncidents(url, 'mail', minute);
  const later = { ...looping, service: 'cart', title: 'cart', labels: {} };
  storeIncidents(folder, [{ ...restarts, state: 'resolved', resolved_ms: night + HOUR }, looping, later]);

  const [now, random] = [Math.floor(seededAt / STEP) * STEP, generator(1)];
  await pushAndJudge(url, [
    ...cpu('checkout', 4, now, random, (_, ago) => [ago > 5 || ago <= 2 ? '1.41.0' : '1.42.0', []]),
    ...cpu('catalog', 3, now, random, (_, ago) => [ago > 4 ? '0.9.0' : '0.10.0', []]),
    ...cpu('quiet', 2, now, random, () => ['1.0.0', []]),
  ]);
}

async function pushAndJudge(url, all) {
  for (let at = 0; at < all.length; at += 200) await push(url, '', all.slice(at, at + 200));
  const judged = await fetch(`${url}/api/v1/findings/refresh?from=now-2d`, { method: 'POST' });
  if (!judged.ok) throw new Error(`refresh: ${judged.status} ${await judged.text()}`);
}
