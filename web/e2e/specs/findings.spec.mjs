// The findings on the start page, and their evidence.

import { spawnSync } from 'node:child_process';
import { FLAGS, LEAKING, ODD, seedFindings, SLOWER, WASTEFUL } from '../findings.mjs';
import { expect, PER_WORKER, provideServer, test as base } from '../fixtures.mjs';
import { drawn, expectAccessible, expectWholeFindings, RENDERED, settled, state } from '../page.mjs';
import { binary } from '../server.mjs';

const test = base.extend({ server: [({}, use) => provideServer(seedFindings, use, FLAGS), PER_WORKER] });

const row = (page, kind) => page.locator(`.findings .finding.${kind}`);
const marked = (page) => page.locator('.table-row.marked [data-name]');

test('the start page leads with findings by urgency, and one click opens each kind of evidence', async ({ open }) => {
  const page = await open('');
  await expect(page.locator('.finding .badge')).toHaveText(['Leak', 'Regression', 'Outlier', 'Advice']);
  await expect(page.getByRole('region', { name: 'Findings' })).toContainText('$0.0425 per core-hour');
  await expect(page.locator('.service-row').first()).toHaveText(/^checkout[\s\S]*cores[\s\S]*\$[\d,]+00\n/, RENDERED);
  await expect(row(page, 'regression').locator('.finding-cells')).toHaveText(
    /^checkout 1\.42\.0\s+pricing\.applyDiscounts main\.go\s+CPU [\d.]+ → [\d.]+ cores\s+about .* a year\s+since /,
    RENDERED,
  );
  // Advice has a chart too, but it is not a fault.
  await expect(page.locator('.small-chart')).toHaveCount(4);
  await expect(page.locator('.small-chart .fault')).toHaveCount(3);
  await expectWholeFindings(page);
  await expectAccessible(page, 'findings');
  const follow = async (kind, name) => {
    await row(page, kind).getByRole('link').click();
    await drawn(page);
    await expect(
      page.getByRole('region', { name: 'Finding', exact: true }).locator('.finding-function code'),
    ).toHaveAttribute('title', name);
    // The table of advice lists only the function that the rule matched.
    if (kind !== 'advice') await expect(marked(page)).toHaveAttribute('data-name', name);
  };

  await follow('regression', SLOWER);
  expect(['left.filter', 'right.filter'].map((name) => state(page).get(name))).toEqual([
    'version="1.41.0"',
    'version="1.42.0"',
  ]);
  // The evidence has fixed times. Only the range to which Services returns moves with the clock.
  expect([...state(page)].filter(([, value]) => value.includes('now'))).toEqual([['home', 'now-1h~now']]);
  await expect(page.locator('.headline')).toHaveText(/^Regression.*regression.*applyDiscounts/);
  await expect(page.locator('.finding-banner')).toContainText(
    /for all pods[\s\S]*Measured per pod: .*applyDiscounts cost/,
  );
  await page.goBack();

  await follow('outlier', ODD);
  expect(state(page).get('right.filter')).toContain('pod="search-3"');
  await page.goBack();

  await follow('advice', WASTEFUL);
  await expect(page.locator('#search')).toHaveValue('"regexp.MustCompile"');
  await expect(page.locator('.finding-banner')).toContainText('Compile each expression once');
  await page.goBack();

  await follow('leak', LEAKING);
  await expect(page.getByRole('list', { name: 'Lines' }).getByRole('listitem')).toHaveCount(6);
  await expect(page.getByRole('region', { name: 'Processes' })).toContainText(/\d+ restarts/);
  await expect(page.locator('.table-row [data-name]').first()).toHaveAttribute('data-name', LEAKING);
  await expectAccessible(page, 'leak');
});

