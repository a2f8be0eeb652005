//! Resolves the series of a partition to the processes that have pushed them.

use std::collections::HashMap;

use flamelake_block::sums::{ProcessPooling, ProfileTotalsRow};
use flamelake_model::process::{
    POOL_WEIGHT_LABEL_MULTIPLIER, POOLED_PROCESSES_WEIGHT_LABEL, SampleLabelNamesByService,
};
use flamelake_model::sender::SenderKind;
use flamelake_model::series_properties::{MachineProcess, SeriesProperties, ThreadLabels};
use flamelake_model::{Label, Labels, LabelsBuilder, label_name};
use foldhash::fast::RandomState;

use crate::groups::NumberBySeries;
use crate::select::{SelectedPartition, SeriesFilter};

/// Some processes of a partition, numbered from 0, with their series.
pub(super) struct Processes<'a> {
    partition: &'a SelectedPartition,
    sample_labels: &'a SampleLabelNamesByService,
    list: Vec<Process>,
    of_series: NumberBySeries,
    /// The series that the query selects, in ascending order.
    pub(super) selected: Vec<u32>,
    /// The series that have the query's profile type but do not match its selector. They can share a push with a selected series.
    pub(super) others: Vec<u32>,
}

struct Process {
    /// A series from which the labels of the process can be taken.
    series: u32,
    sender: SenderKind,
    /// Set if this is a pool.
    pool_weight: Option<i64>,
    /// Whether it is the pool of all processes that one profiler of machines has sampled.
    is_machine_pool: bool,
}

impl<'a> Processes<'a> {
    fn new(partition: &'a SelectedPartition, sample_labels: &'a SampleLabelNamesByService) -> Self {
        let of_series = NumberBySeries::new(partition);
        Self { partition, sample_labels, list: Vec::new(), of_series, selected: Vec::new(), others: Vec::new() }
    }

    /// Resolves the series that are in the selected pools. A *pool* is a group of similar processes for which a block stores combined
    /// totals. It counts as one process, with the labels of its first member.
    ///
    /// The block knows which series are of one process. The labels in which these differ are added to `new_labels`.
    pub(super) fn of_pools(
        partition: &'a SelectedPartition,
        sample_labels: &'a SampleLabelNamesByService,
        members: &[ProfileTotalsRow],
        new_labels: &mut SampleLabelNamesByService,
    ) -> Self {
        let mut pools = Self::new(partition, sample_labels);
        for member in members.iter().filter(|member| partition.series.binary_search(&member.series).is_ok()) {
            let first = member.total as u32;
            let pool = pools.of_series.get(first).unwrap_or_else(|| pools.add(first, Some(member.summary.duration_ns)));
            pools.select(first, pool);
            pools.select(member.series, pool);
            if member.owner != member.series {
                add_differences(
                    new_labels,
                    &pools.labels_of_series(member.owner),
                    &pools.labels_of_series(member.series),
                );
            }
        }
        pools.selected.sort_unstable();
        pools.selected.dedup();
        pools
    }

    /// Resolves the series that are in none of the block's `pools`.
    pub(super) fn outside(pools: &Self, filter: &SeriesFilter<'_>) -> Self {
        let Self { partition, sample_labels, .. } = *pools;
        let mut processes = Self::new(partition, sample_labels);
        let identifies_process = sample_labels.identifies_process_of(&partition.service);
        let mut numbers = HashMap::<Vec<&Label>, u32, RandomState>::default();
        let mut machine_pools = HashMap::<u64, u32, RandomState>::default();
        let mut labels = Vec::new();
        let mut selected = partition.series.iter().copied().peekable();
        for (series, entry) in (0_u32..).zip(partition.entries.iter()) {
            let is_selected = selected.next_if_eq(&series).is_some();
            if pools.of_series.get(series).is_some() || !filter.has_type_and_time(entry) {
                continue;
            }
            if let Some(member) = find_poolable(&entry.properties, filter).filter(|_| is_selected) {
                let pool = *machine_pools.entry(member.profiler).or_insert_with(|| processes.add_machine_pool(series));
                processes.join_machine_pool(series, pool);
                continue;
            }
            labels.clear();
            labels.extend(entry.labels.iter().filter(|label| identifies_process(label)));
            let process = numbers.get(&labels).copied().unwrap_or_else(|| {
                numbers.insert(labels.clone(), processes.list.len() as u32);
                processes.add(series, None)
            });
            if is_selected {
                processes.select(series, process);
            } else {
                processes.of_series.set(series, process);
                processes.others.push(series);
            }
        }
        processes
    }

