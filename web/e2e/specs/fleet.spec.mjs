// All services at once, weeks of profiles, and numbers that a cut graph, a missing duration or another profiler could falsify.

import { expect } from '../fixtures.mjs';
import { ALLOY_GOROUTINES, CALLS, DAY, ENCODE, SDK_GOROUTINES, SERVICES, test, WIDE } from '../fleet.mjs';
import { toQuery } from '../known-load.mjs';
import { CPU, drawn, expectAccessible, functionNames, graph, RENDERED, settled, state } from '../page.mjs';

/** The last week in which only the fleet has profiles. */
const week = ({ seededAt }) => ({ from: seededAt - 8 * DAY, until: seededAt - DAY });
const row = (page, name) => page.locator('.table-row').filter({ has: page.locator(`[data-name="${name}"]`) });
const notes = (page) => page.getByRole('list', { name: 'Notes on these numbers' });

/** Selects a block of a flame graph by keys, and returns what is read out for it. */
async function describeBlock(half, keys) {
  await half.locator('.flame-scroll').focus();
  for (const key of ['Home', ...keys]) await half.page().keyboard.press(key);
  return half.locator('.flame-selection');
}

test('Functions opens with the ranking of the fleet, by function and by package', async ({ open, server }) => {
  const page = await open(toQuery({ view: 'functions', ...week(server) }));
  const items = page.locator('.function-list > li');
  await expect(items.first()).toHaveText(
    new RegExp(`safeAddString[\\s\\S]*0\\.630 cores\\s+in ${SERVICES} services\\s+20\\.0 %`),
    RENDERED,
  );
  await items.first().getByRole('button', { name: 'Shares' }).click();
  await expect(items.first().getByRole('row')).toHaveCount(SERVICES + 1);
  await expect(items.first().getByRole('row').filter({ hasText: 'fleet/0' })).toHaveText(
    /0\.0300 cores\s+0\.0300 cores\s+60\.0 %/,
    RENDERED,
  );
  await expectAccessible(page, 'ranking');
  await page.getByRole('radio', { name: 'Total', exact: true }).click();
  await expect(items.first()).toHaveText(/^main\.serve\s+3\.15 cores/, RENDERED);
  await page.getByRole('radio', { name: 'By package' }).click();
  await expect(items.first()).toHaveText(/^go\.uber\.org\/zap\/zapcore\s+0\.840 cores\s+in 21 services/, RENDERED);
  await items.first().getByRole('button').click();
  await drawn(page);
  await expect(page.locator('.search-share')).toHaveText(/^26\.7 %/, RENDERED);
});

test('Explore shows all services, and leads to one of them', async ({ open, server }) => {
  const page = await open(toQuery({ service: 'fleet/0', type: CPU, ...week(server) }));
  await drawn(page);
  await page.keyboard.press('p');
  await page.getByRole('option', { name: 'All services' }).click();
  await expect(page.locator('.series .card-head .muted')).toHaveText(
    'mean 3.15 cores · 21 processes, 0.150 cores each · top 20 of 21',
  );
  await drawn(page);
  await expect(row(page, ENCODE)).toHaveText(/0\.630 cores\s+20\.0 %/, RENDERED);
  await page
    .getByRole('list', { name: 'Series by service_name' })
    .getByRole('button', { name: 'fleet/20 0.250 cores' })
    .click();
  await expect(page.locator('.crumb-value')).toHaveText(/^0\.250 cores · /);
  expect(state(page).get('service')).toBe('fleet/20');
});

