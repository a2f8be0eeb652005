// The evidence of a finding. Explore and Compare show most kinds, below the finding itself; leaks and restarts
// have a view of their own.

import { useEffect, useMemo, useState } from 'react';
import type { Query } from '../data/api';
import { diffOf } from '../data/comparison';
import {
  comparisonState,
  evidenceState,
  findById,
  isOfProcesses,
  rangeOf,
  useFindings,
  type Finding,
  type Scope,
} from '../data/findings';
import { chartOf } from '../data/lines';
import { fileName } from '../data/share';
import { usePage, withHome } from '../data/state';
import { describeRange, fixedRange } from '../data/time';
import { typeLabel } from '../data/types';
import { formatCount, formatValue } from '../data/units';
import { DEFAULTS } from '../data/url';
import { useQuery } from '../data/use-query';
import type { Theme } from '../flame/color';
import { growthOf } from '../flame/diff';
import { isEmpty } from '../flame/tree';
import { barred } from '../ui/access';
import { GraphState } from '../ui/graph-state';
import { Notes } from '../ui/notes';
import { Notice } from '../ui/notice';
import { lineColor, TimeChart } from '../ui/time-chart';
import { StackTerms } from '../ui/stack-filter';
import { StateLink } from '../ui/state-link';
import { Analysis } from './analysis';
import { Banner } from './finding-banner';

const POINTS = 240;
const LINES_MAX = 40;

/** The view that links from outside open. For other kinds than leaks and restarts, it leads on to their evidence. */
export function FindingView({ theme }: { theme: Theme }) {
  const { state, update } = usePage();
  const answer = useFindings('all', state.service);
  const finding = findById(answer.data?.findings, state.finding);
  const { tenant, among } = state;
  useEffect(() => {
    if (finding && !isOfProcesses(finding))
      update(withHome(evidenceState({ tenant, among }, finding), DEFAULTS), 'replace');
  }, [finding, tenant, among, update]);
  const refused = answer.error && barred(answer.code, answer.error);
  if (refused) return refused;
  return (
    <GraphState query={answer}>
      {answer.data && !finding && (
        <Notice
          title="This finding does not exist"
          action={{ text: 'Show all findings', run: () => update({ view: 'services', service: '', findings: 'all' }) }}
        >
          It may have been deleted with its profiles, or belong to another tenant.
        </Notice>
      )}
      {answer.data && finding && isOfProcesses(finding) && (
        <>
          <Banner finding={finding} list={answer.data} />
          <Processes finding={finding} theme={theme} />
          {finding.evidence.baseline && <Growth finding={finding} theme={theme} />}
        </>
      )}
    </GraphState>
  );
}

const queryOf = (finding: Finding, scope: Scope): Query => ({
  type: finding.profile_type,
  selector: scope.selector,
  ...rangeOf(scope),
});

