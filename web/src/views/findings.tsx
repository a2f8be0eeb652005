// The one list of what is wrong, at the top of the start page. If it is empty, one line says what was checked.

import { useState, type ReactNode } from 'react';
import { useKeptRows } from '../data/dismissals';
import { filterNames } from '../data/filter';
import { harmOf, releasesOf, type Finding, type FindingList } from '../data/findings';
import type { StartFindings } from '../data/start-findings';
import { usePage } from '../data/state';
import { momentText, type Instants } from '../data/time';
import { formatCount } from '../data/units';
import { useQuery } from '../data/use-query';
import { CauseRow, type Cause } from '../ui/cause-row';
import { dismissalKey, DismissedService } from '../ui/dismiss-button';
import { FindingRow } from '../ui/finding-row';
import { loadedOnUse } from '../ui/loaded-on-use';
import { Notes } from '../ui/notes';
import { Notice } from '../ui/notice';
import { ReleaseRow } from '../ui/release-row';
import { Segmented } from '../ui/segmented';

const History = loadedOnUse(async () => (await import('./history')).History);

/** How many rows are shown at first, which leaves room for the services. The next constant is how many a click adds. */
const FIRST = 8;
const MORE = 50;

/** Keeps the rows of the services that the search finds. */
function filterRows<Row extends { service: string }>(rows: Row[], search: string): Row[] {
  if (!search) return rows;
  const services = new Set(rows.map(({ service }) => service));
  const found = new Set(filterNames([...services], search));
  return rows.filter(({ service }) => found.has(service));
}

function countText(count: number, plural: string, search: string): string {
  if (count === 0) return `No ${plural}${search ? ' of these services' : ''}.`;
  return `${formatCount(count)} ${count === 1 ? plural.slice(0, -1) : plural}.`;
}

interface Props {
  findings: StartFindings;
  range: Instants;
}

export function Findings(props: Props) {
  const { state } = usePage();
  return state.findings === 'releases' ? <Releases /> : <FindingRows key={state.tenant} {...props} />;
}

function FindingRows({ findings, range }: Props) {
  const { state, now } = usePage();
  const { list, markList, problems } = findings;
  const search = state.find.trim();
  const isHistory = state.findings === 'all';
  const what = isHistory ? 'findings' : 'open findings';
  const releases = useReleases(isHistory);
  const found = filterRows(findings.all, search);
  const [withDismissed, keep] = useKeptRows(findings.all, list);
  const listed = filterRows(withDismissed, search);
  const isFolded = (finding: Finding) => Boolean(finding.is_part_of_stall) && !search;
  const stalled = listed.filter(isFolded);
  const rows = listed
    .filter((finding) => !isFolded(finding))
    .map((finding, i) => <FindingRow key={`${finding.tenant} ${finding.id || i}`} finding={finding} onChange={keep} />);
  if (stalled.length) rows.splice(listed.filter(harmOf).length, 0, <StallRow key="stall" silences={stalled} />);

  const ofServices = (list?.dismissals ?? []).map((each) => ({ ...each, service: each.service ?? '' }));
  const dismissals = filterRows(ofServices, search);
  const count = countText(search ? found.length : findings.total, what, search);
  const cut = findings.total > findings.all.length && `The ${formatCount(findings.all.length)} most urgent are shown.`;
  const recency = list && inLocalTime(list.checked.recency ?? '', list, now);
  const prices = !isHistory && listed.some(({ cost_text: cost }) => cost) && list?.price_note;
  const line = [isHistory ? count.replace(/\.$/, ' in this range.') : count, cut, recency, prices]
    .filter(Boolean)
    .join(' ');
  // "No findings" would be a guess while an answer is missing.
  const canCount = found.length > 0 || (findings.isAnswered && problems.length === 0);
  return (
    <Card isStale={findings.isStale} status={canCount && <Status line={line} list={found.length ? undefined : list} />}>
      {problems.map(({ title, text, retry }) => (
        <Notice key={title} title={title} line action={{ text: 'Load again', run: retry }}>
          {text}
        </Notice>
      ))}
      {isHistory ? (
        <History findings={found} releases={filterRows(releases.data?.releases ?? [], search)} range={range} />
      ) : (
        <Rows rows={rows} label={what} />
      )}
      <ReleasesProblem releases={releases} />
      {dismissals.slice(0, FIRST).map((dismissal) => (
        <DismissedService key={dismissalKey(dismissal)} dismissal={dismissal} onChange={keep} />
      ))}
      {dismissals.length > FIRST && (
        <Notice title={`${formatCount(dismissals.length - FIRST)} more dismissed`} line>
          Search for a service to restore it.
        </Notice>
      )}
      <Notes notes={[...(list?.notes ?? []), ...(markList?.notes ?? [])]} />
    </Card>
  );
}

