//! Merges the rows of some series from all source blocks, and drops duplicate and deleted profiles.

use std::collections::{BTreeMap, HashSet};

use flamelake_api::roles::DeletedProfiles;
use flamelake_block::meta::RowTimeBounds;
use flamelake_block::partition::cleared_stack_usage_mask;
use flamelake_block::reader::BlockReader;
use flamelake_block::writer::WriteError;
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, ProfilesOfOneSeries, SampleBatch};
use flamelake_model::{ProfileId, TimestampNs, hourly, label_name};
use flamelake_symbols::SymbolSource;

use super::slices::Slice;
use super::{Input, MergeCounts, MergedSeries, RowFilter, row_samples};
use crate::error::MergeError;

const ALL_COLUMNS: OptionalSampleColumns = OptionalSampleColumns { spans: true, traces: true };

/// Reads the rows of one service from all source blocks, and merges them.
#[derive(Debug)]
pub(super) struct RowsMerger<'a> {
    readers: &'a [BlockReader],
    inputs: &'a [Input],
    /// A series with more bytes of rows than this is read in several parts, divided by time.
    bytes_max: u64,
}

/// The stacks that a partition of the merged block will use, and the partition's number of samples. Both may include duplicate profiles
/// that are dropped later.
#[derive(Debug)]
pub(super) struct UsedStacks {
    pub(super) stacks: Vec<bool>,
    pub(super) samples: u64,
}

/// Accumulates the rows of one merged series.
#[derive(Debug)]
struct SeriesBuilder<'a> {
    rows: ProfilesOfOneSeries,
    /// The index of the source block that is being read.
    source: usize,
    /// The ids of the profiles from the source blocks that were already read.
    seen: HashSet<ProfileId>,
    /// The profiles to drop because an earlier source block has them too. This is needed for a series that is read in several parts, where
    /// the first copy may be in another part. See [`Slice::repeated`].
    repeated: &'a HashSet<(usize, ProfileId)>,
    filter: RowFilter,
    is_too_large: bool,
}

/// What the merge does with a profile.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RowOutcome {
    Kept,
    Duplicate,
    Deleted,
}

impl<'a> RowsMerger<'a> {
    pub(super) fn new(readers: &'a [BlockReader], inputs: &'a [Input], bytes_max: u64) -> Self {
        Self { readers, inputs, bytes_max }
    }

    /// Reads the rows of a slice (a part of a service's rows that fits into memory) in `period`, with the series in the given order. The
    /// profiles of a series are unordered, because the writer sorts them.
    pub(super) async fn rows(
        &self,
        slice: &Slice,
        period: RowTimeBounds,
        counts: &mut MergeCounts,
    ) -> Result<Vec<ProfilesOfOneSeries>, MergeError> {
        let mut builders: Vec<SeriesBuilder<'_>> =
            slice.series.iter().map(|one| SeriesBuilder::new(one, &slice.repeated, self.bytes_max)).collect();
        for (at, input) in self.inputs.iter().enumerate() {
            let wanted = find_in_input(slice.series.iter(), at);
            self.read(input, &wanted, period, &mut builders, counts).await?;
        }
        if builders.iter().any(|one| one.is_too_large) {
            let block = self.readers.first().map(|reader| reader.meta().ulid).unwrap_or_default();
            return Err(WriteError::TooLarge { block, what: "more than 2^32 samples in a series" }.into());
        }
        Ok(builders.into_iter().map(|one| one.rows).collect())
    }