/** One line per process, with its restarts. */
function Processes({ finding, theme }: { finding: Finding; theme: Theme }) {
  const { state, now } = usePage();
  const { timeline, candidate, process_labels: groupBy, restarts } = finding.evidence;
  const query = queryOf(finding, timeline ?? candidate);
  const answer = useQuery(
    'the time series',
    `processes|${state.tenant}|${JSON.stringify([query, groupBy])}`,
    (signal) => chartOf(query, POINTS, { groupBy, limit: LINES_MAX }, now, { tenant: state.tenant, signal }),
  );
  const chart = answer.data;
  const lines = useMemo(
    () =>
      (chart?.lines ?? []).map(({ labels, times, values }) => ({
        times,
        values,
        label: groupBy.map((name) => labels[name] ?? '').join('/'),
      })),
    [chart, groupBy],
  );
  const marks = useMemo(
    () =>
      restarts.map(({ process, at_ms: time }) => ({ time, line: lines.findIndex(({ label }) => label === process) })),
    [restarts, lines],
  );
  const named = useMemo(
    () => lines.map((line) => ({ ...line, label: line.label || finding.service })),
    [lines, finding.service],
  );
  const [over, setOver] = useState(-1);
  const lit = useMemo(() => (over < 0 ? null : new Set([over])), [over]);
  const label = typeLabel(finding.profile_type);
  const facts = [
    describeRange(fixedRange(query), now),
    chart && chart.found > LINES_MAX && `top ${LINES_MAX} of ${formatCount(chart.found)}`,
    // Not every kind of finding lists the restarts, so an empty list proves nothing.
    restarts.length > 0 && `▲ ${formatCount(restarts.length)} ${restarts.length === 1 ? 'restart' : 'restarts'}`,
  ];
  return (
    <section className={answer.stale && !answer.error ? 'card series stale' : 'card series'} aria-label="Processes">
      <div className="card-head">
        <h2>{label} of each process</h2>
        <span className="muted">{facts.filter(Boolean).join(' · ')}</span>
      </div>
      {answer.error ? (
        <Notice
          tone="error"
          title="The series could not be read"
          line
          action={{ text: 'Try again', run: answer.retry }}
        >
          {answer.error}
        </Notice>
      ) : (
        <TimeChart
          lines={named}
          unit={chart?.unit ?? ''}
          type={query.type}
          range={query}
          step={chart?.step ?? 60}
          theme={theme}
          label={`${label} of each process`}
          height={148}
          lit={lit}
          marks={marks}
        />
      )}
      <ul className="legend processes" aria-label="Lines" tabIndex={0}>
        {named.map((line, i) => (
          <li key={line.label} onPointerEnter={() => setOver(i)} onPointerLeave={() => setOver(-1)}>
            <i style={{ background: lineColor(i, named.length, theme) }} />
            {line.label}
          </li>
        ))}
      </ul>
    </section>
  );
}

/** Shows the flame graph of the later profiles minus the earlier ones. */
function Growth({ finding, theme }: { finding: Finding; theme: Theme }) {
  const { state, now } = usePage();
  const { evidence, service, profile_type: type } = finding;
  const [early, late] = [evidence.baseline ?? evidence.candidate, evidence.candidate].map((scope) => ({
    ...queryOf(finding, scope),
    // A link from outside has no filter of stacks.
    stacks: state.stacks || evidence.stacks,
  }));
  const answer = useQuery(
    'the flame graph',
    `growth|${state.tenant}|${JSON.stringify([early, late])}|${state.nodes}`,
    (signal, progress) => diffOf(early, late, state.nodes, { tenant: state.tenant, signal, progress }),
  );
  const diff = answer.data;
  const tree = useMemo(() => diff && growthOf(diff.tree), [diff]);
  const side = (query: Query, at: number) =>
    diff &&
    `${formatValue(diff.totals[at].value, diff.totals[at].value_unit)} (${describeRange(fixedRange(query), now)})`;
  return (
    <GraphState query={answer}>
      <StackTerms />
      {diff && tree && (
        <>
          <p className="growth-legend">
            <span>
              <b>Late minus early.</b>{' '}
              <span className="muted">
                A process went from {side(early, 0)} to {side(late, 1)}. The graph has the stacks that grew.
              </span>
            </span>
            <StateLink
              to={{
                ...comparisonState(state, service, type, evidence),
                scale: 'value',
                load: 'same',
                finding: finding.id,
              }}
            >
              Open in Compare
            </StateLink>
          </p>
          <Notes notes={diff.notes.filter(({ kind }) => kind !== 'partial_coverage')} />
          {isEmpty(tree) ? (
            <Notice title="No stack grew">The profiles of this finding may have expired or been deleted.</Notice>
          ) : (
            <Analysis
              tree={tree}
              unit={diff.totals[1].value_unit}
              theme={theme}
              title={`${service} · late minus early`}
              name={fileName(service, 'growth')}
              stale={answer.stale}
            />
          )}
        </>
      )}
    </GraphState>
  );
}
