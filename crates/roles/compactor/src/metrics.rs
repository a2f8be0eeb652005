//! The metrics of the compactor.

use flamelake_model::TenantId;
use flamelake_runtime::metrics::exponential_buckets;
use prometheus::{IntCounter, IntGaugeVec};

use crate::merge::MergeCounts;

flamelake_runtime::metrics! {
    pub(crate) struct Metrics {
        cleanups_total: IntCounter = "flamelake_compactor_cleanups_total",
            "Tenants checked for data past its retention and for unused files.";
        cleanup_failures_total: IntCounter = "flamelake_compactor_cleanup_failures_total", "Tenants whose cleanup failed.";
        blocks_expired_total: IntCounter = "flamelake_compactor_blocks_expired_total", "Blocks removed by retention.";
        blocks_evicted_total: IntCounter = "flamelake_compactor_blocks_evicted_total",
            "Blocks that `compactor.retention-size` has destroyed or replaced with hourly sums, before their retention and its grace period had ended.";
        blocks_evicted_for_disk_total: IntCounter = "flamelake_compactor_blocks_evicted_for_disk_total",
            "The part of the evicted blocks that made room because the disk was full before `compactor.retention-size` was reached.";
        expired_bytes: IntGauge = "flamelake_compactor_expired_bytes",
            "Size of the blocks that have passed the retention or exceed `compactor.retention-size`, and wait for `compactor.retention-grace`.";
        sudden_expiries: IntGaugeVec = "flamelake_compactor_sudden_expiry_tenants",
            "1 for each tenant of which more than a tenth of the stored time, or more than 14 days, has passed the retention at once, or whose blocks exceed a lowered `compactor.retention-size`.",
            &["tenant"];
        blocks_kept: IntGaugeVec = "flamelake_compactor_blocks_kept",
            "Blocks that can neither become live nor be deleted safely. The server logs name them.", &["tenant"];
        merges_total: IntCounterVec = "flamelake_compactor_merges_total", "Merges committed, by level of the result.", &["level"];
        merge_failures_total: IntCounter = "flamelake_compactor_merge_failures_total", "Merges that failed.";
        lost_races_total: IntCounter = "flamelake_compactor_lost_races_total", "Merges discarded because another commit was first.";
        merge_seconds: Histogram = "flamelake_compactor_merge_seconds", "Duration of a merge, including upload and commit.",
            buckets exponential_buckets(0.01, 3.0, 12);
        merged_rows_total: IntCounterVec = "flamelake_compactor_merged_rows_total",
            "Rows read by merges (profile, sample), and profiles removed because they were stored twice (duplicate).", &["kind"];
        merged_bytes_total: IntCounterVec = "flamelake_compactor_merged_bytes_total",
            "Bytes of merged blocks (in) and of their results (out).", &["direction"];
        blocks: IntGaugeVec = "flamelake_compactor_blocks",
            "Live blocks of the tenants of this compactor, by level (2 includes all higher ones).", &["level"];
        blocks_excluded: IntGaugeVec = "flamelake_compactor_blocks_aside", "Live blocks that cannot be merged. The server logs name them.",
            &["tenant"];
        last_round: IntGaugeVec = "flamelake_compactor_last_round_timestamp_seconds",
            "When a round over all tenants (merge, cleanup) last ended without a failure, in Unix seconds.", &["work"];
        failed_rounds: IntGaugeVec = "flamelake_compactor_failed_rounds",
            "Consecutive rounds over all tenants (merge, cleanup) in which something failed. 0 after a round without a failure.", &["work"];
        deletes_total: IntCounterVec = "flamelake_compactor_deletes_total", "Deletes accepted and completed by this process.", &["event"];
        deletes_pending: IntGauge = "flamelake_compactor_deletes_pending",
            "Unfinished deletes of the tenants of this process, at the last check.";
        delete_failures_total: IntCounter = "flamelake_compactor_delete_failures_total",
            "Rounds in which the delete of a tenant could not continue.";
        deleted_rows_total: IntCounterVec = "flamelake_compactor_deleted_rows_total",
            "Rows removed from blocks by deletes (profile, sample).", &["kind"];
    }
}

impl Metrics {
    /// Records the end of a round of `work` (`merge` or `cleanup`). The round counts as successful if the counter `failures` still equals
    /// `failures_before`.
    pub(crate) fn record_round_end(&self, work: &str, failures_before: u64, failures: &IntCounter, now_ns: i64) {
        let failed_rounds = self.failed_rounds.with_label_values(&[work]);
        if failures.get() == failures_before {
            self.last_round.with_label_values(&[work]).set(now_ns / 1_000_000_000);
            failed_rounds.set(0);
        } else {
            failed_rounds.inc();
        }
    }

    /// Counts one committed merge.
    pub(crate) fn record_merge(&self, level: u32, counts: &MergeCounts, bytes_in: u64, bytes_out: u64) {
        self.merges_total.with_label_values(&[&level.to_string()]).inc();
        let MergeCounts { profiles, samples, duplicates, .. } = *counts;
        for (kind, rows) in [("profile", profiles), ("sample", samples), ("duplicate", duplicates)] {
            self.merged_rows_total.with_label_values(&[kind]).inc_by(rows);
        }
        for (direction, bytes) in [("in", bytes_in), ("out", bytes_out)] {
            self.merged_bytes_total.with_label_values(&[direction]).inc_by(bytes);
        }
    }
}

/// Replaces all values of a gauge of problems. The first 1,000 affected tenants get their own series.
pub(crate) fn set_by_tenant(gauge: &IntGaugeVec, counts: impl IntoIterator<Item = (TenantId, usize)>) {
    flamelake_telemetry::set_problems_by_tenant(gauge, 1000, counts);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_good_round_resets_the_failed_rounds() {
        let metrics = Metrics::register(&prometheus::Registry::new());
        let failures = &metrics.merge_failures_total;
        for (new_failures, expected) in [(2, 1), (1, 2), (0, 0)] {
            let before = failures.get();
            failures.inc_by(new_failures);
            metrics.record_round_end("merge", before, failures, 0);
            assert_eq!(metrics.failed_rounds.with_label_values(&["merge"]).get(), expected);
        }
    }
}
