//! Metrics of the catalog.

use flamelake_runtime::metrics::exponential_buckets;

flamelake_runtime::metrics! {
    pub(crate) struct Metrics {
        commits: IntCounterVec = "flamelake_catalog_commits_total", "Commits by outcome.", &["outcome"];
        load_seconds: Histogram = "flamelake_catalog_load_seconds", "Time to load the confirmed state of a tenant's catalog.",
            buckets exponential_buckets(0.0001, 3.0, 12);
        listings: IntCounter = "flamelake_catalog_listings_total", "Catalogs read from their newest checkpoint.";
        swept: IntCounterVec = "flamelake_catalog_swept_total", "Deleted objects, by kind (orphan, removed, commit).", &["kind"];
        destroyed_blocks: IntCounterVec = "flamelake_catalog_destroyed_blocks_total",
            "Blocks whose files were deleted, by reason (merged, expired, deleted, duplicate, unfinished, removed).", &["reason"];
        damaged_objects: IntCounterVec = "flamelake_catalog_damaged_objects_total",
            "Commits and checkpoints that were skipped because they are damaged or missing.", &["tenant"];
        rescued_blocks: IntCounter = "flamelake_catalog_rescued_blocks_total",
            "Blocks that a repair made live, because their commit was lost or never written.";
    }
}
