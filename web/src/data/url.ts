// Converts between the state of the page and a query string. It holds all state, so that a link shows what its sender
// saw.

import type { SortKey } from '../flame/functions';
import type { Orientation } from '../flame/layout';
import { formatTerms, termsOfOldLink, withGranularity } from './stacks';
import type { Range } from './time';

export type View =
  | 'services'
  | 'overview'
  | 'explore'
  | 'compare'
  | 'heatmap'
  | 'spans'
  | 'functions'
  | 'files'
  | 'cardinality'
  | 'usage'
  | 'receivers'
  | 'finding';
export type Pane =
  'both' | 'flame' | 'table' | 'tree' | 'sandwich' | 'inverted' | 'calls' | 'lines' | 'trend' | 'changes';

/** A side of a comparison; empty fields are those of the main query. */
export interface Side {
  service: string;
  type: string;
  filter: string;
  from: string;
  until: string;
}

export interface State {
  view: View;
  tenant: string;
  /** The tenants from whose list `tenant` was opened, such as `~ns-*`. The view Services leads back to them. */
  among: string;
  /** The month whose usage is shown; empty for this one. */
  month: string;
  service: string;
  type: string;
  filter: string;
  from: string;
  until: string;
  /**
   * The ranges from which the user has zoomed in, such as `now-1h~now`. They are separated by commas, and the latest is
   * last.
   */
  zoomed: string;
  /**
   * The range that the user had before a link to a finding or lead replaced it: `now-1h~now`. Services and Overview
   * return to it.
   */
  home: string;
  group: string;
  pane: Pane;
  orientation: Orientation;
  color: 'package' | 'function';
  collapse: boolean;
  /** Whether chains of frames that only pass their cost on are drawn as one. */
  fold: boolean;
  /**
   * Whether the heaviest sibling is on the left. Otherwise siblings are sorted by name, so that two graphs look alike.
   */
  heavy: boolean;
  /** The server's filter of stacks. */
  stacks: string;
  /** What a service's table lists while there is no such filter. */
  rows: 'own' | 'all';
  search: string;
  /** The key of the focused node. */
  focus: string;
  /** The part of the graph to which the user has zoomed or dragged. */
  part: string;
  /** The chosen function. `above` and `below` are the focused blocks among its callers and callees. */
  func: string;
  above: string;
  below: string;
  sort: SortKey | 'p';
  ascending: boolean;
  nodes: number;
  /** The id of a single profile. `span` and `trace` hold ids that are separated by commas. */
  profile: string;
  span: string;
  trace: string;
  /** The time and the labels of the single profile. */
  about: string;
  /** A cell of a heatmap: the time of its column and its row. */
  cell: string;
  /**
   * Whether Trend and Changes use self or total cost. `shape` and `top` say how Trend draws, and how many functions.
   */
  by: 'self' | 'total';
  shape: 'area' | 'lines';
  top: number;
  /** The confidence of Changes, in percent. `least` is the smallest change that it lists, in percentage points. */
  sure: number;
  least: number;
  /** The function that is looked for in all services. */
  find: string;
  /** An uploaded file, what it is compared with, and the type of values. */
  file: string;
  against: string;
  kind: string;
  /** The thread of the file that is shown in order of time; '' for all of it, merged. */
  thread: string;
  side: 'diff' | 'both';
  /** Whether a diff is of costs for the same work, of costs as they were, or of shares of each side's whole. */
  scale: 'work' | 'value' | 'share';
  /** Whether the user says that both sides did the same work. */
  load: 'any' | 'same';
  /** How the list of services is sorted. */
  order: 'cost' | 'change' | 'name';
  /** What the ranking of all services lists. */
  rank: 'functions' | 'packages';
  /** What the start page lists above the services. */
  findings: 'open' | 'all' | 'releases';
  /** The id of the finding whose page or evidence is shown. */
  finding: string;
  /** The labels of one of the team's own alerts, which the start page explains: `pod=cart-0,namespace=shop`. */
  alert: string;
  /** When that alert fired. Empty for now. */
  since: string;
  /** Whether a comparison shows all its controls. */
  controls: 'few' | 'all';
  /**
   * What two empty sides mean: the last release if the range has one, or always the halves of the range. `profiled`
   * says that the page has chosen the sides, as the halves of the time that has profiles, and keeps them up to date.
   */
  sides: 'release' | 'halves' | 'profiled';
  left: Side;
  right: Side;
}

const SIDE: Side = { service: '', type: '', filter: '', from: '', until: '' };
const FIELDS = Object.keys(SIDE) as (keyof Side)[];

export const DEFAULTS: State = {
  view: 'explore',
  tenant: '',
  among: '',
  month: '',
  service: '',
  type: '',
  filter: '',
  from: 'now-1h',
  until: 'now',
  zoomed: '',
  home: '',
  group: '',
  pane: 'both',
  orientation: 'icicle',
  color: 'package',
  collapse: false,
  fold: true,
  heavy: false,
  stacks: '',
  rows: 'own',
  search: '',
  focus: '',
  part: '',
  func: '',
  above: '',
  below: '',
  sort: 'self',
  ascending: false,
  nodes: 16384,
  profile: '',
  span: '',
  trace: '',
  about: '',
  cell: '',
  by: 'self',
  shape: 'area',
  top: 10,
  sure: 95,
  least: 0,
  find: '',
  file: '',
  against: '',
  kind: '',
  thread: '',
  side: 'diff',
  scale: 'work',
  load: 'any',
  order: 'cost',
  rank: 'functions',
  findings: 'open',
  finding: '',
  alert: '',
  since: '',
  controls: 'few',
  sides: 'release',
  left: SIDE,
  right: SIDE,
};

