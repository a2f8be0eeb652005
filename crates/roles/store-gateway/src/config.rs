//! The configuration keys `store-gateway.*`.

use std::time::Duration;

use flamelake_config::ByteSize;

flamelake_config::section! {
    /// Store-gateway: answers queries from blocks.
    pub struct StoreGatewayConfig {
        /// Maximum memory for what is kept between queries: open blocks with their series, symbols and decoded pages, and the
        /// sums and answers that were computed from them. The default is a share of `memory.limit`.
        "store-gateway.cache-bytes-max" => pub cache_bytes_max: ByteSize = ByteSize(768 << 20),
        /// Folder on a local disk in which pages of blocks are cached between queries and restarts. Each process needs its own. Useful if
        /// the bucket is slow or far away. Empty: no cache on disk.
        "store-gateway.local-cache-dir" => pub local_cache_dir: String = String::new(),
        /// Maximum size of the page cache in `store-gateway.local-cache-dir`.
        "store-gateway.local-cache-bytes-max" => pub local_cache_bytes_max: ByteSize = ByteSize(10 << 30),
        /// Maximum age of a cached page, counted from when it was fetched. This is also the longest time that deleted data can remain in
        /// the cache.
        "store-gateway.local-cache-age-max" => pub local_cache_age_max: Duration = Duration::from_secs(12 * 3600),
        /// Maximum number of blocks that all queries of this process read at the same time. Further blocks wait.
        "store-gateway.blocks-concurrent-max" => pub blocks_concurrent_max: usize = 64,
        /// Maximum number of blocks per query. Queries that need more fail with `resource_exhausted`.
        "store-gateway.blocks-per-query-max" => pub blocks_per_query_max: usize = 50_000,
    }
}
