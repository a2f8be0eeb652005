//! Computes coverage: the times at which each profiled process pushed profiles. It reads no samples.
//!
//! A block stores push summaries, each of which describes consecutive pushes of one process. A summary is usable only if it aligns with the
//! query's time range and time buckets. For the remaining times, individual profiles are read.
//!
//! The rows are read twice. The first pass identifies the pushes: rows with the same time and profile id belong to one push. The second
//! pass adds the totals of the selected series to the push summaries of their process.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::BuildHasher as _;

use flamelake_block::sums::{
    BucketedTimeRange, PrecomputedSumsKind, ProcessPooling, ProfileTotalsReadPlan, ProfileTotalsRow,
    ProfileTotalsSectionId,
};
use flamelake_model::coverage::{
    Coverage, GroupByValues, GroupTotals, POOLED_PROCESSES_WEIGHT_LABEL, ProcessCoverage, append_or_merge_push,
    index_of_summary_containing, merge_adjacent_summaries,
};
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::process::SampleLabelNamesByService;
use flamelake_model::query::{Query, QueryStats, SampleFilter, kind};
use flamelake_model::rows::ProfileRow;
use flamelake_model::sender::SenderKind;
use flamelake_model::{Labels, LabelsBuilder, TimestampNs, hourly, is_gauge_series, label_name};
use flamelake_runtime::query_memory::QueryMemoryAccount;
use flamelake_runtime::yield_to_other_tasks;
use foldhash::fast::RandomState;

use crate::bounds::check_points;
use crate::sample_filter::RowFilter;
use crate::select::{SERIES_PER_CALL, SelectedPartition, SeriesFilter, select_series};
use crate::{ProfileSource, ProfileSourceError};

/// Estimated memory per entry in the hash table of pushes, including the table's unused capacity.
const PUSH_BYTES: usize = 24;

/// Returns, for every selected process, summaries of when it pushed profiles.
///
/// A process is identified by its labels, except for *sample labels*: labels such as `handler`, which differ within one push. The query
/// lists the sample labels that the caller knows. If the data has others, the result names them, and the caller must add them to the query
/// and run it again.
pub(crate) async fn query_coverage(
    source: &dyn ProfileSource,
    query: &Query,
    kind: &kind::Coverage,
    memory: &QueryMemoryAccount,
    stats: &mut QueryStats,
) -> Result<Coverage, ProfileSourceError> {
    let filter = SeriesFilter::for_values(query);
    let rows =
        RowFilter::new(&SampleFilter { profile_ids: query.filter.profile_ids.clone(), ..SampleFilter::default() });
    let mut found = Coverage::new(kind.cell_ms);
    let mut points = 0;
    let mut parts = Vec::new();
    let mut charge = memory.reserve_nothing();
    for partition in select_series(source, &filter).await? {
        let mut scans = Scan::plan(source, &partition, kind, &filter, &rows, &mut found.new_sample_labels).await?;
        for scan in &mut scans {
            scan.find_senders(&mut found.new_sample_labels);
            scan.find_pushes(&mut found.new_sample_labels, memory, stats).await?;
        }
        // Skip adding up the totals if the scan found a new sample label, that is, a label that differs within one push. Each of its values
        // would wrongly count as a separate process, so the caller has to repeat the query anyway.
        for scan in scans.into_iter().filter(|_| found.new_sample_labels.is_empty()) {
            let part = scan.sum().await?;
            points += part.count_points();
            check_points(points)?;
            charge.resize_to_bytes(points * Coverage::BYTES_PER_DATA_POINT).await;
            parts.push(part);
        }
    }
    parts.sort_by(|left, right| {
        left.processes.first().map(|it| &it.labels).cmp(&right.processes.first().map(|it| &it.labels))
    });
    parts.into_iter().for_each(|part| found.merge(part));
    Ok(found)
}

