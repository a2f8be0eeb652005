// The findings on the start page, their pages, their dismissals and the history.

import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { FLAGS, HOARDING, LEAKING, LOOPING, ODD, seedFindings, SLOWER, WASTEFUL } from '../findings.mjs';
import { expect, PER_WORKER, provideServer, test as base } from '../fixtures.mjs';
import { drawn, expectAccessible, expectWholeFindings, graph, RENDERED, settled, state } from '../page.mjs';
import { binary } from '../server.mjs';

/** The function of each kind's finding, the most urgent kind first. */
const FUNCTIONS = {
  restarts: HOARDING,
  incident: LOOPING,
  leak: LEAKING,
  regression: SLOWER,
  outlier: ODD,
  advice: WASTEFUL,
};
const KINDS = Object.keys(FUNCTIONS);
const ALERTS = '/api/v2/alerts';
const PHONE = { viewport: { width: 390, height: 844 }, colorScheme: 'dark' };

const test = base.extend({
  /** A chat and an Alertmanager, with the lines of all messages and the last state of each kind's alert. */
  receivers: [
    async ({}, use) => {
      const [lines, alerts] = [[], new Map()];
      const listener = createServer(async (request, response) => {
        const body = await json(request);
        if (request.url === ALERTS) body.forEach((alert) => alerts.set(alert.labels.kind, alert));
        else lines.push(...body.text.split('\n'));
        response.end();
      });
      await once(listener.listen(0, '127.0.0.1'), 'listening');
      await use({ url: `http://127.0.0.1:${listener.address().port}`, lines, alerts });
      listener.close();
    },
    PER_WORKER,
  ],
  server: [
    ({ receivers: { url } }, use) => {
      const receivers = [
        { name: 'chat', url, kinds: KINDS },
        { name: 'pager', url: url + ALERTS, kinds: KINDS },
      ];
      const sending = [`--findings.receivers=${JSON.stringify(receivers)}`, '--findings.interval=3s'];
      // The short interval speeds up the messages. During the seeding, it would have half of the profiles judged.
      const seed = async (address, now, server) => {
        await seedFindings(address, now, server);
        await server.restart([...sending, '--findings.link-url=http://flamelake.test/']);
      };
      return provideServer(seed, use, FLAGS);
    },
    PER_WORKER,
  ],
});

const row = (page, kind) => page.locator(`.findings .finding.${kind}`);
const region = (page, name) => page.getByRole('region', { name, exact: true });
const listFindings = async (server) => (await (await fetch(`${server.url}/api/v1/findings`)).json()).findings;

async function openPage(open, server, kind, options) {
  const { id } = (await listFindings(server)).find((finding) => finding.kind === kind);
  const page = await open(`view=finding&finding=${id}`, options);
  await drawn(page);
  return page;
}

test('the start page leads with findings by urgency, and the keys open one', async ({ open }) => {
  const page = await open('');
  const badges = ['Restarts', 'Incident', 'Leak', 'Regression', 'Outlier', 'Advice'];
  await expect(page.locator('.finding .badge')).toHaveText(badges);
  await expect(region(page, 'Findings')).toContainText('$0.0425 per core-hour');
  await expect(page.locator('.service-row', { hasText: 'checkout' })).toHaveText(/cores[\s\S]*\$[\d,]+00\n/, RENDERED);
  await expect(row(page, 'regression').locator('.finding-cells')).toHaveText(
    /^checkout 1\.42\.0\s+pricing\.applyDiscounts main\.go\s+CPU [\d.]+ → [\d.]+ cores for all pods\s+about .* a year\s+since /,
    RENDERED,
  );
  await expect(row(page, 'incident')).toContainText('CPU 0.0100 → 1.00 cores per pod');
  // Both are older than the time that their check has read.
  for (const kind of ['leak', 'advice']) await expect(row(page, kind)).toContainText('since before');
  // Advice has a chart too, but it is not a fault.
  await expect(page.locator('.small-chart')).toHaveCount(6);
  await expect(page.locator('.small-chart .fault')).toHaveCount(5);
  await expectWholeFindings(page);
  await expectAccessible(page, 'findings');

  for (const key of ['j', 'j', 'j', 'j', 'j', 'k', 'Enter']) await page.keyboard.press(key);
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('Regression in checkout 1.42.0');
});

