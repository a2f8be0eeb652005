// The time limit of the browser tests.

/** How long one step may wait for its condition. It only ends a test that hangs, so it is generous: tests share their cores in CI. */
export const STEP_TIMEOUT_MS = Number(process.env.STEP_TIMEOUT_MS ?? 180_000);
