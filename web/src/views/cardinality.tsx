// The tenant's labels by their number of values, and how near its services and series are to their limits.

import type { ReactNode } from 'react';
import { get } from '../data/api';
import { usePage } from '../data/state';
import { formatCount } from '../data/units';
import { useQuery } from '../data/use-query';
import { barred } from '../ui/access';
import { GraphState } from '../ui/graph-state';
import { Notice } from '../ui/notice';
import type { ActiveCount, Cardinality as Report } from '../data/wire';

const usageText = ({ active, limit }: ActiveCount): string =>
  `${formatCount(active)}${limit ? ` of ${formatCount(limit)}` : ''}`;
const isFull = ({ active, limit }: ActiveCount): boolean => limit > 0 && active >= limit;

/** `children` are the controls in the head of the card. */
export function Cardinality({ children }: { children: ReactNode }) {
  const { tenant } = usePage().state;
  const query = useQuery('the labels of the tenant', `cardinality|${tenant}`, (signal) =>
    get<Report>('api/v1/cardinality', {}, { tenant, signal }),
  );
  const report = query.data;
  const refused = query.error && barred(query.code, query.error);
  if (refused) return refused;
  return (
    <section className={query.stale ? 'card cardinality stale' : 'card cardinality'} aria-label="Label counts">
      <div className="card-head ranking-head">
        <h1>Labels by their number of values</h1>
        <span className="muted">pushed in the last 5 to 10 minutes</span>
        <span className="spacer" />
        {children}
      </div>
      <GraphState query={query}>
        {report && <ActiveCounts report={report} />}
        {report && isFull(report.services) && (
          <Notice tone="error" line title="New services are refused">
            Keep ids out of <code>service_name</code>, or ask the operator for a higher{' '}
            <code>max_services_per_tenant</code>.
          </Notice>
        )}
        {report && isFull(report.series) && (
          <Notice tone="error" line title="New series are refused">
            Give labels fewer values, or ask the operator for a higher <code>max_global_series_per_tenant</code>.
          </Notice>
        )}
        {report?.labels.length === 0 && (
          <Notice title="No profiles arrived recently">Labels appear here as soon as an agent pushes.</Notice>
        )}
        {report && report.labels.length > 0 && <LabelTable labels={report.labels} />}
      </GraphState>
    </section>
  );
}

function ActiveCounts({ report }: { report: Report }) {
  return (
    <dl>
      <div>
        <dt>Active services</dt>
        <dd>{usageText(report.services)}</dd>
      </div>
      <div>
        <dt>Active series</dt>
        <dd>{usageText(report.series)}</dd>
      </div>
      {report.thread_series > 0 && (
        <div>
          <dt>Further series by thread or core</dt>
          <dd>{formatCount(report.thread_series)}</dd>
        </div>
      )}
    </dl>
  );
}

function LabelTable({ labels }: { labels: Report['labels'] }) {
  return (
    <table className="exemplars">
      <thead>
        <tr>
          <th scope="col">Label</th>
          <th scope="col" className="number">
            Values
          </th>
        </tr>
      </thead>
      <tbody>
        {labels.map(({ name, values, is_estimate }) => (
          <tr key={name}>
            <td>{name}</td>
            <td className="number">
              <span
                className="share-bar"
                style={{ transform: `scaleX(${values / labels[0].values})` }}
                aria-hidden="true"
              />
              {is_estimate && 'about '}
              {formatCount(values)}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}
