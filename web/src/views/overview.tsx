// The first look at a service: what stands out, and every kind of measurement side by side (docs/design/overview.md).

import {
  overviewOf,
  type KindCost,
  type KindOverview,
  type LabelCosts,
  type Lead,
  type Overview as Answer,
} from '../data/overview';
import { nameBusyUnit } from '../data/amount';
import type { SmallSeries } from '../data/finding-chart';
import { useKeptRows } from '../data/dismissals';
import { findById, serviceDismissalsOf } from '../data/findings';
import { NO_KINDS } from '../data/kinds';
import { selector } from '../data/selector';
import { usePage } from '../data/state';
import { readingColumn, splitBusyUnit } from '../data/units';
import { useQuery } from '../data/use-query';
import { classNames } from '../ui/class-names';
import { dismissalKey, DismissedService, DismissServiceButton } from '../ui/dismiss-button';
import { FindingRow } from '../ui/finding-row';
import { GraphState } from '../ui/graph-state';
import { DestinationLink, LeadRow, MissingKinds, OwnFunctions, useRange } from '../ui/leads';
import { LevelChart, type ChartRelease } from '../ui/level-chart';
import { Notes } from '../ui/notes';
import { Notice } from '../ui/notice';
import { ReleaseRow } from '../ui/release-row';
import { Sentence } from '../ui/sentence';
import { WhyEmpty } from '../ui/why-empty';
import { lastDay } from './explore';
import { isUnusual, listCards, type Card } from './overview/trouble';

const FUNCTIONS = 3;

export function Overview() {
  const { state, update, kinds: knownKinds } = usePage();
  const range = useRange();
  const selected = selector(state.service, state.filter);
  const answer = useQuery(
    'the overview',
    `overview|${state.tenant}|${selected}|${range.start}|${range.end}`,
    (signal, progress) => overviewOf(selected, range, { tenant: state.tenant, signal, progress }),
  );
  const overview = answer.data;
  const cards = overview ? listCards(overview, knownKinds ?? NO_KINDS) : [];
  // The columns of the tables keep the server's order.
  const kinds = overview?.kinds.filter(({ total }) => total.profiles > 0) ?? [];
  const releases = overview ? listReleases(overview) : [];
  const show = (card: Card) => <KindCard key={card.kind.to.kind} card={card} releases={releases} />;
  return (
    <GraphState query={answer}>
      {overview && (
        <div className={answer.stale ? 'overview stale' : 'overview'}>
          <StandingOut overview={overview} kinds={kinds} />
          <Notes notes={overview.notes} />
          <MissingKinds missing={overview.missing} />
          {kinds.length === 0 && (
            <Notice title="No profiles here" action={lastDay(state, update)}>
              <WhyEmpty query={{ ...range, type: state.type, selector: selected }} />
            </Notice>
          )}
          <div className="overview-grid troubled">{cards.filter(({ tone }) => tone !== 'calm').map(show)}</div>
          <div className="overview-grid">{cards.filter(({ tone }) => tone === 'calm').map(show)}</div>
          <div className="overview-tables">
            <Costs title="Endpoints" rows={overview.endpoints} kinds={kinds} />
            <Costs title="Pods" rows={overview.pods} kinds={kinds} />
          </div>
        </div>
      )}
    </GraphState>
  );
}

