// The pushes that the server refused in the last hour: a mark in the header, their list, and a hint where a view finds
// no profiles.

import { createContext, use } from 'react';
import { get } from '../data/api';
import { ALL } from '../data/selector';
import { localTime } from '../data/time';
import { formatCount } from '../data/units';
import { useQuery } from '../data/use-query';
import { Dialog } from './dialog';
import { Icon } from './icons';
import type { RefusalList, RefusalSummary as Refusal } from '../data/wire';

const NONE: Refusal[] = [];
const OUTCOMES = { refused: 'Refused', dropped: 'Dropped', stored: 'Stored with a warning' };

export const RefusalsContext = createContext({ recent: NONE, show: () => {} });

/** A process without a distributor does not serve them, so an error is not shown. */
export function useRefusals(tenant: string, isWanted: boolean): Refusal[] {
  const { data, error } = useQuery('', isWanted ? `refusals|${tenant}` : null, (signal) =>
    get<RefusalList>('api/v1/discarded', {}, { tenant, signal }),
  );
  return (!error && data?.recent) || NONE;
}

const count = (refusals: Refusal[]): number => refusals.reduce((sum, { profiles }) => sum + profiles, 0);
const profilesText = (profiles: number): string =>
  `${formatCount(profiles)} ${profiles === 1 ? 'profile' : 'profiles'}`;

/** Profiles that a rule drops on purpose do not count, or the mark would never go away. */
export function RefusalsMark() {
  const { recent, show } = use(RefusalsContext);
  const refused = count(recent.filter(({ outcome }) => outcome === 'refused'));
  if (!refused) return null;
  return (
    <button
      type="button"
      className="button quiet refused"
      aria-label={`${profilesText(refused)} refused`}
      title="The server refused pushes in the last hour"
      onClick={show}
    >
      <Icon name="warning" /> <span>{formatCount(refused)} refused</span>
    </button>
  );
}

/** For a text that says that there are no profiles. Without a service, the refusals of all services count. */
export function RefusedHint({ service = '' }: { service?: string }) {
  const { recent, show } = use(RefusalsContext);
  const isWanted = (name: string) => !service || service === ALL || !name || name === service;
  const lost = recent.filter((each) => each.outcome !== 'stored' && isWanted(each.service_name));
  if (!lost.length) return null;
  const { outcome, profiles, service_name: name, reason } = lost[0];
  return (
    <p className="refused-hint">
      In the last hour, the server {outcome} {profilesText(profiles)} of {name || 'an unknown service'} (
      <code>{reason}</code>){lost.length > 1 && ', and others'}.{' '}
      <button type="button" className="link" onClick={show}>
        Show why
      </button>
    </p>
  );
}

export function RefusalsDialog({ close }: { close: () => void }) {
  const { recent } = use(RefusalsContext);
  return (
    <Dialog title="Refused pushes" close={close}>
      <div className="refusals">
        <p className="muted">
          {recent.length
            ? 'The refusals of the last hour, newest first.'
            : 'The server refused nothing in the last hour.'}
        </p>
        <ul>
          {recent.map((each) => (
            <li key={`${each.service_name}|${each.reason}|${each.outcome}`}>
              <h3>{each.service_name || 'Unknown service'}</h3>
              <p className="muted">
                {OUTCOMES[each.outcome]}
                {each.profiles > 0 && `: ${profilesText(each.profiles)}`} · <code>{each.reason}</code> · last at{' '}
                {localTime(each.time_ms, 1)}
              </p>
              <p>{each.message}</p>
              <p>
                <b>What to do:</b> {each.remedy}
              </p>
            </li>
          ))}
        </ul>
      </div>
    </Dialog>
  );
}
