//! The coverage query, which reports when each process pushed profiles and how long those profiles lasted. This module also defines its
//! partial results and merges them.
//!
//! Rates and averages are computed from this information (docs/design/queries.md#rates-and-averages). A month has too many pushes to send
//! them all to the querier, so they are summarised. Time is divided into *cells* of a fixed length. Two pushes of a process share a summary
//! if they are in the same cell and no gap of more than [two minutes](flamelake_model::push_summary::CONTINUOUS_PROFILING_GAP_MAX_MS)
//! separates them. The summaries therefore depend only on the pushes, not on where they are stored.

use flamelake_model::Labels;
use flamelake_model::process::SampleLabelNamesByService;
use flamelake_model::push_summary::PushSummary;
use flamelake_model::sender::SenderKind;

use crate::sorted::merge_sorted;

/// The values of the group-by labels, in the order of the request. A missing label is `None`.
pub type GroupByValues = Vec<Option<String>>;

/// One of the processes in a pool that a profiler of machines has sampled. An idle process has few pushes, so the summaries of the pool do
/// not tell how long it ran.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PoolMember {
    /// The [number of the process](flamelake_model::series_properties::MachineProcess::number).
    pub process: u64,
    /// All its pushes.
    pub summary: PushSummary,
}

impl PoolMember {
    /// Sorts the members by their processes, and joins those of the same process.
    pub fn sort_and_join(members: &mut Vec<Self>) {
        members.sort_by_key(|member| member.process);
        members.dedup_by(|next, member| {
            let is_same = next.process == member.process;
            if is_same {
                member.summary.absorb(&next.summary);
            }
            is_same
        });
    }
}

/// Sorts summaries of pushes by time, and merges neighbours that begin in the same time bucket and are at most two minutes apart. Time
/// buckets start at multiples of `time_bucket_ms`.
pub fn merge_adjacent_summaries(summaries: &mut Vec<PushSummary>, time_bucket_ms: i64) {
    summaries.sort_by_key(|summary| summary.first_ms);
    summaries.dedup_by(|next, summary| summary.try_merge_next(next, time_bucket_ms));
}

/// Appends a push to a list of push summaries. If possible, the push is merged into the last summary, which keeps the list short while
/// pushes arrive in order.
#[inline]
pub fn append_or_merge_push(summaries: &mut Vec<PushSummary>, single_push: PushSummary, time_bucket_ms: i64) {
    if !summaries
        .last_mut()
        .is_some_and(|last| last.first_ms <= single_push.first_ms && last.try_merge_next(&single_push, time_bucket_ms))
    {
        summaries.push(single_push);
    }
}

/// Merges two sorted lists of summaries. Also returns, for each list, the new index of each of its summaries.
fn join_summaries(lists: [&[PushSummary]; 2], cell_ms: i64) -> (Vec<PushSummary>, [Vec<u32>; 2]) {
    let mut joined = Vec::with_capacity(lists[0].len() + lists[1].len());
    let mut indexes = lists.map(|list| Vec::with_capacity(list.len()));
    loop {
        let (side, next) = match [0, 1].map(|side| lists[side].get(indexes[side].len())) {
            [Some(left), Some(right)] if right.first_ms < left.first_ms => (1, right),
            [Some(left), _] => (0, left),
            [None, Some(right)] => (1, right),
            [None, None] => return (joined, indexes),
        };
        append_or_merge_push(&mut joined, *next, cell_ms);
        indexes[side].push(joined.len() as u32 - 1);
    }
}

/// The sums of one process's sample values, for one combination of group-by label values. There is one sum for each run of consecutive
/// pushes, which a [`PushSummary`] describes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupTotals {
    /// The values of the group-by labels.
    pub group: GroupByValues,
    /// The group's sum of sample values for each run of consecutive pushes, as `(index, sum)` pairs sorted by index. The index refers to
    /// the process's list `summaries`. Sums wrap on overflow. A run has no pair if its pushes have no selected series in this group.
    pub sums: Vec<(u32, i64)>,
}

impl GroupTotals {
    /// Sorts `(index of a push summary, sum)` pairs by index, and adds up the sums that have the same index.
    pub fn sort_and_sum_duplicates(indexes_and_sums: &mut Vec<(u32, i64)>) {
        indexes_and_sums.sort_by_key(|(summary, _)| *summary);
        indexes_and_sums.dedup_by(|next, sum| {
            let is_same = next.0 == sum.0;
            if is_same {
                sum.1 = sum.1.wrapping_add(next.1);
            }
            is_same
        });
    }
}

