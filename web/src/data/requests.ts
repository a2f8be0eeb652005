// The ids of requests, and the links to their traces in the tenant's tracing system.

import { createContext } from 'react';
import { get, type Call } from './api';
import endpointLabels from './endpoint-labels.json';
import meanings from './label-meanings.json';
import { useQuery } from './use-query';
import type { RequestIds } from './wire';

const ID_LENGTH_MIN = 14;

/** Asks the server for the trace ids and span ids in a text. */
export const idsIn = (text: string, call: Call): Promise<RequestIds> => get('api/v1/traces/ids', { text }, call);

/**
 * Whether a search holds the id of a request. No text under `ID_LENGTH_MIN` characters does, so those need no request.
 */
export function useHasRequestId(tenant: string, text: string): boolean {
  const key = text.length < ID_LENGTH_MIN ? null : `ids|${tenant}|${text}`;
  const { data, stale } = useQuery('', key, (signal) => idsIn(text, { tenant, signal }));
  return key !== null && !stale && data !== undefined && data.traces.length + data.spans.length > 0;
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
/** The tenant's template for the address of a trace. */
export const TraceUrlContext = createContext('');

export interface Request {
  traceId: string;
  spanId?: string;
  /** The approximate time of the request, in Unix milliseconds. */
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
