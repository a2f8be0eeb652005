// The application: it holds the state that all views share, and puts the parts of `shell` around the current view.

import { useEffect, useMemo, useState } from 'react';
import { cancelAll } from './data/activity';
import { rememberTenant, useCallerNumber } from './data/auth';
import { TraceUrlContext } from './data/requests';
import { serviceLabel } from './data/selector';
import { useSetting } from './data/settings';
import { PageContext, useUrlState, type Page } from './data/state';
import { MainView } from './shell/main-view';
import { copyLink, showView } from './shell/navigation';
import { TopBar } from './shell/top-bar';
import { useClock } from './shell/use-clock';
import { useDrop } from './shell/use-drop';
import { useLinkTimes } from './shell/use-link-times';
import { useDefaultChoices, useScope } from './shell/use-scope';
import { useTenantSettings } from './shell/use-settings';
import { useToast } from './shell/use-toast';
import { IgnoredNotice } from './ui/link-notice';
import { loadedOnUse } from './ui/loaded-on-use';
import { Progress } from './ui/progress';
import { RefusalsContext, RefusalsDialog, useRefusals } from './ui/refusals';
import { useShortcuts } from './ui/shortcuts';
import { useTheme } from './ui/theme';

const Help = loadedOnUse(async () => (await import('./views/help')).Help);
const Upload = loadedOnUse(async () => (await import('./views/upload')).Upload);

export function App() {
  const [state, update] = useUrlState();
  const { text: toast, notify } = useToast();
  const caller = useCallerNumber();
  return (
    <>
      {/* A new key drops the state of every component, and so all that was loaded for another caller or tenant. */}
      <TenantPage key={`${caller} ${state.tenant}`} state={state} update={update} notify={notify} />
      <p className={toast ? 'toast shown' : 'toast'} role="status">
        {toast}
      </p>
    </>
  );
}

function TenantPage({ state, update, notify }: Pick<Page, 'state' | 'update' | 'notify'>) {
  const { now, refresh } = useClock();
  const [theme, toggleTheme] = useTheme();
  // Times are written all over the page, so all of it renders again when the time zone changes.
  useSetting('zone');
  // From this mark on, the page responds to keys and clicks.
  useEffect(() => void performance.mark('interactive'), []);

  const scope = useScope(state, now, useLinkTimes(state, update, now));
  const { kinds, isFleet } = scope;
  useDefaultChoices(state, update, scope);
  const page = useMemo<Page>(
    () => ({ state, update, now, kinds, refresh, notify }),
    [state, update, now, kinds, refresh, notify],
  );
  useEffect(() => {
    document.title = [isFleet ? '' : serviceLabel(state.service), 'Flamelake'].filter(Boolean).join(' · ');
  }, [state.service, isFleet]);
  // A name that the server refuses is not remembered. It may be a secret that was pasted into the wrong field.
  const isTenantAccepted = scope.longest.data !== undefined;
  useEffect(() => {
    if (isTenantAccepted) rememberTenant(state.tenant);
  }, [isTenantAccepted, state.tenant]);

  const [dialog, setDialog] = useState<'help' | 'upload' | 'refusals' | null>(null);
  const [dropped, setDropped] = useState<File[]>([]);
  const help = () => setDialog('help');
  const upload = () => setDialog('upload');
  const closeDialog = () => {
    setDialog(null);
    setDropped([]);
  };
  const isDropping = useDrop((files) => {
    setDropped(files);
    setDialog('upload');
  });

  const { banner, traceUrl } = useTenantSettings(state.tenant);
  const recent = useRefusals(state.tenant, scope.known.data !== undefined);
  const refusals = useMemo(() => ({ recent, show: () => setDialog('refusals') }), [recent]);
  useShortcuts({
    show: (view) => showView(view, page, scope),
    share: () => void copyLink(page, scope),
    cancel: cancelAll,
    refresh,
    toggleTheme,
    help,
    upload,
  });
  const actions = [
    { text: 'Upload files', key: 'u', run: upload },
    { text: theme === 'dark' ? 'Light theme' : 'Dark theme', key: 'd', run: toggleTheme },
    { text: 'Keys', key: '?', run: help },
  ];
  return (
    <PageContext value={page}>
      <RefusalsContext value={refusals}>
        <TraceUrlContext value={traceUrl}>
          <a className="skip" href="#content">
            Skip to the profile
          </a>
          <TopBar scope={scope} actions={actions} />
          {banner && (
            <p className="banner" role="note">
              {banner}
            </p>
          )}
          <IgnoredNotice />
          <MainView scope={scope} theme={theme} upload={upload} />
          <Progress />
          {dialog === 'help' && <Help close={closeDialog} />}
          {dialog === 'refusals' && <RefusalsDialog close={closeDialog} />}
          {dialog === 'upload' && <Upload dropped={dropped} close={closeDialog} />}
          {isDropping && (
            <div className="dropping" aria-hidden="true">
              Drop profiles to upload them
            </div>
          )}
        </TraceUrlContext>
      </RefusalsContext>
    </PageContext>
  );
}