/// When one process pushed profiles, how long they lasted, and the sums of their values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessCoverage {
    /// The labels that identify the process, as returned by [`SampleLabelNamesByService::process_labels`].
    pub labels: Labels,
    /// What kind of profiler has sent the process's profiles.
    pub sender: SenderKind,
    /// The process's pushes, sorted by time, with consecutive pushes combined into one summary where possible. Never empty.
    pub summaries: Vec<PushSummary>,
    /// The sums of the process's sample values for each combination of group-by label values, sorted by those label values.
    pub groups: Vec<GroupTotals>,
    /// If this is a pool of all processes that a profiler of machines has sampled, these processes, sorted by their numbers.
    pub members: Vec<PoolMember>,
}

impl ProcessCoverage {
    /// Returns the number of push summaries or the number of sums, whichever is larger, plus the number of members.
    pub fn count_points(&self) -> usize {
        self.summaries.len().max(self.groups.iter().map(|group| group.sums.len()).sum()) + self.members.len()
    }

    /// Moves the pushes of `other` into `self`. Parts mostly follow each other in time, so only their overlap is joined.
    fn merge(&mut self, other: &mut Self, cell_ms: i64) {
        let start_of = |process: &Self| process.summaries.first().map(|summary| summary.first_ms);
        if start_of(other) < start_of(self) {
            std::mem::swap(self, other);
        }
        let other_start = start_of(other);
        let settled = self.summaries.partition_point(|summary| Some(summary.first_ms) < other_start).saturating_sub(1);
        let (joined, [own_indexes, other_indexes]) =
            join_summaries([&self.summaries[settled..], &other.summaries], cell_ms);
        self.summaries.truncate(settled);
        self.summaries.extend(joined);
        self.renumber(settled, &own_indexes, settled);
        other.renumber(0, &other_indexes, settled);
        let by_group = |left: &GroupTotals, right: &GroupTotals| left.group.cmp(&right.group);
        let [left, right] = [&mut self.groups, &mut other.groups].map(std::mem::take);
        self.groups = merge_sorted(left, right, by_group, |group, other| {
            group.sums.extend(other.sums);
            true
        });
        for GroupTotals { sums, .. } in &mut self.groups {
            let mut unsettled = sums.split_off(sums.partition_point(|(summary, _)| (*summary as usize) < settled));
            GroupTotals::sort_and_sum_duplicates(&mut unsettled);
            sums.append(&mut unsettled);
        }
        self.sender = self.sender.max(other.sender);
        self.members.append(&mut other.members);
        PoolMember::sort_and_join(&mut self.members);
    }

    /// Makes the sums refer to the joined summaries, which begin at `offset`. `new_indexes` has the place among them of each summary from
    /// `first` on.
    fn renumber(&mut self, first: usize, new_indexes: &[u32], offset: usize) {
        for group in &mut self.groups {
            for (summary, _) in group.sums.iter_mut().rev().take_while(|(summary, _)| *summary as usize >= first) {
                *summary = offset as u32 + new_indexes[*summary as usize - first];
            }
        }
    }
}

/// The coverage of some or all of the stored profiles: when each process pushed, and the sums of its values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Coverage {
    /// The width in milliseconds of the time buckets ("cells") by which pushes were summarised. It is copied from the query.
    pub cell_ms: i64,
    /// Newly discovered labels that vary between the samples of one push, such as a thread name. The query did not list them in
    /// `sample_labels`, so they would make one process look like several. If there are any, the result has no processes, and the query must
    /// be repeated with these labels added.
    pub new_sample_labels: SampleLabelNamesByService,
    /// Whether any selected series holds snapshots, such as memory in use, instead of amounts that add up over time. A series holds
    /// snapshots if its profile type implies so, or if the client that pushed it declared so.
    pub has_states: bool,
    /// The pushes of each process, sorted by the process's labels.
    pub processes: Vec<ProcessCoverage>,
}

impl Coverage {
    /// The bytes of memory for one data point of the result, which consists of one push summary and one sum.
    pub const BYTES_PER_DATA_POINT: usize = size_of::<PushSummary>() + size_of::<(u32, i64)>();

