// A flame graph of 200,000 nodes, opened in a page: as large as it gets with usual programs.

import assert from 'node:assert/strict';
import { openUpload } from './page.mjs';
import { largeProfile } from './seed.mjs';

const NODES = 200_000;
export const LARGE = `view=files&nodes=${NODES}&pane=flame`;

/** Uploads the profile in a page that shows `LARGE`, and waits until all of it is there. */
export async function uploadLarge(page) {
  await openUpload(page);
  await page.locator('input[type=file]').setInputFiles({
    name: 'large.pb',
    mimeType: 'application/octet-stream',
    buffer: Buffer.from(largeProfile(NODES)),
  });
  await page.getByRole('button', { name: 'Upload', exact: true }).click();
  await page.waitForURL(/file=/);
  await page.locator('.flame-scroll canvas').first().waitFor();
  await page.getByRole('button', { name: 'Display' }).click();
  const nodes = Number(
    (await page.getByText(/nodes shown/).innerText()).replace(/nodes shown.*/, '').replace(/\D/g, ''),
  );
  await page.keyboard.press('Escape');
  assert.ok(nodes > NODES * 0.95, `${nodes} nodes`);
}

/** Moves the graph in 180 frames: `zoom`, `pan`, `scroll` or `none`. For each frame its milliseconds, how often the graph was drawn, and of how many shapes. */
export function move(page, how) {
  return page.evaluate(async (how) => {
    const graph = document.querySelector('.flame-scroll');
    const box = graph.getBoundingClientRect();
    const place = { clientX: box.x + box.width * 0.4, clientY: box.y + 200, bubbles: true, cancelable: true };
    const frame = () => new Promise((done) => requestAnimationFrame(done));
    const wheel = (more) => graph.dispatchEvent(new WheelEvent('wheel', { ...place, ...more }));
    const context = CanvasRenderingContext2D.prototype;
    const { fillRect } = context;
    let [drawn, filled] = [0, 0];
    context.fillRect = function (x, y, width, height) {
      // Each drawing starts with its ground.
      if (height >= graph.clientHeight) drawn++;
      else filled++;
      fillRect.call(this, x, y, width, height);
    };
    if (how === 'pan') for (let i = 0; i < 20; i++) wheel({ deltaY: -20, ctrlKey: true });
    const taken = [];
    let last = await frame();
    for (let i = 0; i < 180; i++) {
      const there = Math.floor(i / 45) % 2 === 0 ? 1 : -1;
      [drawn, filled] = [0, 0];
      // Two events before one frame, as a fast wheel sends them: they must be drawn once.
      for (const part of [0.5, 0.5]) {
        if (how === 'zoom') wheel({ deltaY: -20 * there * part, ctrlKey: true });
        if (how === 'pan') wheel({ deltaX: 15 * there * part });
        if (how === 'scroll') graph.scrollTop += 8 * there * part;
      }
      const now = await frame();
      taken.push({ ms: now - last, drawn, filled });
      last = now;
    }
    context.fillRect = fillRect;
    return taken;
  }, how);
}
