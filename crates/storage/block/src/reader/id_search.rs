//! Finds the row groups of the table `samples` that may have a span id or a trace id (docs/formats/block.md#finding-an-id).
//!
//! The footer shows which row groups have no ids at all, and a Bloom filter which of the others lack a given id. Every row group that they
//! do not rule out is a candidate, so blocks without Bloom filters give the same answers.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use flamelake_model::TimestampNs;
use flamelake_runtime::boxed;
use flamelake_runtime::cache::{Cache, CacheValue, EvictionScope};
use parking_lot::Mutex;
use parquet::bloom_filter::Sbbf;
use parquet::file::reader::ChunkReader as _;

use super::prefetch::{PrefetchedBuffers, READ_AHEAD_BYTES_MAX, TableRows, push};
use super::table_reader::{TableReader, catch_panic};
use super::{BlockReader, ReadError};
use crate::table::{SPAN_COLUMN, TRACE_COLUMN, Table};

/// The Bloom filters of a partition are always read if they are at most this large. Larger ones are read only if they are smaller than the
/// samples in the query's time range.
const CHEAP_FILTER_BYTES_MAX: u64 = 1024 * 1024;
/// Memory of a cached filter without its bits.
const ENTRY_BYTES: usize = 256;

/// A condition that a sample must meet. An empty list accepts any id, but not a sample without one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequiredId {
    /// The sample has one of these span ids.
    Span(Vec<u64>),
    /// The sample has one of these trace ids.
    Trace(Vec<[u8; 16]>),
}

impl RequiredId {
    fn column(&self) -> &'static str {
        match self {
            Self::Span(_) => SPAN_COLUMN,
            Self::Trace(_) => TRACE_COLUMN,
        }
    }

    fn accepts_any_id(&self) -> bool {
        match self {
            Self::Span(ids) => ids.is_empty(),
            Self::Trace(ids) => ids.is_empty(),
        }
    }

    fn may_be_in(&self, filter: &BloomFilter) -> bool {
        match self {
            Self::Span(ids) => ids.iter().any(|id| filter.0.check(id.to_le_bytes().as_slice())),
            Self::Trace(ids) => ids.iter().any(|id| filter.0.check(id.as_slice())),
        }
    }
}

/// The rows of `samples` that may meet all conditions of a search.
#[derive(Debug, Default)]
pub struct RowsWithIds {
    /// The ascending rows of each partition that was searched, relative to its first row.
    pub by_partition: BTreeMap<u16, Vec<Range<u64>>>,
    /// A small file is fetched whole for the search. The query then reads its samples from these bytes.
    _file: PrefetchedBuffers,
}

#[derive(Debug)]
struct BloomFilter(Sbbf);

impl CacheValue for BloomFilter {
    fn own_bytes(&self) -> usize {
        self.0.num_blocks() * 32 + ENTRY_BYTES
    }
}

/// The Bloom filters that were used last, by their position in the file.
#[derive(Debug)]
pub(super) struct FilterCache(Mutex<Cache<u64, BloomFilter>>);

impl FilterCache {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self(Mutex::new(Cache::new(bytes_max)))
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.0.lock().bytes()
    }
}

/// A Bloom filter that can rule out a row group.
struct FilterCheck<'a> {
    group: usize,
    bytes: Range<u64>,
    required: &'a RequiredId,
}