    /// Creates an empty result.
    pub fn new(time_bucket_ms: i64) -> Self {
        Self {
            cell_ms: time_bucket_ms,
            new_sample_labels: SampleLabelNamesByService::default(),
            has_states: false,
            processes: Vec::new(),
        }
    }

    /// Merges another partial result. The order of the parts does not matter.
    pub fn merge(&mut self, other: Self) {
        self.new_sample_labels.merge(other.new_sample_labels);
        if self.drop_if_outdated() {
            return;
        }
        self.has_states |= other.has_states;
        let cell_ms = self.cell_ms;
        let processes = std::mem::take(&mut self.processes);
        let by_labels = |left: &ProcessCoverage, right: &ProcessCoverage| left.labels.cmp(&right.labels);
        self.processes = merge_sorted(processes, other.processes, by_labels, |process, mut same_process| {
            process.merge(&mut same_process, cell_ms);
            true
        });
    }

    /// Finishes a result whose processes were added in any order, and some of them more than once.
    pub fn sort_processes(&mut self) {
        if self.drop_if_outdated() {
            return;
        }
        let cell_ms = self.cell_ms;
        self.processes.sort_by(|left, right| left.labels.cmp(&right.labels));
        self.processes.dedup_by(|next, process| {
            let is_same = next.labels == process.labels;
            if is_same {
                process.merge(next, cell_ms);
            }
            is_same
        });
    }

    /// With new sample labels, the processes are wrong. Drops them, and returns whether it did.
    fn drop_if_outdated(&mut self) -> bool {
        let is_outdated = !self.new_sample_labels.is_empty();
        if is_outdated {
            self.has_states = false;
            self.processes = Vec::new();
        }
        is_outdated
    }

    /// Counts the data points of the result, to compare them with the size limit of a query result.
    pub fn count_points(&self) -> usize {
        self.processes.iter().map(ProcessCoverage::count_points).sum()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const CELL_MS: i64 = 600_000;

    /// Builds the coverage of one process from pushes given as `(time in seconds, duration in seconds, group, value)`.
    fn coverage(pushes: &[(i64, i64, u8, i64)]) -> Coverage {
        let mut all = Coverage::new(CELL_MS);
        for &(time, duration, group, value) in pushes {
            let process = ProcessCoverage {
                labels: Labels::default(),
                sender: SenderKind::Process,
                summaries: vec![PushSummary::from_single_profile(time * 1000, duration * 1_000_000_000)],
                groups: vec![GroupTotals { group: vec![Some(group.to_string())], sums: vec![(0, value)] }],
                members: Vec::new(),
            };
            all.merge(Coverage { processes: vec![process], ..Coverage::new(CELL_MS) });
        }
        all
    }

    #[test]
    fn a_long_silence_or_the_edge_of_a_cell_ends_a_summary() {
        let all = coverage(&[(0, 10, 0, 1), (130, 0, 0, 2), (251, 10, 0, 4), (595, 10, 0, 8), (605, 10, 1, 16)]);
        let process = &all.processes[0];
        let summaries: Vec<_> =
            process.summaries.iter().map(|it| (it.first_ms / 1000, it.pushes, it.timed_pushes)).collect();
        assert_eq!(summaries, [(0, 2, 1), (251, 1, 1), (595, 1, 1), (605, 1, 1)]);
        assert_eq!([&process.groups[0].sums[..], &process.groups[1].sums], [&[(0, 3), (1, 4), (2, 8)][..], &[(3, 16)]]);
    }

    proptest! {
        #[test]
        fn summaries_do_not_depend_on_how_pushes_are_spread(
            pushes in proptest::collection::vec(((-900_i64..2_000, 0_i64..200, 0_u8..3, 0_i64..9), 0_usize..3), 0..24),
        ) {
            let mut sorted: Vec<_> = pushes.iter().map(|(push, _)| *push).collect();
            sorted.sort_unstable();
            let mut merged = Coverage::new(CELL_MS);
            for source in 0..3 {
                merged.merge(coverage(&pushes.iter().filter(|it| it.1 == source).map(|it| it.0).collect::<Vec<_>>()));
            }
            prop_assert_eq!(merged, coverage(&sorted));
        }
    }
}
