// Finds rollbacks. The server lists each version once, as a release, so the return to an old one is read from profiles.

import type { JudgedRelease } from '../../data/findings';
import { readings, type GroupRow } from '../../data/readings';
import { selector } from '../../data/selector';
import { usePage } from '../../data/state';
import type { Instants } from '../../data/time';
import { useQuery } from '../../data/use-query';
import type { Lane } from './lanes';

export interface Rollback {
  release: JudgedRelease;
  /** The time of the release's last profile. */
  at: number;
}

/** A release that has sent no profile for this long has stopped. */
const SILENCE_MS = 5 * 60_000;
const VERSIONS_MAX = 200;

type Seen = Pick<GroupRow, 'labels' | 'last_ms'>;

/** Returns the releases that have stopped while their previous version went on, and that no later one has replaced. */
export function findRollbacks(releases: JudgedRelease[], versions: Seen[]): Rollback[] {
  return releases.flatMap((release) => {
    const lastOf = (version: string) =>
      versions.find(({ labels }) => labels[release.version_label] === version)?.last_ms;
    const at = lastOf(release.version);
    if (!at || (lastOf(release.previous_version) ?? 0) <= at + SILENCE_MS) return [];
    const isReplaced = releases.some(({ since_ms: since }) => since > release.since_ms && since <= at + SILENCE_MS);
    return isReplaced ? [] : [{ release, at }];
  });
}

/** `all` has the releases of all services and times, because one from before the range can be rolled back within it. */
export function useRollbacks({ service, tenant: owner }: Lane, all: JudgedRelease[], range: Instants): Rollback[] {
  const { state } = usePage();
  const tenant = owner ?? state.tenant;
  const releases = all.filter(
    (each) => each.service === service && each.tenant === owner && each.previous_version && each.since_ms <= range.end,
  );
  const { version_label: label, profile_types: types } = releases[0] ?? {};
  const query = { ...range, type: types?.[0] ?? 'cpu', selector: selector(service, '') };
  const { data, stale } = useQuery(
    '',
    label ? `versions|${tenant}|${label}|${JSON.stringify(query)}` : null,
    (signal) => readings(query, { groupBy: [label], limit: VERSIONS_MAX }, { tenant, signal }),
  );
  return data && !stale ? findRollbacks(releases, data.groups) : [];
}
