// Divides the files of `specs` into Playwright projects. `make test` runs the projects side by side, each as one test of
// integration-tests/tests/it/causes/web_page.rs. Only `corpus` needs data from outside the repository, so `make golden` runs it.
//
// A project should take no more than about two minutes of CPU time. Keep files together that use the same server, because each project
// starts and seeds its own.

/** The files of each project, without `.spec.mjs`. */
export const SPECS_BY_PROJECT = {
  'many-services': ['services', 'explore', 'trend', 'compare', 'changes', 'heatmap', 'spans', 'functions'],
  controls: ['controls'],
  accessibility: ['accessibility'],
  files: ['files', 'flame-graph', 'call-tree'],
  corpus: ['files'],
  incidents: ['incidents', 'own-code'],
  findings: ['findings', 'stories'],
  operators: ['admin', 'billing', 'admin-queries', 'cardinality', 'refusals', 'receivers'],
  tasks: ['tasks', 'numbers'],
  fleet: ['fleet', 'rhythms', 'marks', 'teams'],
  callers: ['callers', 'answers', 'selection', 'night'],
  'cross-site': ['cross-site'],
  'cross-site-password': ['cross-site'],
  'sign-on': ['sign-on'],
};

/** This project has all other files, so a new file cannot be left out. */
export const DEFAULT_PROJECT = 'basics';
