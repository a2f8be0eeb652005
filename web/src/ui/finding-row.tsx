// Shows one finding as a row, with the button that dismisses it.

import { useFindingChart } from '../data/finding-chart';
import { evidenceState, harmOf, isFault, overviewState, setDismissed, type Finding } from '../data/findings';
import { usePage } from '../data/state';
import { momentText } from '../data/time';
import { messageOf } from '../data/use-query';
import { shortName } from '../flame/draw';
import { CauseRow, type Cause } from './cause-row';
import { Sentence } from './sentence';
import { SmallChart } from './small-chart';

const KINDS: Record<Finding['kind'], string> = {
  incident: 'Incident',
  restarts: 'Restarts',
  regression: 'Regression',
  leak: 'Leak',
  outlier: 'Outlier',
  advice: 'Advice',
};

const ENDINGS = { recovered: 'resolved', pods_gone: 'pods gone', new_normal: 'accepted as the new normal' };

/** Says since when a finding lasts, and how it ended. */
export function timeText(finding: Finding, now: number): string {
  // A server of an earlier release does not send this field.
  const since = finding.is_onset_known === false ? 'since before' : 'since';
  const start = `${since} ${momentText(finding.since_ms, now)}`;
  if (finding.state === 'dismissed') return `${start}, dismissed`;
  if (finding.state === 'resolved' && finding.resolved_ms)
    return `${start}, ${ENDINGS[finding.ending ?? 'recovered']} ${momentText(finding.resolved_ms, now)}`;
  return start;
}

/** Above its evidence, a finding is not a link, and has the sentences that explain it. */
export function FindingRow({ finding, isEvidence = false }: { finding: Finding; isEvidence?: boolean }) {
  const { state, now } = usePage();
  const { kind } = finding;
  const series = useFindingChart(finding, state.tenant);
  const period = kind === 'advice' ? undefined : { start: finding.since_ms, end: finding.resolved_ms };
  const cause: Cause = {
    kind: KINDS[kind] ?? kind,
    isFault: isFault(finding),
    harm: harmOf(finding),
    service: finding.service,
    qualifiers: [finding.tenant, kind === 'regression' ? finding.version : finding.process],
    function: finding.function,
    place: finding.place,
    // A finding that an earlier release has stored has only its summary.
    change: finding.change || finding.summary,
    cost: finding.cost_text,
    time: timeText(finding, now),
    chart: series && <SmallChart series={series} fault={period} />,
  };
  // A finding without an id was computed for the selected range. It is not stored, so it has no page and no state.
  const isStored = finding.id !== '';
  const to = isStored ? evidenceState(state, finding) : overviewState(state, finding);
  const canDismiss = isStored && finding.state !== 'resolved';
  return (
    <CauseRow
      cause={cause}
      to={isEvidence ? undefined : to}
      className={`${kind} ${finding.state}`}
      action={canDismiss && <DismissButton finding={finding} />}
    >
      {isEvidence && <Explanation finding={finding} />}
    </CauseRow>
  );
}

function Explanation({ finding }: { finding: Finding }) {
  const { kind, title, change, summary, evidence, remedy, other_functions: others } = finding;
  // The summary of the other kinds continues their title.
  const isWholeSentence = kind === 'incident' || kind === 'restarts';
  return (
    <>
      {change && (
        <p>
          {!isWholeSentence && `${title}: `}
          <Sentence text={summary} name={finding.function} />
        </p>
      )}
      {evidence.basis && <p className="muted">{evidence.basis}</p>}
      {others.length > 0 && <p className="muted">Also: {others.map(shortName).join(', ')}</p>}
      {remedy && <p>{remedy}</p>}
    </>
  );
}

function DismissButton({ finding }: { finding: Finding }) {
  const { state, refresh, notify } = usePage();
  const isDismissed = finding.state === 'dismissed';
  const verb = isDismissed ? 'Restore' : 'Dismiss';
  const toggle = () =>
    setDismissed(finding.id, !isDismissed, { tenant: finding.tenant ?? state.tenant }).then(
      () => {
        notify(isDismissed ? 'Restored' : 'Dismissed. To restore it, open the history');
        refresh();
      },
      (error: unknown) => notify(`Not ${isDismissed ? 'restored' : 'dismissed'}: ${messageOf(error)}`),
    );
  return (
    <button
      type="button"
      className="button quiet"
      aria-label={`${verb}: ${finding.kind} of ${finding.title}`}
      onClick={() => void toggle()}
    >
      {verb}
    </button>
  );
}
