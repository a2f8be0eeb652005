// The actions of the top bar that also have keys: opening a view, and copying a link.

import { ALL } from '../data/selector';
import { copy } from '../data/share';
import { fixedLink, type Page } from '../data/state';
import { dateTime, localTime, zoneName } from '../data/time';
import { leaveTenant, type State, type View } from '../data/url';
import type { Scope } from './use-scope';

/** These views show the profiles of one service, or of all together. */
const SERVICE_VIEWS: View[] = ['explore', 'compare', 'heatmap', 'spans'];

/** Chooses a service for a view that needs one. It begins with all services, unless there is only one. */
function firstService(names: string[] | undefined): Partial<State> {
  if (names?.length === 0) return {};
  return names?.length === 1 ? { service: names[0] } : { service: ALL, group: 'service_name' };
}

const lacksService = (view: View, { service }: State): boolean => SERVICE_VIEWS.includes(view) && !service;

/** Returns the change of the state that opens a view. */
export function viewPatch(view: View, state: State, { isList, known }: Scope): Partial<State> {
  return {
    view,
    focus: '',
    ...(isList || view === 'services' ? { find: '' } : {}),
    ...(view === 'services' ? leaveTenant(state) : {}),
    ...(lacksService(view, state) ? firstService(known.data) : {}),
  };
}

/** Says why a view that was just opened has nothing to show. */
export function warnIfEmpty(view: View, { state, notify }: Page, { known }: Scope): void {
  if (lacksService(view, state) && known.data?.length === 0) notify('There are no profiles in this range to show');
}

export function showView(view: View, page: Page, scope: Scope): void {
  if (view === 'overview' && !scope.isOneService) return page.notify('Choose a service to see its overview');
  page.update(viewPatch(view, page.state, scope));
  warnIfEmpty(view, page, scope);
}

export async function copyLink({ state, now, notify }: Page, { hasRange, range }: Scope): Promise<void> {
  await copy(`${location.origin}${location.pathname}${fixedLink(state, now)}`);
  if (!hasRange) return notify('Link copied');
  const start = dateTime(range.start).slice(0, 16);
  notify(`Link copied. It always shows ${start} to ${localTime(range.end, 1e12)} ${zoneName(range.end)}`);
}
