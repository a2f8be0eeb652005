// The first look at a service: what stands out, and every kind of measurement side by side (docs/design/overview.md).

import {
  overviewOf,
  type KindCost,
  type KindOverview,
  type LabelCosts,
  type Overview as Answer,
} from '../data/overview';
import { selector } from '../data/selector';
import { usePage } from '../data/state';
import type { Instants } from '../data/time';
import { readingColumn, readingText } from '../data/units';
import { useQuery } from '../data/use-query';
import { classNames } from '../ui/class-names';
import { FindingRow } from '../ui/finding-row';
import { GraphState } from '../ui/graph-state';
import { DestinationLink, isHarmless, LeadRow, MissingKinds, OwnFunctions, useRange } from '../ui/leads';
import { LevelChart, type ChartRelease } from '../ui/level-chart';
import { Notes } from '../ui/notes';
import { Notice } from '../ui/notice';
import { WhyEmpty } from '../ui/why-empty';
import { lastDay } from './explore';
import { ReleaseRow } from './findings';

const FUNCTIONS = 3;

/** Whether the kind's chart has a marked period, or a lead tells of its growth. */
const isUnusual = ({ deviations, grown }: KindOverview): boolean => deviations.length + grown.length > 0;

export function Overview() {
  const { state, update } = usePage();
  const range = useRange();
  const selected = selector(state.service, state.filter);
  const answer = useQuery(
    'the overview',
    `overview|${state.tenant}|${selected}|${range.start}|${range.end}`,
    (signal, progress) => overviewOf(selected, range, { tenant: state.tenant, signal, progress }),
  );
  const overview = answer.data;
  const kinds = overview?.kinds.filter(({ total }) => total.profiles > 0) ?? [];
  const cardOf = (kind: KindOverview) => overview && <KindCard key={kind.to.kind} kind={kind} overview={overview} />;
  return (
    <GraphState query={answer}>
      {overview && (
        <div className={answer.stale ? 'overview stale' : 'overview'}>
          <StandingOut overview={overview} isEmpty={kinds.length === 0} />
          <Notes notes={overview.notes} />
          <MissingKinds missing={overview.missing} />
          {kinds.length === 0 && (
            <Notice title="No profiles here" action={lastDay(state, update)}>
              <WhyEmpty query={{ ...range, type: state.type, selector: selected }} />
            </Notice>
          )}
          <div className="overview-grid troubled">{kinds.filter(isUnusual).map(cardOf)}</div>
          <div className="overview-grid">{kinds.filter((kind) => !isUnusual(kind)).map(cardOf)}</div>
          <div className="overview-tables">
            <Costs title="Endpoints" rows={overview.endpoints} kinds={kinds} />
            <Costs title="Pods" rows={overview.pods} kinds={kinds} />
          </div>
        </div>
      )}
    </GraphState>
  );
}

function StandingOut({ overview, isEmpty }: { overview: Answer; isEmpty: boolean }) {
  const { service, findings, releases, leads } = overview;
  const range = useRange();
  const [urgent, advice] = [
    findings.filter(({ kind }) => kind !== 'advice'),
    findings.filter(({ kind }) => kind === 'advice'),
  ];
  const findingRow = (finding: Answer['findings'][number]) => (
    <FindingRow key={`${finding.tenant} ${finding.id}`} finding={finding} />
  );
  const rows = [
    ...urgent.map(findingRow),
    ...leads.map((lead) => <LeadRow key={lead.text} lead={lead} />),
    ...releasesWorthListing(releases, range).map((release) => (
      <ReleaseRow key={`${release.tenant} ${release.version} ${release.since_ms}`} release={release} />
    )),
    ...advice.map(findingRow),
  ];
  return (
    <section className="card findings" aria-label="What stands out">
      <div className="card-head findings-head">
        <h1>{service}</h1>
        {!isEmpty && urgent.length + leads.length === 0 && <span className="muted">{textWithoutLeads(overview)}</span>}
      </div>
      {rows.length > 0 && <ul className="finding-list">{rows}</ul>}
    </section>
  );
}

/** Says what was found and compared if there is neither a lead nor a finding. */
export function textWithoutLeads({
  kinds,
  compared,
  is_compared: isCompared,
}: Pick<Answer, 'kinds' | 'compared' | 'is_compared'>): string {
  const unusual = kinds.filter(isUnusual).map(({ title }) => title);
  if (unusual.length) return `Unusual in the red periods, but no cause was found: ${unusual.join(', ')}. ${compared}`;
  return isCompared ? `Nothing stands out. ${compared}` : compared;
}

