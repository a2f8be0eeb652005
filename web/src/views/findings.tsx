// What the server has found by itself, at the top of the start page. If it has found nothing, one line says what it has
// checked.

import { useState, type ReactNode } from 'react';
import { filterNames } from '../data/filter';
import {
  comparisonState,
  evidenceState,
  releasesOf,
  VERDICTS,
  type FindingList,
  type JudgedRelease,
} from '../data/findings';
import { usePage } from '../data/state';
import { formatCount } from '../data/units';
import { enterTenant } from '../data/url';
import { useQuery, type QueryState } from '../data/use-query';
import { FindingRow, momentText, Sentence, StateLink } from '../ui/finding-row';
import { Notice } from '../ui/notice';
import { Segmented } from '../ui/segmented';

/** How many rows are shown at first, which leaves room for the services. The next constant is how many a click adds. */
const FIRST = 5;
const MORE = 50;

export function Findings({ answer }: { answer: QueryState<FindingList> }) {
  const { state, update, now } = usePage();
  const showsReleases = state.findings === 'releases';
  const releases = useQuery('the releases', showsReleases ? `releases|${state.tenant}` : null, (signal) =>
    releasesOf({ tenant: state.tenant, signal }),
  );
  if (['404', 'not_found', 'unimplemented'].includes(answer.code)) return null;
  const list = answer.error ? undefined : answer.data;
  const search = state.find.trim();
  const matching = <T extends { service: string }>(rows: T[] = []): T[] => {
    const names = search ? new Set(filterNames([...new Set(rows.map(({ service }) => service))], search)) : null;
    return rows.filter(({ service }) => names?.has(service) ?? true);
  };
  const findings = matching(list?.findings);
  const rows = showsReleases
    ? matching(releases.data?.releases).map((release) => (
        <ReleaseRow
          key={JSON.stringify([release.tenant, release.service, release.version, release.since_ms])}
          release={release}
        />
      ))
    : findings.map((finding) => <FindingRow key={`${finding.tenant} ${finding.id}`} finding={finding} />);
  const shown = showsReleases ? releases : answer;
  const what = { open: 'open findings', all: 'findings', releases: 'releases' }[state.findings];
  const found = search ? rows.length : (shown.data?.total ?? 0);
  const count =
    found > 0
      ? `${formatCount(found)} ${found === 1 ? what.slice(0, -1) : what}`
      : `No ${what}${search ? ' of these services' : ''}`;
  const until = list?.checked.until_ms ? ` Checked up to ${momentText(list.checked.until_ms, now)}.` : '';
  // An empty list means something only together with what was checked.
  const checked = list && rows.length === 0 ? inLocalTime(list.checked.summary, now) : '';
  const prices = list && !showsReleases && findings.some(({ cost_text: cost }) => cost) ? list.price_note : '';
  return (
    <section className={shown.stale && !shown.error ? 'card findings stale' : 'card findings'} aria-label="Findings">
      <div className="card-head findings-head">
        <h2>Findings</h2>
        {shown.data && !shown.error && <Bookkeeping line={`${count}.${until}`} checked={checked} prices={prices} />}
        <span className="spacer" />
        <Segmented
          label="Which findings"
          value={state.findings}
          options={[
            { value: 'open', text: 'Open' },
            { value: 'all', text: 'History', title: 'Including resolved and dismissed findings' },
            { value: 'releases', text: 'Releases', title: 'Each release with its verdict' },
          ]}
          choose={(which) => update({ findings: which }, 'replace')}
        />
      </div>
      {shown.error && (
        <Notice title={`The ${what} could not be loaded`} line action={{ text: 'Load again', run: shown.retry }}>
          {shown.error}
        </Notice>
      )}
      {rows.length > 0 && <Rows key={state.findings} rows={rows} label={what} />}
    </section>
  );
}

/**
 * Rewrites the times in a sentence of the server, which are in UTC, in the time zone of all other times on the page.
 */
const inLocalTime = (text: string, now: number): string =>
  text.replace(/(\d{4}-\d\d-\d\d) (\d\d:\d\d) UTC/g, (_, day: string, time: string) =>
    momentText(Date.parse(`${day}T${time}Z`), now),
  );

/** One short line, which unfolds to what was checked. */
function Bookkeeping({ line, checked, prices }: { line: string; checked: string; prices: string }) {
  if (!checked) return <span className="muted">{`${line} ${prices}`}</span>;
  return (
    <details className="muted">
      <summary>{line}</summary>
      {checked}
    </details>
  );
}

function Rows({ rows, label }: { rows: ReactNode[]; label: string }) {
  const [count, setCount] = useState(FIRST);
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

export function ReleaseRow({
  release: { tenant, service, version, since_ms: since, verdict, reason, profile_types: types, evidence, finding },
}: {
  release: JudgedRelease;
}) {
  const { state, now } = usePage();
  const to = finding
    ? evidenceState(state, finding)
    : evidence && comparisonState(enterTenant(state, tenant), service, types[0] ?? '', evidence);
  const text = (
    <>
      <b>
        {tenant && `${tenant}: `}
        {service} {version}
      </b>{' '}
      <Sentence text={reason} name={finding?.function ?? ''} />
    </>
  );
  return (
    <li className="finding">
      <span className={`badge ${verdict}`}>{VERDICTS[verdict] ?? verdict}</span>
      <p className="finding-text">{to ? <StateLink to={to}>{text}</StateLink> : text}</p>
      <span className="finding-time muted">since {momentText(since, now)}</span>
    </li>
  );
}
