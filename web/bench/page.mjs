// npm run bench-page -- URL [--seed] [--dist]: how fast the page answers a person, in the system's Chromium.

import { launch } from '../e2e/browser.mjs';
import { front } from '../e2e/dist.mjs';
import { LARGE, move, uploadLarge } from '../e2e/large.mjs';
import { seed } from '../e2e/seed.mjs';

const SERVICES = 10_000;
const SHOP = 'service=shop%2Fcheckout&type=process_cpu%3Acpu%3Ananoseconds%3Acpu%3Ananoseconds';

const server = process.argv[2] ?? 'http://127.0.0.1:4040';
if (process.argv.includes('--seed')) await seed(server, { services: SERVICES });
const base = process.argv.includes('--dist') ? await front(server) : server;

/** The middle, and what 95 % stay below. */
function told(times) {
  const sorted = times.toSorted((a, b) => a - b);
  return `median ${sorted[sorted.length >> 1].toFixed(1)} ms, 95 % below ${sorted[Math.floor(sorted.length * 0.95)].toFixed(1)} ms`;
}

async function open(browser, query, viewport) {
  const page = await (await browser.newContext({ viewport })).newPage();
  await page.goto(`${base}/?${query}`);
  return page;
}

const browser = await launch();
if (browser) {
  const times = [];
  for (let i = 0; i < 5; i++) {
    const page = await open(browser, SHOP);
    await page.waitForFunction(() => performance.getEntriesByName('interactive').length);
    times.push(await page.evaluate(() => performance.getEntriesByName('interactive')[0].startTime));
    await page.context().close();
  }
  console.log(`reacts to keys and clicks, without a cache: ${told(times)}`);

  const picker = await open(browser, SHOP);
  await picker.locator('main[aria-busy=false]').waitFor();
  await picker.keyboard.press('p');
  await picker.getByRole('option').first().waitFor();
  const { typed, scrolled } = await picker.evaluate(async () => {
    const frame = () => new Promise((done) => requestAnimationFrame(done));
    const field = document.activeElement;
    const list = document.querySelector('.list');
    const { set } = Object.getOwnPropertyDescriptor(HTMLInputElement.prototype, 'value');
    const scrolled = [];
    let last = await frame();
    for (let i = 0; i < 90; i++) {
      list.scrollTop += 97;
      const now = await frame();
      scrolled.push(now - last);
      last = now;
    }
    const typed = [];
    for (const text of ['s', 'se', 'service', 'service 0', 'service 04', 'service 042', '']) {
      const start = performance.now();
      set.call(field, text);
      field.dispatchEvent(new Event('input', { bubbles: true }));
      await frame();
      typed.push(performance.now() - start);
    }
    return { typed, scrolled };
  });
  console.log(`list of services, a letter until the next frame: ${told(typed)}`);
  console.log(`list of services, a frame while scrolling: ${told(scrolled)}`);

  const large = await open(browser, LARGE, { width: 1440, height: 900 });
  await uploadLarge(large);
  for (const how of ['none', 'zoom', 'pan', 'scroll']) {
    const ms = (await move(large, how)).map((each) => each.ms);
    console.log(
      `flame graph of 200,000 nodes, ${how}: ${((ms.length / ms.reduce((a, b) => a + b, 0)) * 1000).toFixed(0)} frames a second, ${told(ms)}`,
    );
  }
  await browser.close();
}
process.exit(0);