    /// Finds the stacks that [`rows`](Self::rows) will return for these slices. The block writer needs the stacks in advance, because it
    /// writes the symbols before the rows, and omits unused symbols.
    pub(super) async fn find_used_stacks(
        &self,
        slices: &[Slice],
        period: RowTimeBounds,
        symbols: &dyn SymbolSource,
    ) -> Result<UsedStacks, MergeError> {
        let series: Vec<_> = slices.iter().flat_map(|slice| &slice.series).collect();
        let keeps_all = series.iter().all(|one| matches!(one.filter, RowFilter::All));
        let mut used = UsedStacks { stacks: cleared_stack_usage_mask(symbols), samples: 0 };
        for (at, input) in self.inputs.iter().enumerate() {
            let reader = &self.readers[input.source];
            let wanted = find_in_input(series.iter().copied(), at);
            let stored = &reader.meta().partitions[usize::from(input.part)];
            let is_inside = period.first_ns <= stored.min_time_ns && stored.max_time_ns <= period.last_ns;
            // A source partition contains only stacks that its rows use. So if all its rows are copied, all its stacks are used, and the
            // rows need not be read to find them.
            if keeps_all && is_inside && wanted.len() as u64 == stored.series {
                match &input.stacks {
                    Some(stacks) => {
                        for stack in stacks {
                            used.stacks[*stack as usize] = true;
                        }
                    }
                    None => used.stacks.fill(true),
                }
                used.samples += stored.samples;
                continue;
            }
            let mut mark = |batch: SampleBatch<'_>| {
                let Some(one) = wanted.get(&batch.series).map(|at| series[*at]) else { return };
                for row in batch.profiles.iter().filter(|row| !one.filter.drops(row)) {
                    for stack in &batch.stacks[row.samples_start as usize..row.samples_end as usize] {
                        used.stacks[input.stacks.as_ref().map_or(*stack, |new| new[*stack as usize]) as usize] = true;
                    }
                    used.samples += row_samples(row);
                }
            };
            let from = TimestampNs(period.first_ns);
            let to = TimestampNs(period.last_ns);
            // Request all columns, although only the stacks are needed. A read of all columns bypasses the block reader's cache, so the
            // data does not stay in memory afterwards.
            let ids: Vec<_> = wanted.keys().copied().collect();
            let read = reader.read_sample_batches(input.part, &ids, from, to, ALL_COLUMNS, &mut mark).await;
            read.map_err(|source| MergeError::Read { block: reader.meta().ulid, source })?;
        }
        Ok(used)
    }

    async fn read(
        &self,
        input: &Input,
        wanted: &BTreeMap<u32, usize>,
        period: RowTimeBounds,
        builders: &mut [SeriesBuilder<'_>],
        counts: &mut MergeCounts,
    ) -> Result<(), MergeError> {
        for to in wanted.values() {
            builders[*to].start_source(input.source);
        }
        let reader = &self.readers[input.source];
        let ids: Vec<u32> = wanted.keys().copied().collect();
        let mut take = |batch: SampleBatch<'_>| {
            if let Some(to) = wanted.get(&batch.series) {
                builders[*to].append(&batch, input.stacks.as_deref(), counts);
            }
        };
        let from = TimestampNs(period.first_ns);
        let to = TimestampNs(period.last_ns);
        let read = reader.read_sample_batches(input.part, &ids, from, to, ALL_COLUMNS, &mut take).await;
        read.map_err(|source| MergeError::Read { block: reader.meta().ulid, source })
    }
}

/// Maps the series ids of the source partition `input` to the positions of the matching merged series in `series`.
fn find_in_input<'a>(series: impl Iterator<Item = &'a MergedSeries>, input: usize) -> BTreeMap<u32, usize> {
    let ids = |(to, one): (usize, &'a MergedSeries)| {
        one.from.iter().filter(move |from| from.0 == input).map(move |from| (from.1, to))
    };
    series.enumerate().flat_map(ids).collect()
}

impl<'a> SeriesBuilder<'a> {
    fn new(series: &MergedSeries, repeated: &'a HashSet<(usize, ProfileId)>, bytes_max: u64) -> Self {
        let mut stacks = Vec::new();
        let mut values = Vec::new();
        // If the series is read whole, reserve all its samples now, to avoid repeated reallocation.
        if series.bytes <= bytes_max {
            stacks.reserve(series.samples as usize);
            values.reserve(series.samples as usize);
        }
        let rows =
            ProfilesOfOneSeries { labels: series.labels.clone(), stacks, values, ..ProfilesOfOneSeries::default() };
        Self { rows, source: 0, seen: HashSet::new(), repeated, filter: series.filter.clone(), is_too_large: false }
    }

