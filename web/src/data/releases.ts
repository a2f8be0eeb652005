// Finds releases: the first profile of each new value of the label that holds the version.

import { labelNames, type Call, type Query } from './api';
import meanings from './label-meanings.json';
import { readings, type GroupRow } from './readings';
import { formatMatcher, parseMatchers } from './selector';

/** A version of a service, and the time of its first profile. */
export interface Release {
  service: string;
  value: string;
  first: number;
}

export interface Versions {
  /** The label that holds the version, or '' if there is none. */
  label: string;
  /** The versions that ran in the range. A container with one version is left out if another one of its service has several. */
  found: Release[];
  /** Those that began in the range, the oldest first. */
  releases: Release[];
  /** True if there are more than `VERSIONS_MAX`. No version is listed then. */
  tooMany: boolean;
}

/** Labels that say which build runs, the most readable first. */
const VERSION_LABELS = meanings.version;
/** A sidecar shares the name of its pod's service, but has versions of its own. */
const CONTAINER_LABELS = meanings.filters.filter(
  (name) => name.includes('container') && !VERSION_LABELS.includes(name),
);
export const VERSIONS_MAX = 2000;
/** A version that has profiles this long before a range already ran at its start. */
const LOOK_BACK_MS = 3.6e6;
/** Versions that begin this soon after the first profile of a service began together with the service. */
const TOGETHER_MS = 60_000;
const NONE: Versions = { label: '', found: [], releases: [], tooMany: false };

const byTime = (a: Release, b: Release): number =>
  a.first - b.first || a.value.localeCompare(b.value, 'en', { numeric: true });

/** The last release and the one before it. */
export function lastReleases(found: Pick<Release, 'value' | 'first'>[]): [string, string] | null {
  const sorted = found
    .filter(({ value }) => value)
    .map((each) => ({ service: '', ...each }))
    .sort(byTime);
  return sorted.length > 1 ? [sorted[sorted.length - 2].value, sorted[sorted.length - 1].value] : null;
}

type Group = Pick<GroupRow, 'labels' | 'first_ms'>;

/** Divides the groups into those of each container of each service. */
function byContainer(groups: Group[]): Group[][] {
  const containers = new Map<string, Group[]>();
  for (const group of groups) {
    const key = JSON.stringify(['service_name', ...CONTAINER_LABELS].map((name) => group.labels[name]));
    containers.set(key, [...(containers.get(key) ?? []), group]);
  }
  return [...containers.values()];
}

/** Lists each version with the time of its first profile. Profiles without the label have the version ''. */
function firstProfiles(groups: Group[], label: string): Release[] {
  const found = new Map<string, Release>();
  for (const { labels, first_ms: first } of groups) {
    const release = { service: labels.service_name ?? '', value: labels[label] ?? '', first };
    const key = JSON.stringify([release.service, release.value]);
    if (first < (found.get(key)?.first ?? Number.POSITIVE_INFINITY)) found.set(key, release);
  }
  return [...found.values()].sort(byTime);
}

/** Leaves out the containers that kept their version while another container of their service changed it. */
function withoutSidecars(groups: Group[], label: string): Group[] {
  const changing = byContainer(groups)
    .filter((own) => firstProfiles(own, label).length > 1)
    .flat();
  const changed = new Set(changing.map(({ labels }) => labels.service_name));
  return [...changing, ...groups.filter(({ labels }) => !changed.has(labels.service_name))];
}

/**
 * The versions of the first of `labels` that has a release. `before` holds the groups from just before the range, which
 * begins at `start`.
 */
export function pickVersions(labels: string[], groups: Group[], before: Group[], start: number): Versions {
  const choices = labels.map((label): Versions => {
    const later = byContainer([...before, ...groups]).flatMap((own) => {
      const begin = Math.min(...own.map((group) => group.first_ms));
      const versions = firstProfiles(own, label).filter(({ value, first }) => value && first > begin + TOGETHER_MS);
      return own.filter(({ labels, first_ms: first }) =>
        versions.some((version) => version.value === labels[label] && version.first === first),
      );
    });
    const releases = firstProfiles(later, label).filter(({ first }) => first >= start);
    const found = firstProfiles(withoutSidecars(groups, label), label).filter(({ value }) => value);
    return { label, found, releases, tooMany: false };
  });
  return (
    choices.find(({ releases }) => releases.length > 0) ??
    choices.find(({ found }) => found.length > 1) ??
    choices[0] ??
    NONE
  );
}

/** Removes the matchers on versions. A release can only be recognised if the version before it is selected too. */
export function withAllVersions(selector: string): string {
  const parsed = parseMatchers(selector);
  return 'matchers' in parsed
    ? `{${parsed.matchers
        .filter(({ name }) => !VERSION_LABELS.includes(name))
        .map(formatMatcher)
        .join(', ')}}`
    : selector;
}

export async function versionsOf(query: Query, call: Call): Promise<Versions> {
  const names = await labelNames([query.selector], query, call);
  const labels = VERSION_LABELS.filter((label) => names.includes(label));
  if (!labels.length) return NONE;
  const containers = CONTAINER_LABELS.filter((label) => names.includes(label));
  const options = { groupBy: ['service_name', ...containers, ...labels], limit: VERSIONS_MAX };
  const earlier = { ...query, start: Math.max(0, query.start - LOOK_BACK_MS), end: query.start };
  // The time before the range can be beyond the look-back limit. The oldest version in the range then counts as the one
  // that already ran.
  const [within, before] = await Promise.all([
    readings(query, options, call),
    readings(earlier, options, call).catch(() => null),
  ]);
  if ([within, before].some((report) => report && report.groups_found > report.groups.length))
    return { ...NONE, label: labels[0], tooMany: true };
  return pickVersions(labels, within.groups, before?.groups ?? [], query.start);
}