for (const [kind, name] of Object.entries(FUNCTIONS)) {
  test(`the link in a message opens its figures on the first screen of a phone: ${kind}`, async ({
    open,
    server,
    receivers,
  }) => {
    const findLine = () => receivers.lines.find((line) => line.startsWith('•') && line.includes(name));
    await expect.poll(findLine).toBeTruthy();
    const [, figures, link] = findLine().match(/ · ([^·]+) · since .*<([^|]+)\|/);
    expect(figures).toMatch(/\d.* (per pod|for all pods)$/);
    const page = await open(new URL(link.replaceAll('&amp;', '&')).search.slice(1), PHONE);
    await drawn(page);

    await expect(region(page, 'Events')).toContainText(`Sent to chat: ${figures}`);
    // The restarts go on, so their number may have grown since the message.
    const lasting = figures.replace(/^\d+ restarts/, 'restarts');
    await expect(page.locator('.finding-figures')).toContainText(lasting);
    await expect(page.locator('.finding-source code')).toHaveAttribute('title', name);
    const scope = figures.match(/(per pod|for all pods)$/)[0];
    await expect(region(page, 'Cost over time').getByRole('heading')).toHaveText(new RegExp(` in .*, ${scope}$`));
    for (const part of [region(page, 'Finding'), page.locator('.chart canvas')])
      await expect(part).toBeInViewport({ ratio: 1 });
    await expect(graph(page)).toBeInViewport();
    await expect(page.locator('.crumbs [aria-current]')).toHaveText(name);
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(390);
    await expectAccessible(page, kind);

    await expect.poll(() => receivers.alerts.get(kind)?.annotations.summary).toContain(lasting);
    const { change } = (await listFindings(server)).find((finding) => finding.kind === kind);
    expect(change).toContain(lasting);
  });
}

test('the chart of an incident has the pushed cost of each pod, also across a rollout', async ({ open, server }) => {
  const page = await openPage(open, server, 'incident');
  const plot = page.locator('.chart .u-over');
  const { width, height } = await plot.boundingBox();
  const expectCosts = async (part, costs) => {
    await plot.hover({ position: { x: part * width, y: height / 2 } });
    await expect(page.locator('.chart-tip p b:not(:empty)')).toHaveText(costs);
  };
  await expectCosts(0.1, Array(3).fill('0.0100 cores'));
  await expectCosts(0.85, Array(2).fill('1.00 cores'));
  await expect(region(page, 'Pods').locator('tbody td:nth-child(2)')).toHaveText(['1.00 cores', '1.00 cores']);
});

test('a page has its pods and folded statistics, and Compare is one click further', async ({ open, server }) => {
  const page = await openPage(open, server, 'outlier');
  await expect(region(page, 'Pods').locator('tbody th').first()).toHaveText('search-3');
  await expect(page.getByText(/Measured per pod/)).toBeHidden();
  await page.getByText('Details and statistics').click();
  await expect(page.getByText(/Measured per pod/)).toBeVisible();
  await page.getByRole('radio', { name: 'Callers' }).click();
  await expect(page.locator('.half-title').first()).toContainText(ODD);
  await expectAccessible(page, 'the page of an outlier');

  await page.getByRole('link', { name: 'Open in Compare' }).click();
  await expect(page.locator('.table-row.marked [data-name]')).toHaveAttribute('data-name', ODD);
  expect(state(page).get('right.filter')).toContain('pod="search-3"');
  await page.locator('.finding-banner').getByRole('link').click();
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('Outlier in search search-3');
});

test('a page shows that it loads, and says if its finding does not exist', async ({ open }) => {
  const page = await open(null, PHONE);
  let allow;
  const isAllowed = new Promise((done) => (allow = done));
  await page.route('**/api/v1/findings?*', (route) => isAllowed.then(() => route.continue()));
  await page.goto('/?view=finding&finding=0');
  await expect(page.locator('.skeleton')).toBeVisible();
  allow();
  await page.getByRole('button', { name: 'Show all findings' }).click();
  await expect(page.locator('.history-finding')).toHaveCount(6);
  await expectAccessible(page, 'the history');
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(390);
});