/**
 * A release with an open regression is listed as that finding. One that passed is news only if it is the newest, and
 * began within the range.
 */
export function releasesWorthListing(releases: Answer['releases'], { start, end }: Instants): Answer['releases'] {
  const newest = Math.max(...releases.map(({ since_ms: since }) => since).filter((since) => since <= end));
  return releases.filter(
    ({ finding, verdict, since_ms: since }) =>
      finding?.state !== 'open' && (verdict !== 'pass' || (since === newest && since >= start)),
  );
}

/** Returns the start of each release, by the background check or by a lead. */
function listReleases({ releases, leads }: Answer): ChartRelease[] {
  const ofLeads = leads.flatMap(({ kind, since_ms: since }) =>
    kind === 'release' && since ? [{ since, name: 'A release' }] : [],
  );
  return releases.length
    ? releases.map(({ since_ms: since, version }) => ({ since, name: `Release ${version}` }))
    : ofLeads;
}

/** Whether more work or a warm-up explains what is unusual in a kind, so that its card is grey. */
function isExplained({ to }: KindOverview, { leads, findings }: Answer): boolean {
  const hasFault = leads.some((lead) => !isHarmless(lead) && lead.to.kind === to.kind);
  return !hasFault && leads.some(isHarmless) && findings.every(({ kind }) => kind === 'advice');
}

function KindCard({ kind, overview }: { kind: KindOverview; overview: Answer }) {
  const { title, total, to, functions, grown } = kind;
  const isLarge = isUnusual(kind);
  const tones = { unusual: isLarge, explained: isLarge && isExplained(kind, overview) };
  return (
    <section className={classNames('card kind', tones)} aria-label={title}>
      <div className="card-head">
        <h2>
          <DestinationLink to={to} className="kind-link">
            {title}
          </DestinationLink>
        </h2>
        <span className="muted">{readingText(total)}</span>
      </div>
      <LevelChart kind={kind} releases={listReleases(overview)} hasAxis={isLarge} />
      {grown.length > 0 && (
        <>
          <h3 className="level-text">What grew</h3>
          <OwnFunctions functions={grown.slice(0, FUNCTIONS)} to={to} unit={total.value_unit} />
          <h3 className="level-text">What costs most in the whole range</h3>
        </>
      )}
      <OwnFunctions functions={functions.slice(0, grown.length ? 1 : FUNCTIONS)} to={to} unit={total.value_unit} />
    </section>
  );
}

/** Returns the format that gives all costs of one kind the same unit. */
function costFormat(rows: LabelCosts[], { to, total }: KindOverview): (cost: KindCost) => string {
  const costs = rows.flatMap((row) => row.costs.filter((cost) => cost.to.kind === to.kind));
  const values = costs.map(({ value }) => value);
  const format = readingColumn(values, total.value_unit);
  return ({ value }) => format(value);
}

/** Each cost leads to the profiles of its kind. */
function Costs({ title, rows, kinds }: { title: string; rows: LabelCosts[]; kinds: KindOverview[] }) {
  const columns = kinds.filter(({ to }) => rows.some(({ costs }) => costs.some((cost) => cost.to.kind === to.kind)));
  const formats = columns.map((kind) => costFormat(rows, kind));
  if (!rows.length) return null;
  return (
    <section className="card label-costs" aria-label={title}>
      <table>
        <thead>
          <tr>
            <th scope="col">
              <h2>{title}</h2>
            </th>
            {columns.map((kind) => (
              <th key={kind.to.kind} scope="col">
                {kind.title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map(({ value, costs }) => (
            <tr key={value}>
              <th scope="row">
                <DestinationLink to={costs[0].to} className="ranking-name">
                  {value}
                </DestinationLink>
              </th>
              {columns.map(({ title: kind, to }, column) => {
                const cost = costs.find((each) => each.to.kind === to.kind);
                return (
                  <td key={to.kind}>
                    {cost && (
                      <DestinationLink
                        to={cost.to}
                        className="ranking-cost"
                        label={`${kind} of ${value}: ${formats[column](cost)}`}
                      >
                        {formats[column](cost)}
                      </DestinationLink>
                    )}
                  </td>
                );
              })}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}
