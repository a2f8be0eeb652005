// Shows one finding as a row, which leads to its page.

import { dismissalText, type OnChange } from '../data/dismissals';
import { useFindingChart } from '../data/finding-chart';
import { environmentOf, findingState, harmOf, isFault, type Finding } from '../data/findings';
import { usePage } from '../data/state';
import { momentText } from '../data/time';
import { CauseRow, periodText, type Cause } from './cause-row';
import { DismissButton } from './dismiss-button';
import { SmallChart } from './small-chart';

export const KINDS: Record<Finding['kind'], string> = {
  incident: 'Incident',
  restarts: 'Restarts',
  regression: 'Regression',
  leak: 'Leak',
  outlier: 'Outlier',
  advice: 'Advice',
};

const ENDINGS = { recovered: '', pods_gone: ', pods gone', new_normal: ', accepted as the new normal' };

/** Says when a finding has shown, and why it needs no attention. */
export function timeText(finding: Finding, now: number): string {
  const { dismissal, resolved_ms: end, ending } = finding;
  const since = `${finding.is_onset_known ? '' : 'before '}${momentText(finding.since_ms, now)}`;
  const period = periodText(since, end, now);
  if (finding.state === 'dismissed') return `${period}, ${dismissal ? dismissalText(dismissal, now) : 'dismissed'}`;
  return period + ENDINGS[ending ?? 'recovered'];
}

/** Returns what narrows down the service of a finding. */
export const qualifierOf = (finding: Finding): string =>
  [environmentOf(finding), finding.kind === 'regression' ? finding.version : finding.process]
    .filter(Boolean)
    .join(' · ');

export function FindingRow({ finding, onChange }: { finding: Finding; onChange?: OnChange }) {
  const { state, now } = usePage();
  const { kind } = finding;
  const series = useFindingChart(finding, state.tenant);
  const period = kind === 'advice' ? undefined : { start: finding.since_ms, end: finding.resolved_ms };
  const cause: Cause = {
    kind: KINDS[kind] ?? kind,
    isFault: isFault(finding),
    harm: harmOf(finding),
    service: finding.service,
    qualifiers: [finding.tenant, qualifierOf(finding)],
    function: finding.function,
    path: finding.path,
    place: finding.place,
    // A finding that an earlier release has stored has only its summary.
    change: finding.change || finding.summary,
    cost: finding.cost_text,
    time: timeText(finding, now),
    chart: series && <SmallChart series={series} fault={period} />,
  };
  return (
    <CauseRow
      cause={cause}
      to={findingState(state, finding)}
      className={`${kind} ${finding.state}`}
      action={<DismissButton finding={finding} onChange={onChange} />}
    />
  );
}
