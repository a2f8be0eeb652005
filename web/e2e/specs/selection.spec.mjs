// One selection for everything on the screen: the panes, the exports, the sides of a comparison, and what is typed.

import { gunzipSync } from 'node:zlib';
import { expect, PER_WORKER, provideServer, test as base } from '../fixtures.mjs';
import {
  chooseFile,
  CPU,
  download,
  drawn,
  expectAccessible,
  FULL_COMPARE,
  functionNames,
  settled,
  state,
} from '../page.mjs';
import { pprof, push } from '../seed.mjs';

const MINUTE = 60_000;
const TILL = `service=till&type=${encodeURIComponent(CPU)}`;
const TRACE = '4bf92f3577b34da6a3ce929d0e0e4736';

/**
 * Twenty minutes of two pods. Both `checkout` and `browse` call `encode`. The pod `shop-2` does twice the work of
 * `shop-1`, and a little more of it in `browse`.
 */
async function pushTill(url, now) {
  const series = [];
  for (let ago = 20; ago > 0; ago--) {
    for (const pod of [1, 2]) {
      const samples = [
        { stack: ['main', 'checkout', 'encode'], values: [pod * 12e9], labels: { trace_id: TRACE } },
        { stack: ['main', 'checkout', 'pay'], values: [pod * 6e9] },
        { stack: ['main', 'browse', 'encode'], values: [pod === 1 ? 42e9 : 90e9] },
      ];
      const profile = pprof({ types: [['cpu', 'nanoseconds']], samples, timeMs: now - ago * MINUTE, duration: 60e9 });
      series.push({ labels: { __name__: 'process_cpu', service_name: 'till', pod: `shop-${pod}` }, profile });
    }
  }
  await push(url, '', series);
}

const test = base.extend({ server: [({}, use) => provideServer(pushTill, use), PER_WORKER] });

const exported = async (page, name) => String((await download(page, name)).bytes);
const fileOf = (name, content) => ({ name, mimeType: 'application/octet-stream', buffer: Buffer.from(content) });
const dataOf = (html) => JSON.parse(/id="profile">(.*?)<\/script>/s.exec(html)[1]);

/** Zooms into the second callee of `main`, which is `checkout`. */
async function zoomIntoCheckout(page) {
  await drawn(page);
  for (const key of ['g', 'ArrowDown', 'ArrowDown', 'ArrowRight', 'Enter']) await page.keyboard.press(key);
  await expect(page.locator('.crumb [aria-current]')).toHaveText('checkout');
}

async function upload(page, files, service) {
  await page.keyboard.press('u');
  await page.getByRole('dialog').locator('input[type=file]').setInputFiles(files);
  await expect(page.locator('.drop li')).toHaveCount(files.length);
  if (service) {
    await page.getByRole('dialog').getByText('Store in a service').click();
    await page.getByLabel('Service name').fill(service);
  }
  await page.getByRole('button', { name: 'Upload', exact: true }).click();
}

test('every export and the lines follow the zoom', async ({ open }) => {
  const page = await open(`${TILL}&filter=pod=shop-1&fold=0&func=encode`);
  await zoomIntoCheckout(page);
  expect(await exported(page, /^Folded/)).toBe('main;checkout;encode 240000000000\nmain;checkout;pay 120000000000\n');
  const profile = gunzipSync((await download(page, /^pprof/)).bytes);
  expect([profile.includes('pay'), profile.includes('browse')]).toEqual([true, false]);
  for (const format of [/^HTML/, /^SVG/]) {
    const text = await exported(page, format);
    expect(text).toContain('Only the stacks that begin with main › checkout');
    expect(text).toMatch(/pod=&quot;shop-1&quot;}, \d{4}-\d\d-\d\d \d\d:\d\d/);
    expect(text).not.toMatch(/browse\b/);
  }
  const rows = dataOf(await exported(page, /^HTML/)).functions;
  expect(rows.find(({ name }) => name === 'encode').own).toBeCloseTo(0.2);

  await page.getByRole('radio', { name: 'Lines' }).click();
  const cost = page.getByRole('region', { name: 'Lines' }).locator('tbody td').nth(1);
  await expect(cost).toHaveText(/^0\.20/);
  await page.getByRole('button', { name: /^Reset/ }).click();
  await expect(cost).toHaveText(/^0\.90/);
});