const CHOICES: Partial<Record<keyof State, readonly string[]>> = {
  view: [
    'services',
    'overview',
    'explore',
    'compare',
    'heatmap',
    'spans',
    'functions',
    'files',
    'cardinality',
    'usage',
    'receivers',
    'finding',
  ],
  findings: ['open', 'all', 'releases'],
  pane: ['both', 'flame', 'table', 'tree', 'sandwich', 'inverted', 'calls', 'lines', 'trend', 'changes'],
  orientation: ['icicle', 'flame'],
  color: ['package', 'function'],
  sort: ['name', 'self', 'total', 'left', 'right', 'change', 'p'],
  by: ['self', 'total'],
  shape: ['area', 'lines'],
  side: ['diff', 'both'],
  scale: ['work', 'value', 'share'],
  load: ['any', 'same'],
  order: ['cost', 'change', 'name'],
  rank: ['functions', 'packages'],
  rows: ['own', 'all'],
  controls: ['few', 'all'],
  sides: ['release', 'halves', 'profiled'],
};

/** The choices for the fields `nodes`, `top`, `sure` and `least`. */
export const NODES = [2048, 8192, 16384, 65536, 200000];
export const TOPS = [5, 10, 20, 40];
export const SURE = [90, 95, 99, 99.9];
export const LEAST = [0, 0.1, 0.5, 1, 5];
const NUMBERS: Partial<Record<keyof State, readonly number[]>> = { nodes: NODES, top: TOPS, sure: SURE, least: LEAST };

/** Resets the fields that only make sense for one service. It is applied when another service is chosen. */
export const OF_SERVICE: Partial<State> = {
  type: '',
  filter: '',
  group: '',
  focus: '',
  func: '',
  stacks: '',
  profile: '',
  span: '',
  trace: '',
  about: '',
  cell: '',
  sides: 'release',
  left: SIDE,
  right: SIDE,
};

/** The pattern for all tenants that the user may read. With a token, a request without a tenant means the same. */
export const ALL_TENANTS = '~*';

export type TenantChoice = Pick<State, 'tenant' | 'among'>;

/** Opens the tenant of an entry in a list, and remembers the tenants of that list. */
export const enterTenant = ({ tenant, among }: TenantChoice, owner?: string): TenantChoice =>
  owner && owner !== tenant ? { tenant: owner, among: among || tenant || ALL_TENANTS } : { tenant, among };

/** Returns to the list from which the tenant was opened. The service is forgotten, because others may have its name. */
export const leaveTenant = ({ among }: TenantChoice): Partial<State> =>
  among ? { ...OF_SERVICE, tenant: among, among: '', service: '' } : {};

export const isBlank = (side: Side): boolean => FIELDS.every((field) => !side[field]);

/** The range of a side, or null if it has none of its own. A missing end is that of the common range. */
export const sideRangeOf = (side: Range, whole: Range): Range | null =>
  side.from || side.until ? { from: side.from || whole.from, until: side.until || whole.until } : null;

/** Old links have `heat`, `frames` and `frame`, and `parse` still reads them. */
const PARAMETERS = new Set([
  'heat',
  'frames',
  'frame',
  ...Object.keys(DEFAULTS).flatMap((key) =>
    key === 'left' || key === 'right' ? FIELDS.map((field) => `${key}.${field}`) : [key],
  ),
]);

export const isParameter = (name: string): boolean => PARAMETERS.has(name);

/** The values that a parameter may have, or undefined if it may be any text. */
export function acceptedValues(name: string): readonly (string | number)[] | undefined {
  const key = name as keyof State;
  return typeof DEFAULTS[key] === 'boolean' ? ['1', '0', 'true', 'false'] : (NUMBERS[key] ?? CHOICES[key]);
}

export const isAccepted = (name: string, text: string): boolean =>
  acceptedValues(name)?.some((value) => value === (typeof value === 'number' ? Number(text) : text)) ?? true;

/** An empty value means the default. So does one that is not accepted, which `link.ts` reports. */
export function parse(query: string): State {
  const params = new URLSearchParams(query);
  const state: State = { ...DEFAULTS, left: { ...SIDE }, right: { ...SIDE } };
  const target = state as unknown as Record<string, unknown>;
  for (const [key, fallback] of Object.entries(DEFAULTS) as [keyof State, unknown][]) {
    if (key === 'left' || key === 'right') {
      for (const field of FIELDS) state[key][field] = params.get(`${key}.${field}`) ?? '';
      continue;
    }
    const text = params.get(key);
    if (!text || !isAccepted(key, text)) continue;
    target[key] =
      typeof fallback === 'boolean'
        ? text === '1' || text === 'true'
        : typeof fallback === 'number'
          ? Number(text)
          : text;
  }
  // Older links open the spans as a mode of the heatmap.
  if (state.view === 'heatmap' && params.get('heat') === 'spans') state.view = 'spans';
  state.stacks ||= withGranularity(
    formatTerms(termsOfOldLink(params.get('frames') ?? '')),
    params.get('frame') || 'function',
  );
  return state;
}

/** Writes the fields that differ from their defaults. */
export function format(state: State): string {
  const params = new URLSearchParams();
  for (const [key, fallback] of Object.entries(DEFAULTS) as [keyof State, unknown][]) {
    const value = state[key];
    if (key === 'left' || key === 'right') {
      for (const field of FIELDS) if (state[key][field]) params.set(`${key}.${field}`, state[key][field]);
    } else if (value !== fallback) params.set(key, typeof value === 'boolean' ? (value ? '1' : '0') : String(value));
  }
  const text = params.toString();
  return text ? `?${text}` : '';
}
