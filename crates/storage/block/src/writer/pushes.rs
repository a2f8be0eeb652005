//! Computes the table `pushes`, which has the times and totals of a partition's profiles per fixed time interval (a *step*). It has rows
//! for each series, and for pools of steady processes.
//!
//! Rates and averages need to know how much time the profiles cover. A process is *steady* if its profiles follow each other without
//! pauses. Its *weight* is the elapsed time divided by the time that its profiles declare. Steady processes of about the same weight form a
//! *pool*, which a query reads as one series.

use std::collections::BTreeMap;

use arrow_array::Int64Array;
use flamelake_model::process::POOL_WEIGHT_LABEL_MULTIPLIER;
use flamelake_model::push_summary::PushSummary;
use flamelake_model::rows::ProfileRow;
use flamelake_model::sender::SenderKind;
use flamelake_model::{HOUR_MS, Labels, MINUTE_MS, TimestampNs, empty_profile, hourly, is_gauge_series, label_name};

use super::column::{Column, part_column, values};
use crate::sums::{POOL_MS_MIN, ProfileTotalsRow, ProfileTotalsSectionId, ProfileTotalsSectionKind, SECTIONS};
use crate::table::PUSH_COLUMNS;

/// The sums for one time resolution are stored only if they reduce the number of rows by at least this factor.
const REDUCTION_MIN: usize = 6;
/// A process counts as continuously profiled if its elapsed time divided by its profiled time is in this range. For example, one 10-second
/// profile every 11 seconds gives 1.1. A higher ratio means that some profiles of the process are missing here, perhaps because they are in
/// another block.
const STEADY_WEIGHTS: std::ops::RangeInclusive<f64> = 0.95..=1.15;
/// Processes are added up in one pool only if their weights round to the same multiple of this value. A weight is elapsed time divided by
/// profiled time. Queries use the same tolerance when they group processes by weight.
const WEIGHT_TOLERANCE: f64 = 0.02;

/// The profiles of one series, in the order of time.
pub(super) type SeriesProfiles<'a> = (&'a Labels, &'a [ProfileRow]);

/// A group of continuously profiled processes whose profiles are added up. They have the same profile type, the same label names, and about
/// the same ratio of elapsed to profiled time.
#[derive(Default)]
struct Pool {
    /// For each process in the pool, the indexes of its series.
    processes: Vec<Vec<u32>>,
    /// The sum of the absolute profile totals of the pool's processes, such as their CPU time. Each process adds 1 more, so that the sum is
    /// never 0. It is the divisor for `weighted_cost`.
    cost: f64,
    /// The sum of `weight * cost` over the pool's processes, where a weight is elapsed time divided by profiled time. Dividing this sum by
    /// `cost` gives the pool's average weight.
    weighted_cost: f64,
}

struct Pushes<'a> {
    series: &'a [SeriesProfiles<'a>],
    /// For each profile of each series, the index of the series under which the profile's push is counted. A push that was split into
    /// several series counts only in the first of them. See [`ProfileTotalsRow::owner`].
    owners: Vec<Vec<u32>>,
}

