// The actions of the top bar that also have keys: opening a view, and copying a link.

import { ALL } from '../data/selector';
import { copy } from '../data/share';
import { fixedLink, type Page } from '../data/state';
import { dateTime, localTime, zoneName } from '../data/time';
import type { State, View } from '../data/url';
import type { Scope } from './use-scope';

/** These views show the profiles of one service, or of all together. */
const SERVICE_VIEWS: View[] = ['explore', 'compare', 'heatmap', 'spans'];

/** Chooses a service for a view that needs one. It begins with all services, unless there is only one. */
function firstService(names: string[] | undefined): Partial<State> {
  if (names?.length === 0) return {};
  return names?.length === 1 ? { service: names[0] } : { service: ALL, group: 'service_name' };
}

export function showView(view: View, { state, update, notify }: Page, { isOneService, isList, known }: Scope): void {
  if (view === 'overview' && !isOneService) return notify('Choose a service to see its overview');
  const lacksService = SERVICE_VIEWS.includes(view) && !state.service;
  if (lacksService && known.data?.length === 0) notify('There are no profiles in this range to show');
  update({
    view,
    focus: '',
    ...(isList || view === 'services' ? { find: '' } : {}),
    ...(lacksService ? firstService(known.data) : {}),
  });
}

export async function copyLink({ state, now, notify }: Page, { hasRange, range }: Scope): Promise<void> {
  await copy(`${location.origin}${location.pathname}${fixedLink(state, now)}`);
  if (!hasRange) return notify('Link copied');
  const start = dateTime(range.start).slice(0, 16);
  notify(`Link copied. It always shows ${start} to ${localTime(range.end, 1e12)} ${zoneName(range.end)}`);
}
