//! How some rows of a service reached storage. That shows, without reading any row, that two blocks or heads cannot hold the same profile
//! (docs/design/copies.md#origins).

use xxhash_rust::xxh3::xxh3_64;

use crate::{ProfileId, TimeRange, TimestampNs};

/// The shard keys of pushes are divided into this many routes. It is a multiple of the usual numbers of ingesters for one service, so that
/// each route leads to one of them.
const ROUTES: u64 = 48;
/// A longer list of origins is joined into one.
const ORIGINS_MAX: usize = 32;

/// Stands for the name of a write-ahead log. It has 48 bits, so that every parser of JSON reads it exactly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct LogHash(pub u64);

impl LogHash {
    /// Hashes a name of the form `<ingester>/<epoch>`. The result is never 0.
    pub fn new(log: &str) -> Self {
        Self((xxh3_64(log.as_bytes()) >> 16).max(1))
    }
}

/// Describes some rows of one service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RowOrigin {
    /// The log of an ingester that was certain not to have stored these profiles before. `None` if they can repeat any others.
    pub log: Option<LogHash>,
    /// One bit for each route that the pushes took. All copies of a push take the same route.
    pub routes: u64,
    /// The times of the rows.
    pub range: TimeRange,
    /// How far the time of a copy can differ from that of its row.
    pub margin_ms: i64,
}

impl RowOrigin {
    /// The value of [`routes`](Self::routes) if they are unknown.
    pub const ALL_ROUTES: u64 = (1 << ROUTES) - 1;

    /// Describes rows of which only the times are known.
    pub fn unknown(range: TimeRange) -> Self {
        Self { log: None, routes: Self::ALL_ROUTES, range, margin_ms: 0 }
    }

    /// Describes the rows of one profile. A `shard_key` of 0 means that it is unknown.
    pub fn of_profile(log: Option<LogHash>, shard_key: u64, id: ProfileId, time: TimestampNs) -> Self {
        let routes = if shard_key == 0 { Self::ALL_ROUTES } else { 1 << (shard_key % ROUTES) };
        Self { log, routes, range: TimeRange::covering(time, time), margin_ms: id.copy_margin_ms() }
    }

    /// Returns the times that copies of these rows can have.
    pub fn reach(self) -> TimeRange {
        let TimeRange { from_ms, until_ms } = self.range;
        TimeRange::half_open(from_ms.saturating_sub(self.margin_ms), until_ms.saturating_add(self.margin_ms))
    }

    /// Returns the times at which both can hold the same profile, or `None` if they cannot.
    pub fn overlap(self, other: Self) -> Option<TimeRange> {
        let is_same_log = self.log.is_some() && self.log == other.log;
        let may_share = !is_same_log && self.routes & other.routes != 0 && self.reach().intersects(other.reach());
        may_share.then(|| self.reach().intersection(other.reach()))
    }

    /// Describes the rows of both.
    #[must_use]
    pub fn join(self, other: Self) -> Self {
        Self {
            log: self.log.filter(|_| self.log == other.log),
            routes: self.routes | other.routes,
            range: self.range.join(other.range),
            margin_ms: self.margin_ms.max(other.margin_ms),
        }
    }

    /// Adds this origin to a list that has one entry per log.
    pub fn add_to(self, origins: &mut Vec<Self>) {
        if let Some(known) = origins.iter_mut().find(|known| known.log == self.log) {
            *known = known.join(self);
        } else if origins.len() < ORIGINS_MAX {
            // Nearly every list has one entry, and each partition of each block has a list.
            origins.reserve_exact(1);
            origins.push(self);
        } else {
            *origins = vec![origins.iter().copied().fold(self, Self::join)];
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(log: Option<&str>, shard_key: u64, second: i64) -> RowOrigin {
        RowOrigin::of_profile(log.map(LogHash::new), shard_key, ProfileId([1; 16]), TimestampNs(second * 1_000_000_000))
    }

    #[test]
    fn a_copy_needs_another_log_the_same_route_and_the_same_time() {
        let first = origin(Some("a/1"), 7, 100);
        assert_eq!(first.overlap(origin(Some("b/1"), 7, 100)), Some(first.range));
        assert_eq!(first.overlap(origin(Some("a/1"), 7, 100)), None);
        assert_eq!(first.overlap(origin(Some("b/1"), 8, 100)), None);
        assert_eq!(first.overlap(origin(Some("b/1"), 7, 101)), None);
    }

    #[test]
    fn what_is_unknown_proves_nothing() {
        assert!(origin(None, 7, 100).overlap(origin(None, 7, 100)).is_some());
        assert!(origin(Some("a/1"), 7, 100).overlap(origin(Some("b/1"), 0, 100)).is_some());
    }

    #[test]
    fn copies_without_a_timestamp_differ_in_time() {
        let id = ProfileId([1; 16]).without_timestamp();
        let [first, retry] = [0, 60_000_000_000].map(|time| RowOrigin::of_profile(None, 7, id, TimestampNs(time)));
        let overlap = first.overlap(retry).unwrap();
        assert!(overlap.contains_ms(0) && overlap.contains_ms(60_000));
    }

    #[test]
    fn a_list_stays_short_and_covers_all_that_was_added() {
        let all: Vec<RowOrigin> = (0..100).map(|at| origin(Some(&format!("a/{at}")), 7, at)).collect();
        let mut list = Vec::new();
        for one in &all {
            one.add_to(&mut list);
        }
        assert!(list.len() <= ORIGINS_MAX);
        for second in 0..100 {
            assert!(list.iter().any(|known| known.overlap(origin(Some("b/1"), 7, second)).is_some()));
        }
    }

    #[test]
    fn the_hash_of_a_log_never_changes() {
        // Blocks store it.
        assert_eq!(LogHash::new("a/1"), LogHash(0x753b_35fa_bf84));
    }
}
