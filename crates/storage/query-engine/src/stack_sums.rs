//! Sums sample values by stack id. The sums start in a hash table or a list, and move to a dense array as soon as that is cheaper.

use std::collections::HashMap;
use std::ops::RangeInclusive;

use flamelake_block::sums::BucketedTimeRange;
use flamelake_model::TimestampNs;
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch};
use flamelake_query_model::query::{QueryStats, SampleFilter};
use flamelake_runtime::yield_to_other_tasks;

use crate::sample_filter::RowFilter;
use crate::select::{SERIES_PER_CALL, SelectedPartition, SeriesFilter};
use crate::{ProfileSource, ProfileSourceError};

/// The sums move to a dense array when more than `1 / DENSE_SHARE` of all stacks have a value (docs/design/queries.md#tries-and-sums).
const DENSE_SHARE: u32 = 16;

/// One hash table lookup takes as long as clearing and reading this number of array slots. The ratio decides whether sums are kept in a
/// hash table or in an array with one slot per stack.
const SLOTS_PER_SAMPLE: u64 = 32;

/// One sample in a list takes as much memory, and roughly as much time, as this number of array slots. The ratio decides whether samples
/// are listed, or summed in an array with one slot per stack.
const SLOTS_PER_LISTED_SAMPLE: u32 = 2;

/// The sum of the sample values for each stack id. The sums wrap around on overflow.
pub(crate) enum StackSums {
    Listed { parts: Vec<(u32, i64)>, stacks: u32 },
    Sparse { sums: HashMap<u32, i64, foldhash::fast::FixedState>, stacks: u32 },
    Dense(Vec<i64>),
}

impl StackSums {
    /// Creates empty sums for stack ids below `stacks`.
    pub(crate) fn new(stacks: u32) -> Self {
        Self::Sparse { sums: HashMap::default(), stacks }
    }

    /// Like [`new`](Self::new), but a stack may end up with several partial sums, which the caller must add up. While there are few
    /// samples, they are only appended to a list instead of being summed.
    pub(crate) fn with_partial_sums(stacks: u32) -> Self {
        // Reserve the full capacity now: memory that is never written costs nothing, while growing the list would copy it.
        Self::Listed { parts: Vec::with_capacity((stacks / SLOTS_PER_LISTED_SAMPLE) as usize), stacks }
    }

    /// Switches to a dense array if that is cheaper for this number of samples. The number of distinct stacks alone is a poor guide,
    /// because the profiles of a service repeat the same few stacks many times.
    pub(crate) fn densify_if_cheaper(&mut self, samples: u64) {
        match *self {
            Self::Listed { stacks, .. } if samples > u64::from(stacks / SLOTS_PER_LISTED_SAMPLE) => {
                self.densify(stacks)
            }
            Self::Sparse { stacks, .. } if samples > u64::from(stacks) / SLOTS_PER_SAMPLE => self.densify(stacks),
            _ => {}
        }
    }

    fn densify(&mut self, stacks: u32) {
        let mut dense = vec![0_i64; stacks as usize];
        self.for_each_sum(|stack, part| dense[stack as usize] = dense[stack as usize].wrapping_add(part));
        *self = Self::Dense(dense);
    }

    /// Adds a value. Returns false if the stack id is out of range, which happens only with damaged data.
    pub(crate) fn add(&mut self, stack: u32, value: i64) -> bool {
        match self {
            Self::Dense(sums) => match sums.get_mut(stack as usize) {
                Some(sum) => *sum = sum.wrapping_add(value),
                None => return false,
            },
            Self::Listed { stacks, .. } | Self::Sparse { stacks, .. } if stack >= *stacks => return false,
            Self::Listed { parts, .. } => {
                parts.push((stack, value));
                let samples = parts.len() as u64;
                self.densify_if_cheaper(samples);
            }
            Self::Sparse { sums, stacks } => {
                let sum = sums.entry(stack).or_insert(0);
                *sum = sum.wrapping_add(value);
                let stacks = *stacks;
                if sums.len() > (stacks / DENSE_SHARE) as usize {
                    self.densify(stacks);
                }
            }
        }
        true
    }

