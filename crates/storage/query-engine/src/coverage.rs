//! Summarises the pushes of each process from the rows of profiles, without reading samples.
//!
//! The rows are read twice. The first pass finds the pushes, whose series share a time and an id. The second adds the totals of the
//! selected series to the push summaries of their process.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::BuildHasher as _;

use flamelake_model::coverage::{
    Coverage, CoverageQuery, Group, GroupSums, ProcessCoverage, PushSummary, add_push, find_summary, join_summaries,
};
use flamelake_model::process::SampleLabels;
use flamelake_model::query::{PartialQuery, QueryStats, SampleFilter};
use flamelake_model::rows::ProfileRow;
use flamelake_model::{Labels, TimestampNs, is_state_series, label_name};
use flamelake_runtime::pause;
use flamelake_runtime::query_memory::Charge;
use foldhash::fast::RandomState;

use crate::bounds::check_points;
use crate::sample_filter::RowFilter;
use crate::select::{SERIES_PER_CALL, SelectedPartition, SeriesFilter, select};
use crate::{ProfileSource, SourceError};

/// Memory for one entry in the table of pushes, including the spare room of the table.
const PUSH_BYTES: usize = 24;

/// Returns the pushes of every selected process, or the sample labels that the query has to know first.
pub(crate) async fn coverage(
    source: &dyn ProfileSource,
    query: &PartialQuery,
    coverage_query: &CoverageQuery,
    stats: &mut QueryStats,
) -> Result<Coverage, SourceError> {
    let filter = SeriesFilter::for_values(query);
    let rows =
        RowFilter::new(&SampleFilter { profile_ids: coverage_query.profile_ids.clone(), ..SampleFilter::default() });
    let (mut found, mut points) = (Coverage::new(coverage_query.cell_ms), 0);
    let (mut parts, mut charge) = (Vec::new(), Charge::empty());
    for partition in select(source, &filter).await? {
        let mut scan = Scan::new(source, &partition, coverage_query, &filter, &rows);
        scan.find_pushes(&mut found.new_sample_labels, stats).await?;
        // With an unknown sample label, each of its values would count as a process. The query is repeated, so skip the rest.
        if found.new_sample_labels.is_empty() {
            let part = scan.sum().await?;
            points += part.count_points();
            check_points(points)?;
            charge.set(points * Coverage::POINT_BYTES).await;
            parts.push(part);
        }
    }
    parts.sort_by(|left, right| {
        left.processes.first().map(|it| &it.labels).cmp(&right.processes.first().map(|it| &it.labels))
    });
    parts.into_iter().for_each(|part| found.merge(part));
    Ok(found)
}

/// The reading of one partition.
struct Scan<'a> {
    source: &'a dyn ProfileSource,
    partition: &'a SelectedPartition,
    query: &'a CoverageQuery,
    filter: &'a SeriesFilter<'a>,
    rows: &'a RowFilter,
    /// The series of the query's type that the selector excludes. One of them may belong to the same push as a selected series.
    others: Vec<u32>,
    /// An index into `processes` for each series of the query's type.
    process_of: HashMap<u32, usize, RandomState>,
    processes: Vec<ProcessCoverage>,
}

impl<'a> Scan<'a> {
    fn new(
        source: &'a dyn ProfileSource,
        partition: &'a SelectedPartition,
        query: &'a CoverageQuery,
        filter: &'a SeriesFilter<'a>,
        rows: &'a RowFilter,
    ) -> Self {
        let (mut others, mut process_of, mut processes) = (Vec::new(), HashMap::default(), Vec::new());
        let mut numbers = HashMap::new();
        for (series, entry) in (0_u32..).zip(partition.entries.iter()).filter(|(_, it)| filter.has_type_and_time(it)) {
            let process = *numbers.entry(query.sample_labels.process_of(&entry.labels)).or_insert_with_key(|labels| {
                processes.push(ProcessCoverage { labels: labels.clone(), summaries: Vec::new(), groups: Vec::new() });
                processes.len() - 1
            });
            process_of.insert(series, process);
            others.extend(partition.series.binary_search(&series).is_err().then_some(series));
        }
        Self { source, partition, query, filter, rows, others, process_of, processes }
    }

