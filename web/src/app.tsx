// The frame of the page: what is looked at (service, type, labels, time), and the view of it.

import { useCallback, useEffect, useMemo, useRef, useState } from 'react';
import { cancelAll, useActivities } from './data/activity';
import { heatmap, longestRange, rpc, services, stats } from './data/api';
import { useToken } from './data/auth';
import { useFindingsOf } from './data/findings';
import { kindsOf, NO_KINDS } from './data/kinds';
import { findObstacle } from './data/link';
import { hourOf, newestOf } from './data/newest';
import { requestIn, TRACE_URL_SETTING, TraceUrlContext } from './data/requests';
import { ALL, selector, serviceLabel } from './data/selector';
import { setSetting, useSetting } from './data/settings';
import { copy } from './data/share';
import { fixedLink, PageContext, useUrlState, type Page } from './data/state';
import { dateTime, localTime, resolve, zoneName } from './data/time';
import { closestType, preferredType, typeLabel } from './data/types';
import { OF_SERVICE, type View } from './data/url';
import { forget, useQuery } from './data/use-query';
import { Access, barred } from './ui/access';
import { Icon } from './ui/icons';
import { KindPicker } from './ui/kind-picker';
import { LabelFilter } from './ui/label-filter';
import { LabelValues } from './ui/label-values';
import { IgnoredNotice, ObstacleNotice } from './ui/link-notice';
import { loadedOnUse } from './ui/loaded-on-use';
import { Notice } from './ui/notice';
import { Picker } from './ui/picker';
import { Popover } from './ui/popover';
import { Progress } from './ui/progress';
import { RefusalsContext, RefusalsDialog, RefusalsMark, RefusedHint, useRefusals } from './ui/refusals';
import { useTheme } from './ui/theme';
import { TimePicker } from './ui/time-picker';
import { useShortcuts } from './ui/shortcuts';
import { WhyEmpty } from './ui/why-empty';
import { FindingBanner, FindingView } from './views/evidence';
import { Explore, lastDay } from './views/explore';
import { Findings } from './views/findings';
import { Functions, FunctionSearch } from './views/functions';
import { Help } from './views/help';
import { Overview } from './views/overview';
import { Services, ServiceSearch } from './views/services';
import { Upload } from './views/upload';

// Few visits begin with these views, so the first view does not load them.
const Compare = loadedOnUse(async () => (await import('./views/compare')).Compare);
const Files = loadedOnUse(async () => (await import('./views/files')).Files);
const Heatmap = loadedOnUse(async () => (await import('./views/heatmap')).Heatmap);
const Spans = loadedOnUse(async () => (await import('./views/spans')).Spans);
const Trace = loadedOnUse(async () => (await import('./views/trace')).Trace);
const Cardinality = loadedOnUse(async () => (await import('./views/cardinality')).Cardinality);
const Welcome = loadedOnUse(async () => (await import('./views/welcome')).Welcome);
const Usage = loadedOnUse(async () => (await import('./views/usage')).default);

export const VIEWS: { value: View; text: string; key: string }[] = [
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
];
/** These are in a menu, unless one is open, or the service has spans. */
const RARE_VIEWS: View[] = ['heatmap', 'spans', 'cardinality', 'usage'];
/** These show the profiles of one service, or of all. */
const SERVICE_VIEWS: View[] = ['explore', 'compare', 'heatmap', 'spans'];
/** Only this last part of the range is searched for spans, because that reads samples. */
const SPANS_SECONDS = 300;
const TOAST_MS = 2500;
const LETTER_MS = 25;
const NO_NAMES: string[] = [];
/** The longest range until the server has reported its limit. */
const NO_LIMIT = Number.POSITIVE_INFINITY;
/** Seconds between refreshes. */
const REFRESHES = ['', '10', '30', '60', '300'];