    /// Adds many values, or only the positive ones if `positive` is set. Returns false if a stack id is out of range.
    pub(crate) fn add_all(&mut self, stacks: &[u32], values: &[i64], positive: bool) -> bool {
        let mut samples = stacks.iter().zip(values).filter(|(_, value)| !positive || **value > 0);
        if let Self::Listed { parts, stacks: count } = self {
            // Check all samples first. They can then usually be copied without a branch for each one.
            if stacks.iter().copied().max().is_some_and(|largest| largest >= *count) {
                return false;
            }
            if positive && values.iter().any(|value| *value <= 0) {
                parts.extend(samples.map(|(stack, value)| (*stack, *value)));
            } else {
                parts.extend(stacks.iter().copied().zip(values.iter().copied()));
            }
            let listed = parts.len() as u64;
            self.densify_if_cheaper(listed);
            return true;
        }
        while let Self::Sparse { .. } = self {
            let Some((stack, value)) = samples.next() else { return true };
            if !self.add(*stack, *value) {
                return false;
            }
        }
        let Self::Dense(sums) = self else { return true };
        samples.all(|(stack, value)| {
            let sum = sums.get_mut(*stack as usize);
            sum.map(|sum| *sum = sum.wrapping_add(*value)).is_some()
        })
    }

    /// Adds the samples of a batch that pass the filter `rows`. Returns false if a stack id is out of range.
    pub(crate) fn add_profiles(
        &mut self,
        batch: &SampleBatch<'_>,
        rows: &RowFilter,
        positive: bool,
        stats: &mut QueryStats,
    ) -> bool {
        let mut in_range = true;
        // If there is no filter, treat profiles with adjacent samples as one profile. This is faster when profiles are small.
        for run in batch.profiles.chunk_by(|one, next| rows.accepts_all() && one.samples_end == next.samples_start) {
            let profile = ProfileRow { samples_end: run[run.len() - 1].samples_end, ..run[0] };
            if !rows.accepts_profile(&profile) {
                continue;
            }
            stats.profiles += run.len() as u64;
            stats.samples += u64::from(profile.samples_end.saturating_sub(profile.samples_start));
            if let Some((stacks, values)) = rows.unfiltered_samples(batch, &profile) {
                self.densify_if_cheaper(stacks.len() as u64);
                in_range &= self.add_all(stacks, values, positive);
                continue;
            }
            rows.for_each_sample(batch, &profile, |stack, value| {
                in_range &= positive && value <= 0 || self.add(stack, value)
            });
        }
        in_range
    }

    /// Calls `take(stack, sum)` for every non-zero sum or partial sum, in no particular order.
    pub(crate) fn for_each_sum(&self, mut take: impl FnMut(u32, i64)) {
        match self {
            Self::Listed { parts, .. } => {
                for (stack, part) in parts.iter().filter(|(_, part)| *part != 0) {
                    take(*stack, *part);
                }
            }
            Self::Sparse { sums, .. } => {
                for (stack, sum) in sums.iter().filter(|(_, sum)| **sum != 0) {
                    take(*stack, *sum);
                }
            }
            Self::Dense(sums) => {
                for (stack, sum) in (0_u32..).zip(sums).filter(|(_, sum)| **sum != 0) {
                    take(stack, *sum);
                }
            }
        }
    }

    /// Returns the `(stack, sum)` pairs. A stack can occur several times if the sums were created with
    /// [`with_partial_sums`](Self::with_partial_sums).
    pub(crate) fn into_parts(self) -> Vec<(u32, i64)> {
        match self {
            Self::Listed { parts, .. } => parts,
            Self::Sparse { sums, .. } => sums.into_iter().filter(|(_, sum)| *sum != 0).collect(),
            Self::Dense(sums) => {
                // This loop avoids a branch that the CPU could not predict: every sum is written, and a zero is overwritten by the next
                // sum.
                let mut parts = vec![(0, 0); sums.iter().filter(|sum| **sum != 0).count() + 1];
                let mut count = 0;
                for (stack, sum) in (0..).zip(sums) {
                    parts[count] = (stack, sum);
                    count += usize::from(sum != 0);
                }
                parts.truncate(count);
                parts
            }
        }
    }
}

