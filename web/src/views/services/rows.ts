// Builds, filters and sorts the rows of the list of services.

import { serviceKey, TENANT_LABEL, type KnownService } from '../../data/api';
import { filterNames } from '../../data/filter';
import { harmOf, isFault, type Finding } from '../../data/findings';
import { stepsOf, unfinished, type Steps } from '../../data/lines';
import type { Mark } from '../../data/overview';
import type { GroupRow, Report } from '../../data/readings';
import type { State } from '../../data/url';

export interface ServiceRow extends KnownService {
  /** The server's value; null where there are no profiles of the kind. */
  cost: number | null;
  /** The cost in the same range a day earlier. */
  before: number | null;
  times: number[];
  values: number[];
  group?: GroupRow;
  /** The wall clock in own code, which stands in for the CPU time of a service that does not send any. */
  wall?: GroupRow;
  /** Whether the service has an open finding other than advice. */
  hasFault?: boolean;
  hasHarm?: boolean;
  /** Why the service costs more although nothing is wrong, such as `more traffic`. */
  note?: string;
}

/** The small chart of a service. A step that can still change would look like a fall, so it is left out. */
export function sparkOf(
  report: Pick<Report, 'total' | 'timestamps' | 'step_ms' | 'until_ms'>,
  { series = [] }: Pick<GroupRow, 'series'>,
  now: number,
): Steps {
  const end = unfinished(report, now) ?? Number.POSITIVE_INFINITY;
  return stepsOf(
    report,
    series.map((value, i) => (report.timestamps[i] < end ? value : null)),
  );
}

/** The reports that fill the rows. Each is grouped by service, and undefined until it has loaded. */
interface CostReports {
  current: Report | undefined;
  dayBefore: Report | undefined;
  wall: Report | undefined;
}

const emptyRow = (service: KnownService): ServiceRow => ({
  ...service,
  cost: null,
  before: null,
  times: [],
  values: [],
});

const byService = (report: Report | undefined) =>
  new Map(report?.groups.map((group) => [serviceKey(group.labels.service_name, group.labels[TENANT_LABEL]), group]));

/** Builds one row for each service. `inventory` has the profile types of each service. */
export function buildRows(
  inventory: Map<string, KnownService> | undefined,
  { current, dayBefore, wall }: CostReports,
  now: number,
): ServiceRow[] {
  const currentGroups = byService(current);
  const earlierGroups = byService(dayBefore);
  const wallGroups = byService(wall);
  return [...(inventory ?? [])].map(([key, service]) => {
    const row = emptyRow(service);
    const group = currentGroups.get(key);
    if (!current || !group) {
      const wallGroup = wallGroups.get(key);
      return wall && wallGroup ? { ...row, wall: wallGroup, ...sparkOf(wall, wallGroup, now) } : row;
    }
    const earlier = earlierGroups.get(key);
    // A sum grows with the number of profiles, so it does not compare with another day.
    const isComparable = earlier !== undefined && earlier.measure === group.measure && group.measure !== 'sum';
    return {
      ...row,
      group,
      cost: group.measure === current.total.measure ? group.value : 0,
      before: isComparable ? earlier.value : null,
      ...sparkOf(current, group, now),
    };
  });
}

/** Tells each row whether its service has a fault, and gives it its grey note. */
export function addHealth(rows: ServiceRow[], findings: readonly Finding[], marks: readonly Mark[]): ServiceRow[] {
  // The rows have no tenant if only one of several tenants has profiles.
  const hasTenants = rows.some(({ tenant }) => tenant);
  const keyOf = ({ service, tenant }: Finding | Mark) => serviceKey(service, (hasTenants && tenant) || undefined);
  const faulty = new Set(findings.filter(isFault).map(keyOf));
  const harmed = new Set(findings.filter(harmOf).map(keyOf));
  const harmless = marks.filter((mark) => !mark.is_fault);
  const notes = new Map(harmless.map((mark) => [keyOf(mark), mark.change]));
  return rows.map((row) => {
    const key = serviceKey(row.name, row.tenant);
    return { ...row, hasFault: faulty.has(key), hasHarm: harmed.has(key), note: notes.get(key) };
  });
}

/** Returns the change since the day before as a fraction, or null if the two days cannot be compared. */
export const relativeChange = ({ cost, before }: ServiceRow) => (cost !== null && before ? cost / before - 1 : null);

const absoluteChange = ({ cost, before }: ServiceRow) => (cost !== null && before ? cost - before : null);

export function filterServices(rows: ServiceRow[], search: string): ServiceRow[] {
  if (!search) return rows;
  const names = rows.map(({ name }) => name);
  const found = new Set(filterNames(names, search));
  return rows.filter(({ name, tenant }) => found.has(name) || tenant?.includes(search));
}

export function sortServices(rows: readonly ServiceRow[], order: State['order'], ascending: boolean): ServiceRow[] {
  const byName = (a: ServiceRow, b: ServiceRow) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0);
  const sign = ascending ? 1 : -1;
  if (order === 'name') return [...rows].sort((a, b) => -sign * byName(a, b));
  // Changes are sorted by their absolute size, because a small service that has doubled matters little.
  const value = (row: ServiceRow) => (order === 'cost' ? row.cost : absoluteChange(row));
  return [...rows].sort((a, b) => {
    const [one, two] = [value(a), value(b)];
    // Services without a value come last in both directions.
    if (one === null || two === null) return one === two ? byName(a, b) : one === null ? 1 : -1;
    return sign * (one - two) || byName(a, b);
  });
}
