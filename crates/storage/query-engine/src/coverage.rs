//! Computes coverage: the times at which each profiled process pushed profiles, and their totals. It reads no samples.
//!
//! Each series is resolved once to its process and its group. The rows are then read once. Rows with the same time and profile id belong to
//! one push.
//!
//! A block stores push summaries, each of which describes consecutive pushes of one process. A summary is usable only if it aligns with the
//! query's time range and time buckets. For the remaining times, individual profiles are read.

mod processes;
mod machine_pool;
mod slices;
mod totals;

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap};
use std::hash::BuildHasher as _;

use flamelake_block::sums::{BucketedTimeRange, ProfileTotalsReadPlan, ProfileTotalsRow, ProfileTotalsSectionId};
use flamelake_model::hourly;
use flamelake_model::process::SampleLabelNamesByService;
use flamelake_model::push_summary::PushSummary;
use flamelake_model::rows::ProfileRow;
use flamelake_query_model::coverage::{Coverage, ProcessCoverage};
use flamelake_query_model::query::{Query, QueryStats, SampleFilter, kind};
use flamelake_runtime::query_memory::{MemoryReservation, QueryMemoryAccount};
use flamelake_runtime::yield_to_other_tasks;
use foldhash::fast::RandomState;

use self::processes::{Processes, add_differences, add_thread_labels};
use self::slices::{RowSample, SAMPLED_SERIES_MAX};
use self::totals::{Piece, Totals};
use crate::bounds::check_points;
use crate::groups::{Groups, NumberBySeries};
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
    let partitions = select_series(source, &filter).await?;
    let mut new_labels = SampleLabelNamesByService::default();
    for partition in &partitions {
        add_thread_labels(&mut new_labels, &kind.sample_labels, partition, &filter);
    }
    let mut sample_labels = kind.sample_labels.clone();
    sample_labels.merge(new_labels.clone());

    let profile_ids = query.filter.profile_ids.clone();
    let mut scan = Scan {
        source,
        cells: BucketedTimeRange::new(filter.from, filter.to, kind.cell_ms),
        filter: &filter,
        rows: RowFilter::new(&SampleFilter { profile_ids, ..SampleFilter::default() }),
        groups: Groups::new(&kind.group_by),
        totals: Totals::new(filter.from.to_ms().0, kind.cell_ms),
        first_series: FirstSeries::default(),
        found: Coverage { new_sample_labels: new_labels, ..Coverage::new(kind.cell_ms) },
        points: 0,
        charge: memory.reserve_nothing(),
        stats,
    };
    for partition in &partitions {
        scan.read_partition(partition, &sample_labels).await?;
    }
    let mut found = scan.found;
    found.sort_processes();
    Ok(found)
}

/// One query on one source.
struct Scan<'a> {
    source: &'a dyn ProfileSource,
    filter: &'a SeriesFilter<'a>,
    cells: BucketedTimeRange,
    rows: RowFilter,
    groups: Groups<'a>,
    totals: Totals,
    first_series: FirstSeries,
    /// The processes are in no order yet, and one can occur several times.
    found: Coverage,
    points: usize,
    charge: MemoryReservation,
    stats: &'a mut QueryStats,
}

/// The reading of some processes of a partition.
struct Pass<'a> {
    partition: &'a SelectedPartition,
    processes: &'a Processes<'a>,
    group_of: NumberBySeries,
    /// The pairs of processes that have rows of one push.
    shared_pushes: BTreeSet<(u32, u32)>,
}

