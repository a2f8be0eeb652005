//! The cache of decoded samples. It holds the profiles and rollups (precomputed sums over time) that queries have selected, and never reads
//! more to fill itself.
//!
//! Entries are evicted only while a query is planned, and never while a query holds them. A query that is larger than the cache therefore
//! cannot evict the entries that it has planned to use.

use std::ops::Range;
use std::sync::Arc;

use flamelake_model::rows::OptionalSampleColumns;
use flamelake_runtime::cache::{Cache, CacheValue, EvictionScope};
use parking_lot::Mutex;

use super::samples::{Piece, Samples, in_memory};
use crate::table::Table;

/// Memory of an entry without its samples: its slot in the map, and its allocations.
const ENTRY_BYTES: usize = 256;
/// Adjacent pieces share an entry of up to this many rows, so that many short series need few lookups.
const SHARED_ENTRY_ROWS_MAX: u64 = 64 * 1024;

/// The table, the partition and the columns that samples are read from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PieceOrigin {
    pub(super) table: Table,
    pub(super) part: u16,
    has_spans: bool,
    has_traces: bool,
}

impl PieceOrigin {
    /// Describes the stacks and values of a partition in one of the tables of samples.
    pub(super) fn new(table: Table, part: u16) -> Self {
        Self { table, part, has_spans: false, has_traces: false }
    }

    pub(super) fn with_columns(self, columns: OptionalSampleColumns) -> Self {
        Self { has_spans: columns.spans, has_traces: columns.traces, ..self }
    }

    pub(super) fn columns(self) -> OptionalSampleColumns {
        OptionalSampleColumns { spans: self.has_spans, traces: self.has_traces }
    }
}

/// Where the samples of consecutive profiles of one series are stored.
#[derive(Clone, Debug)]
pub(super) struct StoredRows {
    pub(super) origin: PieceOrigin,
    /// The row numbers of the samples, relative to the partition's first row.
    pub(super) rows: Range<u64>,
    /// The factor by which the stored values are multiplied.
    pub(super) scale: i64,
}

impl StoredRows {
    pub(super) fn count(&self) -> usize {
        in_memory(&self.rows).len()
    }

    /// Returns the most memory that these rows take in the cache.
    pub(super) fn cached_bytes(&self) -> usize {
        let PieceOrigin { has_spans, has_traces, .. } = self.origin;
        let id_bytes = usize::from(has_spans) * size_of::<u64>() + usize::from(has_traces) * size_of::<[u8; 16]>();
        self.count() * (size_of::<u32>() + size_of::<i64>() + id_bytes) + ENTRY_BYTES
    }
}

/// The entries, by their origin and their first row. Each consists of complete profiles, and they do not overlap.
type Pieces = Cache<(PieceOrigin, u64), CachedRows>;

/// The decoded samples of profiles and rollups.
#[derive(Debug)]
pub(super) struct PieceCache(Mutex<Pieces>);

/// The samples of consecutive profiles, with their original values.
#[derive(Debug)]
pub(super) struct CachedRows {
    /// The row numbers of the samples, relative to the partition's first row.
    pub(super) rows: Range<u64>,
    pub(super) samples: Samples,
}

impl CacheValue for CachedRows {
    fn own_bytes(&self) -> usize {
        self.samples.memory_bytes() + ENTRY_BYTES
    }
}

impl PieceCache {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self(Mutex::new(Cache::new(bytes_max)))
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.0.lock().bytes()
    }

    pub(super) fn free_bytes(&self) -> usize {
        let cache = self.0.lock();
        cache.bytes_max() - cache.bytes()
    }

    /// Whether the first of these rows is cached.
    pub(super) fn has_start_of(&self, stored: &StoredRows) -> bool {
        find_row(&mut self.0.lock(), stored.origin, stored.rows.start).is_some()
    }

    /// Divides profiles at the bounds of entries, and keeps their order. Each piece comes with the entry that holds it, if there is one.
    pub(super) fn look_up<'a>(
        &self,
        origin: PieceOrigin,
        pieces: &[Piece<'a>],
    ) -> Vec<(Piece<'a>, Option<Arc<CachedRows>>)> {
        let mut found: Vec<(Piece<'a>, Option<Arc<CachedRows>>)> = Vec::with_capacity(pieces.len());
        let mut cache = self.0.lock();
        for &Piece { series, mut profiles } in pieces {
            while let Some(first) = profiles.first() {
                let start = u64::from(first.samples_start);
                let previous = found.last().and_then(|(_, cached)| cached.as_ref());
                let previous = previous.filter(|cached| cached.rows.contains(&start)).cloned();
                let cached = previous.or_else(|| find_row(&mut cache, origin, start));
                let end =
                    cached.as_ref().map_or_else(|| find_next_start(&cache, origin, start), |cached| cached.rows.end);
                let count = 1 + profiles[1..].partition_point(|row| u64::from(row.samples_end) <= end);
                found.push((Piece { series, profiles: &profiles[..count] }, cached));
                profiles = &profiles[count..];
            }
        }
        found
    }

    /// Copies `samples`, which were read from `stored`, into the cache. It leaves out the rows that do not fit, or that another query has
    /// cached in the meantime.
    pub(super) fn insert(&self, mut stored: &[StoredRows], samples: &Samples) {
        let mut position = 0;
        while let Some(first) = stored.first() {
            let continues = |pair: &&[StoredRows]| {
                let is_adjacent = pair[1].origin == first.origin && pair[1].rows.start == pair[0].rows.end;
                is_adjacent && pair[1].rows.end - first.rows.start <= SHARED_ENTRY_ROWS_MAX
            };
            let last = stored.windows(2).take_while(continues).count();
            let entry = StoredRows { rows: first.rows.start..stored[last].rows.end, ..*first };
            self.insert_entry(&entry, samples, position);
            position += entry.count();
            stored = &stored[last + 1..];
        }
    }

    fn insert_entry(&self, entry: &StoredRows, samples: &Samples, position: usize) {
        let origin = entry.origin;
        let rows = entry.rows.clone();
        let mut cache = self.0.lock();
        if rows.is_empty() || entry.cached_bytes() > cache.bytes_max() - cache.bytes() {
            return;
        }
        if find_row(&mut cache, origin, rows.start).is_none() && find_next_start(&cache, origin, rows.start) >= rows.end
        {
            let samples = samples.copy_rows(position..position + entry.count());
            cache.insert(&(origin, rows.start), Arc::new(CachedRows { rows, samples }), EvictionScope::Nothing, 0);
        }
    }

    /// See [`Cache::make_room`].
    pub(super) fn make_room(&self, bytes: usize) {
        let mut cache = self.0.lock();
        cache.make_room(bytes);
        cache.take_evicted();
    }
}