export function App() {
  const [state, update] = useUrlState();
  const [now, setNow] = useState(() => Date.now());
  const [theme, toggleTheme] = useTheme();
  const [toast, setToast] = useState<{ text: string } | null>(null);
  const [dialog, setDialog] = useState<'help' | 'upload' | 'refusals' | null>(null);
  const [dropped, setDropped] = useState<File[]>([]);
  const move = useCallback(() => setNow((before) => Math.max(before + 1, Date.now())), []);
  const refresh = useCallback(() => {
    forget();
    move();
  }, [move]);
  // Times are written in it all over the page.
  useSetting('zone');
  // Who else asks may be told something else.
  const token = useToken();
  const asked = useRef(token);
  useEffect(() => {
    if (asked.current === token) return;
    asked.current = token;
    forget('other');
    move();
  }, [token, move]);
  const notify = useCallback((text: string) => setToast({ text }), []);
  useEffect(() => {
    if (!toast) return;
    // Long sentences take longer to read.
    const timer = setTimeout(() => setToast(null), TOAST_MS + toast.text.length * LETTER_MS);
    return () => clearTimeout(timer);
  }, [toast]);

  // From here on it answers to keys and clicks.
  useEffect(() => void performance.mark('interactive'), []);

  // eslint-disable-next-line react-hooks/exhaustive-deps -- a range depends on these two of its fields
  const range = useMemo(() => resolve(state, now), [state.from, state.until, now]);
  const span = `${state.tenant}|${range.start}|${range.end}`;
  const isFiles = state.view === 'files';
  // These views have no bar to choose a service and a time range.
  const isStandalone = isFiles || state.view === 'cardinality' || state.view === 'usage' || state.view === 'finding';
  const obstacle = findObstacle(state, now);
  const isUnread = obstacle !== null;
  // An address without a service lists them all, and the chosen one opens in the view of the address.
  const isOneService = state.service !== '' && state.service !== ALL;
  const isList =
    state.view === 'services' ||
    (state.view === 'overview' && !isOneService) ||
    (!state.service && state.view !== 'functions' && !isStandalone);
  const known = useQuery('services', isStandalone || isUnread ? null : `services|${span}`, (signal, progress) =>
    services(range, { tenant: state.tenant, signal, progress }),
  );
  const serviceOptions = useMemo(
    () => (known.data && known.data.length > 1 ? [ALL, ...known.data] : (known.data ?? NO_NAMES)),
    [known.data],
  );
  // A service or a function may have an id as a part of its name.
  const pasted =
    (isList || state.view === 'functions') &&
    !known.data?.some((name) => name.includes(state.find.trim())) &&
    !/[.:_]\w/.test(state.find.replace(/(trace|span)_id/gi, ''))
      ? requestIn(state.find)
      : '';
  const request = pasted || (state.service ? '' : requestIn(state.span || state.trace));
  const isFleet = isList || state.view === 'functions';
  const kindsSelector = selector(isFleet ? ALL : state.service, '');
  const types = useQuery(
    'profile types',
    isStandalone || isUnread ? null : `kinds|${span}|${kindsSelector}`,
    async (signal) => {
      const kinds = await kindsOf(kindsSelector, range, { tenant: state.tenant, signal });
      return { selector: kindsSelector, kinds, ids: kinds.flatMap((kind) => kind.types) };
    },
  );
  // While the range changes, the kinds of the previous range stay, and so does the result that is shown.
  const kinds =
    types.data?.selector === kindsSelector ? types.data.kinds : types.error || types.cancelled ? NO_KINDS : null;
  const ids = types.stale ? undefined : types.data?.ids;
  const ever = useQuery('the state of the server', known.data?.length === 0 ? `stats|${span}` : null, (signal) =>
    stats({ tenant: state.tenant, signal }),
  );

  const longest = useQuery('', `limits|${state.tenant}`, (signal) => longestRange({ tenant: state.tenant, signal }));

  const recent = useRefusals(state.tenant, now, known.data !== undefined);
  const refusals = useMemo(() => ({ recent, show: () => setDialog('refusals') }), [recent]);

  const findings = useFindingsOf(
    state.tenant,
    isList && !isUnread ? (state.findings === 'all' ? 'all' : 'open') : null,
  );
  const isQuiet = findings.error !== null || findings.cancelled || (!findings.stale && findings.data?.total === 0);

  // Of one service there is nothing to choose, unless it has findings.
  useEffect(() => {
    if (!state.service && !pasted && state.view === 'explore' && known.data?.length === 1 && !known.stale && isQuiet)
      update({ service: known.data[0] }, 'replace');
  }, [known.data, known.stale, isQuiet, pasted, state.service, state.view, update]);
  useEffect(() => {
    if (isFleet || !ids?.length || ids.includes(state.type)) return;
    // A link may name the type as another profiler does, or by the name of its kind.
    const type = state.type
      ? (kinds?.find(({ name }) => name === state.type)?.id ?? closestType(ids, state.type))
      : preferredType(ids);
    if (type) update({ type }, 'replace');
  }, [ids, kinds, state.type, isFleet, update]);

  const share = useCallback(() => {
    const link = `${location.origin}${location.pathname}${fixedLink(state, now)}`;
    void copy(link).then(() =>
      notify(
        isStandalone || isUnread
          ? 'Link copied'
          : `Link copied. It always shows ${dateTime(range.start).slice(0, 16)} to ${localTime(range.end, 1e12)} ${zoneName(range.end)}`,
      ),
    );
  }, [notify, state, now, range, isStandalone, isUnread]);
  const show = (view: View, byHand = false) => {
    if (view === 'overview' && !isOneService) return notify('Choose a service to see its overview');
    const names = known.data ?? NO_NAMES;
    const lacksService = SERVICE_VIEWS.includes(view) && !state.service;
    if (lacksService && known.data?.length === 0) notify('There are no profiles in this range to show');
    // Such a view begins with all services, unless there is only one.
    const service = names.length === 1 ? { service: names[0] } : { service: ALL, group: 'service_name' };
    update({
      view,
      focus: '',
      ...(isList || view === 'services' ? { find: '' } : {}),
      ...(lacksService && known.data?.length !== 0 ? service : {}),
    });
    // Who clicked goes on to type; who pressed a key may press the next one.
    if (byHand && view === 'functions') requestAnimationFrame(() => document.getElementById('search')?.focus());
  };
  useShortcuts({
    show,
    refresh,
    share,
    toggleTheme,
    help: () => setDialog('help'),
    upload: () => setDialog('upload'),
    cancel: cancelAll,
  });
  const dropping = useDrop((files) => {
    setDropped(files);
    setDialog('upload');
  });
  const busy = useActivities().length > 0;
  useEffect(() => {
    document.title = [isFleet ? '' : serviceLabel(state.service), 'Flamelake'].filter(Boolean).join(' · ');
  }, [state.service, isFleet]);

  const page = useMemo<Page>(
    () => ({ state, update, now, kinds, refresh, notify }),
    [state, update, now, kinds, refresh, notify],
  );
  const empty = known.data?.length === 0 && !known.loading && !state.service;
  // Without a type there is nothing that a view could ask.
  const lacks =
    !isFleet &&
    state.view !== 'compare' &&
    state.view !== 'overview' &&
    state.type !== '' &&
    ids !== undefined &&
    ids.length > 0 &&
    !ids.includes(state.type);
  const bare = !isFleet && state.service !== '' && state.type === '' && ids?.length === 0;
  const newest = useQuery(
    'the newest profile',
    bare && longest.data !== undefined ? `newest|${span}|${state.service}` : null,
    (signal) => newestOf(state.service, now, longest.data ?? NO_LIMIT, { tenant: state.tenant, signal }),
  );
  const goTo = (time: number | undefined) =>
    time ? { text: 'Show the newest', run: () => update(hourOf(time, now)) } : undefined;
  const current = isList || state.view === 'finding' ? 'services' : state.view;
  const refused = known.error && barred(known.code, known.error);
  const spans = useQuery(
    '',
    isFleet || isStandalone || isUnread || state.service === ALL || !ids?.includes(state.type)
      ? null
      : `has spans|${state.tenant}|${state.service}|${state.type}`,
    async (signal) => {
      const slots = await heatmap(
        { type: state.type, selector: kindsSelector, start: range.end - SPANS_SECONDS * 1000, end: range.end },
        SPANS_SECONDS,
        true,
        { tenant: state.tenant, signal },
      );
      return slots.some(({ counts }) => counts.some(Boolean));
    },
  );
  const isOnTop = (view: View) =>
    view === current || !RARE_VIEWS.includes(view) || (view === 'spans' && !isFleet && spans.data === true);
  const views = VIEWS.filter(({ value }) => value !== 'overview' || isOneService);
  const settings = useQuery('', state.tenant.includes('|') ? null : `settings|${state.tenant}`, async (signal) => {
    const { settings: all = [] } = await rpc<{ settings?: { name: string; value?: string }[] }>(
      'settings.v1.SettingsService/Get',
      {},
      { tenant: state.tenant, signal },
    );
    return new Map(all.map(({ name, value = '' }) => [name, value]));
  });
  const [banner, template] = ['banner', TRACE_URL_SETTING].map(
    (name) => (!settings.stale && settings.data?.get(name)) || '',
  );
  const traceUrl = useMemo(() => ({ template, reload: settings.retry }), [template, settings.retry]);
  const actions = [
    { text: 'Upload files', key: 'u', run: () => setDialog('upload') },
    { text: theme === 'dark' ? 'Light theme' : 'Dark theme', key: 'd', run: toggleTheme },
    { text: 'Keys', key: '?', run: () => setDialog('help') },
  ];
  const isCompact = state.view === 'compare' && state.controls === 'few' && !isList;
  const content = (
    <>
      <a className="skip" href="#content">
        Skip to the profile
      </a>
      <header className="top">
        <a
          className="brand"
          href="./"
          aria-label="Flamelake"
          onClick={(event) => {
            event.preventDefault();
            update({ ...OF_SERVICE, view: 'services', service: '', search: '', find: '' });
          }}
        >
          <svg viewBox="0 0 16 16" width="18" height="18" aria-hidden="true">
            <g fill="currentColor">
              <rect x="1" y="2" width="14" height="3" rx=".8" />
              <rect x="1" y="6.5" width="9" height="3" rx=".8" />
              <rect x="1" y="11" width="5" height="3" rx=".8" />
            </g>
          </svg>
          <span>Flamelake</span>
        </a>
        <nav aria-label="Views">
          {views.map(
            (view) =>
              isOnTop(view.value) && (
                <button
                  type="button"
                  key={view.value}
                  aria-current={current === view.value ? 'page' : undefined}
                  aria-keyshortcuts={view.key}
                  onClick={(event) => show(view.value, event.detail > 0)}
                >
                  {view.text}
                </button>
              ),
          )}
          <ViewMenu view={current} views={views.filter(({ value }) => !isOnTop(value))} show={show} actions={actions} />
        </nav>
        <ViewMenu view={current} views={views} show={show} actions={actions} />
        <span className="spacer" />
        <RefusalsMark />
        <Access isAsked={Boolean(refused || barred(longest.code, ''))} />
        <button
          type="button"
          className="button quiet"
          aria-label="Copy a link to what is shown"
          aria-keyshortcuts="y"
          title="Copy link (y)"
          onClick={share}
        >
          <Icon name="link" />
        </button>
      </header>
      {banner && (
        <p className="banner" role="note">
          {banner}
        </p>
      )}
      <IgnoredNotice />
      {isFiles ? (
        <Files theme={theme} upload={() => setDialog('upload')} barred={barred} />
      ) : state.view === 'finding' ? (
        <main id="content" className="evidence" aria-busy={busy} tabIndex={-1}>
          <FindingView theme={theme} />
        </main>
      ) : state.view === 'usage' ? (
        <main id="content" aria-busy={busy} tabIndex={-1}>
          <h1 className="sr-only">Usage and limits</h1>
          <Usage tenant={state.tenant} month={state.month} chooseMonth={(month) => update({ month })} barred={barred} />
        </main>
      ) : isStandalone ? (
        <main id="content" aria-busy={busy} tabIndex={-1}>
          <Cardinality>
            <Refresh now={now} refresh={refresh} isLive />
          </Cardinality>
        </main>
      ) : (
        <>
          <div className="query" role="search" aria-label="Query">
            {isList ? (
              <ServiceSearch />
            ) : state.view === 'functions' ? (
              <FunctionSearch />
            ) : (
              <>
                <Picker
                  id="service"
                  label="Service"
                  shortcut="p"
                  placeholder="choose"
                  value={state.service}
                  options={serviceOptions}
                  text={serviceLabel}
                  note={() => ''}
                  loading={known.loading}
                  choose={(service) =>
                    update({
                      ...OF_SERVICE,
                      service,
                      ...(service === ALL
                        ? { group: 'service_name', view: state.view === 'overview' ? 'explore' : state.view }
                        : {}),
                    })
                  }
                />
                {state.view !== 'overview' && (
                  <KindPicker
                    label="Type"
                    kinds={kinds ?? NO_KINDS}
                    value={state.type}
                    loading={types.loading}
                    choose={(type) => update({ type, focus: '', profile: '', span: '', trace: '' })}
                  />
                )}
                {!isUnread && !isCompact && state.view !== 'overview' && <LabelValues />}
                {isCompact && !state.filter ? (
                  <span className="spacer" />
                ) : (
                  <LabelFilter
                    id="filter"
                    value={state.filter}
                    service={state.service}
                    tenant={state.tenant}
                    range={range}
                    apply={(filter) => update({ filter, focus: '' })}
                  />
                )}
              </>
            )}
            <TimePicker
              id="time"
              value={state}
              now={now}
              longest={longest.data ?? NO_LIMIT}
              apply={(next) => update({ ...next })}
            />
            <Refresh now={now} refresh={refresh} isLive={state.until === 'now'} isCompact={isCompact} />
          </div>
          <main id="content" className={current} aria-busy={busy} tabIndex={-1}>
            {!obstacle &&
              !refused &&
              !request &&
              (isList ? (
                known.data?.length || findings.data?.total ? (
                  <Findings answer={findings} />
                ) : null
              ) : (
                <FindingBanner />
              ))}
            {obstacle ? (
              <ObstacleNotice obstacle={obstacle} />
            ) : refused ? (
              refused
            ) : known.error && (known.data === undefined || known.code === 'invalid_argument') ? (
              <Notice
                tone="error"
                title={known.code ? 'The server refused the request' : 'The server did not answer'}
                action={
                  known.code === 'invalid_argument'
                    ? { text: 'Last hour', run: () => update({ from: 'now-1h', until: 'now' }) }
                    : { text: 'Try again', run: known.retry }
                }
              >
                {known.error}
              </Notice>
            ) : request ? (
              <Trace id={request} />
            ) : empty && ever.data?.ingested ? (
              <Notice title="No profiles in this range" action={goTo(ever.data.newest)}>
                There are profiles at other times, the newest from {dateTime(ever.data.newest)}.<RefusedHint />
              </Notice>
            ) : types.error && (state.type === '' || isFleet) ? (
              <Notice
                tone="error"
                title="The profile types could not be read"
                action={{ text: 'Try again', run: types.retry }}
              >
                {types.error}
              </Notice>
            ) : bare ? (
              <Notice title="No profiles in this range" action={goTo(newest.data) ?? lastDay(state, update)}>
                {state.service === ALL ? 'No service has any' : `${state.service} has none`} here.{' '}
                {newest.data
                  ? `The newest profile is from ${dateTime(newest.data).slice(0, 16)}.`
                  : newest.loading
                    ? 'Looking for the newest profile…'
                    : 'Choose another range or another service.'}
                <RefusedHint service={state.service} />
              </Notice>
            ) : lacks ? (
              <Notice
                title={`${state.service === ALL ? 'No service has' : `${state.service} has no`} ${typeLabel(state.type)} profiles in this range`}
              >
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
            ) : empty ? (
              <Welcome upload={() => setDialog('upload')} />
            ) : isList ? (
              <Services />
            ) : state.view === 'overview' ? (
              <Overview />
            ) : state.view === 'compare' ? (
              <Compare theme={theme} services={known.data ?? NO_NAMES} />
            ) : state.view === 'heatmap' ? (
              <Heatmap theme={theme} />
            ) : state.view === 'spans' ? (
              <Spans theme={theme} />
            ) : state.view === 'functions' ? (
              <Functions range={range} />
            ) : (
              <Explore theme={theme} />
            )}
          </main>
        </>
      )}
      <Progress />
      {dialog === 'help' && <Help close={() => setDialog(null)} />}
      {dialog === 'refusals' && <RefusalsDialog close={() => setDialog(null)} />}
      {dialog === 'upload' && (
        <Upload
          dropped={dropped}
          close={() => {
            setDialog(null);
            setDropped([]);
          }}
        />
      )}
      {dropping && (
        <div className="dropping" aria-hidden="true">
          Drop profiles to upload them
        </div>
      )}
      <p className={toast ? 'toast shown' : 'toast'} role="status">
        {toast?.text}
      </p>
    </>
  );
  return (
    <PageContext value={page}>
      <RefusalsContext value={refusals}>
        <TraceUrlContext value={traceUrl}>{content}</TraceUrlContext>
      </RefusalsContext>
    </PageContext>
  );
}

