// Replaces what Playwright cannot do in an ordinary Firefox (web/firefox).

import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from '@playwright/test';

export const isFirefox = (page) => page.context().browser().browserType().name() === 'firefox';

/** Makes `fill` of all locators press keys. Playwright would assign the value from a script, and React ignores such a change. */
export function fillByKeys(page) {
  Object.getPrototypeOf(page.locator('input')).fill = async function (text) {
    await this.selectText();
    await (text ? this.pressSequentially(text) : this.press('Delete'));
  };
}

/** Waits for a file in the folder of downloads, and removes it. Playwright does not report the download of a file that the page has generated. */
export async function takeDownload() {
  const folder = process.env.FIREFOX_DOWNLOADS;
  // Firefox creates an empty file, writes a `.part` file beside it, and then renames that.
  const isComplete = (name) =>
    !name.endsWith('.part') && statSync(join(folder, name), { throwIfNoEntry: false })?.size > 0;
  await expect
    .poll(() => readdirSync(folder).map(isComplete), { message: 'Firefox has saved one file' })
    .toEqual([true]);
  const [name] = readdirSync(folder);
  const bytes = readFileSync(join(folder, name));
  rmSync(join(folder, name));
  return { name, bytes };
}
