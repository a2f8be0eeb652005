// No control is dead: each does something in the first state of each page, also where no service has been chosen yet.

import { expect, test } from '../fixtures.mjs';
import { settled, SHOP } from '../page.mjs';

/** These views need a service. Their keys are 1 to 4. */
const TABS = ['Explore', 'Compare', 'Heatmap', 'Spans'];

const currentTab = (page) => page.locator('nav[aria-label=Views] > [aria-current=page]');

async function chooseView(page, name) {
  const tab = page.locator('nav[aria-label=Views] > button').filter({ hasText: name });
  if (await tab.count()) return tab.click();
  await page.locator('nav[aria-label=Views]').getByRole('button', { name: 'More views' }).click();
  await page.locator('.choices').getByRole('button', { name, exact: true }).click();
}

for (const [first, query] of [['the start page', ''], ['the files', 'view=files']]) {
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

/** Lists the controls that should do something, by their position among `CONTROLS`. Of the rows of a list, the first stands for all. */
function listControls(elements) {
  const isChosen = (element) => element.matches(':disabled, .skip, [aria-checked=true], [aria-current]');
  const isRepeated = (element) => element.closest(':is(li, tbody tr, [role=rowgroup] [role=row]):not(:first-child), .kind:not(:first-child)');
  return elements.flatMap((element, position) => (element.checkVisibility() && !isChosen(element) && !isRepeated(element) ? [{ position, name: element.ariaLabel ?? element.textContent }] : []));
}

/** What a user can see a control change: the address, the text, or the state of a control. A refresh only makes requests. */
function describePage() {
  const states = [...document.querySelectorAll('[aria-expanded], [aria-pressed], [aria-sort], :checked')].map((each) => each.ariaExpanded ?? each.ariaPressed ?? each.ariaSort);
  // The text of a toast counts, but not its fading, which would pass for the effect of the next control.
  const texts = [...document.querySelectorAll('#root > *')].map((each) => (each.matches('.toast') ? each.textContent || window.lastToast : each.innerText));
  window.lastToast = document.querySelector('.toast').textContent || window.lastToast;
  return JSON.stringify([location.search, texts, states, performance.getEntriesByType('resource').length]);
}

const CONTROLS = 'a[href], button, input[type=checkbox]';

for (const [name, query] of Object.entries(FIRST_STATES)) {
  test(`every control of ${name} does something in its first state`, async ({ open }) => {
    const page = await open(query);
    await settled(page);
    const first = page.url();
    const controls = page.locator(CONTROLS);
    for (const { position, name: control } of await controls.evaluateAll(listControls)) {
      const before = await page.evaluate(describePage);
      await controls.nth(position).click();
      await expect.poll(() => page.evaluate(describePage), { message: `“${control}” changes the page`, intervals: [20] }).not.toBe(before);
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
