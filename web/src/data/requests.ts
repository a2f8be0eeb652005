// The ids of requests, and the links to their traces in the tenant's tracing system.

import { createContext } from 'react';
import endpointLabels from './endpoint-labels.json';
import meanings from './label-meanings.json';

/** Ids of any text: those of 16 hex digits are spans, those of 32 traces. The span in a `traceparent` is the caller's, and has no samples here. */
export function idsIn(text: string): { spans: string[]; traces: string[] } {
  const words =
    text
      .toLowerCase()
      .replace(/\b([0-9a-f]{32})-[0-9a-f]{16}\b/g, '$1')
      .match(/\b[0-9a-f]+\b/g) ?? [];
  return {
    spans: [...new Set(words.filter((word) => word.length === 16))],
    traces: [...new Set(words.filter((word) => word.length === 32))],
  };
}

/** The one request that a search means, or ''. */
export function requestIn(text: string): string {
  const { spans, traces } = idsIn(text);
  return traces[0] ?? spans[0] ?? '';
}

const POD_LABELS = meanings.filters.filter((name) => /pod|instance|host/.test(name));

/** The endpoint and the pod among some labels, and the other labels. */
export function splitLabels(labels: Record<string, string>): {
  endpoint: string;
  pod: string;
  rest: Record<string, string>;
} {
  const [endpoint = '', pod = ''] = [endpointLabels, POD_LABELS].map((names) => names.find((name) => labels[name]));
  return {
    endpoint: labels[endpoint] ?? '',
    pod: labels[pod] ?? '',
    rest: Object.fromEntries(Object.entries(labels).filter(([name]) => name !== endpoint && name !== pod)),
  };
}

export const TRACE_URL_SETTING = 'trace-url';
/** The tenant's template for the address of a trace, and the way to read it again. */
export const TraceUrlContext = createContext({ template: '', reload: () => {} });

export interface Request {
  traceId: string;
  spanId?: string;
  /** When it ran, roughly. */
  time: number;
}

/** Tracing systems that search by time get this much before and after a request. */
const AROUND_MS = 3.6e6;

/** The address of a request's trace, or '' if the template gives no address on the web. */
export function traceLink(template: string, { traceId, spanId = '', time }: Request): string {
  if (!traceId || !/^https?:\/\//.test(template) || !template.includes('{traceId}')) return '';
  const values: Record<string, string | number> = { traceId, spanId, from: time - AROUND_MS, until: time + AROUND_MS };
  return template.replace(/\{(traceId|spanId|from|until)\}/g, (_, name: string) => encodeURIComponent(values[name]));
}