    /// Collects the push summaries of the selected processes. If one push has series of two processes, the labels in which they differ are
    /// added to
    /// `new_labels`.
    async fn find_pushes(&mut self, new_labels: &mut SampleLabels, stats: &mut QueryStats) -> Result<(), SourceError> {
        let Self { source, partition, filter, rows, ref process_of, .. } = *self;
        let hasher = foldhash::quality::FixedState::default();
        // The series in which each push was seen first. A retry that was stored twice occurs twice there, and counts as often as it is
        // summed.
        let mut first_series = HashMap::<u64, u32, RandomState>::default();
        let (mut shared_pushes, mut charge) = (BTreeSet::new(), Charge::empty());
        for (is_selected, all) in [(true, &partition.series), (false, &self.others)] {
            for some in all.chunks(SERIES_PER_CALL) {
                let mut sink = |series: u32, profiles: &[ProfileRow]| {
                    let Some(&process) = process_of.get(&series) else { return };
                    stats.profiles += profiles.len() as u64;
                    let mut last_partner = series;
                    for profile in profiles.iter().filter(|profile| rows.accepts_profile(profile)) {
                        let first = match first_series.entry(hasher.hash_one((profile.time_ns, profile.id))) {
                            Entry::Occupied(known) => *known.get(),
                            Entry::Vacant(new) if is_selected => *new.insert(series),
                            Entry::Vacant(_) => continue,
                        };
                        if first == series {
                            let push =
                                PushSummary::of_push(TimestampNs(profile.time_ns).to_ms().0, profile.duration_ns);
                            add_push(&mut self.processes[process].summaries, push, self.query.cell_ms);
                        } else if first != last_partner {
                            last_partner = first;
                            shared_pushes.insert((process_of[&first], process));
                        }
                    }
                };
                source.profiles(partition.part, some, filter.from, filter.to, &mut sink).await?;
                charge.set(first_series.len() * PUSH_BYTES).await;
                pause().await;
            }
        }
        for (left, right) in shared_pushes {
            add_differences(new_labels, &self.processes[left].labels, &self.processes[right].labels);
        }
        self.processes.iter_mut().for_each(|process| join_summaries(&mut process.summaries, self.query.cell_ms));
        Ok(())
    }

    /// Adds the totals of the series that match the whole selector.
    async fn sum(mut self) -> Result<Coverage, SourceError> {
        let Self { source, partition, query, filter, rows, .. } = self;
        let labels = |series: u32| &partition.entries[series as usize].labels;
        let is_summed = |series: &u32| filter.matches_labels(labels(*series), |_| false);
        let summed: Vec<u32> = partition.series.iter().copied().filter(is_summed).collect();
        let (mut sums, mut points) = (BTreeMap::<(usize, Group), Vec<(u32, i64)>>::new(), 0);
        let mut has_states = false;
        for some in summed.chunks(SERIES_PER_CALL) {
            let mut sink = |series: u32, profiles: &[ProfileRow]| {
                let Some(&process) = self.process_of.get(&series) else { return };
                let group = query.group_by.iter().map(|name| labels(series).get(name).map(str::to_owned)).collect();
                let (summaries, sums) = (&self.processes[process].summaries, sums.entry((process, group)).or_default());
                let before = sums.len();
                for profile in profiles.iter().filter(|profile| rows.accepts_profile(profile)) {
                    let summary = find_summary(summaries, TimestampNs(profile.time_ns).to_ms().0) as u32;
                    match sums[before..].last_mut() {
                        Some((last, sum)) if *last == summary => *sum = sum.wrapping_add(profile.total),
                        _ => sums.push((summary, profile.total)),
                    }
                }
                has_states |= sums.len() > before && is_state_series(labels(series));
                GroupSums::normalise(sums);
                points += sums.len() - before;
            };
            source.profiles(partition.part, some, filter.from, filter.to, &mut sink).await?;
            check_points(points)?;
            pause().await;
        }
        for ((process, group), sums) in sums.into_iter().filter(|(_, sums)| !sums.is_empty()) {
            self.processes[process].groups.push(GroupSums { group, sums });
        }
        self.processes.retain(|process| !process.summaries.is_empty());
        self.processes.sort_by(|left, right| left.labels.cmp(&right.labels));
        Ok(Coverage { has_states, processes: self.processes, ..Coverage::new(query.cell_ms) })
    }
}

/// Records the labels in which two series of one push differ.
fn add_differences(found: &mut SampleLabels, left: &Labels, right: &Labels) {
    let names = left.iter().chain(right).map(|label| &*label.name);
    for name in names.filter(|name| left.get(name) != right.get(name)) {
        found.insert(left.value_or_empty(label_name::SERVICE_NAME), name);
    }
}