/// Adds the samples of a partition's selected series to `sums`. With `positive`, only positive values count, as in flame graphs.
pub(crate) async fn sum_stacks(
    source: &dyn ProfileSource,
    partition: &SelectedPartition,
    series_filter: &SeriesFilter<'_>,
    filter: &SampleFilter,
    mut sums: StackSums,
    positive: bool,
    stats: &mut QueryStats,
) -> Result<StackSums, ProfileSourceError> {
    let rows = RowFilter::new(filter);
    let mut in_range = true;
    let samples_before = stats.samples;
    let mut sink = |batch: SampleBatch<'_>| {
        if rows.accepts_all() {
            sums.densify_if_cheaper(stats.samples - samples_before + batch.stacks.len() as u64);
        }
        in_range &= sums.add_profiles(&batch, &rows, positive, stats);
    };
    let range = series_filter.from..=series_filter.to;
    let columns = (!rows.accepts_all()).then(|| rows.columns());
    read_samples(source, partition.part, &partition.series, series_filter, range, columns, &mut sink).await?;
    if in_range { Ok(sums) } else { Err(unknown_stack_error(source)) }
}

/// Passes the samples of some series of the partition `part` to `sink`. The caller must yield before it reads more.
///
/// If `columns` is `None`, it reads precomputed sums (rollups) instead of single samples where possible. A block can have such sums for
/// each series and for the whole service. It prefers the sums for the whole service, if `filter` allows them.
pub(crate) async fn read_samples(
    source: &dyn ProfileSource,
    part: u32,
    series: &[u32],
    filter: &SeriesFilter<'_>,
    range: RangeInclusive<TimestampNs>,
    columns: Option<OptionalSampleColumns>,
    sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send),
) -> Result<(), ProfileSourceError> {
    let (from, to) = range.into_inner();
    // Read the precomputed sums of the whole service first. `gaps` are the parts of the time range that they do not cover.
    let gaps = match (filter.sums.and(source.sums()), series.first()) {
        (Some(block), Some(first)) => {
            Box::pin(block.read_service_rollups(part as u16, *first, BucketedTimeRange::new(from, to, i64::MAX), sink))
                .await?
        }
        _ => vec![(from, to)],
    };
    for (from, to) in gaps {
        for (call, series) in series.chunks(SERIES_PER_CALL).enumerate() {
            if call > 0 {
                yield_to_other_tasks().await;
            }
            match columns {
                Some(columns) => source.samples(part, series, from, to, columns, sink).await?,
                None => source.summed(part, series, from, to, sink).await?,
            }
        }
    }
    Ok(())
}

/// Returns the error for a stack id that the partition's symbols do not have.
pub(crate) fn unknown_stack_error(source: &dyn ProfileSource) -> ProfileSourceError {
    let reason = "the data is damaged: a sample refers to a stack id that is not in the symbol table".to_owned();
    ProfileSourceError::Damaged { name: source.name(), reason, missing: false }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_samples_of_few_stacks_continue_in_an_array() {
        let mut sums = StackSums::new(1000);
        for (samples, is_dense) in [(31, false), (32, true)] {
            sums.densify_if_cheaper(samples);
            assert!(sums.add_all(&[7, 999, 7], &[1, 2, 3], true));
            assert!(!sums.add_all(&[1000], &[1], true));
            assert_eq!(matches!(sums, StackSums::Dense(_)), is_dense);
        }
        let mut found = Vec::new();
        sums.for_each_sum(|stack, sum| found.push((stack, sum)));
        assert_eq!(found, [(7, 8), (999, 4)]);
    }

    #[test]
    fn few_samples_are_listed_and_more_continue_in_an_array() {
        let added = |rounds: usize| {
            let mut sums = StackSums::with_partial_sums(16);
            for _ in 0..rounds {
                assert!(sums.add_all(&[7, 15, 9], &[1, 2, -3], true) && sums.add(7, 4));
                assert!(!sums.add_all(&[16], &[1], true) && !sums.add(16, 1));
            }
            sums.into_parts()
        };
        assert_eq!(added(1), [(7, 1), (15, 2), (7, 4)]);
        assert_eq!(added(4), [(7, 20), (15, 8)]);
    }
}