impl Scan<'_> {
    /// After a new sample label, the caller has to repeat the query. From then on, the scan only looks for further such labels.
    fn needs_totals(&self) -> bool {
        self.found.new_sample_labels.is_empty()
    }

    /// Reads the pools of a partition, and then the series that are in no pool.
    async fn read_partition(
        &mut self,
        partition: &SelectedPartition,
        sample_labels: &SampleLabelNamesByService,
    ) -> Result<(), ProfileSourceError> {
        let mut of_others = ProfileTotalsReadPlan::without_precomputed_totals();
        let mut of_pools = None;
        let mut members = &[][..];
        if let Some(block) = self.filter.sums.and(self.source.sums()) {
            let meta = &block.meta().partitions[partition.part as usize];
            let plans = self.cells.plan_profile_totals_reads(meta, self.filter.pooling());
            (of_others, of_pools) = (plans.other_series, plans.pools);
            if of_pools.is_some() {
                let section = ProfileTotalsSectionId::POOL_MEMBERS;
                members = block.read_precomputed_profile_totals(partition.part as u16, section).await?;
            }
        }
        let pools = Processes::of_pools(partition, sample_labels, members, &mut self.found.new_sample_labels);
        let others = Processes::outside(&pools, self.filter);
        for (processes, plan) in of_pools.map(|plan| (&pools, plan)).into_iter().chain([(&others, of_others)]) {
            let group_of = self.resolve_groups(partition, processes);
            let pass = Pass { partition, processes, group_of, shared_pushes: BTreeSet::new() };
            self.read_processes(pass, plan).await?;
        }
        Ok(())
    }

    /// A matcher such as `handler="/login"` selects only a part of a push, so the search for pushes ignores it. The totals must respect it,
    /// so a series that it does not match gets no group.
    fn resolve_groups(&mut self, partition: &SelectedPartition, processes: &Processes<'_>) -> NumberBySeries {
        if !self.needs_totals() {
            return NumberBySeries::default();
        }
        let matches = |series: &u32| self.filter.matches_labels(&partition.entries[*series as usize], |_| false);
        let series: Vec<_> = processes.selected.iter().copied().filter(matches).collect();
        self.groups.resolve_series(partition, &series)
    }

    async fn read_processes(
        &mut self,
        mut pass: Pass<'_>,
        plan: ProfileTotalsReadPlan,
    ) -> Result<(), ProfileSourceError> {
        self.read_summaries(&mut pass, &plan).await?;
        self.read_rows(&mut pass, &plan).await?;
        // Two series seemed to be of different processes, and yet share a push. So the labels in which they differ describe samples.
        let processes = pass.processes;
        for (left, right) in pass.shared_pushes.into_iter().filter(|(left, right)| left != right) {
            add_differences(&mut self.found.new_sample_labels, &processes.labels_of(left), &processes.labels_of(right));
        }
        let found = self.totals.drain(processes, &self.groups);
        self.points += found.iter().map(ProcessCoverage::count_points).sum::<usize>();
        self.found.processes.extend(found);
        check_points(self.points)?;
        self.charge.resize_to_bytes(self.points * Coverage::BYTES_PER_DATA_POINT).await;
        Ok(())
    }

    /// Reads the summaries that the block has precomputed. A push that is split into several series counts under one of them, the `owner`.
    async fn read_summaries(
        &mut self,
        pass: &mut Pass<'_>,
        plan: &ProfileTotalsReadPlan,
    ) -> Result<(), ProfileSourceError> {
        let Some(block) = self.source.sums() else { return Ok(()) };
        let Pass { partition, processes, .. } = *pass;
        let is_selected = |series: u32| processes.selected.binary_search(&series).is_ok();
        for section in &plan.sections {
            let rows = block.read_precomputed_profile_totals(partition.part as u16, *section).await?;
            for run in rows.chunk_by(|one, next| (one.series, one.owner) == (next.series, next.owner)) {
                let ProfileTotalsRow { series, owner, .. } = run[0];
                let (Some(process), Some(of_owner)) = (processes.find(series), processes.find(owner)) else { continue };
                if !is_selected(series) && !is_selected(owner) {
                    continue;
                }
                let group = pass.group_of.get(series);
                let member = processes.find_member(series);
                for row in list_rows_between_gaps(run, self.cells, &plan.gaps) {
                    self.stats.profiles += 1;
                    if of_owner != process {
                        pass.shared_pushes.insert((of_owner, process));
                    } else if self.needs_totals() {
                        let summary = if series == owner { row.summary } else { without_pushes(row.summary) };
                        self.totals.add(process, member, Piece { summary, total: row.total, group });
                        self.found.has_states |=
                            group.is_some() && partition.entries[series as usize].properties.is_gauge;
                    }
                }
            }
        }
        Ok(())
    }

    /// Reads the single profiles of the times that have no precomputed summaries.
    async fn read_rows(&mut self, pass: &mut Pass<'_>, plan: &ProfileTotalsReadPlan) -> Result<(), ProfileSourceError> {
        let Pass { partition, processes, .. } = *pass;
        let source = self.source;
        if source.sums().is_some() && !plan.gaps.is_empty() {
            // Make the source decode and cache its prefetched table of profiles, by reading an empty list of series from it. Otherwise
            // every query would fetch that table again.
            source.profiles(partition.part, &[], self.filter.from, self.filter.to, &mut |_, _| {}).await?;
        }
        // Several gaps are the short times between precomputed summaries.
        let [gap] = plan.gaps[..] else { return self.read_rows_during(pass, &plan.gaps).await };
        for slice in self.cut_into_slices(partition, &processes.selected, gap).await? {
            self.read_rows_during(pass, &[slice]).await?;
        }
        Ok(())
    }

    /// Cuts `gap` into slices, whose number depends on the rows that a few of the `series` have in it.
    async fn cut_into_slices(
        &mut self,
        partition: &SelectedPartition,
        series: &[u32],
        gap: (i64, i64),
    ) -> Result<Vec<(i64, i64)>, ProfileSourceError> {
        // So few series are not worth reading twice.
        if series.len() <= SAMPLED_SERIES_MAX {
            return Ok(vec![gap]);
        }
        let sampled: Vec<_> = series.iter().copied().step_by(series.len().div_ceil(SAMPLED_SERIES_MAX)).collect();
        let (from, to) = self.cells.intersect_with(gap.0..=gap.1).into_inner();
        let mut sample = RowSample::default();
        self.source.profiles(partition.part, &sampled, from, to, &mut |_, rows| sample.add(rows)).await?;
        Ok(sample.cut(gap, sampled.len(), series.len()))
    }

    /// Reads the single profiles of some `times`, each given by its first and last millisecond.
    async fn read_rows_during(&mut self, pass: &mut Pass<'_>, times: &[(i64, i64)]) -> Result<(), ProfileSourceError> {
        let Pass { partition, processes, .. } = *pass;
        let Self { source, cells, .. } = *self;
        self.first_series.clear();
        for (is_selected, all) in [(true, &processes.selected), (false, &processes.others)] {
            for some in all.chunks(SERIES_PER_CALL) {
                for &(first_ms, last_ms) in times {
                    let (from, to) = cells.intersect_with(first_ms..=last_ms).into_inner();
                    let mut sink = |series: u32, rows: &[ProfileRow]| self.add_rows(pass, series, is_selected, rows);
                    source.profiles(partition.part, some, from, to, &mut sink).await?;
                }
                let own_bytes = self.first_series.0.len() * PUSH_BYTES + self.totals.memory_bytes();
                self.charge.resize_to_bytes(self.points * Coverage::BYTES_PER_DATA_POINT + own_bytes).await;
                yield_to_other_tasks().await;
            }
        }
        Ok(())
    }

    fn add_rows(&mut self, pass: &mut Pass<'_>, series: u32, is_selected: bool, rows: &[ProfileRow]) {
        let Some(process) = pass.processes.find(series) else { return };
        let properties = pass.partition.entries[series as usize].properties;
        let group = pass.group_of.get(series);
        let member = pass.processes.find_member(series);
        let needs_totals = is_selected && self.needs_totals();
        let mut last_partner = process;
        self.stats.profiles += rows.len() as u64;
        for row in rows.iter().filter(|row| self.rows.accepts_profile(row)) {
            let Some(first) = self.first_series.find(row, is_selected.then_some(series)) else { continue };
            if let Some(partner) = pass.processes.find(first).filter(|it| ![process, last_partner].contains(it)) {
                pass.shared_pushes.insert((partner, process));
                last_partner = partner;
            }
            if needs_totals {
                // If both copies of a retried push were stored, it occurs twice in its first series. It then counts twice, because queries
                // also add up its values twice.
                let summary = hourly::summarise_pushes_in_row(row, properties.is_hourly);
                let summary = if first == series { summary } else { without_pushes(summary) };
                self.totals.add(process, member, Piece { summary, total: row.total, group });
                self.found.has_states |= properties.is_gauge && group.is_some();
            }
        }
    }
}