/// Returns the entry that contains a row, and counts that as a use.
fn find_row(cache: &mut Pieces, origin: PieceOrigin, row: u64) -> Option<Arc<CachedRows>> {
    let (&key, _) =
        cache.peek_range((origin, 0)..=(origin, row)).next_back().filter(|(_, cached)| cached.rows.contains(&row))?;
    cache.get(&key)
}

/// Returns the first row of the next entry at or after `row`.
fn find_next_start(cache: &Pieces, origin: PieceOrigin, row: u64) -> u64 {
    cache.peek_range((origin, row)..=(origin, u64::MAX)).next().map_or(u64::MAX, |((_, start), _)| *start)
}

#[cfg(test)]
mod tests {
    use flamelake_model::ProfileId;
    use flamelake_model::rows::ProfileRow;

    use super::*;

    fn origin() -> PieceOrigin {
        PieceOrigin::new(Table::Samples, 1)
    }

    fn stored(rows: Range<u64>) -> StoredRows {
        StoredRows { origin: origin(), rows, scale: 1 }
    }

    /// Inserts the result of one read. Each sample has its row number as its stack.
    fn insert(cache: &PieceCache, rows: &[Range<u64>]) {
        let stacks: Vec<u32> = rows.iter().cloned().flatten().map(|row| row as u32).collect();
        let samples = Samples { values: vec![1; stacks.len()], stacks, ..Samples::default() };
        cache.insert(&rows.iter().cloned().map(stored).collect::<Vec<_>>(), &samples);
    }

    /// Looks up profiles of 10 samples. Returns the entries that were found, and the missing rows.
    fn look_up(cache: &PieceCache, origin: PieceOrigin, rows: Range<u32>) -> (Vec<Arc<CachedRows>>, Vec<Range<u64>>) {
        let profile = |samples_start| ProfileRow {
            time_ns: 0,
            id: ProfileId([0; 16]),
            duration_ns: 0,
            period: 0,
            received_bytes: 0,
            total: 0,
            samples_start,
            samples_end: samples_start + 10,
        };
        let profiles: Vec<_> = rows.step_by(10).map(profile).collect();
        let found = cache.look_up(origin, &[Piece { series: 0, profiles: &profiles }]);
        let missing = found.iter().filter(|(_, cached)| cached.is_none()).map(|(piece, _)| piece.rows()).collect();
        (found.into_iter().filter_map(|(_, cached)| cached).collect(), missing)
    }

    #[test]
    fn only_the_gaps_between_entries_are_missing() {
        let cache = PieceCache::new(usize::MAX);
        for rows in [20..50, 70..80, 10..30, 40..60, 60..90, 90..90] {
            insert(&cache, &[rows]);
        }
        let expected = stored(20..50).cached_bytes() + stored(70..80).cached_bytes();
        assert_eq!(cache.memory_bytes(), expected, "overlaps are refused");
        assert_eq!(look_up(&cache, origin(), 0..100).1, [0..20, 50..70, 80..100]);
        assert_eq!(look_up(&cache, origin(), 30..40).1, []);
        let with_spans = origin().with_columns(OptionalSampleColumns { spans: true, traces: false });
        for other in [PieceOrigin::new(Table::Samples, 0), PieceOrigin::new(Table::RollupSamples, 1), with_spans] {
            assert_eq!(look_up(&cache, other, 0..100).1, [0..100]);
        }
    }

    #[test]
    fn adjacent_pieces_share_an_entry() {
        let cache = PieceCache::new(usize::MAX);
        insert(&cache, &[0..10, 10..30, 50..60]);
        let (found, _) = look_up(&cache, origin(), 0..60);
        let stacks: Vec<_> = found.iter().map(|cached| cached.samples.stacks.clone()).collect();
        assert_eq!(stacks, [(0..30).collect::<Vec<_>>(), (50..60).collect()]);
    }

    #[test]
    fn the_oldest_entry_is_evicted_unless_a_query_holds_it() {
        let one = stored(0..10).cached_bytes();
        let cache = PieceCache::new(3 * one);
        for rows in [0..10, 10..20, 20..30, 30..40] {
            insert(&cache, &[rows]);
        }
        let _held = look_up(&cache, origin(), 0..10);
        look_up(&cache, origin(), 20..30);
        look_up(&cache, origin(), 10..20);
        cache.make_room(one);
        assert_eq!(look_up(&cache, origin(), 0..40).1, [20..40]);
        cache.make_room(usize::MAX);
        assert_eq!((look_up(&cache, origin(), 0..40).1, cache.memory_bytes()), (vec![10..40], one));
    }
}
