//! The metrics of the ingester.

use flamelake_runtime::metrics::exponential_buckets;

flamelake_runtime::metrics! {
    pub(crate) struct Metrics {
        profiles_total: IntCounter = "flamelake_ingester_profiles_total", "Profiles added to the rows in memory.";
        duplicates_total: IntCounter = "flamelake_ingester_duplicates_total", "Repeated profiles that were already stored.";
        damaged_frames_total: IntCounter = "flamelake_ingester_damaged_frames_total", "Frames in the log that could not be decoded.";
        head_full_total: IntCounter = "flamelake_ingester_head_full_total", "Pushes refused because the memory for rows was full.";
        head_bytes: IntGauge = "flamelake_ingester_head_bytes", "Memory used by rows and symbols.";
        head_bytes_max: IntGauge = "flamelake_ingester_head_bytes_max", "Limit of flamelake_ingester_head_bytes.";
        retained_bytes: IntGauge = "flamelake_ingester_retained_bytes",
            "The part of flamelake_ingester_head_bytes that is rows which are in blocks too. They leave when memory is short.";
        result_cache_bytes: IntGauge = "flamelake_ingester_result_cache_bytes",
            "Memory used by the sums and trees that are kept between queries.";
        sums_computed: IntCounter = "flamelake_ingester_partition_sums_computed_total",
            "Partitions whose samples were added up for a flame graph or a table.";
        sums_reused: IntCounter = "flamelake_ingester_partition_sums_reused_total",
            "Partitions whose sums for a flame graph or a table were in the cache.";
        dedup_ids: IntGauge = "flamelake_ingester_dedup_ids", "Profile ids remembered to recognise retries.";
        log_damage_total: IntCounter = "flamelake_ingester_log_damage_total",
            "Damaged or missing places in older logs that were skipped during a replay.";
        logs_reopened_total: IntCounter = "flamelake_ingester_logs_reopened_total",
            "New logs started because the previous one was sealed.";
        peers_recovered_total: IntCounter = "flamelake_ingester_peers_recovered_total",
            "Lost ingesters whose logs this ingester has written into blocks.";
        answers_for_others_total: IntCounter = "flamelake_ingester_answers_for_others_total",
            "Queries answered from the log of an ingester that did not answer itself.";
        blocks_adopted_total: IntCounter = "flamelake_ingester_blocks_adopted_total",
            "Blocks committed at startup because their commit was lost and their log has been deleted.";
        marks_opened_total: IntCounter = "flamelake_ingester_marks_opened_total",
            "Open marks committed to catalogs, so that the queries of a tenant reach this ingester.";
        marks_closed_total: IntCounter = "flamelake_ingester_marks_closed_total",
            "Open marks closed because all rows of their tenant are in blocks.";
        flushes_total: IntCounter = "flamelake_ingester_flushes_total", "Blocks written from rows in memory.";
        flush_failures_total: IntCounter = "flamelake_ingester_flush_failures_total",
            "Failed attempts to write rows into a block. They are repeated.";
        failing_tenants: IntGaugeVec = "flamelake_ingester_flush_failing_tenants",
            "Tenants whose last attempt to write rows into a block has failed, or whose encryption key is refused. The first 20 are named, and further ones count as `other`.",
            &["tenant"];
        flush_seconds: Histogram = "flamelake_ingester_flush_seconds", "Time to write the rows of a tenant into a block and commit it.",
            buckets exponential_buckets(0.005, 4.0, 8);
        oldest_unflushed_seconds: IntGauge = "flamelake_ingester_oldest_unflushed_seconds",
            "Age of the oldest row that is not yet in a block, without the rows that wait for ingester.small-flush-interval.";
    }
}
