//! Postpones the flush of small heads beyond `ingester.flush-interval`. Writing a block costs nine requests to the bucket, however few rows
//! it has.
//!
//! While a head waits, no segment of the write-ahead log from its first row onwards can be deleted. Those segments must be replayed after a
//! restart, and by any ingester that answers queries for this one. The wait therefore ends when the log is too long, in bytes or in
//! segments.

use std::collections::BTreeMap;
use std::time::Duration;

use flamelake_journal::Journal;

use crate::config::IngesterConfig;
use crate::head::TenantHead;

/// A tenant's head counts as small if it takes fewer bytes than this. The flush of a small head can be postponed.
const SMALL_BYTES: u64 = 4 << 20;
/// How long the flush of a tenant with few rows in memory may be postponed if `ingester.small-flush-interval` is 0.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(4 * 3600);
/// Maximum number of log segments that may be kept because a tenant's flush is postponed. At four segments a second, this is about two
/// hours.
const SEGMENTS_MAX: u64 = 30_000;
/// Postponed flushes may keep at most `log.bytes-max` divided by this number in the write-ahead log. The limit is needed because log
/// segments cannot be deleted until their rows are flushed.
const LOG_SHARE: u64 = 8;
/// Rows whose flush is postponed may use at most `ingester.head-bytes-max` divided by this number, over all tenants. If this ingester
/// becomes unreachable, another one must load these rows to answer queries. That ingester has only a quarter of its own memory limit
/// available for them (`stand_in_heads.rs`).
const MEMORY_SHARE: u64 = 8;

const DAY: Duration = Duration::from_secs(24 * 3600);
/// How long after midnight in UTC the last profiles of a day have usually arrived.
const DAY_ENDS_AFTER: Duration = Duration::from_secs(5 * 60);
/// How long duplicates are expected after a tenant's pushes have moved from one ingester to another. During this time, a push may be a
/// retry of one that the previous ingester has already stored.
const REPEATED_WITHIN: Duration = Duration::from_secs(10 * 60);

/// Shortens `interval`, the time for which the flush of a tenant with few rows is postponed, so that it ends shortly after midnight UTC.
/// Otherwise a late block would make the compactor merge the previous day twice.
pub(crate) fn limit_to_current_day(interval: Duration, now_ns: i64) -> Duration {
    let now = Duration::from_nanos(now_ns.unsigned_abs()).saturating_sub(DAY_ENDS_AFTER);
    interval.min(Duration::from_secs(now.as_secs() % DAY.as_secs()))
}

/// Whether rows that have arrived since the monotonic time `opened_at` may also be stored on another ingester. Only a merge of blocks
/// removes such duplicates, so these rows should be flushed soon.
pub(crate) fn may_hold_duplicates(head: &TenantHead, opened_at: Duration) -> bool {
    head.mark.state.lock().moved_at.is_some_and(|at| at + REPEATED_WITHIN >= opened_at)
}

/// Returns the age at which a small head (a tenant with few rows in memory) is flushed. By default, its flush is not postponed in two
/// cases:
///
/// - The log is on a local disk, which can be lost with its rows.
/// - The operator has shortened `ingester.flush-interval` to get blocks early.
pub(crate) fn small_flush_interval(config: &IngesterConfig, has_local_log: bool) -> Duration {
    let is_urgent = has_local_log || config.flush_interval < IngesterConfig::default().flush_interval;
    match config.small_flush_interval {
        Duration::ZERO if is_urgent => config.flush_interval,
        Duration::ZERO => DEFAULT_INTERVAL.max(config.flush_interval),
        interval => interval.max(config.flush_interval),
    }
}

/// Limits the log length and the memory that postponed flushes may use. During one round of flushes, it decides which tenants with few rows
/// may keep waiting.
#[derive(Debug)]
pub(crate) struct DeferralBudget {
    interval: Duration,
    /// The name of the open log.
    log: String,
    /// A tenant's flush may be postponed only if all its unflushed rows are in this segment of the current log or in later ones.
    first_seq: u64,
    free_bytes: u64,
}

impl DeferralBudget {
    pub(crate) fn measure(journal: &Journal, interval: Duration, log_bytes_max: u64, head_bytes_max: u64) -> Self {
        let log = journal.log_name();
        let too_old = journal.last_segment_to_flush_per_log(log_bytes_max / LOG_SHARE);
        let first_seq = first_waiting_segment(&log, journal.last_durable_segment_number(), &too_old);
        Self { interval, log, first_seq, free_bytes: head_bytes_max / MEMORY_SHARE }
    }

    /// Returns whether the flush of `head`, a tenant's rows in memory, may be postponed. If so, it deducts `rows_bytes` from the memory
    /// budget.
    pub(crate) fn admit(&mut self, head: &TenantHead, rows_bytes: u64, age: Duration) -> bool {
        let may_wait = age < self.interval
            && rows_bytes < SMALL_BYTES.min(self.free_bytes)
            && head.first_deferrable_segment(&self.log).is_some_and(|first| first >= self.first_seq);
        if may_wait {
            self.free_bytes -= rows_bytes;
        }
        may_wait
    }
}

fn first_waiting_segment(log: &str, newest: u64, too_old: &BTreeMap<String, u64>) -> u64 {
    let by_bytes = too_old.get(log).map_or(0, |last| last + 1);
    by_bytes.max(newest.saturating_sub(SEGMENTS_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_heads_wait_by_default_only_if_that_is_safe_and_expected() {
        let minutes = |flush: u64, small: u64, has_local_log| {
            let config = IngesterConfig {
                flush_interval: Duration::from_secs(flush * 60),
                small_flush_interval: Duration::from_secs(small * 60),
                ..IngesterConfig::default()
            };
            small_flush_interval(&config, has_local_log).as_secs() / 60
        };
        assert_eq!(minutes(15, 0, false), 240);
        assert_eq!(minutes(15, 0, true), 15);
        assert_eq!(minutes(1, 0, false), 1);
        assert_eq!(minutes(600, 0, false), 600);
        assert_eq!(minutes(1, 60, true), 60);
        assert_eq!(minutes(15, 1, false), 15);
    }

    #[test]
    fn no_head_waits_across_the_end_of_a_day() {
        let minutes =
            |of_day: i64| limit_to_current_day(DEFAULT_INTERVAL, (1440 + of_day) * 60_000_000_000).as_secs() / 60;
        assert_eq!([4, 5, 65, 600].map(minutes), [240, 0, 60, 240]);
    }

    #[test]
    fn the_stricter_of_bytes_and_segments_ends_the_wait() {
        let too_old = BTreeMap::from([("a".to_owned(), 70)]);
        assert_eq!(first_waiting_segment("b", 100, &too_old), 0);
        assert_eq!(first_waiting_segment("a", 100, &too_old), 71);
        assert_eq!(first_waiting_segment("a", SEGMENTS_MAX + 100, &too_old), 100);
    }
}
