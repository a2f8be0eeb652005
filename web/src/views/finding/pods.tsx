// What a finding's function cost in each pod, towards the end of the trouble.

import { stacksThrough, wholeQueryOf } from '../../data/finding-page';
import type { Finding } from '../../data/findings';
import { readings, type GroupRow } from '../../data/readings';
import { formatMatcher } from '../../data/selector';
import { usePage } from '../../data/state';
import { fixedRange, momentText } from '../../data/time';
import { formatCount, readingColumn } from '../../data/units';
import { DEFAULTS, type State } from '../../data/url';
import { useQuery } from '../../data/use-query';
import { GraphState } from '../../ui/graph-state';
import { StateLink } from '../../ui/state-link';
import { measureText, podName, rangeText } from './chart';

const PODS_MAX = 20;
const HOUR_MS = 3.6e6;

/** `focus` is that of `CostChart`. */
export function Pods({ finding, focus }: { finding: Finding; focus: string | null }) {
  const { state, now } = usePage();
  const { service, profile_type: type, since_ms: since, seen_ms: end, evidence } = finding;
  const groupBy = evidence.process_labels;
  // A pod that is silent or keeps dying may have no profiles during the trouble.
  const mayBeAbsent = finding.trouble === 'silence' || finding.trouble === 'restarts';
  const range = { start: mayBeAbsent ? since - HOUR_MS : Math.max(since, end - HOUR_MS), end };
  const query = { ...wholeQueryOf(finding, now), ...range, stacks: stacksThrough(finding, focus ?? '') };
  const isWanted = focus !== null && groupBy.length > 0;
  const answer = useQuery('the pods', isWanted ? `pods|${state.tenant}|${JSON.stringify(query)}` : null, (signal) =>
    readings(query, { groupBy, limit: PODS_MAX }, { tenant: state.tenant, signal }),
  );
  if (!isWanted) return null;

  const pods = (answer.data?.groups ?? []).toSorted((a, b) => b.per_process - a.per_process);
  const costs = pods.map((pod) => pod.per_process);
  const format = readingColumn(costs, answer.data?.total.value_unit ?? '');
  const explore = ({ labels }: GroupRow): State => ({
    ...DEFAULTS,
    ...fixedRange(range),
    tenant: state.tenant,
    among: state.among,
    service,
    type,
    func: finding.function,
    filter: groupBy.map((name) => formatMatcher({ name, op: '=', value: labels[name] ?? '' })).join(', '),
  });
  const found = answer.data?.groups_found ?? 0;
  return (
    <section className="card finding-pods" aria-label="Pods">
      <div className="card-head">
        <h2>Pods</h2>
        <span className="muted">
          {rangeText(range, now)}
          {found > PODS_MAX && `, the top ${PODS_MAX} of ${formatCount(found)}`}
        </span>
      </div>
      <GraphState query={answer}>
        <table>
          <thead>
            <tr>
              <th scope="col">Pod</th>
              <th scope="col">{measureText(finding, focus)}, mean</th>
              <th scope="col">Last profile</th>
            </tr>
          </thead>
          <tbody>
            {pods.map((pod) => (
              <tr key={podName(finding, pod.labels)}>
                <th scope="row">
                  <StateLink to={explore(pod)}>{podName(finding, pod.labels) || service}</StateLink>
                </th>
                <td>{format(pod.per_process)}</td>
                <td>{pod.last_ms > 0 && momentText(pod.last_ms, now)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </GraphState>
    </section>
  );
}