test('the history has a bar for each finding of its range, and a tick for each release', async ({ open }) => {
  const page = await open('findings=all&from=now-6h');
  const tick = page.getByRole('link', { name: /^Release 1\.42\.0 of checkout at .*: Regression$/ });
  await expect(page.locator('.history-release')).toHaveCount(2);
  await settled(page);
  // The release and its regression began three hours ago, rounded down to ten minutes.
  const track = await page.locator('.history-finding.regression .history-track').boundingBox();
  const bar = await page.locator('.history-finding.regression .history-bar').boundingBox();
  const { x, width } = await tick.boundingBox();
  expect(Math.abs((bar.x - track.x) / track.width - 0.5)).toBeLessThan(0.05);
  expect(Math.abs(x + width / 2 - bar.x)).toBeLessThan(2);
  expect(Math.abs(bar.x + bar.width - track.x - track.width)).toBeLessThan(2);
  await expectAccessible(page, 'the history');
  await tick.click();
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('Regression in checkout 1.42.0');

  await page.goto('/?findings=all&from=now-7h&until=now-5h');
  await expect(page.locator('.history-finding .badge')).toHaveText(['Leak']);
});

test('the card of a leak comes first in the overview, with its band', async ({ open }) => {
  const page = await open('service=sessions&view=overview&from=now-6h');
  const card = page.locator('.kind').first();
  await expect(card.getByRole('heading', { level: 2 })).toHaveText('Memory in use');
  await expect(card.locator('.deviation')).toHaveCount(1);
});

/** Lets `change` rewrite the list of findings that the server returns. */
const rewriteFindings = (page, change) =>
  page.route('**/api/v1/findings?*', async (route) => {
    const list = await (await route.fetch()).json();
    await route.fulfill({ json: { ...list, findings: change(list.findings) } });
  });

test('long names, markup and findings of an earlier release fit their rows', { tag: '@chromium' }, async ({ open }) => {
  const page = await open(null, { viewport: { width: 1280, height: 720 } });
  const long = `<b>${'VeryLongName'.repeat(12)}`;
  await rewriteFindings(page, ([, , first, second]) => [
    { ...first, service: long, function: long, place: { file: long, line: 7 }, is_onset_known: false },
    { ...second, change: '' },
  ]);
  await page.goto('/');
  await expectWholeFindings(page);
  await expect(row(page, 'leak').locator('code')).toContainText('<b>VeryLongName');
  await expect(row(page, 'leak')).toContainText('since before');
  await expect(row(page, 'regression').locator('.finding-change')).toContainText('for the same work');
});

test('an incident that a regression explains keeps its own page', { tag: '@chromium' }, async ({ open, server }) => {
  const [, incident, , regression] = await listFindings(server);
  const page = await open(null);
  await rewriteFindings(page, () => [{ ...regression, replaces: [incident.id] }, incident]);
  await page.goto(`/?view=finding&finding=${incident.id}`);
  await expect(page.locator('.finding-figures b')).toHaveText(incident.change);
  await page.getByRole('link', { name: 'the regression in checkout 1.42.0' }).click();
  await expect(page.locator('.finding-figures b')).toHaveText(regression.change);
  await expect(region(page, 'Finding')).toContainText('It explains the incident in mail');
});

test(
  'a page shows the whole service if no frame has the name of its function',
  { tag: '@chromium' },
  async ({ open, server }) => {
    const [restarts] = await listFindings(server);
    const page = await open(null);
    await rewriteFindings(page, () => [
      { ...restarts, function: 'gone', evidence: { ...restarts.evidence, baseline: null } },
    ]);
    await page.goto(`/?view=finding&finding=${restarts.id}`);
    await drawn(page);
    await expect(page.locator('main h2')).toContainText(['Memory in use, per pod', 'All stacks, per pod']);
    await expect(page.getByRole('link', { name: 'Open in Explore' })).toBeVisible();
  },
);