    /// Switches to the next source block. From now on, profiles that an earlier source block also had are dropped as duplicates. Equal
    /// profile ids within one block are not dropped.
    fn start_source(&mut self, source: usize) {
        if self.source != source {
            self.source = source;
            self.seen.extend(self.rows.profiles.iter().map(|row| row.id));
        }
    }

    fn append(&mut self, batch: &SampleBatch<'_>, stacks: Option<&[u32]>, counts: &mut MergeCounts) {
        counts.profiles += batch.profiles.len() as u64;
        counts.samples += batch.stacks.len() as u64;
        // Copy consecutive profiles together if they are all kept. Usually that applies to the whole batch.
        let Self { rows, source, seen, repeated, filter, is_too_large } = self;
        let outcome = |row: &ProfileRow| {
            if filter.drops(row) {
                RowOutcome::Deleted
            } else if seen.contains(&row.id) || repeated.contains(&(*source, row.id)) {
                RowOutcome::Duplicate
            } else {
                RowOutcome::Kept
            }
        };
        for run in batch.profiles.chunk_by(|a, b| outcome(a) == outcome(b)) {
            match outcome(&run[0]) {
                RowOutcome::Duplicate => counts.duplicates += run.len() as u64,
                RowOutcome::Deleted => {
                    let service = rows.labels.value_or_empty(label_name::SERVICE_NAME);
                    counts.deleted_services.insert(DeletedProfiles::hash_service(service));
                    let is_hourly = hourly::is_series_of_hourly_sums(&rows.labels);
                    counts.deleted_profiles +=
                        run.iter().map(|row| hourly::summarise_pushes_in_row(row, is_hourly).pushes).sum::<u64>();
                    counts.deleted_samples +=
                        run.iter().map(|row| u64::from(row.samples_end - row.samples_start)).sum::<u64>();
                }
                RowOutcome::Kept => copy(rows, batch, run, stacks).unwrap_or_else(|| *is_too_large = true),
            }
        }
    }
}

/// Appends consecutive profiles of a batch. Returns `None` if the sample offsets would overflow 32 bits.
fn copy(
    rows: &mut ProfilesOfOneSeries,
    batch: &SampleBatch<'_>,
    run: &[ProfileRow],
    stacks: Option<&[u32]>,
) -> Option<()> {
    let first = run.first()?;
    let last = run.last()?;
    let range = first.samples_start as usize..last.samples_end as usize;
    let start = u32::try_from(rows.stacks.len()).ok()?;
    let end = u32::try_from(rows.stacks.len() + range.len()).ok()?;
    rows.profiles.extend(run.iter().map(|row| ProfileRow {
        samples_start: start + (row.samples_start - first.samples_start),
        samples_end: start + (row.samples_end - first.samples_start),
        ..*row
    }));
    match stacks {
        None => rows.stacks.extend_from_slice(&batch.stacks[range.clone()]),
        Some(new) => rows.stacks.extend(batch.stacks[range.clone()].iter().map(|stack| new[*stack as usize])),
    }
    rows.values.extend_from_slice(&batch.values[range.clone()]);
    extend(&mut rows.spans, batch.spans.get(range.clone()), start as usize, end as usize, 0);
    extend(&mut rows.traces, batch.traces.get(range), start as usize, end as usize, [0; 16]);
    Some(())
}

/// Appends `more` to an optional per-sample column, such as span ids, as the values of samples `start..end`. The column stays empty until
/// some sample has a value. From then on, samples without a value get the placeholder `none`.
fn extend<T: Copy>(column: &mut Vec<T>, more: Option<&[T]>, start: usize, end: usize, none: T) {
    if let Some(more) = more.filter(|more| !more.is_empty()) {
        column.resize(start, none);
        column.extend_from_slice(more);
    }
    if !column.is_empty() {
        column.resize(end, none);
    }
}