/// The state of one scan that finds when processes pushed profiles to a partition. Each partition gets two scans. One reads the block's
/// precomputed totals for *pools*, which are groups of similar processes. The other reads the series that are in no pool.
#[derive(Clone)]
struct Scan<'a> {
    source: &'a dyn ProfileSource,
    partition: &'a SelectedPartition,
    query: &'a kind::Coverage,
    filter: &'a SeriesFilter<'a>,
    rows: &'a RowFilter,
    /// The series that the query selects, in ascending order.
    selected: Vec<u32>,
    /// The series that have the query's profile type but do not match its selector. They matter because they can belong to the same push as
    /// a selected series.
    others: Vec<u32>,
    /// Maps each series in `selected` and `others` to the index of its process in `processes`.
    process_of: HashMap<u32, usize, RandomState>,
    processes: Vec<ProcessCoverage>,
    /// The precomputed summaries of pushes that the query uses, grouped by series and `owner`. Each row summarises consecutive pushes.
    ///
    /// One push can be split into several series, for example one per `handler` label. To count it only once, it is counted under just one
    /// of them, the `owner`.
    stored: Vec<&'a [ProfileTotalsRow]>,
    /// The time ranges that the precomputed summaries do not cover. Individual profiles are read for these ranges.
    gaps: Vec<(TimestampNs, TimestampNs)>,
}

impl<'a> Scan<'a> {
    /// Prepares two scans that find when processes pushed profiles to a partition. For some groups of similar processes, called pools, the
    /// block stores precomputed totals. The first scan reads those, and the second reads the series that are in no pool.
    async fn plan(
        source: &'a dyn ProfileSource,
        partition: &'a SelectedPartition,
        query: &'a kind::Coverage,
        filter: &'a SeriesFilter<'a>,
        rows: &'a RowFilter,
        new_labels: &mut SampleLabelNamesByService,
    ) -> Result<[Self; 2], ProfileSourceError> {
        let mut single = Self {
            source,
            partition,
            query,
            filter,
            rows,
            selected: Vec::new(),
            others: Vec::new(),
            process_of: HashMap::default(),
            processes: Vec::new(),
            stored: Vec::new(),
            gaps: Vec::new(),
        };
        let mut pools = single.clone();
        let mut plan = ProfileTotalsReadPlan::without_precomputed_totals();
        if let Some(block) = filter.sums.and(source.sums()) {
            let pooling = filter.sums.map_or(ProcessPooling::Forbidden, PrecomputedSumsKind::process_pooling);
            let plans =
                single.cells().plan_profile_totals_reads(&block.meta().partitions[partition.part as usize], pooling);
            plan = plans.other_series;
            if let Some(of_pools) = plans.pools {
                pools.add_pools(
                    block
                        .read_precomputed_profile_totals(partition.part as u16, ProfileTotalsSectionId::POOL_MEMBERS)
                        .await?,
                    new_labels,
                );
                pools.load_summaries(of_pools).await?;
            }
        }
        single.add_series(&pools);
        single.load_summaries(plan).await?;
        Ok([pools, single])
    }

    fn cells(&self) -> BucketedTimeRange {
        BucketedTimeRange::new(self.filter.from, self.filter.to, self.query.cell_ms)
    }

    fn labels_of_process(&self, series: u32) -> Labels {
        self.query.sample_labels.process_labels(&self.partition.entries[series as usize].labels)
    }

    fn add_process(&mut self, labels: Labels) -> usize {
        let sender = SenderKind::Process;
        self.processes.push(ProcessCoverage { labels, sender, summaries: Vec::new(), groups: Vec::new() });
        self.processes.len() - 1
    }

