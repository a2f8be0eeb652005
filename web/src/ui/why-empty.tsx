// Shows the server's reason for an empty view, with links to queries that have results. It is an optional part of that
// view's notice.

import type { Query } from '../data/api';
import { whyEmpty } from '../data/overview';
import { formatMatcher } from '../data/selector';
import { usePage } from '../data/state';
import { useQuery } from '../data/use-query';
import { DestinationLink, WithCode } from './leads';

interface Props {
  query: Query;
  /** The requests to which the view is narrowed. */
  narrowed?: { spans: string[]; traces: string[] };
  /** Whether the notice has its own list of other types. */
  offersTypes?: boolean;
}

export function WhyEmpty({ query, narrowed, offersTypes = false }: Props) {
  const { tenant } = usePage().state;
  const [name, value] = narrowed?.spans.length ? ['span_id', narrowed.spans[0]] : ['trace_id', narrowed?.traces[0]];
  const matchers = [query.selector.slice(1, -1), value && formatMatcher({ name, op: '=', value })].filter(Boolean);
  const text = `${query.kind ?? query.type}{${matchers.join(', ')}}`;
  const { data, stale } = useQuery('the reason', `why|${tenant}|${text}|${query.start}|${query.end}`, (signal) =>
    whyEmpty(text, query, { tenant, signal }),
  );
  if (stale || !data?.reason) return null;
  return (
    <div className="why-empty">
      <p>
        <WithCode text={data.text} />
      </p>
      {!offersTypes && (
        <p className="offers">
          {data.steps.map((step) => (
            <DestinationLink key={step.text} to={step.to} className="chip">
              {step.text}
            </DestinationLink>
          ))}
        </p>
      )}
    </div>
  );
}