/** When what is shown was asked for, and how often it is asked again. */
function Refresh({
  now,
  refresh,
  isLive,
  isCompact = false,
}: {
  now: number;
  refresh: () => void;
  isLive: boolean;
  isCompact?: boolean;
}) {
  const every = useSetting('refresh');
  useEffect(() => {
    if (!every || !isLive) return;
    // Nobody looks at a hidden page.
    const timer = setInterval(() => !document.hidden && refresh(), Number(every) * 1000);
    return () => clearInterval(timer);
  }, [every, isLive, refresh]);
  const words = (seconds: string) =>
    !seconds ? 'off' : Number(seconds) < 60 ? `${seconds} s` : `${Number(seconds) / 60} min`;
  const button = (
    <button
      type="button"
      className="button"
      aria-label={`Refresh, as of ${localTime(now, 1e12)}`}
      aria-keyshortcuts="."
      title={`Refresh (.). Last loaded ${dateTime(now)} ${zoneName(now)}`}
      onClick={refresh}
    >
      <Icon name="refresh" /> <span className="as-of">{localTime(now, 1e12)}</span>
    </button>
  );
  if (isCompact && !every) return button;
  return (
    <span className="refresh">
      {button}
      <Popover
        label={`Automatic refresh: ${words(every)}`}
        align="right"
        className="button"
        button={every && isLive ? <span>{words(every)}</span> : <Icon name="chevron" />}
      >
        {(close) => (
          <div className="choices">
            <p className="panel-title">Automatic refresh{!isLive && ' (only for ranges that end now)'}</p>
            {REFRESHES.map((seconds) => (
              <button
                type="button"
                key={seconds}
                className="option"
                aria-pressed={seconds === every}
                onClick={() => {
                  setSetting('refresh', seconds);
                  close();
                }}
              >
                {seconds ? `Every ${words(seconds)}` : 'Off'}
              </button>
            ))}
          </div>
        )}
      </Popover>
    </span>
  );
}

