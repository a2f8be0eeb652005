// Arranges findings and releases for the timeline: one lane for each service in which something has happened.

import { periodsOf } from '../../data/finding-page';
import type { Finding, JudgedRelease } from '../../data/findings';
import { localDate, localTime, type Instants } from '../../data/time';

export interface Lane {
  tenant: string | undefined;
  service: string;
  /** The oldest first. */
  findings: Finding[];
  releases: JudgedRelease[];
}

const MINUTE_MS = 60_000;
/** The distances between the times of the axis, in minutes. */
const STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720, 1440, 2880, 10_080, 43_200, 525_600];

/** Returns the times in which a finding has shown, as far as they are within the range. */
export const periodsWithin = (finding: Finding, range: Instants, now: number): Instants[] =>
  periodsOf(finding, now).filter(({ start, end }) => start <= range.end && end >= range.start);

const keyOf = ({ tenant, service }: Pick<Lane, 'service'> & { tenant?: string }) => JSON.stringify([tenant, service]);

/** Harm comes first, then the other faults, then releases, and then advice. Among equals, the latest onset leads. */
function rankOf({ findings, releases }: Lane): [number, number] {
  const faults = findings.filter(({ kind }) => kind !== 'advice');
  const group = [faults.some(({ harm }) => harm), faults.length > 0, releases.length > 0, true].indexOf(true);
  return [group, -Math.max(0, ...(faults.length ? faults : releases).map(({ since_ms: since }) => since))];
}

export function listLanes(findings: Finding[], releases: JudgedRelease[], range: Instants, now: number): Lane[] {
  const lanes = new Map<string, Lane>();
  const laneOf = (entry: Finding | JudgedRelease): Lane => {
    const lane = lanes.get(keyOf(entry)) ?? {
      tenant: entry.tenant,
      service: entry.service,
      findings: [],
      releases: [],
    };
    lanes.set(keyOf(entry), lane);
    return lane;
  };
  for (const finding of findings.toSorted((a, b) => a.since_ms - b.since_ms))
    if (periodsWithin(finding, range, now).length > 0) laneOf(finding).findings.push(finding);
  for (const release of releases.toSorted((a, b) => a.since_ms - b.since_ms))
    if (release.since_ms >= range.start && release.since_ms <= range.end && !release.is_first_version)
      laneOf(release).releases.push(release);
  const ranked = [...lanes.values()].map((lane) => ({ lane, rank: rankOf(lane) }));
  return ranked.sort((a, b) => a.rank[0] - b.rank[0] || a.rank[1] - b.rank[1]).map(({ lane }) => lane);
}

/** Returns at most `count` times within the range that are round in the time zone of the page. */
export function listAxisTimes({ start, end }: Instants, count: number): number[] {
  const length = end - start;
  const step = MINUTE_MS * (STEPS.find((minutes) => minutes * MINUTE_MS * count > length) ?? length / MINUTE_MS);
  const ahead = Date.parse(`${localDate(start)}T${localTime(start)}Z`) - Math.floor(start / 1000) * 1000;
  const first = Math.ceil((start + ahead) / step) * step - ahead;
  return Array.from({ length: Math.floor((end - first) / step) + 1 }, (_, i) => first + i * step);
}
