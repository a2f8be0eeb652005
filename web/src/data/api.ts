// Calls the server that the page came from, with Connect's JSON protocol or plain HTTP.

import { fromFlamebearer } from '../flame/flamebearer';
import { quoteRegex } from '../flame/search';
import type { FlameTree } from '../flame/tree';
import { noteAnswer, noteRefusal, token } from './auth';
import { timeText, type Instants } from './time';
import type * as wire from './wire';

export class ApiError extends Error {
  constructor(
    readonly code: string,
    message: string,
  ) {
    super(message);
  }
}

export interface Call {
  tenant: string;
  signal?: AbortSignal;
  /** Receives the number of bytes of the answer that have arrived. */
  progress?: (bytes: number) => void;
}

/** Selects profiles by type, labels and time range. */
export interface Query extends Instants {
  /** The id of a stored type. */
  type: string;
  /** The name of its kind, if that covers further stored types. Only readings use it. */
  kind?: string;
  selector: string;
  /** The filter of stacks. */
  stacks?: string;
}

/** The error code of a 401 that asks for a token. */
export const TOKEN_NEEDED = 'token_needed';
/** The error code of a 401 from a server with single sign-on. */
export const SIGN_IN_NEEDED = 'sign_in_needed';

/** The error code of a request that needs exactly one tenant, and has none or several. */
export const TENANT_NEEDED = 'tenant_needed';

/** The server tells programs which header to send. The web UI offers the choice instead. */
const ASKS_FOR_TENANT = /^no org id|^multiple org IDs|name one of these in the header/;
const NAMES_HEADER = ', which the header X-Scope-OrgID names';

/** Returns the tenants that the message of a `TENANT_NEEDED` error offers. */
export const tenantsIn = (message: string): string[] =>
  (message.split(': ')[1] ?? '')
    .split(/,\s*/)
    .flatMap((entry) => /^([^\s~]+)(?: and \d+ more)?$/.exec(entry)?.[1] ?? []);

function askForTenant(message: string): ApiError {
  const choices = message.split('X-Scope-OrgID: ')[1];
  return new ApiError(TENANT_NEEDED, choices ? `Choose one tenant: ${choices}` : 'Choose one tenant.');
}

/** Returns the server's message, unless it only tells a program which header to send. */
export const refusalOf = (message: string): string =>
  message.includes('Bearer TOKEN') ? '' : `The server says: ${message}`;

function headers(tenant: string, contentType?: string): HeadersInit {
  const base: Record<string, string> = {
    accept: '*/*;allow-utf8-labelnames=true',
    'X-Requested-With': 'XMLHttpRequest',
  };
  if (contentType) base['content-type'] = contentType;
  if (tenant) base['X-Scope-OrgID'] = tenant;
  if (token()) base.authorization = `Bearer ${token()}`;
  return base;
}

async function failure(response: Response): Promise<ApiError> {
  const text = await response.text();
  const challenge = response.status === 401 ? response.headers.get('www-authenticate') : null;
  const needed = challenge?.includes('sign_on=') ? SIGN_IN_NEEDED : TOKEN_NEEDED;
  try {
    const { code, message = '' } = JSON.parse(text) as { code?: string; message?: string };
    if (ASKS_FOR_TENANT.test(message)) return askForTenant(message);
    return new ApiError(
      challenge ? needed : (code ?? String(response.status)),
      message.replace(NAMES_HEADER, '') || `the server answered ${response.status}`,
    );
  } catch {
    // The HTML of a proxy's error page would be unreadable in a message.
    const isPage = /html/.test(response.headers.get('content-type') ?? '') || text.trimStart().startsWith('<');
    const words = isPage ? '' : text.trim().slice(0, 300);
    return new ApiError(
      String(response.status),
      words ||
        (response.status >= 502 && response.status <= 504
          ? `The server is unavailable: a proxy answered with status ${response.status}. Try again in a moment.`
          : `The server answered with status ${response.status}.`),
    );
  }
}

/** Returns a successful response, and throws for any other. Every response passes here, so that no refusal is missed. */
async function accepted(response: Response, { tenant }: Call): Promise<Response> {
  const kind = `${tenant} ${response.url.split('?')[0]}`;
  if (response.ok) {
    noteAnswer(kind);
    return response;
  }
  const error = await failure(response);
  if (error.code === TOKEN_NEEDED || error.code === SIGN_IN_NEEDED) noteRefusal(kind, 'credentials');
  // A caller who only lacks the permission to write may still read.
  if (error.code === 'permission_denied' && !error.message.includes('lacks the permission'))
    noteRefusal(kind, 'tenant');
  throw error;
}