    /// Marks the processes that a profiler of a machine has sampled, and adds their labels for threads to `new_labels`.
    ///
    /// A nearly idle process has one sample in a push. Its thread and CPU then never differ within a push, and would look like processes.
    fn find_senders(&mut self, new_labels: &mut SampleLabelNamesByService) {
        const OF_THREADS: [WellKnownLabelKind; 2] = [WellKnownLabelKind::ThreadId, WellKnownLabelKind::Detail];
        for series in &self.selected {
            let process = &mut self.processes[self.process_of[series]];
            if process.sender == SenderKind::Machine
                || SenderKind::from_labels(&self.partition.entries[*series as usize].labels) != SenderKind::Machine
            {
                continue;
            }
            process.sender = SenderKind::Machine;
            let service = process.labels.value_or_empty(label_name::SERVICE_NAME);
            let names = WellKnownLabelKind::list_label_names(&OF_THREADS);
            names.filter(|name| process.labels.get(name).is_some()).for_each(|name| new_labels.insert(service, name));
        }
    }

    fn add_series(&mut self, pools: &Self) {
        let mut numbers = HashMap::<Labels, usize, RandomState>::default();
        for (series, entry) in (0_u32..).zip(self.partition.entries.iter()) {
            if !pools.process_of.contains_key(&series) && self.filter.has_type_and_time(entry) {
                let process = *numbers
                    .entry(self.labels_of_process(series))
                    .or_insert_with_key(|it| self.add_process(it.clone()));
                self.process_of.insert(series, process);
                let is_selected = self.partition.series.binary_search(&series).is_ok();
                if is_selected { &mut self.selected } else { &mut self.others }.push(series);
            }
        }
    }

    /// Adds the selected pools to the scan. A pool is a group of similar processes for which the block stores combined totals. The scan
    /// treats it as one process, with the labels of its first member.
    ///
    /// Labels that differ within one push, such as `handler`, are added to `new_labels`. They describe samples, so they must not be used to
    /// tell processes apart.
    fn add_pools(&mut self, members: &[ProfileTotalsRow], new_labels: &mut SampleLabelNamesByService) {
        let partition = self.partition;
        for member in members.iter().filter(|member| partition.series.binary_search(&member.series).is_ok()) {
            let first = member.total as u32;
            if !self.process_of.contains_key(&first) {
                let mut labels = LabelsBuilder::from_labels(&self.labels_of_process(first));
                labels.set(POOLED_PROCESSES_WEIGHT_LABEL, &member.summary.duration_ns.to_string());
                let pool = self.add_process(labels.build());
                self.process_of.insert(first, pool);
            }
            self.process_of.insert(member.series, self.process_of[&first]);
            if member.owner != member.series {
                add_differences(
                    new_labels,
                    &self.labels_of_process(member.owner),
                    &self.labels_of_process(member.series),
                );
            }
        }
        self.selected = self.process_of.keys().copied().collect();
        self.selected.sort_unstable();
    }

    /// Loads the summaries of pushes that were precomputed in the block and that `plan` lists. It also records the time ranges without such
    /// summaries, for which individual profiles must be read.
    async fn load_summaries(&mut self, plan: ProfileTotalsReadPlan) -> Result<(), ProfileSourceError> {
        let ProfileTotalsReadPlan { sections, gaps } = plan;
        let cells = self.cells();
        let source = self.source;
        let part = self.partition.part;
        self.gaps =
            gaps.iter().map(|&(first_ms, last_ms)| cells.intersect_with(first_ms..=last_ms).into_inner()).collect();
        let Some(block) = source.sums() else { return Ok(()) };
        if !gaps.is_empty() {
            // Make the source decode and cache its prefetched table of profiles, by reading an empty list of series from it. Otherwise
            // every query would fetch that table again.
            source.profiles(part, &[], self.filter.from, self.filter.to, &mut |_, _| {}).await?;
        }
        for section in sections {
            let runs = block
                .read_precomputed_profile_totals(part as u16, section)
                .await?
                .chunk_by(|one, next| (one.series, one.owner) == (next.series, next.owner));
            for run in
                runs.filter(|run| [run[0].series, run[0].owner].iter().all(|it| self.process_of.contains_key(it)))
            {
                let before = |time_ms: i64| run.partition_point(|row| row.summary.first_ms < time_ms);
                let starts = [cells.from_ms].into_iter().chain(gaps.iter().map(|gap| gap.1 + 1));
                let ends = gaps.iter().map(|gap| gap.0).chain([cells.to_ms + 1]);
                self.stored.extend(
                    starts
                        .zip(ends)
                        .filter_map(|(start, end)| run.get(before(start)..before(end)))
                        .filter(|it| !it.is_empty()),
                );
            }
        }
        Ok(())
    }

