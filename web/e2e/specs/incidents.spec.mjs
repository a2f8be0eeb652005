// From an alert to the line of code, on a recording of real services (integration-tests/clients/incidents).
//
// Nobody here knows the profile type. The web UI gets three steps from the start page. The terminal and MCP get two calls.

import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { test as base, expect, PER_WORKER, provideServer } from '../fixtures.mjs';
import { play, readRecording, SERVICES } from '../incidents/recording.mjs';
import { chooseOtherPane, download, drawn, expectAccessible, graph, RENDERED, settled, state } from '../page.mjs';
import { binary } from '../server.mjs';

const CONTROLS_MAX = 25;
/** The policy with which Jenkins serves the files of a build. */
const JENKINS_POLICY = "sandbox allow-same-origin; default-src 'none'; img-src 'self'; style-src 'self'";
const viewport = { width: 1280, height: 720 };
const { requests } = readRecording();

const test = base.extend({
  // Spikes are found in whole steps of the clock, so the recording always ends on a full minute.
  server: [({}, use) => provideServer((url, now) => play(url, now - (now % 60_000)), use), PER_WORKER],
});

/** `main.go:88`, of the line that the source marks. */
function placeOf(file, incident) {
  return `${basename(file)}:${
    readFileSync(join(SERVICES, file), 'utf8')
      .split('\n')
      .findIndex((line) => line.endsWith(`incident: ${incident}`)) + 1
  }`;
}

const INCIDENTS = [
  {
    name: 'a spike',
    service: 'checkout',
    culprit: 'main.rebuildTaxTables',
    place: placeOf('checkout/main.go', 'spike'),
    row: /^Spike/,
  },
  {
    name: 'a lock',
    service: 'checkout',
    culprit: 'main.reserveStock',
    place: placeOf('checkout/main.go', 'lock'),
    row: /^Waiting/,
  },
  {
    name: 'a leak',
    service: 'checkout',
    culprit: 'main.rememberSession',
    place: placeOf('checkout/main.go', 'leak'),
    row: /^Growth/,
  },
  {
    name: 'a slower release',
    service: 'catalog',
    culprit: 'main.slugify',
    place: placeOf('catalog/main.go', 'release'),
    row: /^Release/,
  },
  {
    name: 'a request that computes',
    id: requests.computing.trace,
    culprit: 'main.bestCouponCombo',
    place: placeOf('checkout/main.go', 'request'),
  },
  {
    name: 'a request that waits',
    id: `00-${requests.waiting.trace}-00f067aa0ba902b7-01`,
    culprit: 'main.reserveStock',
    place: placeOf('checkout/main.go', 'lock'),
  },
  {
    name: 'a backend, once the advice is followed',
    service: 'recs-advised',
    culprit: 'fetch_features',
    place: placeOf('recs/app.py', 'backend'),
  },
];

/** Resolves to all output, whatever the exit code. */
const run = (server, ...words) =>
  new Promise((done) => execFile(binary(), [...words, '--url', server.url], (_, out, errors) => done(out + errors)));

async function callTool(server, name, parameters) {
  const headers = { 'content-type': 'application/json', accept: 'application/json, text/event-stream' };
  const response = await fetch(`${server.url}/mcp`, {
    method: 'POST',
    headers,
    body: JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'tools/call', params: { name, arguments: parameters } }),
  });
  return (await response.json()).result.content[0].text;
}

const openService = (page, name) =>
  page.getByRole('table', { name: 'Services' }).getByRole('link', { name, exact: true }).click();

for (const { name, service, id, culprit, place, row } of INCIDENTS) {
  test(`${name} leads to its line`, async ({ open, server }) => {
    const page = await open('', { viewport });
    const hint = page
      .locator('.overview li')
      .filter({ hasText: culprit })
      .filter({ hasText: row ?? '' })
      .first();
    if (id) await page.getByRole('searchbox').fill(id);
    else await openService(page, service);
    await expect(hint).toContainText(place);
    await expect(hint).toBeInViewport();
    await hint.getByRole('link').click();
    await page.getByRole('radio', { name: 'Lines' }).click();
    const lines = page.getByRole('region', { name: 'Lines' });
    await expect(lines).toContainText(culprit);
    await expect(lines.locator('tr.hot td:first-child')).toContainText([place.split(':')[1]]);

    const answers = await Promise.all(
      id
        ? [run(server, 'trace', id), callTool(server, 'find_trace', { id })]
        : [run(server, 'overview', service), callTool(server, 'service_overview', { service })],
    );
    for (const answer of answers) for (const text of [culprit, place]) expect(answer).toContain(text);
  });
}

