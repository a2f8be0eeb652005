// Opens the tabs of the browser tests in one browser context, which saves CPU time when the UI loads.
//
// A new context would start a new renderer process, which loads its fonts and compiles the UI's scripts again. A new tab
// reuses the process, but has its own history, routes, listeners and session storage. `open` clears local storage,
// cookies and permissions, which tabs share.

export class SharedTabs {
  #browser;
  #origin;
  /** A tab of the same origin that stays open. With `--process-per-site`, it keeps the renderer process alive. */
  #keeper;

  constructor(browser, origin) {
    this.#browser = browser;
    this.#origin = origin;
  }

  /** Whether `open` can provide a tab for these options of a context. A second tab at once is another user, and must share nothing. */
  canOpen(origin, options) {
    const isInUse = this.#keeper?.context().pages().length > 1;
    const isOptionOfTab = (name) => ['viewport', 'colorScheme', 'reducedMotion'].includes(name);
    return origin === this.#origin && !isInUse && Object.keys(options).every(isOptionOfTab);
  }

  async open({ viewport, ...media }) {
    // The context is created during a test, because only then does Playwright give it the configured options.
    if (!this.#keeper) {
      this.#keeper = await (await this.#browser.newContext()).newPage();
      await this.#keeper.goto(`${this.#origin}/ready`);
    }
    const context = this.#keeper.context();
    await Promise.all([
      this.#keeper.evaluate(() => localStorage.clear()),
      context.clearCookies(),
      context.clearPermissions(),
    ]);
    const page = await context.newPage();
    if (viewport) await page.setViewportSize(viewport);
    if (Object.keys(media).length) await page.emulateMedia(media);
    return page;
  }

  async close() {
    await this.#keeper?.context().close();
  }
}
