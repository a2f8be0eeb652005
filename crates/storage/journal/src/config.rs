//! The configuration keys of the write-ahead log.

use std::time::Duration;

use flamelake_config::{ByteSize, CaseInsensitiveKeyword};

flamelake_config::section! {
    /// The log: settings of the write-ahead log, which makes a push durable before it is acknowledged.
    pub struct JournalConfig {
        /// Where the write-ahead log is stored: `file://<folder>` for a disk, `bucket` for the bucket of `storage.*`. Empty: next to the
        /// blocks if these are in a local folder, otherwise `bucket`.
        "log.url" => pub url: String = String::new(),
        /// What decides which writer wins when two create the same object, for catalogs and for a log in a bucket. Empty: the object store,
        /// through conditional creates; the server does not start if the store lacks them. `etcd`: the etcd in `ring.etcd.endpoints`, for
        /// stores without conditional creates. That etcd must compact its history (`--auto-compaction-retention=1m`), or it fills up and
        /// all pushes fail. Must be the same in all processes.
        "log.arbiter" => pub arbiter: CaseInsensitiveKeyword = CaseInsensitiveKeyword::default(),
        /// Minimum time between the starts of two writes to the log. Longer intervals need fewer requests, but each push is acknowledged
        /// later. 0 = 2 ms on a disk, 250 ms on a bucket.
        "log.flush-interval" => pub flush_interval: Duration = Duration::ZERO,
        /// Maximum size of the pushes that are written together, at most 64 MiB. 0 = 1 MiB on a disk, 8 MiB on a bucket.
        "log.flush-bytes" => pub flush_bytes: ByteSize = ByteSize(0),
        /// Maximum size of the pushes that wait for the log. Above it, pushes fail with `unavailable`.
        "log.queue-bytes" => pub queue_bytes: ByteSize = ByteSize(128 << 20),
        /// Maximum number of pushes that wait for the log. Above it, pushes fail with `unavailable`.
        "log.queue-entries" => pub queue_entries: u64 = 10_000,
        /// Maximum size of the log data that is not yet in blocks. Above it, pushes fail with `resource_exhausted`.
        "log.bytes-max" => pub bytes_max: ByteSize = ByteSize(8 << 30),
        /// Size at which the log on a disk begins a new file.
        "log.file-bytes" => pub file_bytes: ByteSize = ByteSize(64 << 20),
        /// How long the end marker of a write-ahead log stays in the bucket. The marker stops a suspended ingester from appending to a log
        /// that another process has taken over. Set it to at least twice the longest time that a process may be suspended or a clock may be
        /// wrong.
        "log.tombstone-keep" => pub tombstone_keep: Duration = Duration::from_secs(30 * 24 * 3600),
    }
}
