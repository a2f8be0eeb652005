// Spans of traces: how costly they are, the costliest ones, and the flame graph of those that are chosen.

import { useMemo, useState } from 'react';
import type { Exemplar } from '../data/api';
import { graphOf } from '../data/graph';
import { idsIn, splitLabels } from '../data/requests';
import { describeNarrowed, useSelection } from '../data/selection';
import { serviceLabel } from '../data/selector';
import { fileName } from '../data/share';
import { usePage } from '../data/state';
import type { Instants } from '../data/time';
import { parseType } from '../data/types';
import { readingColumn } from '../data/units';
import { useQuery } from '../data/use-query';
import type { Theme } from '../flame/color';
import { isEmpty } from '../flame/tree';
import { GraphState } from '../ui/graph-state';
import { HeatGrid } from '../ui/heat-grid';
import { Notice } from '../ui/notice';
import { StackTerms } from '../ui/stack-filter';
import { TraceLink, TraceUrlButton } from '../ui/trace-link';
import { WhyEmpty } from '../ui/why-empty';
import { Analysis } from './analysis';
import { narrowedBy, Selection } from './explore';
import { countDots, HeatNotes, Labels, timeWithin, useHeat } from './heatmap';

const SPANS = 200;
/** The maximum number of chosen spans. Their ids must fit into the address. */
const CHOSEN_MAX = 50;
const HEIGHT = 230;
/** If no span is chosen, this many of the costliest ones are shown together. */
const UNCHOSEN = 20;

export function Spans({ theme }: { theme: Theme }) {
  const { state } = usePage();
  const { answer, query, label, every, slots, cell, setCell, exemplars } = useHeat(true);
  const { unit } = parseType(state.type);
  const spans = useMemo(
    () =>
      distinct(exemplars)
        .slice(0, SPANS)
        .map((each) => ({ ...each, ...splitLabels(each.labels) })),
    [exemplars],
  );
  return (
    <>
      <div className="span-panels">
        <section className={answer.stale ? 'card heat stale' : 'card heat'} aria-label="Heatmap of spans">
          <div className="card-head">
            <h2>Spans by {label}</h2>
            <span className="muted" title="A span counts once for each profile that has samples of it">
              {slots.length ? countDots(slots, 'span') : ''}
            </span>
          </div>
          <GraphState query={answer}>
            {slots.length ? (
              <HeatGrid
                slots={slots}
                range={query}
                every={every}
                unit={unit}
                theme={theme}
                height={HEIGHT}
                cell={cell}
                choose={setCell}
              />
            ) : (
              answer.data && (
                <Notice title="No spans here">
                  Samples have span ids if the SDK is connected to OpenTelemetry: <code>otelpyroscope</code> for Go, and
                  similar packages for Java, Python, .NET and Ruby. Samples with the label <code>span_id</code> also
                  count.
                  <WhyEmpty query={query} />
                </Notice>
              )
            )}
          </GraphState>
        </section>
        <section className="card span-list" aria-label="Spans">
          <div className="card-head">
            <h2>{cell ? 'Spans in the selected cell' : 'Costliest spans'}</h2>
            <span className="spacer" />
            <TraceUrlButton />
            {cell && (
              <button type="button" className="button quiet" onClick={() => setCell(null)}>
                Show all
              </button>
            )}
          </div>
          <Ids />
          <div className="scroll" tabIndex={0} role="region" aria-label="Spans, scrolls">
            <SpanTable spans={spans} range={query} unit={unit} />
            {answer.data && spans.length === 0 && <p className="nothing">None</p>}
          </div>
        </section>
      </div>
      <HeatNotes />
      <Chosen theme={theme} costliest={spans.slice(0, UNCHOSEN).map((each) => each.spanId)} />
    </>
  );
}

type ListedSpan = Exemplar & ReturnType<typeof splitLabels>;

