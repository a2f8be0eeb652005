//! A cache of the decoded samples of individual profiles and rollups (precomputed sums over time). It is used for profile types that are
//! too large to be cached completely.
//!
//! The ends of a query's time range rarely coincide with the boundaries of rollups, so some profiles must be read individually. They are
//! few, but they are spread over the whole file, so reading them takes one request per service.
//!
//! Entries are evicted only while a query is planned, and never while a query holds them. A query that is larger than the cache therefore
//! cannot evict the entries that it has planned to use.

use std::ops::Range;
use std::sync::Arc;

use flamelake_runtime::cache::{Cache, CacheValue, EvictionScope};
use parking_lot::Mutex;

use super::samples::{Piece, Samples, sample_bytes};

/// Memory of an entry without its samples: its slot in the map, and three allocations.
const ENTRY_BYTES: usize = 256;

/// The table and the partition number that cached samples were read from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PieceOrigin {
    Profiles(u16),
    Rollups(u16),
    Service(u16),
}

/// The entries, by the table and partition that they were read from, and by their first row. Each consists of complete profiles, and they
/// do not overlap.
type Pieces = Cache<(PieceOrigin, u64), CachedRows>;

/// The decoded samples of single profiles and rollups. The default cache has no room.
#[derive(Debug)]
pub(super) struct PieceCache(Mutex<Pieces>);

impl Default for PieceCache {
    fn default() -> Self {
        Self::new(0)
    }
}

/// Samples of consecutive profiles of one series.
#[derive(Debug)]
pub(super) struct CachedRows {
    /// The row numbers of the samples, relative to the partition's first row.
    pub(super) rows: Range<u64>,
    pub(super) samples: Samples,
}

impl CacheValue for CachedRows {
    fn own_bytes(&self) -> usize {
        entry_bytes(&self.rows)
    }
}

/// The result of a cache lookup. Each requested profile is in exactly one of the two lists.
#[derive(Debug, Default)]
pub(super) struct CacheLookup<'a> {
    pub(super) found: Vec<(Piece<'a>, Arc<CachedRows>)>,
    pub(super) missing: Vec<Piece<'a>>,
}

/// Returns the memory that these rows take in the cache.
pub(super) fn entry_bytes(rows: &Range<u64>) -> usize {
    if rows.is_empty() { 0 } else { sample_bytes(rows).saturating_add(ENTRY_BYTES) }
}

impl PieceCache {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self(Mutex::new(Cache::new(bytes_max)))
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.0.lock().bytes()
    }

    /// Splits the requested profiles into cache hits and cache misses, and keeps their order.
    pub(super) fn look_up<'a>(&self, origin: PieceOrigin, pieces: &[Piece<'a>]) -> CacheLookup<'a> {
        let mut lookup = CacheLookup::default();
        let mut cache = self.0.lock();
        for &Piece { series, mut profiles } in pieces {
            while let Some(first) = profiles.first() {
                let start = u64::from(first.samples_start);
                let cached = find_row(&mut cache, origin, start);
                let end =
                    cached.as_ref().map_or_else(|| find_next_start(&cache, origin, start), |cached| cached.rows.end);
                let count = 1 + profiles[1..].partition_point(|row| u64::from(row.samples_end) <= end);
                let piece = Piece { series, profiles: &profiles[..count] };
                match cached {
                    Some(cached) => lookup.found.push((piece, cached)),
                    None => lookup.missing.push(piece),
                }
                profiles = &profiles[count..];
            }
        }
        lookup
    }

    /// Copies the samples of consecutive profiles into the cache, unless there is no room or another query has already cached some of these
    /// rows.
    pub(super) fn insert(&self, origin: PieceOrigin, rows: Range<u64>, stacks: &[u32], values: &[i64]) {
        let mut cache = self.0.lock();
        let overlaps = find_row(&mut cache, origin, rows.start).is_some()
            || find_next_start(&cache, origin, rows.start) < rows.end;
        if rows.is_empty() || overlaps || entry_bytes(&rows) > cache.bytes_max() - cache.bytes() {
            return;
        }
        let samples = Samples { stacks: stacks.to_vec(), values: values.to_vec(), ..Samples::default() };
        cache.insert(&(origin, rows.start), Arc::new(CachedRows { rows, samples }), EvictionScope::Nothing, 0);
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

    const ORIGIN: PieceOrigin = PieceOrigin::Profiles(1);

    fn insert(cache: &PieceCache, rows: Range<u64>) {
        let count = rows.clone().count();
        cache.insert(ORIGIN, rows, &vec![1; count], &vec![1; count]);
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
        let CacheLookup { found, missing } = cache.look_up(origin, &[Piece { series: 0, profiles: &profiles }]);
        (found.into_iter().map(|(_, cached)| cached).collect(), missing.iter().map(Piece::rows).collect())
    }

    #[test]
    fn only_the_gaps_between_entries_are_missing() {
        let cache = PieceCache::new(usize::MAX);
        for rows in [20..50, 70..80, 10..30, 40..60, 60..90, 90..90] {
            insert(&cache, rows);
        }
        assert_eq!(cache.memory_bytes(), entry_bytes(&(20..50)) + entry_bytes(&(70..80)), "overlaps are refused");
        assert_eq!(look_up(&cache, ORIGIN, 0..100).1, [0..20, 50..70, 80..100]);
        assert_eq!(look_up(&cache, ORIGIN, 30..40).1, []);
        for other in [PieceOrigin::Profiles(0), PieceOrigin::Profiles(2), PieceOrigin::Rollups(1)] {
            assert_eq!(look_up(&cache, other, 0..100).1, [0..100]);
        }
    }

    #[test]
    fn the_oldest_entry_is_evicted_unless_a_query_holds_it() {
        let one = entry_bytes(&(0..10));
        let cache = PieceCache::new(3 * one);
        for rows in [0..10, 10..20, 20..30, 30..40] {
            insert(&cache, rows);
        }
        let _held = look_up(&cache, ORIGIN, 0..10);
        look_up(&cache, ORIGIN, 20..30);
        look_up(&cache, ORIGIN, 10..20);
        cache.make_room(one);
        assert_eq!(look_up(&cache, ORIGIN, 0..40).1, [20..40]);
        cache.make_room(usize::MAX);
        assert_eq!((look_up(&cache, ORIGIN, 0..40).1, cache.memory_bytes()), (vec![10..40], one));
    }
}