async function bytesOf(response: Response, progress?: (bytes: number) => void): Promise<Uint8Array<ArrayBuffer>> {
  if (!response.body || !progress) return new Uint8Array(await response.arrayBuffer());
  const parts: Uint8Array[] = [];
  let size = 0;
  const reader = response.body.getReader();
  for (;;) {
    const { done, value } = await reader.read();
    if (done) break;
    parts.push(value);
    size += value.length;
    progress(size);
  }
  const all = new Uint8Array(size);
  let at = 0;
  for (const part of parts) {
    all.set(part, at);
    at += part.length;
  }
  return all;
}

export async function rpc<T>(method: string, body: unknown, call: Call): Promise<T> {
  return json<T>(await send(method, body, call), call);
}

function querier<T>(method: string, body: unknown, call: Call): Promise<T> {
  return rpc<T>(`querier.v1.QuerierService/${method}`, body, call);
}

/** Sends a GET request, and parses its answer as JSON. */
export async function get<T>(path: string, parameters: Record<string, string>, call: Call): Promise<T> {
  const response = await fetch(`${path}?${new URLSearchParams(parameters)}`, {
    headers: headers(call.tenant),
    signal: call.signal,
  });
  return json<T>(response, call);
}

/** Addresses longer than this are refused by some proxies. */
const ADDRESS_MAX = 4000;

/** Sends a GET request whose parameters may repeat. If they are too long for an address, they are sent as a form. */
export async function getOrPost<T>(path: string, parameters: URLSearchParams, call: Call): Promise<T> {
  const address = `${path}?${parameters}`;
  const response =
    address.length <= ADDRESS_MAX
      ? await fetch(address, { headers: headers(call.tenant), signal: call.signal })
      : await fetch(path, {
          method: 'POST',
          headers: headers(call.tenant, 'application/x-www-form-urlencoded'),
          body: String(parameters),
          signal: call.signal,
        });
  return json<T>(response, call);
}

/** Sends JSON. */
function send(path: string, body: unknown, call: Call, method = 'POST'): Promise<Response> {
  return fetch(path, {
    method,
    headers: headers(call.tenant, 'application/json'),
    body: JSON.stringify(body),
    signal: call.signal,
  });
}

export async function postJson<T>(path: string, body: unknown, call: Call): Promise<T> {
  return json<T>(await send(path, body, call), call);
}

export async function sendJson<T>(method: 'PUT' | 'DELETE', path: string, body: unknown, call: Call): Promise<T> {
  return json<T>(await send(path, body, call, method), call);
}

/** Posts JSON, and returns the answer as plain text. */
export async function postForText(path: string, body: unknown, call: Call): Promise<string> {
  const response = await send(path, body, call);
  await accepted(response, call);
  return response.text();
}

async function json<T>(response: Response, call: Call): Promise<T> {
  await accepted(response, call);
  const text = new TextDecoder().decode(await bytesOf(response, call.progress));
  try {
    return JSON.parse(text) as T;
  } catch {
    // A proxy can answer with a page of its own, for example to ask for a sign-in.
    throw new ApiError(
      'not_json',
      'The response did not come from Flamelake but from something in between, such as a proxy or a sign-in page. ' +
        'Reload this page to sign in again.',
    );
  }
}

export function labelMap(labels: wire.TypesV1LabelPair[] | undefined): Record<string, string> {
  return Object.fromEntries((labels ?? []).map(({ name = '', value = '' }) => [name, value]));
}

export async function services(range: Instants, call: Call): Promise<string[]> {
  return labelValues('service_name', [], range, call);
}

export async function labelValues(name: string, matchers: string[], range: Instants, call: Call): Promise<string[]> {
  const answer = await querier<wire.TypesV1LabelValuesResponse>('LabelValues', { name, matchers, ...range }, call);
  return answer.names ?? [];
}

/** Lists the names of the labels by which a user can filter. */
export async function labelNames(matchers: string[], range: Instants, call: Call): Promise<string[]> {
  const answer = await querier<wire.TypesV1LabelNamesResponse>('LabelNames', { matchers, ...range }, call);
  return (answer.names ?? []).filter((name) => name === TENANT_LABEL || !name.startsWith('__'));
}