    /// Finds when each selected process pushed profiles. Two series can seem to belong to different processes, and yet share a push. The
    /// labels in which they differ then describe samples instead of processes, and are added to `new_labels`.
    async fn find_pushes(
        &mut self,
        new_labels: &mut SampleLabelNamesByService,
        memory: &QueryMemoryAccount,
        stats: &mut QueryStats,
    ) -> Result<(), ProfileSourceError> {
        let Self { source, partition, rows, query, ref process_of, .. } = *self;
        let mut shared_pushes = BTreeSet::new();
        let mut charge = memory.reserve_nothing();
        for run in self
            .stored
            .iter()
            .filter(|run| [run[0].series, run[0].owner].iter().any(|it| self.selected.binary_search(it).is_ok()))
        {
            let ProfileTotalsRow { series, owner, .. } = run[0];
            stats.profiles += run.len() as u64;
            if series == owner {
                let summaries = &mut self.processes[process_of[&series]].summaries;
                run.iter().for_each(|row| append_or_merge_push(summaries, row.summary, query.cell_ms));
            } else {
                shared_pushes.insert((process_of[&owner], process_of[&series]));
            }
        }
        let hasher = foldhash::quality::FixedState::default();
        // Maps the hash of each push to the first series in which the push was seen. If a client retried a push and both copies were
        // stored, the push occurs twice in that series. It is counted twice, because queries also add up its values twice.
        let mut first_series = HashMap::<u64, u32, RandomState>::default();
        for (is_selected, all) in [(true, &self.selected), (false, &self.others)] {
            for some in all.chunks(SERIES_PER_CALL) {
                let mut sink = |series: u32, profiles: &[ProfileRow]| {
                    let Some(&process) = process_of.get(&series) else { return };
                    stats.profiles += profiles.len() as u64;
                    let mut last_partner = series;
                    let is_hourly = hourly::is_series_of_hourly_sums(&self.processes[process].labels);
                    for profile in profiles.iter().filter(|profile| rows.accepts_profile(profile)) {
                        let first = match first_series.entry(hasher.hash_one((profile.time_ns, profile.id))) {
                            Entry::Occupied(known) => *known.get(),
                            Entry::Vacant(new) if is_selected => *new.insert(series),
                            // This push was not seen in any series that the query selects, so ignore it.
                            Entry::Vacant(_) => continue,
                        };
                        if first == series {
                            let push = hourly::summarise_pushes_in_row(profile, is_hourly);
                            append_or_merge_push(&mut self.processes[process].summaries, push, query.cell_ms);
                        } else if first != last_partner {
                            last_partner = first;
                            shared_pushes.insert((process_of[&first], process));
                        }
                    }
                };
                for (from, to) in &self.gaps {
                    source.profiles(partition.part, some, *from, *to, &mut sink).await?;
                }
                charge.resize_to_bytes(first_series.len() * PUSH_BYTES).await;
                yield_to_other_tasks().await;
            }
        }
        for (left, right) in shared_pushes {
            add_differences(new_labels, &self.processes[left].labels, &self.processes[right].labels);
        }
        self.processes.iter_mut().for_each(|process| merge_adjacent_summaries(&mut process.summaries, query.cell_ms));
        Ok(())
    }