/// Maps the hash of each push to the first selected series in which it was seen.
#[derive(Default)]
struct FirstSeries(HashMap<u64, u32, RandomState>);

impl FirstSeries {
    /// Keeps about as much room as the last partition or slice needed, because the next one is usually alike.
    fn clear(&mut self) {
        let used = self.0.len();
        self.0.clear();
        self.0.shrink_to(2 * used);
    }

    /// Returns the first series of the row's push. A new push gets `series`, unless that is `None`.
    fn find(&mut self, row: &ProfileRow, series: Option<u32>) -> Option<u32> {
        let id = u128::from_le_bytes(row.id.0);
        match self.0.entry(foldhash::quality::FixedState::default().hash_one((row.time_ns, id))) {
            Entry::Occupied(known) => Some(*known.get()),
            Entry::Vacant(new) => series.map(|series| *new.insert(series)),
        }
    }
}

fn without_pushes(summary: PushSummary) -> PushSummary {
    PushSummary { pushes: 0, timed_pushes: 0, duration_ns: 0, ..summary }
}

/// Lists the rows of one series that begin within the query's range, and in none of the `gaps`.
fn list_rows_between_gaps<'a>(
    run: &'a [ProfileTotalsRow],
    cells: BucketedTimeRange,
    gaps: &'a [(i64, i64)],
) -> impl Iterator<Item = &'a ProfileTotalsRow> {
    let before = move |time_ms: i64| run.partition_point(|row| row.summary.first_ms < time_ms);
    let starts = [cells.from_ms].into_iter().chain(gaps.iter().map(|gap| gap.1 + 1));
    let ends = gaps.iter().map(|gap| gap.0).chain([cells.to_ms + 1]);
    starts.zip(ends).filter_map(move |(start, end)| run.get(before(start)..before(end))).flatten()
}