interface ViewMenuProps {
  view: View;
  views: typeof VIEWS;
  show: (view: View) => void;
  actions: { text: string; key: string; run: () => void }[];
}

/** The views where there is no room for them side by side, and what else is seldom needed. */
function ViewMenu({ view, views, show, actions }: ViewMenuProps) {
  const current = views.find((each) => each.value === view)?.text;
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
            <button
              type="button"
              key={each.value}
              className="option"
              aria-current={each.value === view ? 'page' : undefined}
              onClick={() => {
                close();
                show(each.value);
              }}
            >
              {each.text}
            </button>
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

/** Whether files are being dragged over the page; dropped ones go to `take`. */
function useDrop(take: (files: File[]) => void): boolean {
  const [over, setOver] = useState(false);
  useEffect(() => {
    const files = (event: DragEvent) => event.dataTransfer?.types.includes('Files') ?? false;
    const enter = (event: DragEvent) => {
      if (!files(event)) return;
      event.preventDefault();
      setOver(true);
    };
    const leave = (event: DragEvent) => {
      if (!event.relatedTarget) setOver(false);
    };
    const drop = (event: DragEvent) => {
      if (!files(event)) return;
      event.preventDefault();
      setOver(false);
      const list = [...(event.dataTransfer?.files ?? [])];
      if (list.length) take(list);
    };
    addEventListener('dragover', enter);
    addEventListener('dragleave', leave);
    addEventListener('drop', drop);
    return () => {
      removeEventListener('dragover', enter);
      removeEventListener('dragleave', leave);
      removeEventListener('drop', drop);
    };
    // eslint-disable-next-line react-hooks/exhaustive-deps -- the files go where the first render says
  }, []);
  return over;
}
