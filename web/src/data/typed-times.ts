// Sends typed times to the server, which has the only grammar of times.

import { ApiError, get, type Call } from './api';
import { distanceText, isLinkTime, LATEST, timeText, zoneId, type Range } from './time';
import type { ParsedRange, ParsedTime } from './wire';

/**
 * Rewrites a typed range for a link. A time such as `2h ago` stays relative. Any other becomes Unix milliseconds, which
 * mean the same in every time zone.
 */
export async function readRange(range: Range, now: number, call: Call): Promise<Range> {
  const { from, until } = range;
  if (isLinkTime(from) && isLinkTime(until)) return { from, until };
  const parsed = await get<ParsedRange>('api/v1/times', { from, until, zone: zoneId(), now: timeText(now) }, call);
  const write = (end: keyof Range, { unix_ms: time, is_relative: isRelative }: ParsedTime): string => {
    if (isLinkTime(range[end])) return range[end];
    if (time >= LATEST) throw new ApiError('invalid_argument', `${end} is too far in the future`);
    return isRelative ? distanceText(time - now) : timeText(time);
  };
  return { from: write('from', parsed.from), until: write('until', parsed.until) };
}