function StandingOut({ overview, kinds }: { overview: Answer; kinds: KindOverview[] }) {
  const { service, releases, notable_versions: notable = [] } = overview;
  const [findings, keep] = useKeptRows(overview.findings, overview);
  const { tenant } = usePage().state;
  const silenced = useQuery('', `dismissals|${tenant}|${service}`, (signal) =>
    serviceDismissalsOf(service, { tenant, signal }),
  );
  const dismissals = silenced.data?.filter((dismissal) => dismissal.service === service);
  const leads = leadsWithoutFinding(overview);
  const [urgent, advice] = [
    findings.filter(({ kind }) => kind !== 'advice'),
    findings.filter(({ kind }) => kind === 'advice'),
  ];
  const findingRow = (finding: Answer['findings'][number]) => (
    <FindingRow key={`${finding.tenant} ${finding.id}`} finding={finding} onChange={keep} />
  );
  const leadRow = (lead: Lead) => {
    const kind = kinds.find(({ to }) => to.kind === lead.to.kind);
    return <LeadRow key={lead.text} lead={lead} series={kind && seriesOf(kind)} isToldElsewhere={kind !== undefined} />;
  };
  const rows = [
    ...urgent.map(findingRow),
    ...leads.map(leadRow),
    ...releases
      .filter(({ version }) => notable.includes(version))
      .map((release) => (
        <ReleaseRow key={`${release.tenant} ${release.version} ${release.since_ms}`} release={release} />
      )),
    ...advice.map(findingRow),
  ];
  return (
    <section className="card findings" aria-label="What stands out">
      <div className="card-head findings-head">
        <h1>{service}</h1>
        {kinds.length > 0 && urgent.length + leads.length === 0 && (
          <span className="muted">{textWithoutLeads(overview)}</span>
        )}
        <span className="spacer" />
        {dismissals && <DismissServiceButton service={service} />}
      </div>
      {rows.length > 0 && <ul className="finding-list">{rows}</ul>}
      {dismissals?.map((dismissal) => (
        <DismissedService key={dismissalKey(dismissal)} dismissal={dismissal} onChange={keep} />
      ))}
    </section>
  );
}

const seriesOf = ({ timestamps, step_ms: step, series }: KindOverview): SmallSeries => ({
  from_ms: timestamps[0],
  step_ms: step,
  values: series,
});

/** An incident is both a lead and a finding, and gets only the row of the finding. */
export function leadsWithoutFinding({ leads, findings }: Pick<Answer, 'leads' | 'findings'>): Lead[] {
  return leads.filter(({ finding: id }) => !id || !findById(findings, id));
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

/** Returns the start of each release, by the background check or by a lead. */
function listReleases({ releases, leads }: Answer): ChartRelease[] {
  const ofLeads = leads.flatMap(({ kind, since_ms: since }) =>
    kind === 'release' && since ? [{ since, name: 'A release' }] : [],
  );
  return releases.length
    ? releases.map(({ since_ms: since, version }) => ({ since, name: `Release ${version}` }))
    : ofLeads;
}

function KindCard({ card, releases }: { card: Card; releases: ChartRelease[] }) {
  const { kind, tone, isGrowing, bands, leads } = card;
  const { title, total, to, functions, grown } = kind;
  // A function that grew would be listed twice, with its mean over another time.
  const costliest = grown.length
    ? functions.slice(0, 1).filter((first) => grown.every((each) => each.function !== first.function))
    : functions.slice(0, FUNCTIONS);
  const isLarge = tone !== 'calm';
  const tones = { unusual: isLarge, explained: tone === 'explained', over: card.isOver };
  return (
    <section className={classNames('card kind', tones)} aria-label={title}>
      <div className="card-head">
        <h2>
          <DestinationLink to={to} className="kind-link">
            {title}
          </DestinationLink>
        </h2>
        <span className="muted">{kind.summary}</span>
      </div>
      <LevelChart
        kind={kind}
        usual={isGrowing ? null : kind.usual}
        bands={bands}
        releases={releases}
        hasAxis={isLarge}
      />
      {leads.map(({ text, to: { function: name } }) => (
        <p key={text} className="kind-text">
          <Sentence text={text} name={name} />
        </p>
      ))}
      {grown.length > 0 && (
        <>
          <h3 className="level-text">{kind.grown_heading}</h3>
          <OwnFunctions functions={grown.slice(0, FUNCTIONS)} to={to} unit={total.value_unit} />
        </>
      )}
      {costliest.length > 0 && (
        <>
          <h3 className="level-text">Costliest in the whole range</h3>
          <OwnFunctions functions={costliest} to={to} unit={total.value_unit} />
        </>
      )}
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
              <small className="column-note muted">in the whole range</small>
            </th>
            {columns.map((kind) => (
              <th key={kind.to.kind} scope="col">
                {kind.title}
                <small className="column-note">{nameBusyUnit(kind.total.value_unit)}</small>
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
                        {splitBusyUnit(formats[column](cost))[0]}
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
