//! The configuration of the querier. Limits on the range and size of queries are set per tenant, in `flamelake_config::Limits`.

use std::time::Duration;

use flamelake_config::ByteSize;

flamelake_config::section! {
    /// Querier: answers queries.
    pub struct QuerierConfig {
        /// Maximum number of queries that run at the same time. Further queries wait in a queue in which tenants take turns.
        "querier.max-concurrent" => pub max_concurrent: usize = 32,
        /// Maximum number of queries in the queue. One tenant can use half of it. Further queries fail with `resource_exhausted`.
        "querier.max-queued" => pub max_queued: usize = 512,
        /// Maximum duration of a query, including the time in the queue. After that, it fails with `deadline_exceeded`. 0 = no limit.
        "querier.timeout" => pub timeout: Duration = Duration::from_secs(120),
        /// If true, an answer leaves out damaged blocks, and ingesters and store-gateways that cannot be reached. It names them in the header
        /// `x-flamelake-partial`. If false, the query fails with `data_loss` or `unavailable`.
        "querier.partial-results" => pub partial_results: bool = false,
        /// If true, `SelectMergeStacktraces` with `async {type: FORCE}` returns an id at once and the result later
        /// (`docs/async-queries.md`). Queriers then need write access to the bucket. If false, such requests fail with `unimplemented`.
        "query-frontend.async-queries-enabled" => pub async_queries_enabled: bool = false,
        /// Maximum size of the result of an asynchronous query. A query with a larger result fails.
        "query-frontend.async-result-bytes-max" => pub async_result_bytes_max: ByteSize = ByteSize(64 << 20),
        /// Maximum size of the querier's cache of call paths, which it receives from other processes or has matched for comparisons. It
        /// also holds the last hours of each service for the check for incidents. If the call paths of a flame graph do not fit, it takes up to three rounds of queries instead of one. The default is a share of
        /// `memory.limit`.
        "querier.cache-bytes-max" => pub cache_bytes_max: ByteSize = ByteSize(1 << 30),
        /// Maximum number of samples that a PromQL query may hold in memory at once. Both the samples it reads and the values it computes
        /// count, plus eight for each series. Queries that need more fail with status 422.
        "querier.promql-samples-max" => pub promql_samples_max: usize = 5_000_000,
    }
}
