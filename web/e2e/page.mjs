// Helpers that read, operate and wait for the web UI in the browser tests.

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { expect } from '@playwright/test';
import { isFirefox, takeDownload } from './firefox.mjs';

export const CPU = 'process_cpu:cpu:nanoseconds:cpu:nanoseconds';
export const MEMORY = 'memory:alloc_space:bytes:space:bytes';
/** The query string for the CPU profiles of the seeded shop. */
export const SHOP = `service=${encodeURIComponent('shop/checkout')}&type=${encodeURIComponent(CPU)}`;
/** The Compare view with all its controls. Sides that the address does not name are the halves of the range. */
export const FULL_COMPARE = 'view=compare&controls=all&sides=halves';
/** Makes `toHaveText` match the text as it is rendered, with line breaks between cells. */
export const RENDERED = { useInnerText: true };

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

/** The parameters in the page's address. */
export const state = (page) => new URL(page.url()).searchParams;
export const graph = (page) => page.locator('.flame-scroll canvas').first();
export const functionNames = async (page) =>
  (await page.locator('.table-row [data-name]').evaluateAll((all) => all.map((each) => each.dataset.name))).sort();

/** Waits until the callbacks that the page has scheduled for its next frame have run. */
export const nextFrame = (page) =>
  page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));

/**
 * Waits until the page shows the results for its current address, including an element that matches `selector`.
 *
 * `aria-busy` alone is not enough. It is false after the address has changed and before the queries start, and also between a query and the one that
 * depends on it. So the page must have no outdated result and no placeholder either, and must stay that way for three frames.
 */
export async function settled(page, selector = 'main') {
  const waitInPage = async (selector) => {
    const isLoaded = () =>
      document.querySelector('main[aria-busy=false]') &&
      !document.querySelector('.stale, .skeleton') &&
      document.querySelector(selector);
    // Polling would take CPU time from the server that the page is waiting for.
    const nextChange = () =>
      new Promise((done) =>
        new MutationObserver((_, observer) => done(observer.disconnect())).observe(document, {
          subtree: true,
          childList: true,
          attributes: true,
        }),
      );
    for (let loadedFrames = 0; loadedFrames < 3;) {
      await new Promise((done) => requestAnimationFrame(done));
      loadedFrames = isLoaded() ? loadedFrames + 1 : 0;
      while (!isLoaded()) await nextChange();
    }
    return true;
  };
  await expect.poll(() => page.evaluate(waitInPage, selector), `the page has loaded and shows ${selector}`).toBe(true);
}

/** Waits until the page shows the flame graph for its current address. */
export async function drawn(page) {
  await settled(page, '.flame-scroll canvas');
  await expect(graph(page)).toBeVisible();
}

/** Performs one step of a zoom or drag, and waits until it is in the address. The graph writes it there on a timer, which could fire between two steps. */
export async function moveGraph(page, step) {
  const before = state(page).get('part');
  await step();
  await page.waitForURL((url) => url.searchParams.get('part') !== before);
  await nextFrame(page);
}

/** Switches to a pane that is in the menu of panes. */
export async function chooseOtherPane(page, name) {
  await page.getByRole('button', { name: 'More panes' }).click();
  await page.getByRole('dialog', { name: 'More panes' }).getByRole('button', { name }).click();
}

/** Opens the upload dialog from the menu. */
export async function openUpload(page) {
  await page.getByRole('button', { name: 'More views' }).click();
  await page.getByRole('button', { name: 'Upload files' }).click();
}

/** Chooses a file in the upload dialog, and waits until the page has read it. */
export async function chooseFile(page, file) {
  await page.locator('input[type=file]').setInputFiles(file);
  await page.locator('.drop li').waitFor();
}

/** Downloads an entry of the export menu. */
export async function download(page, name) {
  await page.getByRole('button', { name: 'Export' }).click();
  if (isFirefox(page)) return page.getByRole('button', { name }).click().then(takeDownload);
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name }).click()]);
  return { name: file.suggestedFilename(), bytes: readFileSync(await file.path()) };
}

/** Fails if a text in the row of a finding is wider than its cell, or if a list of findings scrolls sideways. */
export async function expectWholeFindings(page) {
  await settled(page, '.finding');
  const listCutOff = (all) => all.filter((each) => each.scrollWidth > each.clientWidth).map((each) => each.textContent);
  expect(await page.locator('.finding-list, .finding-cells > *').evaluateAll(listCutOff)).toEqual([]);
}

/** Fails on serious and critical findings of axe. The debugger injects its script, so the content security policy does not apply. */
export async function expectAccessible(page, name, options = {}) {
  // Outdated results are dimmed, which would count as low contrast.
  await settled(page);
  if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(AXE);
  const { violations } = await page.evaluate(
    (options) => window.axe.run(document, { resultTypes: ['violations'], ...options }),
    options,
  );
  const serious = violations.filter((each) => each.impact === 'serious' || each.impact === 'critical');
  expect(
    serious.map((each) => `${name}: ${each.id}: ${each.nodes.map((node) => node.html.slice(0, 140)).join(' | ')}`),
  ).toEqual([]);
}