/** Stands for the services that have fallen silent together. It leads to the history, which lists each of them. */
function StallRow({ silences }: { silences: Finding[] }) {
  const { state, now } = usePage();
  const cause: Cause = {
    kind: 'Incident',
    isFault: true,
    service: `${formatCount(silences.length)} services`,
    qualifiers: [],
    function: '',
    change: 'No profiles',
    time: `since ${momentText(Math.max(...silences.map(({ since_ms: since }) => since)), now)}`,
    chart: null,
  };
  return <CauseRow cause={cause} to={{ ...state, findings: 'all' }} className="incident open" />;
}

function useReleases(isWanted: boolean) {
  const { tenant } = usePage().state;
  return useQuery('the releases', isWanted ? `releases|${tenant}` : null, (signal) => releasesOf({ tenant, signal }));
}

function ReleasesProblem({ releases: { error, retry } }: { releases: ReturnType<typeof useReleases> }) {
  if (!error) return null;
  return (
    <Notice title="The releases could not be loaded" line action={{ text: 'Load again', run: retry }}>
      {error}
    </Notice>
  );
}

function Releases() {
  const { state } = usePage();
  const releases = useReleases(true);
  const { data, error, stale } = releases;
  const search = state.find.trim();
  const judged = data?.releases.filter((release) => !release.is_first_version) ?? [];
  const rows = filterRows(judged, search).map((release) => (
    <ReleaseRow
      key={JSON.stringify([release.tenant, release.service, release.version, release.since_ms])}
      release={release}
    />
  ));
  const line =
    data &&
    !error &&
    countText(search ? rows.length : data.total - data.releases.length + judged.length, 'releases', search);
  return (
    <Card isStale={stale && !error} status={line && <Status line={line} />}>
      <ReleasesProblem releases={releases} />
      <Rows rows={rows} label="releases" />
    </Card>
  );
}

function Card({ isStale, status, children }: { isStale: boolean; status: ReactNode; children: ReactNode }) {
  const { state, update } = usePage();
  return (
    <section className={isStale ? 'card findings stale' : 'card findings'} aria-label="Findings">
      <div className="card-head findings-head">
        <h2>Findings</h2>
        {status}
        <span className="spacer" />
        <Segmented
          label="Which findings"
          value={state.findings}
          options={[
            { value: 'open', text: 'Open' },
            { value: 'all', text: 'History', title: 'A timeline of the findings and releases in the chosen range' },
            { value: 'releases', text: 'Releases', title: 'Each release with its verdict' },
          ]}
          choose={(which) => update({ findings: which }, 'replace')}
        />
      </div>
      {children}
    </section>
  );
}

/**
 * Rewrites the times in a sentence of the server, which are in UTC, in the time zone of all other times on the page.
 */
const inLocalTime = (sentence: string, { checked: { summary_times: times } }: FindingList, now: number): string =>
  Object.entries(times ?? {}).reduce((text, [inUtc, time]) => text.replaceAll(inUtc, momentText(time, now)), sentence);

/** One short line. With a `list`, it unfolds to what was checked, without which an empty list means little. */
function Status({ line, list }: { line: string; list?: FindingList }) {
  const { now } = usePage();
  if (!list?.checked.summary) return <span className="muted">{line}</span>;
  return (
    <details className="muted">
      <summary>{line}</summary>
      {inLocalTime(list.checked.summary, list, now)}
    </details>
  );
}

function Rows({ rows, label }: { rows: ReactNode[]; label: string }) {
  const [count, setCount] = useState(FIRST);
  if (rows.length === 0) return null;
  return (
    <>
      <ul className="finding-list" aria-label={label}>
        {rows.slice(0, count)}
      </ul>
      {rows.length > count && (
        <button type="button" className="more-values" onClick={() => setCount(count + MORE)}>
          {formatCount(rows.length - count)} more
        </button>
      )}
    </>
  );
}
