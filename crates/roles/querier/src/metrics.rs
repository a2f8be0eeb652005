//! The Prometheus metrics of the querier.

flamelake_runtime::metrics! {
    pub(crate) struct Metrics {
        samples: IntCounter = "flamelake_querier_samples_total", "Samples read for queries.";
        profiles: IntCounter = "flamelake_querier_profiles_total", "Profiles read for queries.";
        blocks: IntCounter = "flamelake_querier_blocks_total", "Blocks requested from store-gateways.";
        blocks_from_ingesters: IntCounter = "flamelake_querier_blocks_from_ingesters_total",
            "Blocks that were not requested from store-gateways, because an ingester still had their rows in memory.";
        overlaps: IntCounter = "flamelake_querier_overlaps_total",
            "Comparisons of blocks or ingesters that may hold the same profile. Each takes further requests. They are rare in a calm cluster.";
        copies: IntCounter = "flamelake_querier_copies_total", "Second copies of retried profiles that comparisons have found, so that they count once.";
        replans: IntCounterVec = "flamelake_querier_replans_total", "Queries that were planned again because data had moved, by cause.",
            &["cause"];
        answers_without_bucket: IntCounter = "flamelake_querier_answers_without_bucket_total",
            "Queries that were answered with a cached catalog, because the bucket was down or slow.";
        partial_answers: IntCounter = "flamelake_querier_partial_answers_total", "Answers that left out damaged or missing data.";
    }
}