test('a link from the command line opens the evidence, also in the dark on a phone', async ({ open, server }) => {
  const { findings } = await (await fetch(`${server.url}/api/v1/findings`)).json();
  const options = { viewport: { width: 360, height: 740 }, colorScheme: 'dark' };
  for (const { service, id } of findings.filter(({ kind }) => kind === 'leak' || kind === 'regression')) {
    const page = await open(`view=finding&service=${service}&finding=${id}`, options);
    await drawn(page);
    await expect(page.locator('.finding-banner')).toContainText(service);
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(360);
  }
  const page = await open('view=finding&finding=0', options);
  await page.getByRole('button', { name: 'Show all findings' }).click();
  await expectAccessible(page, 'findings');
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(360);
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
  await rewriteFindings(page, ([first, second]) => [
    { ...first, service: long, function: long, place: { file: long, line: 7 }, is_onset_known: false },
    { ...second, change: '' },
  ]);
  await page.goto('/');
  await expectWholeFindings(page);
  await expect(row(page, 'leak').locator('code')).toContainText('<b>VeryLongName');
  await expect(row(page, 'leak')).toContainText('since before');
  await expect(row(page, 'regression').locator('.finding-change')).toContainText('for the same work');
});

test('the link to an incident opens the finding that explains it', { tag: '@chromium' }, async ({ open }) => {
  const page = await open(null);
  await rewriteFindings(page, (findings) => findings.map((each) => ({ ...each, replaces: ['abc'] })));
  await page.goto('/?view=finding&service=checkout&finding=abc');
  await drawn(page);
  await expect(page.locator('.finding-banner .badge')).toHaveText('Regression');
});

test('restarts without an earlier heap show a line for each process', { tag: '@chromium' }, async ({ open }) => {
  const page = await open(null);
  await rewriteFindings(page, ([leak]) => [
    { ...leak, kind: 'restarts', function: '', evidence: { ...leak.evidence, baseline: null } },
  ]);
  await page.goto('/');
  await settled(page, '.finding');
  await row(page, 'restarts').getByRole('link').click();
  await expect(page.getByRole('list', { name: 'Lines' }).getByRole('listitem')).toHaveCount(6);
  await expect(page.locator('.growth-legend')).toHaveCount(0);
});

test('the command line and MCP report the same findings, and the exit code of a release is its verdict', async ({
  server,
}) => {
  const run = (...words) => spawnSync(binary(), [...words, '--url', server.url], { encoding: 'utf8' });
  const { findings } = await (await fetch(`${server.url}/api/v1/findings`)).json();
  const listed = run('findings').stdout;
  for (const { id, summary, cost_text: cost } of findings)
    for (const text of [`finding=${id}`, summary, cost, '$0.0425 per core-hour']) expect(listed).toContain(text);
  expect(JSON.parse(run('findings', 'sessions', '--kind', 'LEAK', '--output', 'json').stdout).findings).toMatchObject([
    { function: LEAKING },
  ]);
  expect(run('findings', 'catalog', '--fail-if-empty')).toMatchObject({
    status: 3,
    stdout: expect.stringMatching(/^No open findings\./),
  });
  expect(run('findings', '--dismiss', findings[0].id).stdout).toMatch(/, dismissed[,)]/);
  expect(run('findings').stdout).not.toContain(findings[0].id);
  expect(run('findings', '--restore', findings[0].id).status).toBe(0);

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
    params: { name: 'list_findings', arguments: {} },
  });
  const answer = await fetch(`${server.url}/mcp`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', accept: 'application/json, text/event-stream' },
    body,
  });
  expect((await answer.json()).result.structuredContent.findings.map((each) => each.function)).toEqual(
    findings.map((each) => each.function),
  );
});

test('releases have verdicts, findings can be dismissed and restored, and a quiet page says what was checked', async ({
  open,
}) => {
  const page = await open('findings=releases');
  await expect(row(page, 'fail')).toContainText('checkout 1.42.0');
  await expect(row(page, 'pass')).toContainText('catalog 0.10.0');
  await page.getByText('Open', { exact: true }).click();
  for (let left = 4; left > 0; left--) {
    await expect(page.getByRole('button', { name: /^Dismiss/ })).toHaveCount(left);
    await page
      .getByRole('button', { name: /^Dismiss/ })
      .first()
      .click();
  }
  await expect(page.locator('.findings-head')).toContainText(/No open findings\. Checked up to/);
  await page.locator('.findings-head summary').click();
  await expect(page.locator('.findings-head details')).toHaveText(/5 services/, { useInnerText: true });
  await page.getByText('History', { exact: true }).click();
  for (let left = 4; left > 0; left--) {
    await expect(page.getByRole('button', { name: /^Restore/ })).toHaveCount(left);
    await page
      .getByRole('button', { name: /^Restore/ })
      .first()
      .click();
  }
  await settled(page);
  await expect(page.locator('.finding.open')).toHaveCount(4);
});
