// The Files view, and uploads.

import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, skipWithoutSharedData, test } from '../fixtures.mjs';
import { chooseFile, drawn, functionNames, graph, openUpload, RENDERED, SHOP, state } from '../page.mjs';

const FOLDED = 'main;load;parse 30\nmain;load;read 12\nmain;report 8\n';

test('uploads a file into a service', async ({ open }) => {
  const page = await open(SHOP, { realTime: true });
  await drawn(page);
  await page.keyboard.press('u');
  await page
    .locator('input[type=file]')
    .setInputFiles({ name: 'my tool.folded', mimeType: 'text/plain', buffer: Buffer.from(FOLDED) });
  await page
    .getByText(/^\d+ B$/)
    .first()
    .waitFor();
  await page.getByRole('radio', { name: 'Store in a service' }).click();
  await page.getByRole('button', { name: 'Upload', exact: true }).click();
  await page.waitForURL(/service=my-tool/);
  await drawn(page);
  await expect.poll(() => functionNames(page)).toEqual(['load', 'main', 'parse', 'read', 'report']);
});

test('looks at files that are dropped, shares and compares them', async ({ open }) => {
  const page = await open();
  await drawn(page);
  // Dropped, as a person does it.
  const data = await page.evaluateHandle(
    ([one, two]) => {
      const files = new DataTransfer();
      files.items.add(new File([one], 'before.folded', { type: 'text/plain' }));
      files.items.add(new File([two], 'after.folded', { type: 'text/plain' }));
      return files;
    },
    [FOLDED, FOLDED.replace('parse 30', 'parse 60')],
  );
  await page.dispatchEvent('body', 'dragover', { dataTransfer: data });
  await page.getByText('Drop profiles to upload them').first().waitFor();
  await page.dispatchEvent('body', 'drop', { dataTransfer: data });
  await page.getByText('Two files are compared').first().waitFor();
  await page.getByRole('button', { name: 'Upload', exact: true }).click();
  await page.waitForURL(/view=files.*against=/);
  await drawn(page);
  await expect(page.locator('.table-row').first()).toHaveText(/parse[\s\S]*\+\d/, RENDERED);
  // By shares, the functions that did not change would seem to have shrunk.
  await expect(page.locator('.table-row').filter({ hasText: 'report' })).toHaveText(
    /^report\s+(\S+)\s+\1\s+0\s*$/,
    RENDERED,
  );
  await page.getByRole('button', { name: 'Swap' }).click();
  await expect(page.locator('.table-row').first()).toHaveText(/−\d/, RENDERED);
  await page.goBack();
  // Its address shows the same to somebody else.
  const other = await open(page.url().split('?')[1]);
  await other.getByRole('heading', { name: 'before.folded → after.folded' }).waitFor();
  await other.close();
  await page.getByRole('button', { name: 'All files' }).click();
  await page
    .getByRole('region', { name: 'Files, scrolls' })
    .getByRole('button', { name: 'before.folded' })
    .first()
    .click();
  await page.waitForURL((url) => url.searchParams.has('file') && !url.searchParams.has('against'));
  await drawn(page);
  await expect.poll(() => functionNames(page)).toEqual(['load', 'main', 'parse', 'read', 'report']);
});

test('anonymous functions of a file are told apart, and have lines', async ({ open }) => {
  const frame = (id, lineNumber, children = []) => ({
    id,
    children,
    callFrame: {
      functionName: id === 1 ? '(root)' : '',
      url: id === 1 ? '' : 'file:///app/server.js',
      lineNumber,
      columnNumber: 0,
      scriptId: '1',
    },
  });
  const file = {
    nodes: [frame(1, -1, [2, 3]), frame(2, 9), frame(3, 19)],
    startTime: 0,
    endTime: 4000,
    samples: [2, 2, 2, 3],
    timeDeltas: [0, 1000, 1000, 1000],
  };
  const page = await open('view=files');
  await openUpload(page);
  await chooseFile(page, {
    name: 'run.cpuprofile',
    mimeType: 'application/json',
    buffer: Buffer.from(JSON.stringify(file)),
  });
  await page.getByRole('button', { name: 'Upload', exact: true }).click();
  await drawn(page);
  await expect.poll(() => functionNames(page)).toEqual(['(anonymous) server.js:10', '(anonymous) server.js:20']);
  await page.getByRole('radio', { name: 'Lines' }).click();
  await expect(page.getByRole('region', { name: 'Lines' }).locator('td:first-child')).toHaveText(['10']);
});

