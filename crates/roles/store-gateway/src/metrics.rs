//! The metrics of the store-gateway.

flamelake_runtime::metrics! {
    pub(crate) struct Metrics {
        query_seconds: Histogram = "flamelake_store_gateway_query_seconds", "Time to answer a query for blocks, including failed ones.";
        blocks_read: IntCounter = "flamelake_store_gateway_blocks_read_total", "Blocks read for queries.";
        blocks_opened: IntCounter = "flamelake_store_gateway_blocks_opened_total", "Blocks opened because they were not in the cache.";
        blocks_excluded: IntCounterVec = "flamelake_store_gateway_blocks_set_aside_total", "Answers that left out a damaged block.", &["tenant"];
        blocks_missing: IntCounterVec = "flamelake_store_gateway_blocks_missing_total",
            "Queries refused because a requested block does not exist.", &["tenant"];
        samples: IntCounter = "flamelake_store_gateway_samples_total", "Samples read for queries.";
        cache_bytes: IntGauge = "flamelake_store_gateway_cache_bytes", "Memory used by blocks that are kept open between queries.";
        result_cache_bytes: IntGauge = "flamelake_store_gateway_result_cache_bytes",
            "Memory used by the sums, trees and answers that are kept between queries.";
        sums_computed: IntCounter = "flamelake_store_gateway_partition_sums_computed_total",
            "Partitions whose samples were added up for a flame graph or a table.";
        sums_reused: IntCounter = "flamelake_store_gateway_partition_sums_reused_total",
            "Partitions whose sums for a flame graph or a table were in the cache.";
    }
}