/// Builds the columns of the table `pushes`, and counts the rows in each section. Returns `None` if the table would not
/// reduce the number of rows enough.
pub(super) fn summarise_pushes(part: u16, series: &[SeriesProfiles<'_>]) -> Option<(Vec<Column>, [u32; 8])> {
    // Skip a partition that is empty, or whose profiles were already replaced by one sum per hour. It gets no rows in the table `pushes`.
    series.first().filter(|(labels, _)| !hourly::is_series_of_hourly_sums(labels))?;
    let pushes = Pushes { series, owners: find_owners(series) };
    let count = |some: &mut dyn Iterator<Item = u32>| some.map(|at| series[at as usize].1.len()).sum::<usize>();
    let mut members = Vec::new();
    let mut of_pools = Vec::new();
    for pool in pushes.find_pools() {
        let first = pool.processes[0][0];
        let weight = (pool.weighted_cost / pool.cost * POOL_WEIGHT_LABEL_MULTIPLIER).round() as i64;
        let rows = pushes.summarise_pool(&pool);
        if rows.len() as i64 * MINUTE_MS >= POOL_MS_MIN {
            of_pools.extend(rows);
            let summary = PushSummary::from_single_profile(0, weight);
            for own in &pool.processes {
                members.extend(own.iter().map(|&series| ProfileTotalsRow {
                    series,
                    owner: own[0],
                    summary,
                    total: first.into(),
                }));
            }
        }
    }
    members.sort_unstable_by_key(|row| row.series);
    let all = count(&mut (0..series.len() as u32));
    let pooled = count(&mut members.iter().map(|row| row.series));
    let short: Vec<ProfileTotalsRow> =
        (0..series.len() as u32).flat_map(|at| join(pushes.rows_of(at).collect(), 5 * MINUTE_MS)).collect();
    let long = Some(join(short.clone(), HOUR_MS)).filter(|rows| rows.len() * REDUCTION_MIN <= all)?;
    let sections = SECTIONS.map(|ProfileTotalsSectionId { kind: pushers, step_ms }| match pushers {
        ProfileTotalsSectionKind::Members => members.clone(),
        ProfileTotalsSectionKind::Pools => Some(join(of_pools.clone(), step_ms))
            .filter(|joined| joined.len() * REDUCTION_MIN <= pooled)
            .unwrap_or_default(),
        ProfileTotalsSectionKind::Unpooled | ProfileTotalsSectionKind::Pooled => {
            let rows = if step_ms == HOUR_MS { &long } else { &short };
            let is_pooled =
                |row: &ProfileTotalsRow| members.binary_search_by_key(&row.series, |member| member.series).is_ok();
            rows.iter()
                .copied()
                .filter(|row| {
                    rows.len() * REDUCTION_MIN <= all && is_pooled(row) == (pushers == ProfileTotalsSectionKind::Pooled)
                })
                .collect()
        }
    });
    let column =
        |at: usize| values(Int64Array::from(sections.iter().flatten().map(|row| encode(row)[at]).collect::<Vec<_>>()));
    let first = part_column(part, sections.iter().map(Vec::len).sum());
    Some((
        [first].into_iter().chain((0..PUSH_COLUMNS.len()).map(column)).collect(),
        sections.each_ref().map(|section| section.len() as u32),
    ))
}

fn encode(&ProfileTotalsRow { series, owner, summary, total }: &ProfileTotalsRow) -> [i64; 9] {
    let PushSummary { first_ms, last_ms, end_ms, pushes, timed_pushes, duration_ns } = summary;
    [
        series.into(),
        owner.into(),
        first_ms,
        // Store the last time as a difference from the first, because small numbers take less space.
        last_ms - first_ms,
        end_ms - last_ms,
        pushes as i64,
        timed_pushes as i64,
        duration_ns,
        total,
    ]
}

/// Sorts the rows, and merges consecutive rows that have the same `series` and `owner` and fall into the same interval of `step_ms`.
fn join(mut rows: Vec<ProfileTotalsRow>, step_ms: i64) -> Vec<ProfileTotalsRow> {
    rows.sort_by_key(|row| (row.series, row.owner, row.summary.first_ms));
    rows.dedup_by(|next, row| {
        let belongs =
            (row.series, row.owner) == (next.series, next.owner) && row.summary.try_merge_next(&next.summary, step_ms);
        row.total = row.total.wrapping_add(if belongs { next.total } else { 0 });
        belongs
    });
    rows
}

/// One push can be split into profiles in several series. For each profile of each series, returns the first series of its push. Profiles
/// belong to one push if they have the same type, time and id.
fn find_owners(series: &[SeriesProfiles<'_>]) -> Vec<Vec<u32>> {
    let mut by_type = BTreeMap::<_, Vec<(i64, u32, u32)>>::new();
    for (at, (labels, rows)) in (0..).zip(series) {
        let own = by_type
            .entry((empty_profile::profile_type_from_labels(labels), labels.get(label_name::TOTALS_ONLY_LABEL)))
            .or_default();
        own.extend((0..).zip(*rows).map(|(number, row)| (row.time_ns, at, number)));
    }
    let mut owners: Vec<Vec<u32>> = series.iter().map(|(_, rows)| vec![0; rows.len()]).collect();
    let id = |&(_, at, number): &(i64, u32, u32)| series[at as usize].1[number as usize].id;
    for mut profiles in by_type.into_values() {
        profiles.sort_by(|left, right| left.0.cmp(&right.0).then_with(|| id(left).cmp(&id(right))));
        for push in profiles.chunk_by(|left, right| left.0 == right.0 && id(left) == id(right)) {
            for (_, at, number) in push {
                owners[*at as usize][*number as usize] = push[0].1;
            }
        }
    }
    owners
}

impl Pushes<'_> {
    /// Returns one unmerged row for each profile of a series.
    fn rows_of(&self, series: u32) -> impl Iterator<Item = ProfileTotalsRow> {
        self.series[series as usize].1.iter().zip(&self.owners[series as usize]).map(move |(row, &owner)| {
            let summary = PushSummary::from_single_profile(TimestampNs(row.time_ns).to_ms().0, row.duration_ns);
            ProfileTotalsRow { series, owner, summary, total: row.total }
        })
    }

    /// Groups the series by the process that sent them. Two series belong to one process if one push was split between them. They also do
    /// if their labels differ only in the label that marks empty profiles.
    fn find_processes(&self) -> impl Iterator<Item = Vec<u32>> {
        // A union-find structure, in which the root of each set is its lowest series.
        let mut roots: Vec<u32> = (0..self.series.len() as u32).collect();
        let mut by_labels = BTreeMap::new();
        let find = |roots: &mut [u32], mut at: u32| {
            while roots[at as usize] != at {
                roots[at as usize] = roots[roots[at as usize] as usize];
                at = roots[at as usize];
            }
            at
        };
        for (at, ((labels, _), owners)) in (0..).zip(self.series.iter().zip(&self.owners)) {
            let twin = *by_labels.entry(empty_profile::without_empty_profile_marker(labels)).or_insert(at);
            for other in owners.chunk_by(u32::eq).map(|same| same[0]).chain([twin]) {
                let one = find(&mut roots, at);
                let other = find(&mut roots, other);
                roots[one.max(other) as usize] = one.min(other);
            }
        }
        let mut processes = BTreeMap::<u32, Vec<u32>>::new();
        for at in 0..roots.len() as u32 {
            processes.entry(find(&mut roots, at)).or_default().push(at);
        }
        processes.into_values()
    }

    fn find_pools(&self) -> impl Iterator<Item = Pool> {
        let mut pools = BTreeMap::<_, Pool>::new();
        for process in self.find_processes() {
            let Some(weight) = self.weigh_if_steady(&process) else { continue };
            let labels = self.series[process[0] as usize].0;
            // Different profilers use different label names. Do not add up their processes into one pool, so that a query can still warn
            // when it mixes profilers.
            let names: Vec<&str> =
                labels.iter().map(|label| &*label.name).filter(|name| !name.starts_with("__")).collect();
            let pool = pools
                .entry((
                    empty_profile::profile_type_from_labels(labels),
                    names,
                    SenderKind::from_labels(labels),
                    (weight / WEIGHT_TOLERANCE).round() as i64,
                ))
                .or_default();
            let cost =
                1.0 + process.iter().flat_map(|at| self.rows_of(*at)).map(|row| (row.total as f64).abs()).sum::<f64>();
            pool.cost += cost;
            pool.weighted_cost += weight * cost;
            pool.processes.push(process);
        }
        pools.into_values().filter(|pool| pool.processes.len() > 1)
    }

    /// Returns a process's weight (elapsed time divided by profiled time), or `None` if it is not profiled continuously. Continuous means
    /// that each profile lasts at most about a minute, and ends about when the next begins.
    fn weigh_if_steady(&self, process: &[u32]) -> Option<f64> {
        let is_special = |labels: &Labels| {
            is_gauge_series(labels)
                || [label_name::TOTALS_ONLY_LABEL, label_name::SAMPLING_RULE_LABEL]
                    .iter()
                    .any(|name| labels.get(name).is_some())
        };
        if process.iter().any(|at| is_special(self.series[*at as usize].0)) {
            return None;
        }
        let rows = process.iter().flat_map(|at| self.rows_of(*at)).filter(|row| row.owner == row.series);
        let mut pushes: Vec<PushSummary> = rows.map(|row| row.summary).collect();
        pushes.sort_by_key(|push| push.first_ms);
        let follows =
            |pair: &[PushSummary]| 2 * (pair[1].first_ms - pair[0].end_ms).abs() < pair[0].end_ms - pair[0].first_ms;
        let is_short = |push: &PushSummary| (1..=MINUTE_MS + MINUTE_MS / 10).contains(&(push.end_ms - push.first_ms));
        let (last, others) = pushes.split_last()?;
        let weight = (last.first_ms - pushes[0].first_ms) as f64 * 1e6
            / others.iter().map(|other| other.duration_ns as f64).sum::<f64>();
        (pushes.windows(2).all(follows) && pushes.iter().all(is_short) && STEADY_WEIGHTS.contains(&weight))
            .then_some(weight)
    }

    /// Adds up the profile totals of a group of processes, and returns one row per minute.
    fn summarise_pool(&self, pool: &Pool) -> Vec<ProfileTotalsRow> {
        let first = pool.processes[0][0];
        let mut all = Vec::new();
        let mut joined = 0;
        let to_pool = |row: ProfileTotalsRow| {
            // If a push was split into several series, each series adds its total. Only the first series counts the push and its duration.
            let uncounted = PushSummary { pushes: 0, timed_pushes: 0, duration_ns: 0, ..row.summary };
            ProfileTotalsRow {
                series: first,
                owner: first,
                summary: if row.owner == row.series { row.summary } else { uncounted },
                ..row
            }
        };
        for series in pool.processes.iter().flatten() {
            all.extend(self.rows_of(*series).map(to_pool));
            // Merge the rows only when their number has doubled. Merging after each of many small series would take
            // quadratic time.
            if all.len() > 2 * joined {
                all = join(all, MINUTE_MS);
                joined = all.len();
            }
        }
        join(all, MINUTE_MS)
    }
}