test('shows a file of speedscope in order of time, a thread each', async ({ open }) => {
  const page = await open('view=files');
  const file = {
    shared: { frames: [{ name: 'main' }, { name: 'read' }, { name: 'parse' }] },
    profiles: ['first', 'second'].map((name) => ({
      type: 'sampled',
      name,
      unit: 'milliseconds',
      startValue: 0,
      endValue: 9,
      samples: [
        [0, 1],
        [0, 2],
        [0, 1],
      ],
      weights: [3, 4, 2],
    })),
    $schema: 'https://www.speedscope.app/file-format-schema.json',
  };
  await openUpload(page);
  await page.locator('input[type=file]').setInputFiles({
    name: 'run.speedscope.json',
    mimeType: 'application/json',
    buffer: Buffer.from(JSON.stringify(file)),
  });
  await page.getByRole('button', { name: 'Upload', exact: true }).click();
  await page.waitForURL(/file=/);
  await drawn(page);
  await page.getByRole('button', { name: /^Order/ }).click();
  await page.getByRole('option', { name: 'by time: second' }).click();
  await page.waitForURL(/thread=1/);
  await drawn(page);
  // The second time that it reads is a place of its own.
  const box = await graph(page).boundingBox();
  await page.mouse.click(box.x + box.width * 0.9, box.y + 2 * 20 + 8);
  await page.waitForURL(/part=0\.7\d*-1/);
  // A colleague who opens the link sees the same.
  await page.reload();
  await page.getByRole('button', { name: /^Order.*second/ }).waitFor();
  await graph(page).waitFor();
  expect(page.url()).toMatch(/thread=1.*part=0\.7|part=0\.7.*thread=1/);
});

test('shows real profiles: uploads the corpus', async ({ open }) => {
  const corpus = `${process.env.FLAMELAKE_SHARED ?? fileURLToPath(new URL('../../../../shared', import.meta.url))}/corpus`;
  if (!existsSync(corpus)) skipWithoutSharedData(`no real profiles in ${corpus} (FLAMELAKE_SHARED)`);
  const files = [
    'pprof/go-cpu-small.pb.gz',
    'pprof/go-heap-large.pb.gz',
    'pprof/java-cpu.pb.gz',
    'pprof/python-cpu.pb.gz',
    'pprof/rust-cpu.pb.gz',
    'pprof/nodejs-wall.pb.gz',
    'jfr/kafka-cpu.jfr.gz',
    'speedscope/simple.speedscope.json',
  ];
  const page = await open(SHOP, { realTime: true });
  await drawn(page);
  for (const file of files) {
    await openUpload(page);
    await chooseFile(page, `${corpus}/${file}`);
    const service = `corpus/${file.split(/[/.]/)[1]}`;
    await page.getByRole('radio', { name: 'Store in a service' }).click();
    await page.getByLabel('Service name').fill(service);
    await page.getByRole('button', { name: 'Upload', exact: true }).click();
    await page.waitForURL(
      (url) => url.searchParams.get('service') === service && Boolean(url.searchParams.get('type')),
    );
    await drawn(page);
    await expect.poll(() => page.locator('.table-row').count(), file).toBeGreaterThanOrEqual(2);
    const [, , unit] = (state(page).get('type') ?? '').split(':');
    expect(unit, file).toBeTruthy();
  }
  // Real stacks: zoomed, searched, and looked at as files.
  await page.goto('/?service=corpus%2Fgo-cpu-small');
  await drawn(page);
  const box = await graph(page).boundingBox();
  await page.mouse.click(box.x + 30, box.y + 2 * 20 + 8);
  await page.waitForURL(/focus=/);
  await page.keyboard.press('/');
  await page.keyboard.type('runtime');
  await expect(page.locator('.search-share')).toHaveText(/ %/, RENDERED);
  for (const file of [
    'pprof/go-heap-large.pb.gz',
    'jfr/kafka-cpu-lock-alloc.jfr.gz',
    'speedscope/two-sampled.speedscope.json',
  ]) {
    await openUpload(page);
    await chooseFile(page, `${corpus}/${file}`);
    await page.getByRole('button', { name: 'Upload', exact: true }).click();
    await page.getByRole('heading', { name: file.split('/')[1] }).waitFor();
    await drawn(page);
    await expect.poll(() => page.locator('.table-row').count(), file).toBeGreaterThanOrEqual(2);
  }
});

test('refuses a file that is no profile', async ({ open }) => {
  const page = await open();
  await drawn(page);
  await page.keyboard.press('u');
  await page.locator('input[type=file]').setInputFiles({
    name: 'photo.png',
    mimeType: 'image/png',
    buffer: Buffer.from([0x89, 0x50, 0x4e, 0x47, 0, 1, 2]),
  });
  await page.getByRole('button', { name: 'Upload', exact: true }).click();
  await expect(page.getByRole('alert')).toHaveText(/this is a picture/, RENDERED);
  await page.keyboard.press('Escape');
  await page.getByRole('dialog').waitFor({ state: 'hidden' });
});