test('the command line and MCP report the same findings, and the exit code of a release is its verdict', async ({
  server,
}) => {
  const run = (...words) => spawnSync(binary(), [...words, '--url', server.url], { encoding: 'utf8' });
  const findings = await listFindings(server);
  // The next check can change the figures and the duration of an incident.
  const steady = findings.slice(2);
  const listed = run('findings').stdout;
  for (const { id, change, summary, cost_text: cost } of steady)
    for (const text of [`finding=${id}`, change, summary, cost, '$0.0425 per core-hour'])
      expect(listed).toContain(text);
  expect(JSON.parse(run('findings', 'sessions', '--kind', 'LEAK', '--output', 'json').stdout).findings).toMatchObject([
    { function: LEAKING },
  ]);
  expect(run('findings', 'catalog', '--fail-if-empty')).toMatchObject({
    status: 3,
    stdout: expect.stringMatching(/^No open findings\./),
  });
  expect(run('findings', '--dismiss', steady[0].id).stdout).toMatch(/, dismissed[,)]/);
  expect(run('findings').stdout).not.toContain(steady[0].id);
  expect(run('findings', '--restore', steady[0].id).status).toBe(0);

  expect(run('release', 'checkout', '1.42.0', '--wait', '--output', 'markdown')).toMatchObject({
    status: 4,
    stdout: expect.stringContaining('applyDiscounts'),
  });
  expect(run('release', 'catalog', '0.10.0', '--wait')).toMatchObject({
    status: 0,
    stdout: expect.stringMatching(/^catalog 0\.10\.0: pass, after 0\.9\.0/),
  });
  expect(run('release', 'catalog', '0.9.0').status).toBe(3);
  expect(run('release', 'catalog', '0.11.0', '--wait', '--timeout', '200ms')).toMatchObject({
    status: 3,
    stderr: expect.stringContaining('within --timeout 200ms'),
  });
  expect(run('release', 'catalog', '').status).toBe(2);
  expect(run('release', 'checkout').stdout).toContain('checkout 1.42.0: fail');

  const body = JSON.stringify({
    jsonrpc: '2.0',
    id: 1,
    method: 'tools/call',
    params: { name: 'list_findings', arguments: { max_bytes: 20_000 } },
  });
  const answer = await fetch(`${server.url}/mcp`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', accept: 'application/json, text/event-stream' },
    body,
  });
  const answered = (await answer.json()).result.structuredContent.findings;
  expect(answered.map((each) => each.function)).toEqual(Object.values(FUNCTIONS));
  expect(answered.slice(2).map(({ change }) => change)).toEqual(steady.map(({ change }) => change));
});

const isFiring = ({ alerts }, kind) => Date.parse(alerts.get(kind)?.endsAt) > Date.now();

test('a dismissal ends the alert, and can be undone in its row', async ({ open, receivers }) => {
  const page = await open('');
  await expect.poll(() => isFiring(receivers, 'leak')).toBe(true);
  await row(page, 'leak').getByRole('button').click();
  await page.getByLabel('Reason').fill('<b>known');
  await expectAccessible(page, 'the dialog of a dismissal');
  await page.getByRole('button', { name: 'For an hour' }).click();
  await expect(page.locator('.findings-head')).toContainText('5 open findings');
  await expect(page.locator('.finding').nth(2)).toContainText(/sessions.*dismissed until .*Undo$/);
  await expect.poll(() => isFiring(receivers, 'leak')).toBe(false);

  // The button has kept the focus.
  await page.keyboard.press('Enter');
  await expect(page.locator('.findings-head')).toContainText('6 open findings');
  await expect.poll(() => isFiring(receivers, 'leak')).toBe(true);
  await row(page, 'leak').getByRole('link').click();
  await expect(region(page, 'Events')).toContainText(/Dismissed until [\d: -]+: <b>known/);
});

test('a page dismisses its whole service, and the start page says so', async ({ open, server, receivers }) => {
  const page = await openPage(open, server, 'regression');
  await page.getByRole('button', { name: /^Dismiss/ }).click();
  await page.getByRole('radio', { name: 'The whole service' }).click();
  await page.getByRole('button', { name: 'For good' }).click();
  await expect(page.locator('.finding-state')).toContainText(/^Dismissed.*service dismissed for good/);
  await expect(page.getByRole('button', { name: /^Undo/ })).toBeVisible();
  await expect.poll(() => isFiring(receivers, 'regression')).toBe(false);
  await page.getByRole('link', { name: 'Services' }).click();
  await page.getByRole('button', { name: 'Restore the service' }).click();
  await expect(page.locator('.finding.open')).toHaveCount(6);
});

test('releases have verdicts, and a quiet page says what was checked', async ({ open, server }) => {
  const page = await open('findings=releases');
  await expect(row(page, 'fail')).toContainText('checkout 1.42.0');
  await expect(row(page, 'pass')).toContainText('catalog 0.10.0');
  for (const { id } of await listFindings(server))
    await fetch(`${server.url}/api/v1/findings/dismiss?id=${id}`, { method: 'POST' });
  await page.goto('/');
  await expect(page.locator('.findings-head')).toContainText(/No open findings\. Checked for .* up to [\d: -]+\./);
  await page.locator('.findings-head summary').click();
  await expect(page.locator('.findings-head details')).toHaveText(/7 services/, RENDERED);
  await page.getByText('History', { exact: true }).click();
  const undo = page.getByRole('button', { name: /^Undo/ });
  for (let left = 6; left > 0; left--) {
    await expect(undo).toHaveCount(left);
    await undo.first().click();
  }
  await expect(page.locator('.history-finding.open')).toHaveCount(6);
});