test('the lines of a diff and of a file follow the zoom', async ({ open }) => {
  const sides = 'left.filter=pod=shop-1&right.filter=pod=shop-2';
  const page = await open(`${TILL}&${FULL_COMPARE}&${sides}&scale=value&fold=0&func=encode`);
  await zoomIntoCheckout(page);
  await page.getByRole('radio', { name: 'Lines' }).click();
  const cells = page.getByRole('region', { name: 'Lines' }).locator('tbody td');
  await expect(cells).toHaveText(['10', /^0\.20/, /^0\.20/, /^0\.40/, /^0\.40/, '']);

  const samples = [
    { stack: ['main', 'checkout', 'encode'], values: [2e9] },
    { stack: ['main', 'browse', 'encode'], values: [7e9] },
  ];
  await upload(page, [fileOf('run.pb', pprof({ types: [['cpu', 'nanoseconds']], samples, timeMs: 1e12 }))]);
  await page.waitForURL(/view=files/);
  await zoomIntoCheckout(page);
  await page.getByRole('radio', { name: 'Lines' }).click();
  await expect(cells).toHaveText(['10', /^2\.0/, /^2\.0/, '']);
});

test('the export of a trace is headed as that trace', async ({ open }) => {
  const page = await open(`${TILL}&trace=${TRACE}`);
  await drawn(page);
  expect(dataOf(await exported(page, /^HTML/)).title).toBe(`till · CPU · trace ${TRACE}`);
  expect(await exported(page, /^SVG/)).toContain(`Only the samples of trace ${TRACE}`);
});

test('the SVG is the graph of the open pane', async ({ open }) => {
  const page = await open(null);
  /** Reads the file as a browser does, and lists the names of its frames or boxes from top to bottom. */
  const readSvg = async (pane) => {
    await page.goto(`/?${TILL}&func=encode&pane=${pane}`);
    await settled(page, '.flame-scroll canvas, .call-graph');
    return page.evaluate(
      (text) => {
        const file = new DOMParser().parseFromString(text, 'image/svg+xml');
        const names = [...file.querySelectorAll('g > title')].map((title) => title.textContent.split(':')[0]);
        return { names, arrows: file.querySelectorAll('g > path[stroke^="#"]').length };
      },
      await exported(page, /^SVG/),
    );
  };
  expect((await readSvg('sandwich')).names.join(' ')).toBe('encode browse checkout main main encode');
  expect((await readSvg('inverted')).names.slice(0, 3)).toEqual(['total', 'encode', 'pay']);
  const calls = await readSvg('calls');
  expect([calls.arrows, calls.names.includes('checkout → pay')]).toEqual([5, true]);
});

test('the HTML of a diff by share has the real baseline, and no colour within the noise', async ({ open }) => {
  const page = await open(`${TILL}&${FULL_COMPARE}&left.filter=pod=shop-1&right.filter=pod=shop-2&scale=share`);
  await drawn(page);
  const file = await page.context().newPage();
  await file.setContent(await exported(page, /^HTML/));
  const frame = (name) => file.getByRole('group', { name: 'Flame graph' }).getByRole('button', { name });
  await expect(frame('browse')).toHaveAttribute('title', 'browse: 1.5 cores (71.4 %), before 0.7 cores (70.0 %)');
  for (const name of ['total', 'browse', 'checkout'])
    await expect(frame(name)).toHaveCSS('background-color', 'rgb(226, 227, 231)');
  await expect(file.getByRole('row', { name: /encode/ })).toContainText('+0.48 points');
  await file.close();
});

test('sides that the page has chosen follow the time picker', async ({ open, server }) => {
  const page = await open(`${TILL}&view=compare`);
  const choose = async (range) => {
    await settled(page, '.sides-line');
    await page.locator('#time').click();
    await page.getByRole('button', { name: range }).click();
  };
  await page.waitForURL(/left\.from/);
  await choose('Last 15 minutes');
  await page.waitForURL((url) => !url.searchParams.has('left.from'));
  await choose('Last 3 hours');
  await page.waitForURL(/left\.from/);
  expect(Number(state(page).get('left.from'))).toBe(server.seededAt - 20 * MINUTE - 1);

  await page.getByRole('button', { name: 'Sides and options' }).click();
  await page.getByLabel('Ranges').selectOption('before');
  await choose('Last 5 minutes');
  await expect.poll(() => state(page).get('left.from')).toBe('now-10m');
});