test('every view shows 7 and 30 days', async ({ open }) => {
  for (const from of ['now-7d', 'now-30d']) {
    const at = (more) => `/?${toQuery({ service: 'fleet/20', type: CPU, from, ...more })}`;
    const page = await open(null);
    await page.goto(at({ pane: 'trend' }));
    await expect(page.locator('.series .card-head .muted')).toHaveText('mean 0.250 cores');
    await expect(page.locator('.legend.column li').first()).toHaveText(/app20\.Run\s+0\.210 cores\s+84\.0 %/, RENDERED);
    await page.goto(at({ pane: 'sandwich', func: 'main.serve' }));
    await expect(await describeBlock(page.locator('.half').last(), [])).toHaveText(/^main\.serve: total 0\.250 cores/);
    await page.goto(at({ view: 'heatmap' }));
    await expect(page.locator('.exemplars tbody tr').first()).toHaveText(
      /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\s+3\.00 h/,
      RENDERED,
    );
    await page.goto(at({ view: 'spans' }));
    await page.getByText('No spans here').waitFor();
    await page.goto(at({ view: 'services', find: 'fleet/20' }));
    await expect(page.locator('.service-row .value')).toHaveText(/^0\.2\d\d cores$/);
    await page.goto(at({ view: 'functions', find: 'safeAdd' }));
    await expect(page.locator('.function-list > li')).toHaveText(/0\.6\d\d cores\s+in 21 services/, RENDERED);
    await page.close();
  }
});

test('says if profiles cover little of the range, and if a limit has cut it', async ({ open }) => {
  const page = await open(toQuery({ service: 'fleet/20', type: CPU, from: 'now-90d' }));
  await drawn(page);
  await expect(notes(page).locator('.warning')).toHaveText(/retention/);
  await expect(notes(page)).toContainText('Profiles cover');
  await expect(page.locator('.crumb-value')).toHaveText(/^0\.250 cores/);
  await page.goto(`/?${toQuery({ service: 'fleet/20', type: CPU, from: 'now-90d', view: 'heatmap' })}`);
  await expect(notes(page)).toHaveText(/retention/);
});

test('does not count what was before the range', async ({ open, server }) => {
  const page = await open(
    toQuery({ service: 'released', type: CPU, from: server.seededAt - 10 * 60_000 + 1, until: server.seededAt }),
  );
  await expect(page.locator('.crumb-value')).toHaveText('1.00 cores · 9.00 min in 9 profiles');
});

test('the values of a label add up, and say how long each one ran', async ({ open }) => {
  const page = await open(toQuery({ service: 'released', type: CPU }));
  await drawn(page);
  await page.keyboard.press('v');
  await expect(page.getByRole('region', { name: 'version' }).locator('.value-button')).toHaveText(
    [
      /^1\s+ran 40 min\s+0\.667 cores\s+66\.7 %\s+\$250 a year$/,
      /^2\s+ran 20 min\s+0\.333 cores\s+33\.3 %\s+\$120 a year$/,
    ],
    RENDERED,
  );
});

test('the table, the search and the callers are exact in a graph that is cut', async ({ open }) => {
  const page = await open(toQuery({ service: 'wide', type: CPU, nodes: 2048 }));
  await drawn(page);
  await expect(page.locator('.table-row').first()).toHaveText(
    /^malloc[\s\S]*1\.00 cores\s+44\.4 %\s+1\.00 cores/,
    RENDERED,
  );
  await page.locator('#search').fill('other');
  await page.getByText('No function matches').waitFor();
  await page.locator('#search').fill('malloc');
  await expect(page.locator('.search-share')).toHaveText(/^44\.4 %/, RENDERED);
  await row(page, 'malloc').dblclick();
  await drawn(page);
  await expect(await describeBlock(page.locator('.half').first(), [])).toHaveText(/^malloc: total 1\.00 cores/);
  await expect(await describeBlock(page.locator('.half').first(), ['ArrowUp'])).toHaveText(
    /^g\d+: total 0\.0167 cores/,
  );
  // The block after `big` is one of a hundred equal ones.
  await page.goto(`/?${toQuery({ service: 'wide', type: CPU, nodes: 2048 })}`);
  await drawn(page);
  const box = await graph(page).boundingBox();
  await page.mouse.click(box.x + box.width * 0.336, box.y + 48);
  await expect(page.locator('.table-row').first()).toHaveText(/^malloc[\s\S]*0\.0100 cores\s+66\.7 %/, RENDERED);
  expect(await functionNames(page)).not.toContain('main');
  // The table stays exact with a filter, here from a link of an earlier release.
  await page.goto(`/?${toQuery({ service: 'wide', type: CPU, nodes: 2048, frames: '~big' })}`);
  await drawn(page);
  await expect(page.locator('.table-row').first()).toHaveText(/^malloc[\s\S]*1\.00 cores\s+44\.4 %/, RENDERED);
  expect(await functionNames(page)).not.toContain('big');
  expect(await functionNames(page)).not.toContain('other');
});

