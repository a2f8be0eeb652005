// Runs the browser tests in an ordinary Firefox, through WebDriver BiDi. scripts/real/firefox-test.sh starts it.
//
// This is a package of its own, because Playwright 1.65 and later require the command `emulation.setMediaFeaturesOverride`, which Firefox 157 lacks.
// `tsconfig.json` makes the tests import the Playwright of this folder.

import usual from '../playwright.config.mjs';

const CHROMIUM_PROJECTS = ['tasks', 'fleet', 'cross-site', 'cross-site-password'];

/** The launch options of a project are for Chromium. */
const withoutLaunchOptions = (project) => ({ ...project, use: { ...project.use, launchOptions: undefined } });

export default {
  ...usual,
  testDir: '../e2e/specs',
  use: {
    ...usual.use,
    browserName: 'firefox',
    reducedMotion: undefined,
    channel: 'moz-firefox',
    launchOptions: {
      executablePath: process.env.FIREFOX,
      downloadsPath: process.env.FIREFOX_DOWNLOADS,
      firefoxUserPrefs: {
        // The tests use IP addresses. Without DNS, Firefox cannot call its maker's services.
        'network.dns.disabled': true,
        // Lets tests read the clipboard.
        'dom.events.testing.asyncClipboard': true,
      },
    },
  },
  // These tests emulate fingers or a colour scheme, or repeat an intercepted request with its body. Playwright cannot do that here.
  grepInvert: /@chromium/,
  projects: usual.projects.filter(({ name }) => !CHROMIUM_PROJECTS.includes(name)).map(withoutLaunchOptions),
};