    fn add(&mut self, series: u32, pool_weight: Option<i64>) -> u32 {
        self.list.push(Process { series, sender: SenderKind::Process, pool_weight, is_machine_pool: false });
        self.list.len() as u32 - 1
    }

    fn add_machine_pool(&mut self, series: u32) -> u32 {
        let pool = self.add(series, Some(POOL_WEIGHT_LABEL_MULTIPLIER as i64));
        self.list[pool as usize].is_machine_pool = true;
        pool
    }

    /// The pool gets the labels of its longest series, which is more likely the service's program than a short helper.
    fn join_machine_pool(&mut self, series: u32, pool: u32) {
        self.select(series, pool);
        let length = |series: u32| {
            let entry = &self.partition.entries[series as usize];
            entry.max_time.0.saturating_sub(entry.min_time.0)
        };
        let longest = &mut self.list[pool as usize].series;
        if length(series) > length(*longest) {
            *longest = series;
        }
    }

    fn select(&mut self, series: u32, process: u32) {
        self.of_series.set(series, process);
        self.selected.push(series);
        let sender = &mut self.list[process as usize].sender;
        *sender = self.partition.entries[series as usize].properties.sender.max(*sender);
    }

    pub(super) fn find(&self, series: u32) -> Option<u32> {
        self.of_series.get(series)
    }

    /// Returns the number that the process of a series has within a pool of machines. `None` if it is in no such pool.
    pub(super) fn find_member(&self, series: u32) -> Option<u64> {
        let member = self.partition.entries[series as usize].properties.unweighted_process?;
        self.list[self.find(series)? as usize].is_machine_pool.then_some(member.number)
    }

    pub(super) fn sender_of(&self, process: u32) -> SenderKind {
        self.list[process as usize].sender
    }

    pub(super) fn labels_of(&self, process: u32) -> Labels {
        let Process { series, pool_weight, .. } = self.list[process as usize];
        let labels = self.labels_of_series(series);
        let Some(weight) = pool_weight else { return labels };
        let mut labels = LabelsBuilder::from_labels(&labels);
        labels.set(POOLED_PROCESSES_WEIGHT_LABEL, &weight.to_string());
        labels.build()
    }

    fn labels_of_series(&self, series: u32) -> Labels {
        self.sample_labels.process_labels(&self.partition.entries[series as usize].labels)
    }
}

fn find_poolable(properties: &SeriesProperties, filter: &SeriesFilter<'_>) -> Option<MachineProcess> {
    properties.unweighted_process.filter(|_| filter.pooling() != ProcessPooling::Forbidden)
}

/// Adds the labels of threads that profilers of machines have set to `new_labels`, unless they are `known`.
///
/// A nearly idle process has one sample in a push. Its thread and CPU then never differ within a push, and would look like processes.
pub(super) fn add_thread_labels(
    new_labels: &mut SampleLabelNamesByService,
    known: &SampleLabelNamesByService,
    partition: &SelectedPartition,
    filter: &SeriesFilter<'_>,
) {
    let properties = partition.series.iter().map(|series| &partition.entries[*series as usize].properties);
    let of_series = properties
        .filter(|properties| find_poolable(properties, filter).is_none())
        .map(|properties| properties.thread_labels);
    let names = of_series.fold(ThreadLabels::default(), ThreadLabels::union).list_names();
    for name in names.filter(|name| !known.contains(&partition.service, name)) {
        new_labels.insert(&partition.service, name);
    }
}

/// Records the labels in which two series of one push differ.
pub(super) fn add_differences(found: &mut SampleLabelNamesByService, left: &Labels, right: &Labels) {
    let names = left.iter().chain(right).map(|label| &*label.name);
    for name in names.filter(|name| left.get(name) != right.get(name)) {
        found.insert(left.value_or_empty(label_name::SERVICE_NAME), name);
    }
}