test('a range of decades does not freeze a chart', async ({ open }) => {
  for (const view of ['', 'pane=trend', FULL_COMPARE, 'view=heatmap']) {
    const page = await open(`${TILL}&from=now-15m&${view}`);
    await settled(page, 'main canvas');
    // A grid of all steps since then would have millions of entries. This counts them, in place of measuring the time.
    await page.evaluate(() => {
      const { set } = Map.prototype;
      Map.prototype.set = function (key, value) {
        if (this.size > 100_000) throw new Error('the grid is too large');
        return set.call(this, key, value);
      };
    });
    await page.locator('#time').click();
    await page.getByRole('textbox', { name: 'From' }).fill('2000-01-01');
    await page.keyboard.press('Enter');
    await page.waitForURL(/from=09/);
    await settled(page);
    await page.close();
  }
});

test('a backslash in a pattern is kept, and every example of a time is accepted', async ({ open }) => {
  const page = await open(TILL);
  await page.locator('#filter').fill(String.raw`pod=~"shop-\d"`);
  await page.keyboard.press('Enter');
  await page.waitForURL(/filter=/);
  await drawn(page);
  expect(await functionNames(page)).toContain('pay');

  await page.locator('#time').click();
  const examples = await page.locator('.examples > span').allTextContents();
  expect(examples).toHaveLength(3);
  for (const example of examples) {
    const query = new URLSearchParams({ from: example, until: 'now+3650d' });
    expect((await page.request.get(`/api/v1/times?${query}`)).status(), example).toBe(200);
  }
});

test('two Go profiles are compared in the type with which each opens', async ({ open }) => {
  const types = [
    ['samples', 'count'],
    ['cpu', 'nanoseconds'],
  ];
  const profileOf = (values) => pprof({ types, samples: [{ stack: ['main'], values }], timeMs: 1e12 });
  const page = await open('view=files');
  await settled(page);
  await upload(page, [fileOf('a.pb', profileOf([100, 1e9])), fileOf('b.pb', profileOf([1537, 1.92e9]))]);
  await drawn(page);
  await expect(page.locator('.compare-sum')).toContainText('+92');
  await expect(page.locator('#type')).toContainText('cpu');
});

test('Store in a service treats a file as flamelake push does', async ({ open }) => {
  const page = await open('view=files', { realTime: true });
  await settled(page);
  await upload(page, [fileOf('empty.pb', '')], 'nothing');
  await expect(page.getByRole('dialog').getByRole('alert')).toHaveText('nothing was stored: the file is empty');
  await page.keyboard.press('Escape');

  const types = [
    ['contentions', 'count'],
    ['delay', 'nanoseconds'],
  ];
  const waits = pprof({ types, samples: [{ stack: ['main', 'wait'], values: [1, 1e9] }], timeMs: 1e12 });
  for (const [file, service, type] of [
    [fileOf('block.pb', waits), 'locks', /^block:/],
    [fileOf('mutex.pb', waits), 'other locks', /^mutex:/],
    [fileOf('run.folded', 'main;wait 5'), 'api.cpu', /^process_cpu:/],
    [fileOf('run.folded', 'main;wait 5'), 'ö "x", y.wall', /^process_cpu:/],
  ]) {
    await upload(page, [file], service);
    await expect.poll(() => state(page).get('service')).toBe(service);
    await drawn(page);
    expect(state(page).get('type')).toMatch(type);
    expect(await functionNames(page)).toContain('wait');
  }
});

test('an uploaded file can be deleted, from the list and from its page', async ({ open }) => {
  const page = await open('view=files');
  for (const name of ['first.folded', 'second.folded']) {
    await settled(page);
    await page.keyboard.press('u');
    await chooseFile(page, fileOf(name, 'main 1'));
    await page.getByRole('button', { name: 'Upload', exact: true }).click();
    await page.getByRole('heading', { name }).waitFor();
  }
  const link = page.url();
  for (const name of ['second.folded', 'first.folded']) {
    await page.getByRole('button', { name: `Delete ${name}` }).click();
    await expectAccessible(page, 'deleting a file');
    // The second click must not open the row that is below the dialog.
    await page.getByRole('button', { name: 'Delete the file' }).dblclick();
    await settled(page, '.file-list, .notice');
    await expect(page.getByRole('button', { name, exact: true })).toHaveCount(0);
  }
  await page.goto(link);
  await page.getByText('there is no ad hoc profile').waitFor();
});