test('a spike that is over has its end, and not the colour of a fault', async ({ open, server }) => {
  const page = await open('service=checkout&view=overview', { viewport });
  const spike = page.locator('.finding', { hasText: 'rebuildTaxTables' }).filter({ hasText: /^Spike/ });
  await expect(spike.locator('.finding-time')).toHaveText(/^[\d: -]+ to [\d: -]+$/);
  await expect(spike.locator('.badge')).toHaveClass('badge');
  expect(await run(server, 'overview', 'checkout')).toMatch(/ · from .* to .* \(spike\)/);
});

test('a Python service that records only CPU time is told that its SDK cannot record waiting', async ({
  open,
  server,
}) => {
  const page = await open('', { viewport });
  await openService(page, 'recs');
  const advice = page.getByRole('list', { name: 'Not sent' }).getByText("Python's SDK cannot record it");
  await expect(advice).toBeInViewport();
  for (const answer of [
    await run(server, 'overview', 'recs'),
    await callTool(server, 'service_overview', { service: 'recs' }),
    await run(server, 'top', 'recs', '-t', 'wall'),
  ])
    expect(answer).toContain('SDK cannot record it');
});

test('a filter that a type cannot have is no dead end', async ({ open, server }) => {
  const filter = 'span_name=GET /reserve';
  const page = await open(String(new URLSearchParams({ service: 'checkout', type: 'mutex', filter })));
  const reason = 'Mutex delay profiles have no label span_name';
  await page.getByText(reason).waitFor();
  await page.getByRole('link', { name: 'Show Mutex delay without that filter' }).click();
  await drawn(page);
  await expect(page.locator('.table-row').first()).toContainText('reserveStock');
  expect(await run(server, 'top', 'checkout', filter, '-t', 'mutex')).toContain(reason);
  expect(
    await callTool(server, 'find_hotspots', { service: 'checkout', labels: filter, profile_type: 'mutex' }),
  ).toContain(reason);
  expect(
    await callTool(server, 'find_hotspots', { service: 'checkout', labels: 'pod=checkout-2', stacks: 'own' }),
  ).toContain('rebuildTaxTables');
});

test('a request without CPU time leads to what its service waited for', async ({ open, server }) => {
  const { trace } = requests.waiting;
  const page = await open(`service=checkout&trace=${trace}`);
  await page
    .getByRole('link', { name: /waited for in main\.reserveStock/ })
    .first()
    .click();
  await drawn(page);
  expect(await run(server, 'top', 'checkout', `trace_id=${trace}`)).toContain('waited for in main.reserveStock');
  expect(await callTool(server, 'find_hotspots', { service: 'checkout', labels: `trace_id=${trace}` })).toContain(
    'waited for in main.reserveStock',
  );
});

test('a request shows time, and links to its trace once the tenant says where', async ({ open }) => {
  const { trace, span } = requests.computing;
  const page = await open(`find=${span}`);
  await page.getByRole('button', { name: 'Link to traces…' }).click();
  const field = page.getByLabel('Address of a trace');
  await field.fill('javascript:{traceId}');
  await field.press('Enter');
  await expect(page.getByRole('alert')).toContainText('must begin with http');
  await field.fill('https://jaeger.example/trace/{traceId}?uiFind={spanId}');
  await field.press('Enter');
  const link = `https://jaeger.example/trace/${trace}?uiFind=${span}`;
  await expect(page.getByRole('link', { name: 'Open trace' })).toHaveAttribute('href', link);
  await expectAccessible(page, 'a trace');
  await page.getByRole('region', { name: 'CPU in checkout' }).getByRole('heading').click();
  await drawn(page);
  await expect(page.locator('.crumb-value')).toHaveText(/^[\d.]+ m?s$/);
  await expect(page.locator('main')).not.toContainText(/cores|a year/);
  await page.goto('/?service=checkout&view=spans');
  await expect(page.locator('.exemplars th')).toContainText(['Endpoint', 'Pod', 'Value']);
  const listed = page.locator('.exemplars tbody tr').filter({ hasText: span });
  await expect(listed).toHaveText(/^\s*GET \/pay\s+checkout-1/, RENDERED);
  await expect(listed.getByRole('link')).toHaveAttribute('href', link);
});