/** Lists the ids of the profile types that a selection has. */
export async function profileTypes(selector: string, range: Instants, call: Call): Promise<string[]> {
  const body = { matchers: [selector], labelNames: ['__profile_type__'], ...range };
  const answer = await querier<wire.QuerierV1SeriesResponse>('Series', body, call);
  const ids = (answer.labelsSet ?? []).map((set) => labelMap(set.labels).__profile_type__).filter(Boolean);
  return [...new Set(ids)].sort();
}

/** Narrows a flame graph to single profiles, spans or traces. An empty list does not narrow it. */
export interface Stacks {
  maxNodes: number;
  profileIds?: string[];
  spans?: string[];
  traces?: string[];
  /** The call path with which the stacks begin. */
  callSite?: string[];
}

export interface Series {
  labels: Record<string, string>;
  times: number[];
  values: number[];
}

export interface SeriesOptions {
  step: number;
  groupBy: string[];
  average: boolean;
  limit: number;
  callSite?: string[];
}

export async function series(query: Query, options: SeriesOptions, call: Call): Promise<Series[]> {
  const body = {
    profileTypeID: query.type,
    labelSelector: query.selector,
    start: query.start,
    end: query.end,
    step: options.step,
    groupBy: options.groupBy,
    limit: options.groupBy.length ? options.limit : undefined,
    aggregation: options.average ? 1 : 0,
    ...(options.callSite?.length
      ? { stackTraceSelector: { callSite: options.callSite.map((name) => ({ name })) } }
      : {}),
  };
  const answer = await querier<wire.QuerierV1SelectSeriesResponse>('SelectSeries', body, call);
  return (answer.series ?? []).map(({ labels, points = [] }) => ({
    labels: labelMap(labels),
    times: points.map((point) => Number(point.timestamp ?? 0)),
    values: points.map((point) => Number(point.value ?? 0)),
  }));
}

export const TENANT_LABEL = '__tenant_id__';

export const namesSeveralTenants = (tenant: string): boolean => /[|~]/.test(tenant);

export interface KnownService {
  name: string;
  /** Set only if several tenants are read. */
  tenant?: string;
  types: string[];
}

/** Tells apart services of the same name in different tenants. */
export const serviceKey = (name: string, tenant = ''): string => `${tenant}|${name}`;

/** Lists the services with their profile types, by `serviceKey`. */
export async function inventory(range: Instants, call: Call): Promise<Map<string, KnownService>> {
  const body = { matchers: ['{}'], labelNames: ['service_name', '__profile_type__', TENANT_LABEL], ...range };
  const answer = await querier<wire.QuerierV1SeriesResponse>('Series', body, call);
  const sets = (answer.labelsSet ?? []).map(({ labels }) => labelMap(labels));
  // A token with a pattern reads several tenants even if the request names none.
  const isShared = namesSeveralTenants(call.tenant) || sets.some((set) => set[TENANT_LABEL] !== sets[0][TENANT_LABEL]);
  const found = new Map<string, KnownService>();
  for (const { service_name: name = '', __profile_type__: type = '', [TENANT_LABEL]: owner } of sets) {
    const tenant = isShared ? owner : undefined;
    const key = serviceKey(name, tenant);
    if (name && type) found.set(key, { name, tenant, types: [...(found.get(key)?.types ?? []), type] });
  }
  return found;
}

export interface Exemplar {
  time: number;
  value: number;
  profileId: string;
  spanId: string;
  traceId: string;
  labels: Record<string, string>;
}

export interface HeatSlot {
  time: number;
  yMin: number[];
  counts: number[];
  exemplars: Exemplar[];
}

export async function heatmap(query: Query, step: number, spans: boolean, call: Call): Promise<HeatSlot[]> {
  const kind = spans ? 2 : 1;
  const body = {
    profileTypeID: query.type,
    labelSelector: query.selector,
    start: query.start,
    end: query.end,
    step,
    queryType: kind,
    exemplarType: kind + 1,
  };
  const answer = await querier<wire.QuerierV1SelectHeatmapResponse>('SelectHeatmap', body, call);
  return (answer.series?.[0]?.slots ?? []).map((slot) => ({
    time: Number(slot.timestamp ?? 0),
    yMin: slot.yMin ?? [],
    counts: slot.counts ?? [],
    exemplars: (slot.exemplars ?? []).map((each) => ({
      time: Number(each.timestamp ?? 0),
      value: Number(each.value ?? 0),
      profileId: each.profileId ?? '',
      spanId: each.spanId ?? '',
      traceId: each.traceId ?? '',
      labels: labelMap(each.labels),
    })),
  }));
}

