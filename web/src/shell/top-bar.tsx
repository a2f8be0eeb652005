// The bar at the top of the page, with the tabs of the views.

import type { MouseEvent } from 'react';
import { heatmap } from '../data/api';
import { ALL } from '../data/selector';
import { usePage } from '../data/state';
import { leaveTenant, OF_SERVICE, type View } from '../data/url';
import { useQuery, type Run } from '../data/use-query';
import { Access } from '../ui/access';
import { Icon } from '../ui/icons';
import { PageLink } from '../ui/page-link';
import { Popover } from '../ui/popover';
import { RefusalsMark } from '../ui/refusals';
import { copyLink, viewPatch, warnIfEmpty } from './navigation';
import type { Scope } from './use-scope';

const VIEWS: { value: View; text: string; key: string }[] = [
  { value: 'services', text: 'Services', key: '0' },
  { value: 'overview', text: 'Overview', key: 'o' },
  { value: 'explore', text: 'Explore', key: '1' },
  { value: 'compare', text: 'Compare', key: '2' },
  { value: 'heatmap', text: 'Heatmap', key: '3' },
  { value: 'spans', text: 'Spans', key: '4' },
  { value: 'functions', text: 'Functions', key: '5' },
  { value: 'files', text: 'Files', key: '6' },
  { value: 'cardinality', text: 'Label counts', key: '7' },
  { value: 'usage', text: 'Usage', key: '8' },
  { value: 'receivers', text: 'Receivers', key: '9' },
];
/** These views are in a menu. One gets a tab while it is open, and Spans also if the service has spans. */
const RARE_VIEWS: View[] = ['heatmap', 'spans', 'cardinality', 'usage', 'receivers'];
/** Only this last part of the range is searched for spans, because that reads samples. */
const SPANS_SECONDS = 300;

/** An entry of the menu below the views. */
export interface MenuAction {
  text: string;
  key: string;
  run: () => void;
}

function useHasSpans({ isFleet, hasRange, typeIds, kindsSelector, range }: Scope): boolean {
  const { tenant, service, type } = usePage().state;
  const isOneSelection = hasRange && !isFleet && service !== ALL && typeIds?.includes(type);
  const look: Run<boolean> = async (signal) => {
    const query = { type, selector: kindsSelector, start: range.end - SPANS_SECONDS * 1000, end: range.end };
    const slots = await heatmap(query, SPANS_SECONDS, true, { tenant, signal });
    return slots.some(({ counts }) => counts.some(Boolean));
  };
  const key = isOneSelection ? `has spans|${tenant}|${service}|${type}` : null;
  const answer = useQuery('', key, look, { outlastsRefresh: true });
  return !isFleet && answer.data === true;
}

export function TopBar({ scope, actions }: { scope: Scope; actions: MenuAction[] }) {
  const page = usePage();
  const { currentView } = scope;
  const hasSpans = useHasSpans(scope);
  const views = VIEWS.filter(({ value }) => value !== 'overview' || scope.isOneService);
  const hasTab = (view: View) => view === currentView || !RARE_VIEWS.includes(view) || (view === 'spans' && hasSpans);
  return (
    <header className="top">
      <Brand />
      <nav aria-label="Views">
        {views
          .filter(({ value }) => hasTab(value))
          .map(({ value, text, key }) => (
            <ViewLink key={value} view={value} scope={scope} shortcut={key}>
              {text}
            </ViewLink>
          ))}
        <ViewMenu scope={scope} views={views.filter(({ value }) => !hasTab(value))} actions={actions} />
      </nav>
      <ViewMenu scope={scope} views={views} actions={actions} />
      <span className="spacer" />
      <RefusalsMark />
      <Access refusal={scope.refused ? scope.known.code || scope.longest.code : scope.longest.code} />
      <button
        type="button"
        className="button quiet"
        aria-label="Copy a link to what is shown"
        aria-keyshortcuts="y"
        title="Copy link (y)"
        onClick={() => void copyLink(page, scope)}
      >
        <Icon name="link" />
      </button>
    </header>
  );
}

interface ViewLinkProps {
  view: View;
  scope: Scope;
  shortcut: string;
  className?: string;
  onFollow?: () => void;
  children: string;
}

function ViewLink({ view, scope, shortcut, className = 'tab', onFollow, children }: ViewLinkProps) {
  const page = usePage();
  const follow = (event: MouseEvent) => {
    onFollow?.();
    warnIfEmpty(view, page, scope);
    // After a click, the user goes on to type a name. After a key, the next key may be another shortcut.
    const isByPointer = event.detail > 0;
    if (isByPointer && view === 'functions') requestAnimationFrame(() => document.getElementById('search')?.focus());
  };
  return (
    <PageLink
      className={className}
      aria-current={view === scope.currentView ? 'page' : undefined}
      aria-keyshortcuts={shortcut}
      patch={viewPatch(view, page.state, scope)}
      onFollow={follow}
    >
      {children}
    </PageLink>
  );
}

function Brand() {
  const { state } = usePage();
  return (
    <PageLink
      className="brand"
      aria-label="Flamelake"
      patch={{ ...OF_SERVICE, ...leaveTenant(state), view: 'services', service: '', search: '', find: '' }}
    >
      <svg viewBox="0 0 16 16" width="18" height="18" aria-hidden="true">
        <g fill="currentColor">
          <rect x="1" y="2" width="14" height="3" rx=".8" />
          <rect x="1" y="6.5" width="9" height="3" rx=".8" />
          <rect x="1" y="11" width="5" height="3" rx=".8" />
        </g>
      </svg>
      <span>Flamelake</span>
    </PageLink>
  );
}

interface ViewMenuProps {
  scope: Scope;
  views: typeof VIEWS;
  actions: MenuAction[];
}

/** Lists the views that have no room for a tab, and the actions that are seldom needed. */
function ViewMenu({ scope, views, actions }: ViewMenuProps) {
  const current = views.find((each) => each.value === scope.currentView)?.text;
  return (
    <Popover
      label={current ? `View: ${current}` : 'More views'}
      className={current ? 'button quiet views' : 'button quiet'}
      button={
        <>
          <span>{current ?? 'More'}</span>
          <Icon name="chevron" />
        </>
      }
    >
      {(close) => (
        <div className="choices">
          {views.map((each) => (
            <ViewLink
              key={each.value}
              view={each.value}
              scope={scope}
              shortcut={each.key}
              className="option"
              onFollow={close}
            >
              {each.text}
            </ViewLink>
          ))}
          <hr />
          {actions.map(({ text, key, run }) => (
            <button
              type="button"
              key={key}
              className="option"
              aria-keyshortcuts={key}
              onClick={() => {
                close();
                run();
              }}
            >
              <span className="option-text">{text}</span>
              <kbd aria-hidden="true">{key}</kbd>
            </button>
          ))}
        </div>
      )}
    </Popover>
  );
}