test('Compare opens on the last release, with few controls and its graph in the upper half', async ({ open }) => {
  const page = await open('service=catalog&view=compare', { viewport });
  await drawn(page);
  await expect(page.locator('.sides-line')).toHaveText(/1\.4\.0.*1\.5\.0/);
  await expect(page.getByRole('region', { name: 'Both sides over time' }).getByLabel(/2 lines/)).toBeVisible();
  expect(
    await page.locator('a, button, input, select, [role=separator]').filter({ visible: true }).count(),
  ).toBeLessThanOrEqual(CONTROLS_MAX);
  expect((await page.locator('.flame-scroll').boundingBox()).y).toBeLessThan(viewport.height / 2);
  await page.getByRole('button', { name: 'Sides and options' }).click();
  await page.getByRole('button', { name: 'Swap' }).click();
  await expect(page.locator('.sides-line')).toHaveText(/1\.5\.0.*1\.4\.0/);
});

test('the function in the verdict of a comparison leads to its lines', async ({ open }) => {
  const page = await open('service=catalog&view=compare', { viewport });
  await drawn(page);
  await page.locator('.headline b').getByRole('button', { name: 'main.slugify' }).click();
  const lines = page.getByRole('region', { name: 'Lines' });
  await expect(lines).toContainText('Lines of main.slugify');
  await expect(lines.getByRole('table').locator('.lines-sides th')).toHaveText(['Baseline', 'Comparison']);
});

test('the filter that the server chooses for a wait is told in words', async ({ open }) => {
  const page = await open('service=checkout&view=overview');
  await page
    .locator('.kind-link')
    .filter({ hasText: /^Block/ })
    .click();
  await expect(page.getByRole('list', { name: 'Filter of stacks' })).toContainText('Stacks that serve a request');
  await expect(page.getByRole('list', { name: 'Filter of stacks' })).toContainText('Stacks through own code');
});

test('middleware is folded until it is clicked', async ({ open }) => {
  const page = await open('service=catalog', { viewport });
  await drawn(page);
  const { width } = await graph(page).boundingBox();
  const atLevel = (level) => ({ position: { x: 0.6 * width, y: 20 * level + 10 } });
  const blocks = page.locator('.flame-scroll');
  await blocks.hover(atLevel(3));
  await expect(page.locator('.tooltip')).toContainText('handleSearch');
  await blocks.click(atLevel(1));
  await expect.poll(() => state(page).get('fold')).toBe('0');
});

test('the overview and the graphs of all stacks are accessible', async ({ open }) => {
  const page = await open('service=checkout&view=overview');
  await settled(page, '.overview');
  await expectAccessible(page, 'the overview');
  await page.getByRole('link', { name: 'CPU', exact: true }).click();
  // Late results move the buttons, and a click during the move is lost.
  await drawn(page);
  await chooseOtherPane(page, 'Inverted');
  await page.getByRole('application', { name: /^Inverted/ }).waitFor();
  await settled(page);
  await page.getByRole('radio', { name: 'Call graph' }).click();
  await expect.poll(() => state(page).get('pane')).toBe('calls');
  await page
    .getByRole('region', { name: 'Call graph' })
    .getByRole('button', { name: /^main\.rebuildTaxTables/ })
    .press('Enter');
  await expect.poll(() => state(page).get('func')).toBe('main.rebuildTaxTables');
  await expectAccessible(page, 'the call graph');
});

test('a pane that is loaded on use appears, however often the progress box ticks', async ({ open }) => {
  const page = await open('service=checkout', { viewport });
  await drawn(page);
  // A slow computer is imitated. React reads the clock after each component, and that now takes longer than a tick.
  await page.evaluate(() => {
    const repeat = setInterval;
    window.setInterval = (tick) => repeat(tick, 1);
    const now = performance.now.bind(performance);
    performance.now = () => {
      const end = now() + 3;
      while (now() < end);
      return now();
    };
  });
  await chooseOtherPane(page, 'Inverted');
  await expect(page.getByRole('application', { name: /^Inverted/ })).toBeVisible();
});

