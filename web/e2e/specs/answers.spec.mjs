// An answer belongs to the request that got it: what the page shows and exports while queries are slow, fail or are refused.

import { CUSTOMERS, enterToken, fail, PODS, setFilter, STORE, test } from '../customers.mjs';
import { expect } from '../fixtures.mjs';
import { download, drawn, functionNames, graph, nextFrame } from '../page.mjs';
import { generator } from '../seed.mjs';

test('the old graph is not exported under a new filter, and goes when the query fails', async ({ openAs, server }) => {
  const { page, intercept } = await openAs(server.tokens.acme, `${STORE}&filter=pod=east`);
  await drawn(page);
  const held = [];
  intercept((route) => held.push(route));
  await setFilter(page, 'pod=west');
  await page.getByRole('button', { name: 'Export' }).click();
  const menu = page.getByRole('dialog', { name: 'Export' });
  await expect(menu).toContainText('Waiting for the query');
  await expect(menu.getByRole('button', { disabled: false })).toHaveCount(0);

  intercept(fail);
  for (const route of held) await fail(route);
  await page.getByText('The query failed').waitFor();
  await expect(graph(page)).toHaveCount(0);
  expect(await functionNames(page)).toEqual([]);

  intercept();
  await page.getByRole('button', { name: /^Refresh/ }).click();
  await drawn(page);
  const html = String((await download(page, /^HTML/)).bytes);
  expect([html.includes('acme_west_work'), html.includes('acme_east')]).toEqual([true, false]);
});

test('the figures of one pair of files are never below the names of another', async ({ openAs, server }) => {
  const [one, two] = server.files.acme;
  const { page, intercept } = await openAs(server.tokens.acme, `view=files&file=${one}&against=${two}`);
  await drawn(page);
  await expect(page.locator('.compare-sum')).toContainText('+100');
  const held = [];
  intercept((route) => held.push(route));
  await page.getByRole('button', { name: /^Compare with/ }).click();
  await page.getByRole('option', { name: /three/ }).click();
  await expect.poll(() => held.length).toBe(1);
  await expect(page.locator('.compare-sum, canvas')).toHaveCount(0);
  await fail(held[0]);
  await page.getByText('out of order').waitFor();
  await expect(page.locator('.compare-sum, canvas')).toHaveCount(0);
});

test('Refresh loads the shared settings, and Save keeps what another user has set', async ({ openAs, server }) => {
  const { token } = await server.createToken('beta');
  const call = (method, body) => server.call(token, 'POST', `settings.v1.SettingsService/${method}`, body);
  const set = (name, value) => call('Set', { setting: { name, value } });
  const stored = async () => (await call('Get', {})).settings.find(({ name }) => name === 'trace-url')?.value;
  const [first, second] = ['first', 'second'].map((host) => `https://${host}.example/{traceId}`);
  const { page } = await openAs(token, `${STORE}&view=spans`);
  await expect(page.getByRole('note')).toHaveText('beta_banner');

  await page.getByRole('button', { name: 'Link to traces' }).click();
  await set('trace-url', first);
  await page.getByRole('button', { name: 'Save' }).click();
  await expect(page.getByRole('dialog').getByRole('alert')).toContainText(`another user has just set it to ${first}`);
  expect(await stored()).toBe(first);
  await page.keyboard.press('Escape');

  await set('trace-url', second);
  await set('banner', 'beta_banner, changed');
  await page.getByRole('button', { name: /^Refresh/ }).click();
  await expect(page.getByRole('note')).toHaveText('beta_banner, changed');
  await page.getByRole('button', { name: 'Link to traces' }).click();
  await expect(page.getByLabel('Address of a trace')).toHaveValue(second);
  await set('banner', 'beta_banner');
});

const STEPS = process.env.FLAMELAKE_FULL_TESTS ? 600 : 120;
const SEED = Number(process.env.FLAMELAKE_SEED ?? 1);
const REFUSAL = {
  status: 401,
  headers: { 'www-authenticate': 'Bearer' },
  json: { code: 'unauthenticated', message: 'the token was revoked' },
};

/** Reads at one moment what the address selects and what the document holds. */
const look = (page) =>
  page.evaluate(() => ({
    address: Object.fromEntries(new URLSearchParams(location.search)),
    all: document.documentElement.outerHTML,
    main: document.querySelector('main')?.outerHTML ?? '',
    isLoading: document.querySelector('main')?.ariaBusy === 'true',
  }));

/** Returns the parts of names that must not be in the results of an address. */
function listUnselected({ view, filter = '', file, against }, files) {
  if (view === 'files')
    return ['one', 'two', 'three'].flatMap((name, i) => ([file, against].includes(files[i]) ? [] : `_file_${name}`));
  const usesFilter = filter !== '' && view !== 'services' && view !== 'functions';
  return usesFilter ? PODS.filter((pod) => !filter.includes(pod)).map((pod) => `_${pod}_`) : [];
}

