// When a service sent its newest profile. If the server limits the length of a query, one range after the other is
// requested, back from now.

import { profileTypes, stats, type Call } from './api';
import { readings } from './readings';
import { selector } from './selector';
import type { Instants, Range } from './time';
import { preferredType } from './types';

/** The maximum number of ranges that are requested. */
const RANGES_MAX = 14;
const HOUR_MS = 3.6e6;

/** Divides the time from `end` back to `oldest` into ranges of at most `length`, the latest first. */
export function backwards(end: number, oldest: number, length: number): Instants[] {
  const ranges: Instants[] = [];
  for (let until = end; until > oldest && ranges.length < RANGES_MAX; until = ranges[ranges.length - 1].start)
    ranges.push({ start: Math.max(oldest - 1, until - length), end: until });
  return ranges;
}

/**
 * Returns the time of a service's newest profile in milliseconds. It is 0 if there is none, or if it is too old to be
 * found.
 */
export async function newestOf(service: string, now: number, longest: number, call: Call): Promise<number> {
  const { ingested, oldest } = await stats(call);
  if (!ingested) return 0;
  for (const range of backwards(now, oldest, longest)) {
    const type = preferredType(await profileTypes(selector(service, ''), range, call));
    if (!type) continue;
    return (await readings({ ...range, type, selector: selector(service, '') }, {}, call)).total.last_ms;
  }
  return 0;
}

/** Returns the hour that ends with the profile at `time`. */
export const hourOf = (time: number, now: number): Range => ({
  from: String(time - HOUR_MS),
  until: String(Math.min(now, time + 6e4)),
});
