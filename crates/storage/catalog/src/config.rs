//! The configuration keys `catalog.*`.

use std::time::Duration;

use flamelake_config::ByteSize;

flamelake_config::section! {
    /// The catalog: lists of the blocks of each tenant.
    pub struct CatalogConfig {
        /// How long files of removed blocks and old catalog versions are kept. Set it to at least twice the longest time that a process may
        /// be suspended or a clock may be wrong.
        "catalog.delete-delay" => pub delete_delay: Duration = Duration::from_secs(2 * 3600),
        /// How long a compactor must have seen a block that the catalog does not list before it deletes the block. It deletes only
        /// unfinished uploads, and blocks whose rows are in other blocks.
        "catalog.orphan-grace" => pub orphan_grace: Duration = Duration::from_secs(24 * 3600),
        /// Number of commits between two checkpoints of a catalog. More commits make a cold start slower.
        "catalog.checkpoint-every" => pub checkpoint_every: u64 = 64,
        /// Highest storage format to which catalogs and merged blocks are upgraded: 1 to 4. In a cluster, the lowest value of all
        /// members applies. Earlier releases cannot read later formats. Tenants that already have a later format keep it.
        "catalog.format-max" => pub format_max: u32 = crate::CATALOG_FORMAT_MAX,
        /// How long all cluster members must have supported a new storage format before the first tenant is upgraded to it. Until then, you
        /// can roll back. If the storage is empty at startup, there is no delay.
        "catalog.upgrade-delay" => pub upgrade_delay: Duration = Duration::from_secs(3600),
        /// Maximum size of the catalogs that are kept in memory. Other catalogs are read from the bucket when they are needed. One catalog
        /// that is larger than this is kept too. A querier uses up to a quarter more for the lists of services in blocks.
        "catalog.cache-bytes-max" => pub cache_bytes_max: ByteSize = ByteSize(2 << 30),
        /// Maximum number of tenants whose catalog is kept in memory.
        "catalog.cached-tenants-max" => pub cached_tenants_max: usize = 10_000,
        /// Maximum number of blocks in all catalogs that are kept in memory.
        "catalog.cached-blocks-max" => pub cached_blocks_max: usize = 1_000_000,
    }
}