test(`random clicks show only the data of the present caller and selection (seed ${SEED})`, async ({
  openAs,
  server,
}) => {
  const random = generator(SEED);
  const pick = (choices) => choices[Math.floor(random() * choices.length)];
  const { page, intercept } = await openAs(server.tokens.acme, STORE);
  await drawn(page);

  /** The customer whose token is entered, or '' for a wrong token. */
  let caller = 'acme';
  let mode = 'normal';
  const held = [];
  let refusals = 0;
  const handlers = {
    normal: (route) => route.continue(),
    slow: (route) => held.push(route),
    failing: fail,
    refused: (route) => route.fulfill(REFUSAL),
  };
  intercept((route) => handlers[mode](route));
  page.on('response', (response) => (refusals += Number(response.status() === 401)));

  /** Clicks a control if the page has it now. The page may remove it at any moment. */
  const click = (controls) => {
    const place = random();
    return controls.evaluateAll((all, at) => all[Math.floor(at * all.length)]?.click(), place);
  };
  /** Changes the address as the browser's button Back does. */
  const navigate = (patch) =>
    page.evaluate((values) => {
      const next = new URLSearchParams({ ...Object.fromEntries(new URLSearchParams(location.search)), ...values });
      history.pushState(null, '', `?${next}`);
      dispatchEvent(new PopStateEvent('popstate'));
    }, patch);
  const filesOfCaller = () => server.files[caller || 'acme'];
  const actions = {
    network: async () => {
      // A refusal that is under way would close the menus of later steps.
      await expect.poll(async () => mode === 'slow' || !(await look(page)).isLoading).toBe(true);
      mode = pick(['normal', 'normal', 'normal', 'slow', 'slow', 'failing', 'refused']);
      // The page has aborted some of these.
      for (const route of held.splice(0)) await Promise.resolve(handlers[mode](route)).catch(() => {});
    },
    token: async () => {
      caller = pick([...CUSTOMERS, ...CUSTOMERS, ...CUSTOMERS, '']);
      const token = server.tokens[caller] ?? 'flk_wrong';
      const isEntered = async () => (await page.evaluate(() => localStorage['flamelake.token'])) === token;
      // A refusal builds the page anew, which closes the form.
      await expect(async () => {
        await page.keyboard.press('Escape');
        await enterToken(page, token, { timeout: 2000 });
        expect(await isEntered()).toBe(true);
      }).toPass();
    },
    filter: () =>
      navigate({ filter: pick(['', ...PODS.map((pod) => `pod="${pod}"`)]), service: 'store', view: 'explore' }),
    range: () => navigate({ from: pick(['now-15m', 'now-1h', 'now-3h']) }),
    file: () => navigate({ view: 'files', file: pick(filesOfCaller()), against: pick(['', filesOfCaller()[0]]) }),
    view: () => click(page.getByRole('navigation', { name: 'Views' }).getByRole('link')),
    pane: () => click(page.locator('.pane-choice .segmented button')),
    refresh: () => click(page.getByRole('button', { name: /^(Refresh|Try again|Run again)/ })),
    cancel: () => page.keyboard.press('Escape'),
  };

  const expectOwn = (text, address, what) => {
    const foreign = CUSTOMERS.filter((customer) => customer !== caller).map((customer) => `${customer}_`);
    const forbidden = [...foreign, ...(address ? listUnselected(address, filesOfCaller()) : [])];
    expect(
      forbidden.filter((part) => text.includes(part)),
      what,
    ).toEqual([]);
  };
  // The page hands each exported file to this function of the browser.
  await page.evaluate(() => {
    window.exported = [];
    URL.createObjectURL = (blob) => (window.exported.push(blob), 'blob:none');
    HTMLAnchorElement.prototype.click = new Proxy(HTMLAnchorElement.prototype.click, {
      apply: (click, link) => link.download || click.call(link),
    });
  });
  let exports = 0;
  const steps = [];
  for (let step = 0; step < STEPS; step++) {
    const name = pick([...Object.keys(actions), 'network', 'filter', 'filter']);
    const format = pick([/^HTML/, /^SVG/, /^Folded/]);
    refusals = 0;
    await actions[name]();
    steps.push(`${name} (${mode})`);
    const what = `step ${step}, after ${steps.slice(-6).join(', ')}`;
    await nextFrame(page);
    const checkScreen = async () => {
      const { address, all, main, isLoading } = await look(page);
      expectOwn(all, null, what);
      if (!isLoading) expectOwn(main, address, what);
      return address;
    };
    await checkScreen();
    if (mode !== 'slow') await expect.poll(async () => (await look(page)).isLoading).toBe(false);
    const address = await checkScreen();
    if (mode === 'refused' && refusals > 0)
      await expect.poll(async () => (await look(page)).all, what).not.toMatch(/(acme|beta)_/);

    await click(page.getByRole('button', { name: 'Export' }));
    const entry = page.getByRole('dialog', { name: 'Export' }).getByRole('button', { name: format });
    if (await entry.evaluateAll(([button]) => Boolean(button && !button.disabled && (button.click(), true)))) {
      const next = () =>
        page.evaluate(() => window.exported.pop()?.text() ?? document.querySelector('.toast').textContent);
      let text;
      await expect.poll(async () => (text = await next()), what).toMatch(/main|Nothing was saved/);
      expectOwn(text, address, `export in ${what}`);
      exports++;
    } else await click(page.getByRole('button', { name: 'Export', expanded: true }));
  }
  expect(exports, 'the walk must reach exports').toBeGreaterThan(STEPS / 20);
});