test('the table and the callers of a diff are exact in a graph that is cut', async ({ open }) => {
  const page = await open(
    toQuery({
      view: 'compare',
      service: 'wide',
      type: CPU,
      'right.service': 'released',
      scale: 'value',
      nodes: 2048,
      search: 'malloc',
    }),
  );
  await expect(row(page, 'malloc')).toHaveText(/^malloc\s+1\.00\s+0\s+−1\.00/, RENDERED);
  await row(page, 'malloc').dblclick();
  await drawn(page);
  await expect(await describeBlock(page.locator('.half').first(), [])).toHaveText(
    /^malloc: baseline 1\.00 cores, comparison 0 cores/,
  );
});

test('the table of an uploaded file does not depend on the number of nodes', async ({ open, server }) => {
  const profile = Buffer.from(WIDE.map(([path, value]) => `${path} ${Math.round(value)}`).join('\n')).toString(
    'base64',
  );
  const uploaded = await fetch(`${server.url}/adhocprofiles.v1.AdHocProfileService/Upload`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ name: 'wide.folded', profile }),
  });
  const page = await open(toQuery({ view: 'files', file: (await uploaded.json()).id, nodes: 2048 }));
  await expect(page.locator('.table-row').first()).toHaveText(/^malloc[\s\S]*44\.4 %/, RENDERED);
  expect(await functionNames(page)).not.toContain('other');
});

test('the tables of the server are those of the shared cases', async ({ open }) => {
  const page = await open(null);
  for (const [i, { name, functions }] of CALLS.entries()) {
    await page.goto(`/?${toQuery({ service: `calls/${i}`, type: CPU, pane: 'table' })}`);
    await settled(page, '.table-row');
    const rows = await page
      .locator('.table-row')
      .evaluateAll((all) =>
        all.map((each) => [
          each.querySelector('[data-name]').dataset.name,
          [...each.querySelectorAll('.value')].map((cell) => Number.parseFloat(cell.textContent)),
        ]),
      );
    expect(Object.fromEntries(rows), name).toEqual(functions);
  }
});

test('a profile without a duration shows its sum', async ({ open }) => {
  const page = await open(toQuery({ view: 'services', type: CPU, find: 'untimed' }));
  await expect(page.locator('.service-row .value')).toHaveText('30.0 s');
  await page.locator('.service-row').click();
  await page.getByRole('link', { name: 'CPU', exact: true }).click();
  await drawn(page);
  await expect(page.locator('.series .card-head .muted')).toHaveText('sum 30.0 s');
  await expect(row(page, 'work')).toHaveText(/30\.0 s\s+100 %/, RENDERED);
  await expect(notes(page)).toContainText('no duration');
});

test('goroutines of two profilers are one kind, in whole numbers, whichever type a link names', async ({ open }) => {
  for (const type of [ALLOY_GOROUTINES, SDK_GOROUTINES]) {
    const page = await open(toQuery({ view: 'services', type }));
    await expect(page.locator('.service-row').filter({ has: page.locator('.value') })).toHaveText(
      [/^scraped\s+9000\s/, /^pushed\s+22\s/],
      RENDERED,
    );
    await page.keyboard.press('t');
    await expect(page.getByRole('option')).toHaveText([/^CPU/, /^Goroutines/]);
    await page.goto(`/?${toQuery({ view: 'functions', type })}`);
    await expect(page.locator('.function-list > li').first()).toHaveText(/^main\.leak\s+9000\s+in 1 service/, RENDERED);
    await page.goto(`/?${toQuery({ service: 'pushed', type })}`);
    await expect(row(page, 'main.export')).toHaveText(/10\s+46\.3 %\s+10\s+46\.3 %/, RENDERED);
    expect(await functionNames(page)).toEqual(['main.export', 'main.serve']);
    await page.close();
  }
});
