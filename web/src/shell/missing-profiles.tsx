// The notices that replace a view if the range has no profiles for it.

import { hourOf, newestOf } from '../data/newest';
import { ALL } from '../data/selector';
import { usePage, type Page } from '../data/state';
import { dateTime } from '../data/time';
import { typeLabel } from '../data/types';
import { useQuery } from '../data/use-query';
import { Notice } from '../ui/notice';
import { RefusedHint } from '../ui/refusals';
import { WhyEmpty } from '../ui/why-empty';
import { lastDay } from '../views/explore';
import type { Scope } from './use-scope';

/** Returns the action that goes to the hour of the newest profile, if its time is known. */
function showNewest(time: number | undefined, { update, now }: Page) {
  return time ? { text: 'Show the newest', run: () => update(hourOf(time, now)) } : undefined;
}

/** No service has profiles in the range, but the server has some from the time `newest`. */
export function EmptyRange({ newest }: { newest: number }) {
  return (
    <Notice title="No profiles in this range" action={showNewest(newest, usePage())}>
      There are profiles at other times, the newest from {dateTime(newest)}.<RefusedHint />
    </Notice>
  );
}

/** The chosen service has no profiles of any type in the range. */
export function SilentService({ scope: { longest, rangeKey } }: { scope: Scope }) {
  const page = usePage();
  const { state, update, now } = page;
  const newest = useQuery(
    'the newest profile',
    longest.data !== undefined ? `newest|${rangeKey}|${state.service}` : null,
    (signal) =>
      newestOf(state.service, now, longest.data ?? Number.POSITIVE_INFINITY, { tenant: state.tenant, signal }),
  );
  const advice = newest.loading ? 'Looking for the newest profile…' : 'Choose another range or another service.';
  return (
    <Notice title="No profiles in this range" action={showNewest(newest.data, page) ?? lastDay(state, update)}>
      {state.service === ALL ? 'No service has any' : `${state.service} has none`} here.{' '}
      {newest.data ? `The newest profile is from ${dateTime(newest.data).slice(0, 16)}.` : advice}
      <RefusedHint service={state.service} />
    </Notice>
  );
}

/** The chosen service has profiles in the range, but none of the chosen type. */
export function MissingType({ scope: { range, kindsSelector, kinds } }: { scope: Scope }) {
  const { state, update } = usePage();
  const subject = state.service === ALL ? 'No service has' : `${state.service} has no`;
  return (
    <Notice title={`${subject} ${typeLabel(state.type)} profiles in this range`}>
      <WhyEmpty query={{ ...range, type: state.type, selector: kindsSelector }} offersTypes />
      <span className="offers">
        <span>Show instead:</span>
        {kinds?.map(({ id, label }) => (
          <button
            type="button"
            key={id}
            className="chip"
            title={id}
            onClick={() => update({ type: id, focus: '', profile: '', span: '', trace: '' })}
          >
            {label}
          </button>
        ))}
      </span>
      <RefusedHint service={state.service} />
    </Notice>
  );
}
