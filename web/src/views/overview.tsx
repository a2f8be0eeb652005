// The first look at a service: what stands out, and every kind of measurement side by side (docs/design/overview.md).

import { overviewOf, type KindOverview, type LabelCosts, type Overview as Answer } from '../data/overview';
import { selector } from '../data/selector';
import { usePage } from '../data/state';
import { localTime } from '../data/time';
import { formatValue, readingText, withSpace } from '../data/units';
import { useQuery } from '../data/use-query';
import { FindingRow } from '../ui/finding-row';
import { GraphState } from '../ui/graph-state';
import { DestinationLink, LeadRow, MissingKinds, OwnFunctions, useRange } from '../ui/leads';
import { Notes } from '../ui/notes';
import { Notice } from '../ui/notice';
import { WhyEmpty } from '../ui/why-empty';
import { lastDay } from './explore';
import { ReleaseRow } from './findings';

const FUNCTIONS = 3;
/** A chart is drawn in percent of its box, and its highest value leaves this much room. */
const HEADROOM = 1.1;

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
          <div className="overview-grid">
            {kinds.map((kind) => (
              <KindCard key={kind.to.kind} kind={kind} />
            ))}
          </div>
          <div className="overview-tables">
            <Costs title="Endpoints" rows={overview.endpoints} kinds={kinds} />
            <Costs title="Pods" rows={overview.pods} kinds={kinds} />
          </div>
        </div>
      )}
    </GraphState>
  );
}

function StandingOut({
  overview: { service, findings, releases, leads },
  isEmpty,
}: {
  overview: Answer;
  isEmpty: boolean;
}) {
  const [urgent, advice] = [
    findings.filter(({ kind }) => kind !== 'advice'),
    findings.filter(({ kind }) => kind === 'advice'),
  ];
  const findingRow = (finding: Answer['findings'][number]) => (
    <FindingRow key={`${finding.tenant} ${finding.id}`} finding={finding} />
  );
  // A release with an open regression is listed as that finding.
  const rows = [
    ...urgent.map(findingRow),
    ...leads.map((lead) => <LeadRow key={lead.text} lead={lead} />),
    ...releases
      .filter(({ finding }) => finding?.state !== 'open')
      .map((release) => (
        <ReleaseRow key={`${release.tenant} ${release.version} ${release.since_ms}`} release={release} />
      )),
    ...advice.map(findingRow),
  ];
  return (
    <section className="card findings" aria-label="What stands out">
      <div className="card-head findings-head">
        <h1>{service}</h1>
        {!isEmpty && urgent.length + leads.length === 0 && (
          <span className="muted">Nothing stands out in the profiles that it sends.</span>
        )}
      </div>
      {rows.length > 0 && <ul className="finding-list">{rows}</ul>}
    </section>
  );
}

function KindCard({ kind }: { kind: KindOverview }) {
  const { title, total, to, functions } = kind;
  return (
    <section className={kind.deviations.length ? 'card kind unusual' : 'card kind'} aria-label={title}>
      <div className="card-head">
        <h2>
          <DestinationLink to={to} className="kind-link">
            {title}
          </DestinationLink>
        </h2>
        <span className="muted">{readingText(total)}</span>
      </div>
      <LevelChart kind={kind} />
      <OwnFunctions functions={functions.slice(0, FUNCTIONS)} to={to} />
    </section>
  );
}

/** The series from zero, its usual level as a dashed line, and a link over each time in which it differs from that. */
function LevelChart({
  kind: { title, series, timestamps, step_ms: step, usual, deviations, total, to },
}: {
  kind: KindOverview;
}) {
  const highest = Math.max(usual ?? 0, ...series.map(Number));
  const x = (time: number) => Math.min(100, Math.max(0, (100 * (time - to.from_ms)) / (to.until_ms - to.from_ms)));
  const y = (value: number) => 99 - (98 * value) / (highest * HEADROOM || 1);
  // A point without neighbours is a line of no length, which its round ends make visible.
  const line = series
    .map((value, i) =>
      value === null
        ? ''
        : `${typeof series[i - 1] === 'number' ? 'L' : 'M'}${x(timestamps[i] + step / 2)} ${y(value)}h0`,
    )
    .join('');
  const format = (value: number) => formatValue(value, total.value_unit);
  return (
    <>
      <div className="level-chart">
        <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
          {usual !== null && <path className="usual" d={`M0 ${y(usual)}H100`} />}
          <path d={line} />
        </svg>
        {deviations.map(({ from_ms: start, until_ms: end, value }) => (
          <span key={start} className="deviation" style={{ left: `${x(start)}%`, width: `${x(end) - x(start)}%` }}>
            <DestinationLink
              to={{ ...to, from_ms: start, until_ms: end }}
              className="deviation-link"
              label={`${title}: ${format(value)} from ${localTime(start)} to ${localTime(end)}`}
            />
          </span>
        ))}
      </div>
      <p className="level-text muted">
        <span>{usual !== null && `usually ${format(usual)}`}</span>
        <span>up to {format(Math.max(...series.map(Number)))}</span>
      </p>
    </>
  );
}

/** Each cost leads to the profiles of its kind. */
function Costs({ title, rows, kinds }: { title: string; rows: LabelCosts[]; kinds: KindOverview[] }) {
  const columns = kinds.filter(({ to }) => rows.some(({ costs }) => costs.some((cost) => cost.to.kind === to.kind)));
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
              {columns.map(({ title: kind, to }) => {
                const cost = costs.find((each) => each.to.kind === to.kind);
                return (
                  <td key={to.kind}>
                    {cost && (
                      <DestinationLink
                        to={cost.to}
                        className="ranking-cost"
                        label={`${kind} of ${value}: ${withSpace(cost.text)}`}
                      >
                        {withSpace(cost.text)}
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