/** Lists spans, the costliest first. A click adds a span to those whose flame graph is shown, or removes it. */
function SpanTable({ spans, range, unit }: { spans: ListedSpan[]; range: Instants; unit: string }) {
  const { state, update, notify } = usePage();
  const narrowed = narrowedBy({ ...state, profile: '' });
  const chosen = new Set(narrowed.spans);
  const toggle = (id: string) => {
    const next = chosen.has(id) ? narrowed.spans.filter((each) => each !== id) : [...narrowed.spans, id];
    if (next.length > CHOSEN_MAX) notify(`${CHOSEN_MAX} spans at once`);
    else update({ span: next.join(','), trace: '', profile: '', focus: '' });
  };
  const most = spans[0]?.value ?? 1;
  const format = readingColumn([most], unit);
  return (
    <table className="exemplars">
      <thead>
        <tr>
          <th scope="col">
            <span className="sr-only">Chosen</span>
          </th>
          <th scope="col">Endpoint</th>
          <th scope="col">Pod</th>
          <th scope="col" className="number">
            Value
          </th>
          <th scope="col">Time</th>
          <th scope="col">Span</th>
          <th scope="col">Trace</th>
          <th scope="col">Labels</th>
        </tr>
      </thead>
      <tbody>
        {spans.map((each) => (
          <tr
            key={each.spanId}
            className={chosen.has(each.spanId) ? 'chosen' : undefined}
            onClick={() => toggle(each.spanId)}
          >
            <td>
              <input
                type="checkbox"
                aria-label={`Span ${each.spanId}`}
                checked={chosen.has(each.spanId)}
                onChange={() => toggle(each.spanId)}
                onClick={(event) => event.stopPropagation()}
              />
            </td>
            <td>{each.endpoint}</td>
            <td>{each.pod}</td>
            <td className="number bar-cell">
              <span
                className="share-bar"
                style={{ transform: `scaleX(${Math.min(1, each.value / most)})` }}
                aria-hidden="true"
              />
              <span className="value">{format(each.value)}</span>
            </td>
            <td>{timeWithin(each.time, range)}</td>
            <td>
              <code>{each.spanId}</code> <TraceLink request={each} />
            </td>
            <td>{each.traceId && <WholeTraceButton id={each.traceId} />}</td>
            <td className="labels">
              <Labels of={each.rest} />
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** A field for ids that the user has copied from a trace viewer or a log. */
function Ids() {
  const { state, update } = usePage();
  const [text, setText] = useState('');
  const [problem, setProblem] = useState(false);
  const choose = async () => {
    const { spans, traces } = await idsIn(text, { tenant: state.tenant });
    if (!spans.length && !traces.length) return setProblem(true);
    update({
      span: spans.slice(0, CHOSEN_MAX).join(','),
      trace: spans.length ? '' : traces.slice(0, CHOSEN_MAX).join(','),
      profile: '',
      focus: '',
    });
    setText('');
  };
  return (
    <form
      className="ids"
      onSubmit={(event) => {
        event.preventDefault();
        choose().catch(() => setProblem(true));
      }}
    >
      <input
        className="input"
        aria-label="Span or trace ids"
        aria-invalid={problem}
        placeholder="Span id (16 hex) or trace id (32 hex)"
        spellCheck={false}
        value={text}
        onChange={(event) => {
          setText(event.target.value);
          setProblem(false);
        }}
      />
      <button type="submit" className="button" disabled={!text.trim()}>
        Open
      </button>
    </form>
  );
}

function Chosen({ theme, costliest }: { theme: Theme; costliest: string[] }) {
  const { state } = usePage();
  const { query, key, label } = useSelection();
  const service = serviceLabel(state.service);
  const chosen = narrowedBy({ ...state, profile: '' });
  const isChosen = chosen.spans.length + chosen.traces.length > 0;
  const narrowed = isChosen ? chosen : { ...chosen, spans: costliest };
  const any = isChosen || costliest.length > 0;
  const graph = useQuery(
    'the flame graph of spans',
    any && key ? `graph|${key}|${state.nodes}||${narrowed.spans.join(',')}|${narrowed.traces.join(',')}` : null,
    (signal, progress) =>
      graphOf(query, { maxNodes: state.nodes, ...narrowed }, { tenant: state.tenant, signal, progress }),
  );
  const name = fileName(service, label, narrowed.spans.length ? 'spans' : 'trace');
  if (!any) return null;
  return (
    <>
      <Selection />
      {!isChosen && (
        <p className="selection quiet" role="status">
          The {costliest.length === 1 ? 'costliest span' : `${costliest.length} costliest spans together`}. Choose spans
          to see what they did alone.
        </p>
      )}
      <StackTerms />
      <GraphState query={graph}>
        {graph.data &&
          (isEmpty(graph.data.tree) ? (
            <Notice title="No matching samples">
              No sample in this selection has any of these ids.
              <WhyEmpty query={query} narrowed={narrowed} />
            </Notice>
          ) : (
            <Analysis
              graph={graph.data}
              theme={theme}
              title={`${service} · ${label} · ${describeNarrowed(narrowed)}`}
              name={name}
              stale={graph.stale}
            />
          ))}
      </GraphState>
    </>
  );
}

/**
 * Keeps the first exemplar of each span. The exemplars are sorted with the largest first, so that is its largest one.
 */
export function distinct(exemplars: Exemplar[]): Exemplar[] {
  const seen = new Set<string>();
  return exemplars.filter(({ spanId }) => spanId && !seen.has(spanId) && seen.add(spanId));
}

/** A trace id of 64 bits is padded with zeros, which would make all such ids look alike. */
const shortTraceId = (id: string) => id.replace(/^0{16}/, '').slice(0, 8);

function WholeTraceButton({ id }: { id: string }) {
  const { update } = usePage();
  return (
    <button
      type="button"
      className="link"
      title={`All spans of trace ${id}`}
      onClick={(event) => {
        event.stopPropagation();
        update({ trace: id, span: '', profile: '', focus: '' });
      }}
    >
      {shortTraceId(id)}…
    </button>
  );
}