impl BlockReader {
    /// Finds the rows of some partitions that may meet all conditions in `required`. The time range of the query only decides whether
    /// reading the Bloom filters pays off.
    #[boxed]
    pub async fn find_rows_with_ids(
        &self,
        partition_numbers: &[u16],
        required: &[RequiredId],
        from: TimestampNs,
        to: TimestampNs,
    ) -> Result<RowsWithIds, ReadError> {
        if partition_numbers.is_empty() {
            return Ok(RowsWithIds::default());
        }
        let footer = TableRows { table: Table::Samples, columns: Vec::new(), rows: Vec::new() };
        let file = self.fetch_all_ahead(vec![footer]).await?;
        let table = self.table(Table::Samples).await?;

        let mut groups_by_partition = Vec::new();
        let mut checks = Vec::new();
        for &part in partition_numbers {
            let mut groups: Vec<_> = table.groups_with(&self.rows(part, Table::Samples)?).collect();
            groups.retain(|group| required.iter().all(|id| table.group_has_values(*group, id.column())));
            checks.extend(choose_checks(table, &groups, required, self.share_of_time(part, from, to)?));
            groups_by_partition.push((part, groups));
        }
        let ruled_out = self.rule_out_groups(checks).await?;

        let mut by_partition = BTreeMap::new();
        for (part, groups) in groups_by_partition {
            let own = self.rows(part, Table::Samples)?;
            let mut rows = Vec::new();
            for group in groups.into_iter().filter(|group| !ruled_out.contains(group)) {
                let of_group = table.group_rows(group);
                push(&mut rows, of_group.start.saturating_sub(own.start)..of_group.end.min(own.end) - own.start);
            }
            by_partition.insert(part, rows);
        }
        Ok(RowsWithIds { by_partition, _file: file })
    }

    /// Returns the row groups whose Bloom filters lack a required id.
    async fn rule_out_groups(&self, mut checks: Vec<FilterCheck<'_>>) -> Result<BTreeSet<usize>, ReadError> {
        let mut ruled_out = BTreeSet::new();
        let began = self.filters.0.lock().moment();
        checks.retain(|check| {
            let Some(filter) = self.filters.0.lock().get(&check.bytes.start) else { return true };
            ruled_out.extend((!check.required.may_be_in(&filter)).then_some(check.group));
            false
        });
        // Small partitions share row groups, so a filter can be listed several times.
        checks.sort_by_key(|check| check.bytes.start);
        let file = self.file(Table::Samples)?.0;
        let mut rest = checks.as_slice();
        while let Some(first) = rest.first() {
            let bytes_end = first.bytes.start.saturating_add(READ_AHEAD_BYTES_MAX);
            let (batch, later) = rest.split_at(rest.partition_point(|check| check.bytes.end <= bytes_end).max(1));
            rest = later;
            let ranges: Vec<_> = batch.iter().map(|check| check.bytes.clone()).collect();
            let fetched = file.fetch(ranges).await?;
            for of_filter in batch.chunk_by(|one, next| one.bytes == next.bytes) {
                let Range { start, end } = of_filter[0].bytes;
                let filter = catch_panic(|| Sbbf::from_bytes(&fetched.get_bytes(start, (end - start) as usize)?));
                let filter = BloomFilter(filter.map_err(|reason| file.damaged(reason))?);
                if filter.0.num_blocks() == 0 {
                    return Err(file.damaged("a Bloom filter is empty".to_owned()));
                }
                let failed = of_filter.iter().filter(|check| !check.required.may_be_in(&filter));
                ruled_out.extend(failed.map(|check| check.group));
                let mut cache = self.filters.0.lock();
                cache.insert(&start, Arc::new(filter), EvictionScope::UnusedSince(began), 0);
                cache.take_evicted();
            }
        }
        Ok(ruled_out)
    }
}

/// Lists the Bloom filters to check for the row groups of one partition. `share_of_time` is the part of it that the query selects.
fn choose_checks<'a>(
    table: &TableReader,
    groups: &[usize],
    required: &'a [RequiredId],
    share_of_time: f64,
) -> Vec<FilterCheck<'a>> {
    let mut checks = Vec::new();
    let mut id_bytes = 0.0;
    for &group in groups {
        for required in required.iter().filter(|required| !required.accepts_any_id()) {
            let Some(chunk) = table.column_chunk(group, required.column()) else { continue };
            let start = chunk.bloom_filter_offset().and_then(|start| u64::try_from(start).ok());
            let length = chunk.bloom_filter_length().and_then(|length| u64::try_from(length).ok());
            let Some((start, length)) = start.zip(length) else { continue };
            checks.push(FilterCheck { group, bytes: start..start + length, required });
            id_bytes += chunk.compressed_size() as f64;
        }
    }
    let filter_bytes: u64 = checks.iter().map(|check| check.bytes.end - check.bytes.start).sum();
    let pays_off = filter_bytes <= CHEAP_FILTER_BYTES_MAX || filter_bytes as f64 <= id_bytes * share_of_time;
    if pays_off { checks } else { Vec::new() }
}