/** The parameters for a selection. Those without a value are left out, and lists repeat. */
export function parametersOf(
  { type, selector, start, end, stacks }: Query,
  { profileIds: profileId, spans: spanId, traces: traceId, ...rest }: Omit<Stacks, 'maxNodes'>,
): URLSearchParams {
  const parameters = new URLSearchParams({ query: `${type}${selector}`, from: timeText(start), until: timeText(end) });
  for (const [name, values] of Object.entries({ ...rest, profileId, spanId, traceId, stacks: stacks || undefined })) {
    for (const value of [values ?? []].flat()) parameters.append(name, String(value));
  }
  return parameters;
}

/** The merged profile as pprof bytes. */
export async function pprof(
  query: Query,
  narrowed: Omit<Stacks, 'maxNodes'>,
  call: Call,
  withLabels = false,
): Promise<Uint8Array<ArrayBuffer>> {
  const body = `${parametersOf(query, narrowed)}${withLabels ? '&label=*' : ''}`;
  const response = await fetch('api/v1/pprof', {
    method: 'POST',
    headers: headers(call.tenant, 'application/x-www-form-urlencoded'),
    body,
    signal: call.signal,
  });
  await accepted(response, call);
  return bytesOf(response);
}

/** Pushes a profile with `POST /ingest`. */
export async function ingest(
  parameters: Record<string, string>,
  body: Uint8Array<ArrayBuffer>,
  contentType: string,
  call: Call,
): Promise<string[]> {
  const response = await fetch(`ingest?${new URLSearchParams(parameters)}`, {
    method: 'POST',
    headers: headers(call.tenant, contentType),
    body,
    signal: call.signal,
  });
  await accepted(response, call);
  // There is an answer only if something was left out.
  const answer = await response.text();
  const { stored = 1, skipped = [], warnings = [] } = JSON.parse(answer || '{}') as Partial<wire.IngestResponse>;
  if (!stored) throw new Error(`nothing was stored: ${skipped.join('; ')}`);
  return [...skipped, ...warnings];
}

/** Returns whether the tenant has any profiles, and the times of its oldest and newest one. */
export async function stats(call: Call): Promise<{ ingested: boolean; oldest: number; newest: number }> {
  const answer = await querier<wire.TypesV1GetProfileStatsResponse>('GetProfileStats', {}, call);
  return {
    ingested: answer.dataIngested ?? false,
    oldest: Number(answer.oldestProfileTime ?? 0),
    newest: Number(answer.newestProfileTime ?? 0),
  };
}

export type FunctionsBy = wire.FunctionValue;

/** An uploaded file, without its content. */
export interface AdHocFile {
  id: string;
  name: string;
  /** The time of the upload, in Unix milliseconds. */
  uploaded: number;
}

/** The flame graph of one type of values in an uploaded file. */
export interface AdHocGraph extends AdHocFile {
  tree: FlameTree;
  unit: string;
  type: string;
  types: string[];
  notes?: string[];
}

const ADHOC = 'adhocprofiles.v1.AdHocProfileService';

export async function files(call: Call): Promise<AdHocFile[]> {
  const answer = await rpc<wire.AdhocprofilesV1AdHocProfilesListResponse>(`${ADHOC}/List`, {}, call);
  return (answer.profiles ?? []).map(fileOf).sort((a, b) => b.uploaded - a.uploaded);
}

/** One type of values in an uploaded file. An empty `type` means the file's default. */
export interface FileQuery {
  id: string;
  type: string;
  stacks: string;
}

async function getFile(
  { id, type, stacks }: FileQuery,
  options: wire.AdhocprofilesV1AdHocProfilesGetRequest,
  call: Call,
) {
  const request = { id, profileType: type || undefined, stacks, ...options };
  return rpc<wire.AdhocprofilesV1AdHocProfilesGetResponse>(`${ADHOC}/Get`, request, call);
}

export async function invertedFile(query: FileQuery, maxNodes: number, call: Call): Promise<FlameTree> {
  const answer = await getFile(query, { maxNodes, inverted: true }, call);
  return fromFlamebearer(answer.flamebearerProfile ?? '{}').tree;
}

export async function fileCallGraph(query: FileQuery, call: Call): Promise<wire.CallGraph | undefined> {
  const { callGraph } = await getFile(query, { maxNodes: 1, withCallGraph: true }, call);
  return callGraph ? (JSON.parse(callGraph) as wire.CallGraph) : undefined;
}

