// Chooses what fills the page: the view of the address, or a notice that says why it cannot be shown.

import { useActivities } from '../data/activity';
import { stats } from '../data/api';
import { usePage } from '../data/state';
import { useQuery } from '../data/use-query';
import type { Theme } from '../flame/color';
import { barred } from '../ui/access';
import { Skeleton } from '../ui/graph-state';
import { ObstacleNotice } from '../ui/link-notice';
import { loadedOnUse } from '../ui/loaded-on-use';
import { Notice } from '../ui/notice';
import { Explore } from '../views/explore';
import { Findings } from '../views/findings';
import { Services } from '../views/services';
import { EmptyRange, MissingType, SilentService } from './missing-profiles';
import { QueryBar } from './query-bar';
import { Refresh } from './refresh';
import type { Scope } from './use-scope';

// Few visits begin with these views, so the first view does not load them.
const Compare = loadedOnUse(async () => (await import('../views/compare')).Compare);
const Files = loadedOnUse(async () => (await import('../views/files')).Files);
const FindingPage = loadedOnUse(async () => (await import('../views/finding')).FindingPage, <Skeleton />);
const FindingBanner = loadedOnUse(async () => (await import('../views/finding-banner')).FindingBanner);
const AlertAnswer = loadedOnUse(async () => (await import('../views/alert-answer')).AlertAnswer);
const Functions = loadedOnUse(async () => (await import('../views/functions')).Functions);
const Heatmap = loadedOnUse(async () => (await import('../views/heatmap')).Heatmap);
const Overview = loadedOnUse(async () => (await import('../views/overview')).Overview);
const Spans = loadedOnUse(async () => (await import('../views/spans')).Spans);
const Trace = loadedOnUse(async () => (await import('../views/trace')).Trace);
const Cardinality = loadedOnUse(async () => (await import('../views/cardinality')).Cardinality);
const Welcome = loadedOnUse(async () => (await import('../views/welcome')).Welcome);
const Receivers = loadedOnUse(async () => (await import('../views/receivers')).Receivers);
const Usage = loadedOnUse(async () => (await import('../views/usage')).default);

const NO_NAMES: string[] = [];

interface Props {
  scope: Scope;
  theme: Theme;
  /** Opens the dialog for uploads. */
  upload: () => void;
}

export function MainView({ scope, theme, upload }: Props) {
  const { state, update } = usePage();
  const main = { id: 'content', 'aria-busy': useActivities().length > 0, tabIndex: -1 };
  switch (state.view) {
    case 'files':
      return <Files theme={theme} upload={upload} barred={barred} />;
    case 'finding':
      return (
        <main {...main} className="finding-page">
          <FindingPage theme={theme} />
        </main>
      );
    case 'usage':
      return (
        <main {...main}>
          <h1 className="sr-only">Usage and limits</h1>
          <Usage tenant={state.tenant} month={state.month} chooseMonth={(month) => update({ month })} barred={barred} />
        </main>
      );
    case 'receivers':
      return (
        <main {...main}>
          <h1 className="sr-only">Receivers of findings</h1>
          <Receivers />
        </main>
      );
    case 'cardinality':
      return (
        <main {...main}>
          <Cardinality>
            <Refresh isLive />
          </Cardinality>
        </main>
      );
    default:
      return (
        <>
          <QueryBar scope={scope} />
          <main {...main} className={scope.currentView}>
            {state.alert && <AlertAnswer />}
            <FindingsAbove scope={scope} />
            <ViewOrNotice scope={scope} theme={theme} upload={upload} />
          </main>
        </>
      );
  }
}

/** Shows the list of findings above the services, or the finding whose evidence is open. */
function FindingsAbove({ scope: { obstacle, refused, request, isList, known, findings, range } }: { scope: Scope }) {
  const { state } = usePage();
  if (obstacle || refused || request) return null;
  if (!isList) return state.finding ? <FindingBanner /> : null;
  return known.data?.length || findings.total ? <Findings findings={findings} range={range} /> : null;
}

function ViewOrNotice({ scope, theme, upload }: Props) {
  const { state, update } = usePage();
  const { known, types, typeIds, isFleet } = scope;
  const hasNoServices = known.data?.length === 0;
  const ever = useQuery('the state of the server', hasNoServices ? `stats|${scope.rangeKey}` : null, (signal) =>
    stats({ tenant: state.tenant, signal }),
  );

  if (scope.isReadingTimes) return null;
  if (scope.refused) return scope.refused;
  if (scope.obstacle) return <ObstacleNotice obstacle={scope.obstacle} />;
  const isBadRange = known.code === 'invalid_argument';
  if (known.error && (known.data === undefined || isBadRange)) {
    const lastHour = { text: 'Last hour', run: () => update({ from: 'now-1h', until: 'now' }) };
    return (
      <Notice
        tone="error"
        title={known.code ? 'The server refused the request' : 'The server did not answer'}
        action={isBadRange ? lastHour : { text: 'Try again', run: known.retry }}
      >
        {known.error}
      </Notice>
    );
  }
  if (scope.request) return <Trace id={scope.request} />;

  const isEmpty = hasNoServices && !known.loading && !state.service;
  if (isEmpty && ever.data?.ingested) return <EmptyRange newest={ever.data.newest} />;
  if (types.error && (state.type === '' || isFleet))
    return (
      <Notice tone="error" title="The profile types could not be read" action={{ text: 'Try again', run: types.retry }}>
        {types.error}
      </Notice>
    );
  if (!isFleet && typeIds) {
    if (state.service !== '' && state.type === '' && typeIds.length === 0) return <SilentService scope={scope} />;
    // The overview reads all types, and each side of a comparison can have its own.
    const needsType = state.view !== 'compare' && state.view !== 'overview';
    const lacksType = state.type !== '' && typeIds.length > 0 && !typeIds.includes(state.type);
    if (needsType && lacksType) return <MissingType scope={scope} />;
  }
  if (isEmpty) return <Welcome upload={upload} />;
  return <ChosenView scope={scope} theme={theme} />;
}

function ChosenView({ scope, theme }: Omit<Props, 'upload'>) {
  switch (scope.currentView) {
    case 'services':
      return <Services findings={scope.findings} />;
    case 'overview':
      return <Overview />;
    case 'compare':
      return <Compare theme={theme} services={scope.known.data ?? NO_NAMES} />;
    case 'heatmap':
      return <Heatmap theme={theme} />;
    case 'spans':
      return <Spans theme={theme} />;
    case 'functions':
      return <Functions range={scope.range} />;
    default:
      return <Explore theme={theme} />;
  }
}
