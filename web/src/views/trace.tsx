// One request in all services: where it has samples, and what these services waited for meanwhile.

import { traceOf, type TracePart } from '../data/overview';
import { usePage } from '../data/state';
import { dateTime } from '../data/time';
import { withSpace } from '../data/units';
import { useQuery } from '../data/use-query';
import { GraphState } from '../ui/graph-state';
import { DestinationLink, LeadRow, MissingKinds, OwnFunctions, useRange } from '../ui/leads';
import { Notes } from '../ui/notes';
import { TraceLink, TraceUrlButton } from '../ui/trace-link';
import { lastDay } from './explore';

export function Trace({ id }: { id: string }) {
  const { state, update } = usePage();
  const range = useRange();
  const answer = useQuery('the trace', `trace|${state.tenant}|${id}|${range.start}|${range.end}`, (signal) =>
    traceOf(id, range, { tenant: state.tenant, signal }),
  );
  const report = answer.data;
  const longer = report?.parts.length === 0 && lastDay(state, update);
  return (
    <GraphState query={answer}>
      {report && (
        <div className={answer.stale ? 'overview stale' : 'overview'}>
          <section className="card request" aria-label="Request">
            <div className="card-head findings-head">
              <h1>
                {report.span_id ? 'Span' : 'Trace'} <code>{report.span_id || report.trace_id}</code>
              </h1>
              <span className="spacer" />
              <TraceLink
                request={{
                  traceId: report.trace_id,
                  spanId: report.span_id,
                  time: report.parts[0]?.first_ms ?? range.end,
                }}
              />
              <TraceUrlButton />
            </div>
            <p>
              {report.summary}{' '}
              {longer && (
                <button type="button" className="button small" onClick={longer.run}>
                  Search the last 24 hours
                </button>
              )}
            </p>
          </section>
          <Notes notes={report.notes} />
          <div className="overview-tables">
            {report.parts.map((part) => (
              <Part
                key={`${part.to.service} ${part.to.kind} ${part.to.labels}`}
                part={part}
                traceId={report.trace_id}
              />
            ))}
          </div>
          {report.waits.length > 0 && (
            <section className="card findings" aria-label="Waiting">
              <div className="card-head findings-head">
                <h2>
                  {report.parts.length
                    ? 'What its pods waited for at that moment'
                    : 'What services waited for in this range'}
                </h2>
              </div>
              <ul className="finding-list">
                {report.waits.map((lead) => (
                  <LeadRow key={`${lead.to.service} ${lead.to.labels} ${lead.text}`} lead={lead} />
                ))}
              </ul>
            </section>
          )}
          <MissingKinds missing={report.missing} namesService />
        </div>
      )}
    </GraphState>
  );
}

function Part({
  part: { title, endpoint, pod, span_id: spanId, first_ms: time, text, value_unit: unit, functions, to },
  traceId,
}: {
  part: TracePart;
  traceId: string;
}) {
  return (
    <section className="card kind" aria-label={`${title} in ${to.service}`}>
      <div className="card-head">
        <h2>
          <DestinationLink to={to} className="ranking-name">
            {[endpoint, pod || to.service].filter(Boolean).join(' · ')}
          </DestinationLink>
        </h2>
        <span className="spacer" />
        <b className="ranking-cost">
          {title}: {withSpace(text)}
        </b>
      </div>
      <p className="level-text muted">
        <span>
          {to.service}, {dateTime(time)}
        </span>
        <TraceLink request={{ traceId, spanId, time }}>Open span</TraceLink>
      </p>
      <OwnFunctions functions={functions} to={to} unit={unit} />
    </section>
  );
}
