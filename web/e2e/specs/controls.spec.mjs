// No control is dead: each does something in the first state of each page, also where no service has been chosen yet.

import { expect, test } from '../fixtures.mjs';
import { settled, SHOP } from '../page.mjs';
import { uploadSmallFile } from '../seed.mjs';

/** These views need a service. Their keys are 1 to 4. */
const TABS = ['Explore', 'Compare', 'Heatmap', 'Spans'];

test.beforeAll(({ server }) => uploadSmallFile(server.url));

const currentTab = (page) => page.locator('nav[aria-label=Views] > [aria-current=page]');

async function chooseView(page, name) {
  const tab = page.locator('nav[aria-label=Views] > a').filter({ hasText: name });
  if (await tab.count()) return tab.click();
  await page.locator('nav[aria-label=Views]').getByRole('button', { name: 'More views' }).click();
  await page.locator('.choices').getByRole('link', { name, exact: true }).click();
}

for (const [first, query] of [
  ['the start page', ''],
  ['the files', 'view=files'],
]) {
  test(`every tab and its key open the view from ${first}`, async ({ open }) => {
    const page = await open(query);
    await settled(page);
    const firstTab = await currentTab(page).innerText();
    for (const [position, name] of TABS.entries()) {
      for (const choose of [() => chooseView(page, name), () => page.keyboard.press(String(position + 1))]) {
        await choose();
        await expect(currentTab(page)).toHaveText(name);
        await page.goBack();
        await expect(currentTab(page)).toHaveText(firstTab);
      }
    }
  });
}

const FIRST_STATES = {
  'the start page': '',
  'the overview': `${SHOP}&view=overview`,
  'a trace': `find=${'1'.repeat(32)}`,
  Explore: SHOP,
  Compare: `${SHOP}&view=compare`,
  Heatmap: `${SHOP}&view=heatmap`,
  Spans: `${SHOP}&view=spans`,
  Functions: 'view=functions',
  Files: 'view=files',
  'Label counts': 'view=cardinality',
  Usage: 'view=usage',
};

/** Gives the page two functions. A control is chosen and clicked in one step, because results that arrive later add further controls. */
function addProbe() {
  let toast = '';
  /** What a control can change: the address, the text, or the state of a control. A refresh only makes requests. */
  window.describePage = () => {
    // The fading of a toast must not pass for the effect of the next control.
    toast = document.querySelector('.toast').textContent || toast;
    const texts = [...document.querySelectorAll('#root > :not(.toast)')].map((each) => each.innerText);
    const states = [...document.querySelectorAll('[aria-expanded], [aria-pressed], [aria-sort], :checked')].map(
      (each) => [each.textContent, each.ariaExpanded, each.ariaPressed, each.ariaSort],
    );
    return JSON.stringify([location.search, toast, texts, states, performance.getEntriesByType('resource').length]);
  };
  const tried = new Set();
  const nameOf = (element) =>
    `${element.closest('section')?.ariaLabel ?? ''} ${(element.ariaLabel ?? element.textContent).split(/[:,]/)[0]}`;
  /** Clicks a control that has not been tried, or returns null. Of the rows of a list, the first stands for all. */
  window.tryControl = () => {
    const isChosen = (element) => element.matches(':disabled, .skip, [aria-checked=true], [aria-current]');
    const isRepeated = (element) =>
      element.closest(':is(li, tbody tr, [role=rowgroup] [role=row], .kind):not(:first-child)');
    const control = [...document.querySelectorAll('a[href], button, input[type=checkbox]')].find(
      (each) => each.checkVisibility() && !isChosen(each) && !isRepeated(each) && !tried.has(nameOf(each)),
    );
    if (!control) return null;
    const before = { name: nameOf(control), description: window.describePage() };
    tried.add(before.name);
    control.click();
    return before;
  };
}

for (const [name, query] of Object.entries(FIRST_STATES)) {
  test(`every control of ${name} does something in its first state`, async ({ open }) => {
    const page = await open(query);
    await settled(page);
    const first = page.url();
    await page.evaluate(addProbe);
    for (let before; (before = await page.evaluate('tryControl()'));) {
      await expect
        .poll(() => page.evaluate('describePage()'), { message: `“${before.name}” changes the page`, intervals: [20] })
        .not.toBe(before.description);
      // Back to the first state, without the cost of loading the page again.
      if (await page.locator('.panel, dialog[open]').count()) await page.keyboard.press('Escape');
      await page.evaluate((address) => {
        performance.clearResourceTimings();
        history.replaceState(null, '', address);
        dispatchEvent(new PopStateEvent('popstate'));
      }, first);
      await settled(page);
    }
  });
}