    /// Adds up the profile totals of the selected series, for each process that `find_pushes` has found.
    ///
    /// A matcher such as `handler="/login"` selects only part of a push, so the search for pushes ignores it. The totals must respect it,
    /// so this step applies the whole selector.
    async fn sum(mut self) -> Result<Coverage, ProfileSourceError> {
        let Self { source, partition, query, filter, rows, .. } = self;
        let labels = |series: u32| &partition.entries[series as usize].labels;
        self.selected
            .retain(|series| query.sample_labels.is_empty() || filter.matches_labels(labels(*series), |_| false));
        let mut totals = Totals::default();
        let mut has_states = false;
        let key = |series: u32| {
            (self.process_of[&series], query.group_by.iter().map(|name| labels(series).get(name)).collect())
        };
        for run in self.stored.iter().filter(|run| self.selected.binary_search(&run[0].series).is_ok()) {
            totals.add(&self.processes, key(run[0].series), run.iter().map(|row| (row.summary.first_ms, row.total)));
            has_states |= is_gauge_series(labels(run[0].series));
            check_points(totals.points)?;
        }
        for some in self.selected.chunks(SERIES_PER_CALL) {
            let mut sink = |series: u32, profiles: &[ProfileRow]| {
                let accepted = || profiles.iter().filter(|profile| rows.accepts_profile(profile));
                totals.add(
                    &self.processes,
                    key(series),
                    accepted().map(|it| (TimestampNs(it.time_ns).to_ms().0, it.total)),
                );
                has_states |= accepted().next().is_some() && is_gauge_series(labels(series));
            };
            for (from, to) in &self.gaps {
                source.profiles(partition.part, some, *from, *to, &mut sink).await?;
            }
            check_points(totals.points)?;
            yield_to_other_tasks().await;
        }
        for ((process, group), sums) in totals.sums.into_iter().filter(|(_, sums)| !sums.is_empty()) {
            let group: GroupByValues = group.into_iter().map(|value| value.map(str::to_owned)).collect();
            self.processes[process].groups.push(GroupTotals { group, sums });
        }
        self.processes.retain(|process| !process.summaries.is_empty());
        self.processes.sort_by(|left, right| left.labels.cmp(&right.labels));
        Ok(Coverage { has_states, processes: self.processes, ..Coverage::new(query.cell_ms) })
    }
}

/// The index of a process, and the values of the query's `group_by` labels.
type Key<'a> = (usize, Vec<Option<&'a str>>);

/// Adds up the totals of profiles, separately for each process and each combination of `group_by` label values (see
/// [`GroupTotals`]).
#[derive(Default)]
struct Totals<'a> {
    sums: BTreeMap<Key<'a>, Vec<(u32, i64)>>,
    points: usize,
}

impl<'a> Totals<'a> {
    /// Adds the totals of some profiles, given as `(time in milliseconds, total)`, to the sums of one process. The process has one sum per
    /// time interval of consecutive pushes, and each total goes to the interval that contains its time. Neighbouring profiles usually share
    /// an interval, so the last lookup is reused.
    fn add(&mut self, processes: &[ProcessCoverage], key: Key<'a>, totals: impl Iterator<Item = (i64, i64)>) {
        let summaries = &processes[key.0].summaries;
        let sums = self.sums.entry(key).or_default();
        let known = sums.len();
        let mut at = 0;
        let mut times = 0..0;
        for (time_ms, total) in totals.filter(|_| !summaries.is_empty()) {
            if !times.contains(&time_ms) {
                let summary = index_of_summary_containing(summaries, time_ms);
                times = summaries[summary].first_ms..summaries[summary].last_ms + 1;
                at = sums[..known].binary_search_by_key(&(summary as u32), |sum| sum.0).unwrap_or_else(|_| {
                    sums.push((summary as u32, 0));
                    sums.len() - 1
                });
            }
            sums[at].1 = sums[at].1.wrapping_add(total);
        }
        if sums.len() > known {
            GroupTotals::sort_and_sum_duplicates(sums);
        }
        self.points += sums.len() - known;
    }
}

/// Records the labels in which two series of one push differ.
fn add_differences(found: &mut SampleLabelNamesByService, left: &Labels, right: &Labels) {
    let names = left.iter().chain(right).map(|label| &*label.name);
    for name in names.filter(|name| left.get(name) != right.get(name)) {
        found.insert(left.value_or_empty(label_name::SERVICE_NAME), name);
    }
}
