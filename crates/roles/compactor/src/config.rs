//! The configuration keys `compactor.*`.

use std::time::Duration;

use flamelake_config::{ByteSize, ConfigValueType};

flamelake_config::section! {
    /// Compactor: merges blocks, deletes data past its retention, and removes unused files.
    pub struct CompactorConfig {
        /// How often the compactor looks for data past its retention, unused files and unfinished deletes. The files of a tenant that has
        /// not changed are listed less often.
        "compactor.cleanup-interval" => pub cleanup_interval: Duration = Duration::from_secs(15 * 60),
        /// How long a block stays on the storage after it has passed the retention. Queries do not show it. If you raise the retention within
        /// this time, its profiles return. Findings, releases and a smaller `compactor.retention-size` wait equally long. Only time during
        /// which a compactor runs counts, or a querier for findings and releases. 0 = remove the block at once.
        "compactor.retention-grace" => pub retention_grace: Duration = Duration::from_secs(48 * 3600),
        /// Maximum size of the profiles, uploads and write-ahead log of a single server, or a share of its disk such as `80%`. At that
        /// size, new profiles displace the oldest ones of all tenants, whatever their retention. They also do if the disk is full
        /// sooner. A smaller size, or the first size of a server with profiles, applies after `compactor.retention-grace`. 0 = no limit.
        "compactor.retention-size" => pub retention_size: RetentionSize = RetentionSize::Bytes(ByteSize(0)),
        /// How often the compactor looks for blocks to merge. A tenant that has not changed is checked less often.
        "compactor.compaction-interval" => pub compaction_interval: Duration = Duration::from_secs(60),
        /// Number of tenants whose blocks are merged at the same time. Raise it if merging falls behind and CPU and memory are free: each
        /// merge can use `compactor.memory-bytes-max`. Four very small merges count as one.
        "compactor.compaction-concurrency" => pub compaction_concurrency: usize = 1,
        /// Maximum number of blocks in one merge. As soon as a time window (`compactor.first-window`) has this many new blocks, they are
        /// merged without waiting for its end.
        "compactor.blocks-per-merge-max" => pub blocks_per_merge_max: usize = 16,
        /// Length of the time windows for the first merge (level 1). New blocks from the same window are merged together.
        "compactor.first-window" => pub first_window: Duration = Duration::from_secs(2 * 3600),
        /// Length of the time windows for the second merge (level 2). Blocks from the same window are merged again into larger ones.
        "compactor.second-window" => pub second_window: Duration = Duration::from_secs(24 * 3600),
        /// How long after its end a merge window counts as complete. Profiles that arrive later are merged separately.
        "compactor.window-grace" => pub window_grace: Duration = Duration::from_secs(30 * 60),
        /// Memory budget of one merge. One eighth buffers rows; the rest holds the profile index and the symbols of a service. Blocks whose
        /// combined size exceeds a quarter of this budget are not merged. The budget also limits the partitions that one merge reads, to
        /// one per 4 KiB.
        "compactor.memory-bytes-max" => pub memory_bytes_max: ByteSize = ByteSize(1 << 30),
        /// Maximum number of services in a merged block. If a merge window has more, its services are divided among several blocks
        /// (shards), each with about a quarter of this number. A window that is too large for one merge is divided too.
        "compactor.block-services-max" => pub block_services_max: usize = 1024,
        /// Maximum number of unfinished deletes per tenant. Above it, new deletes are refused.
        "compactor.deletes-pending-max" => pub deletes_pending_max: usize = 100,
        /// Maximum time since the start of the last successful `flamelake admin backup`. Above it, the alert `FlamelakeBackupMissing`
        /// fires. The alert also fires if no backup has ever run. 0 = the limit is 36 hours, and the alert stays silent until a first
        /// backup has run.
        "compactor.backup-age-max" => pub backup_age_max: Duration = Duration::ZERO,
    }
}

/// The value of `compactor.retention-size`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetentionSize {
    /// A fixed size. 0 = no limit.
    Bytes(ByteSize),
    /// A share of the disk that holds `storage.filesystem.dir`, from 1 to 100.
    PercentOfDisk(u8),
}

impl ConfigValueType for RetentionSize {
    const KIND: &'static str = ByteSize::KIND;
    const EXPECTED: &'static str = "a size such as 40GiB, or a share of the disk from 1% to 100%, such as 80%";

    fn from_text(text: &str) -> Option<Self> {
        let Some(number) = text.trim().strip_suffix('%') else { return ByteSize::parse(text).map(Self::Bytes) };
        let percent = number.trim_end().parse().ok()?;
        (1..=100).contains(&percent).then_some(Self::PercentOfDisk(percent))
    }

    fn to_text(&self) -> String {
        match self {
            Self::Bytes(size) => size.to_text(),
            Self::PercentOfDisk(percent) => format!("{percent}%"),
        }
    }
}

/// Maximum number of tenants that the compactor checks or cleans up at the same time. Merges have a separate, lower limit, because they
/// need much memory.
pub(crate) const TENANTS_AT_ONCE: usize = 16;
/// How many small merges can run in place of one normal merge. Small merges mostly wait for the object store.
pub(crate) const SMALL_MERGES: u32 = 4;

impl CompactorConfig {
    /// Returns the total number of permits of the semaphore that limits concurrent merges. A normal merge takes [`SMALL_MERGES`] permits,
    /// and a merge of very small blocks takes one.
    pub(crate) fn merge_permits(&self) -> usize {
        self.compaction_concurrency
            .max(1)
            .saturating_mul(SMALL_MERGES as usize)
            .min(tokio::sync::Semaphore::MAX_PERMITS)
    }

    /// Maximum size of the rows that a merge holds in memory. A service with more rows is read in several parts.
    pub(crate) fn rows_bytes_max(&self) -> u64 {
        self.memory_bytes_max.0 / 8
    }
}
