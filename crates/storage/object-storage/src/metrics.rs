//! Metrics of the requests to the object store.

flamelake_runtime::metrics! {
    pub(crate) struct Metrics {
        requests: HistogramVec = "flamelake_object_storage_request_seconds",
            "Duration of an operation on the object store, including retries, by operation and outcome.",
            &["operation", "outcome"], buckets vec![0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0, 60.0];
        retries: IntCounterVec = "flamelake_object_storage_retries_total", "Attempts beyond the first, by operation.", &["operation"];
        bytes: IntCounterVec = "flamelake_object_storage_bytes_total", "Bytes transferred, by direction (read, written).", &["direction"];
        hedges: IntCounter = "flamelake_object_storage_hedges_total",
            "Reads that were sent a second time because the first response was slow.";
    }
}