test('the HTML file of the web UI, of a command and of the gate works alone, and keeps names as text', async ({
  open,
  server,
  browser,
}) => {
  const name = '</script><img src=x onerror=alert(1)>$&';
  const folder = mkdtempSync(join(tmpdir(), 'flamelake-html-'));
  const at = (file) => join(folder, file);
  const page = await browser.newPage();
  const onJenkins = await browser.newPage();
  try {
    for (const [file, value] of [
      ['old.folded', 100],
      ['new.folded', 300],
    ])
      writeFileSync(at(file), `main;${name} ${value}\nmain;other 100\n`);
    await fetch(
      `${server.url}/ingest?name=hostile&from=${server.seededAt - 20_000}&until=${server.seededAt - 10_000}`,
      { method: 'POST', body: readFileSync(at('new.folded')) },
    );
    writeFileSync(at('web.html'), (await download(await open('service=hostile'), 'HTML')).bytes);
    await run(server, 'flamegraph', 'hostile', '--html', at('command.html'));
    await new Promise((done) =>
      execFile(binary(), ['gate', at('old.folded'), at('new.folded'), '--html', at('gate.html')], done),
    );
    const events = [];
    for (const event of ['request', 'dialog', 'pageerror'])
      page.on(event, (each) => events.push(each.url?.() ?? event));
    const addresses = ['web.html', 'command.html', 'gate.html'].map((file) => pathToFileURL(at(file)).href);
    for (const address of addresses) {
      await page.goto(address);
      await expect(page.locator('tbody tr').first()).toContainText(name);
      const bars = page.getByRole('group', { name: 'Flame graph' }).getByRole('button');
      await bars.getByText(name).click();
      await expect(bars).toHaveText(['total', 'main', name]);
    }
    expect(events).toEqual(addresses);

    const headers = { 'content-type': 'text/html', 'content-security-policy': JENKINS_POLICY };
    await onJenkins.route('**/*.html', (route) =>
      route.fulfill({ headers, body: readFileSync(at(basename(route.request().url()))) }),
    );
    for (const address of addresses) {
      await onJenkins.goto(`${server.url}/${basename(address)}`);
      await expect(onJenkins.getByRole('row').nth(1)).toContainText(name);
      await expect(onJenkins.locator('svg text', { hasText: name })).toBeVisible();
      await expect(onJenkins.getByRole('searchbox')).toBeHidden();
    }
  } finally {
    await page.close();
    await onJenkins.close();
    rmSync(folder, { recursive: true });
  }
});

test('a function in many small stacks leads the inverted graph, the call graph and the HTML files', async ({
  open,
  server,
}, { outputDir }) => {
  const calls = Array.from({ length: 14_000 }, (_, i) => `main;route${i % 300};step${i};log.Printf 1\n`);
  const range = `from=${server.seededAt - 20_000}&until=${server.seededAt - 10_000}`;
  await fetch(`${server.url}/ingest?name=scattered&${range}`, {
    method: 'POST',
    body: `${calls.join('')}main;price 6000\n`,
  });
  const page = await open('service=scattered&nodes=2048&pane=inverted&fold=0', { viewport });
  await drawn(page);
  await page.locator('.flame-scroll').hover({ position: { x: 40, y: 30 } });
  await expect(page.locator('.tooltip')).toContainText(/log\.Printf.*70\.0 %/s);
  await page.getByRole('radio', { name: 'Call graph' }).click();
  await expect(page.getByRole('button', { name: /^log\.Printf/ })).toContainText('70.0 %');

  mkdirSync(outputDir, { recursive: true });
  const files = ['web.html', 'command.html'].map((name) => join(outputDir, name));
  writeFileSync(files[0], (await download(page, 'HTML')).bytes);
  await run(server, 'flamegraph', 'scattered', '--html', files[1]);
  for (const file of files) {
    const html = readFileSync(file, 'utf8');
    expect(html).toContain('"functions":[{"name":"log.Printf"');
    expect(html.match(/<td>([^<]*)<\/td><\/tr>/)[1]).toBe('log.Printf');
  }
});

test('the call graph opens on own code in text that can be read, and names boxes when it is fitted', async ({
  open,
}) => {
  const page = await open('service=catalog&pane=calls', { viewport });
  const region = page.getByRole('region', { name: 'Call graph' });
  const handler = region.getByRole('button', { name: /^main\.slugify/ });
  await expect(region.locator('.costliest', { hasText: '→ main.handleSearch' })).toBeAttached();
  await expect(handler).toBeInViewport({ ratio: 1 });
  expect((await handler.locator('text').first().boundingBox()).height).toBeGreaterThanOrEqual(12);
  await page.getByRole('button', { name: 'Fit' }).click();
  const landmark = region.locator('.landmarks text').first();
  await expect(landmark).toBeInViewport();
  expect((await landmark.boundingBox()).height).toBeGreaterThanOrEqual(12);
});
