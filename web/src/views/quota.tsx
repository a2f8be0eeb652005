// How much of a monthly quota or a storage limit is used.

import { dateTime } from '../data/time';
import { formatCount, formatValue } from '../data/units';
import type { Quota } from '../data/wire';
import { Notice } from '../ui/notice';

/** The share of a quota from which the server warns. */
export const QUOTA_WARNING = 0.8;

/** Shows `used` as a share of `limit`. A limit of 0 means that there is none, and `used` is null while it is unknown. */
export function ShareOfLimit({ used, limit, warnFrom }: { used: number | null; limit: number; warnFrom: number }) {
  if (!limit) return '–';
  return (
    <span className={(used ?? 0) / limit >= warnFrom ? 'bad' : undefined}>
      {used !== null && `${formatCount(Math.floor((used / limit) * 100))} % of `}
      {formatValue(limit, 'bytes')}
    </span>
  );
}

const TITLES: Record<Quota['state'], string> = {
  ok: 'Monthly quota',
  warning: 'The monthly quota is nearly used up',
  exhausted: 'The monthly quota is used up',
};

export function QuotaNotice({ quota }: { quota: Quota }) {
  const { used_bytes: used, limit_bytes: limit, state } = quota;
  const reset = dateTime(quota.resets_at_ms);
  return (
    <Notice line tone={state === 'exhausted' ? 'error' : 'plain'} title={TITLES[state]}>
      <meter aria-label="Use of the quota" value={used} max={limit} high={limit * QUOTA_WARNING} optimum={0} />{' '}
      {formatValue(used, 'bytes')} of {formatValue(limit, 'bytes')}.{' '}
      {state === 'exhausted' ? `Pushes are refused until ${reset}.` : `It resets on ${reset}.`}
      {state !== 'ok' && ' Ask the operator if you need more.'}
    </Notice>
  );
}