export async function file(query: FileQuery, maxNodes: number, call: Call): Promise<AdHocGraph> {
  const answer = await getFile(query, { maxNodes }, call);
  const { tree, unit } = fromFlamebearer(answer.flamebearerProfile ?? '{}');
  return {
    ...fileOf(answer),
    tree,
    unit,
    notes: answer.notes,
    type: answer.profileType ?? '',
    types: answer.profileTypes ?? [],
  };
}

/** Downloads a file exactly as it was uploaded. */
export async function fileAsSent(id: string, call: Call): Promise<ReadableStream<Uint8Array<ArrayBuffer>>> {
  const response = await fetch(`api/v1/files/${encodeURIComponent(id)}`, {
    headers: headers(call.tenant),
    signal: call.signal,
  });
  return (await accepted(response, call)).body!;
}

export async function fileDiff(
  left: string,
  right: string,
  type: string,
  stacks: string,
  maxNodes: number,
  call: Call,
): Promise<Omit<AdHocGraph, keyof AdHocFile>> {
  const answer = await rpc<wire.AdhocprofilesV1AdHocProfilesDiffResponse>(
    `${ADHOC}/Diff`,
    { leftId: left, rightId: right, profileType: type || undefined, stacks, maxNodes },
    call,
  );
  const { flamebearerProfile = '{}', profileType = '', profileTypes: types = [] } = answer;
  return { ...fromFlamebearer(flamebearerProfile), type: profileType, types };
}

/** Uploads a file, which `profile` holds in base64. The answer has the file's id. */
export async function uploadFile(name: string, profile: string, call: Call): Promise<AdHocFile> {
  return fileOf(
    await rpc<wire.AdhocprofilesV1AdHocProfilesGetResponse>(`${ADHOC}/Upload`, { name, profile, maxNodes: 1 }, call),
  );
}

export async function deleteFile(id: string, call: Call): Promise<void> {
  await rpc(`${ADHOC}/Delete`, { id }, call);
}

function fileOf({ id = '', name = '', uploadedAt = 0 }: wire.AdhocprofilesV1AdHocProfilesProfileMetadata): AdHocFile {
  return { id, name, uploaded: Number(uploadedAt) };
}

const INDEX = 'api/v1/functions';

/** Finds the functions whose names match a regular expression. */
export function functionIndex(regex: string, range: Instants, limit: number, call: Call): Promise<wire.FunctionList> {
  return get(INDEX, { regex, from: timeText(range.start), until: timeText(range.end), limit: String(limit) }, call);
}

/** Returns the share that a function has in each service, for one profile type. */
export async function functionShares(
  name: string,
  type: string,
  range: Instants,
  call: Call,
): Promise<wire.IndexedService[]> {
  // The series has a point at the start and one at the end. The one at the end covers the whole range.
  const step = String(Math.max(1, Math.floor((range.end - range.start) / 1000)));
  const parameters = {
    regex: quoteRegex(name),
    query: `${type}{}`,
    shares: '1',
    from: timeText(range.start),
    until: timeText(range.end),
    step,
    limit: '1',
  };
  const answer = await get<wire.FunctionList>(INDEX, parameters, call);
  return answer.functions[0]?.services ?? [];
}

const MILLISECONDS: Record<string, number> = { ms: 1, s: 1e3, m: 6e4, h: 3.6e6, d: 8.64e7, w: 6.048e8, y: 3.1536e10 };

/** Returns the longest range that the server accepts, in milliseconds. */
export async function longestRange(call: Call): Promise<number> {
  if (call.tenant.includes('|'))
    return Math.min(...(await Promise.all(call.tenant.split('|').map((tenant) => longestRange({ ...call, tenant })))));
  const { max_query_length: text = '0s' } = await get<{ max_query_length?: string }>('api/v1/tenant_limits', {}, call);
  const length = [...String(text).matchAll(/(\d+)(ms|[smhdwy])/g)].reduce(
    (sum, [, count, unit]) => sum + Number(count) * MILLISECONDS[unit],
    0,
  );
  return length || Number.POSITIVE_INFINITY;
}

/** Asks the server whether a text that was typed as a tenant is one of its tokens. Those can have any form. */
export async function isServersToken(text: string): Promise<boolean> {
  // The answer is not about the present caller, so it must not count as their refusal.
  const answer = await fetch('api/v1/tenant_limits', { headers: headers(text) }).then(
    (response) => response.text(),
    String,
  );
  return answer.includes('a token was sent as the tenant');
}
