//! Configuration keys of the ingester.

use std::time::Duration;

use flamelake_config::ByteSize;

flamelake_config::section! {
    /// Ingester: keeps recent rows in memory and writes them into blocks.
    pub struct IngesterConfig {
        /// Maximum memory for recent rows and their symbols. Close to it, rows are written into blocks early. At the limit, pushes fail
        /// with `resource_exhausted`. Results of queries are cached in a further quarter of this size. 0 = a share of `memory.limit`: half
        /// in a process that is only an ingester, 3/8 with a distributor, and a quarter with any other role.
        "ingester.head-bytes-max" => pub head_bytes_max: ByteSize = ByteSize(0),
        /// Age at which a tenant's rows in memory are written into a block. Shorter intervals give more and smaller blocks. Tenants with few
        /// rows can wait for `ingester.small-flush-interval`.
        "ingester.flush-interval" => pub flush_interval: Duration = Duration::from_secs(15 * 60),
        /// Age at which a tenant's rows are written into a block if they are smaller than 4 MiB in total. Waiting longer saves requests to
        /// the bucket. The rows are written earlier if the write-ahead log is long or memory is low, but not before
        /// `ingester.flush-interval`. 0 = automatic. That is 4h if the log is in the bucket and `ingester.flush-interval` is at least 15m.
        /// Otherwise it equals `ingester.flush-interval`.
        "ingester.small-flush-interval" => pub small_flush_interval: Duration = Duration::ZERO,
        /// Maximum size of a tenant's rows in memory before they are written into a block.
        "ingester.flush-bytes" => pub flush_bytes: ByteSize = ByteSize(512 << 20),
        /// How long rows stay in memory after they have been written into a block. The ingester then answers queries of the last hour, which
        /// is several times cheaper than reading blocks. The rows leave earlier if memory is short. With 30s or less, they serve only the
        /// queries that were planned just before.
        "ingester.retain-after-commit" => pub retain_after_commit: Duration = Duration::from_secs(70 * 60),
        /// How long the id of a profile is remembered. A repeated push within this time is stored once.
        "ingester.dedup-window" => pub dedup_window: Duration = Duration::from_secs(3600),
        /// Maximum number of profile ids to remember. Above it, the oldest are forgotten before `ingester.dedup-window` has passed.
        "ingester.dedup-ids-max" => pub dedup_ids_max: usize = 2_000_000,
        /// Maximum number of tenants with rows in the memory of this ingester.
        "ingester.tenants-max" => pub tenants_max: usize = 100_000,
        /// How long an ingester may spend writing its rows into blocks when it leaves the cluster, or when a single server stops. Remaining
        /// rows stay in the write-ahead log, and are recovered by another ingester or at the next start. Set it below the time after which
        /// the process is killed.
        "ingester.shutdown-timeout" => pub shutdown_timeout: Duration = Duration::from_secs(120),
        /// Maximum number of nodes in the tree that stores a service's call stacks. When a service reaches it, the ingester starts a new
        /// symbol table, so that constantly changing code cannot fill the memory.
        "ingester.partition-stacks-max" => pub partition_stacks_max: u64 = 4_000_000,
    }
}
