//! Starts the servers that answer the recorded requests, and moves their profiles from the head into blocks with sums.

use std::path::Path;

use anyhow::ensure;
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::faults::list_files;
use flamelake_integration_tests::{Client, Server, ServerOptions, wait_until};

use super::answers_folder;
use super::fleet::{Fleet, Half};

/// A cache that is too small for the larger call trees, so that the querier finds their nodes in several rounds.
pub(super) const SMALL_CACHE: &str = "querier.cache-bytes-max=64KiB";

/// The flags of a server that merges its blocks at once.
const COMPACTING: [&str; 2] = ["compactor.compaction-interval=100ms", "compactor.cleanup-interval=1s"];

/// Where the profiles are stored when a query reads them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    /// All are in the memory of ingesters.
    Head,
    /// One half is in blocks, and the other in the memory of ingesters.
    HalfAndHalf,
    /// All are in the blocks that ingesters have written.
    Blocks,
    /// The compactor has merged the blocks into one per week, and has added precomputed sums.
    Sums,
}

/// The options of a server that keeps old profiles, and that leaves them where they are until the test moves them.
pub(super) fn options() -> ServerOptions {
    let limits = format!("runtime-config.file={}", answers_folder().join("limits.yaml").display());
    ServerOptions::new().multitenant().high_rate_limits().flag(&limits).flags([
        "validation.reject-older-than=0",
        "retention-period=0",
        // Several limits are derived from it, and would otherwise depend on the machine.
        "memory.limit=4GiB",
        "findings.enabled=false",
        "ingester.flush-interval=1h",
        "compactor.compaction-interval=1h",
        "catalog.upgrade-delay=0s",
    ])
}

/// Starts a single server, and pushes all profiles to it.
pub(super) async fn start_with_all_in_head(fleet: &Fleet) -> anyhow::Result<Server> {
    let server = Server::start(options()).await?;
    fleet.push(&server.client(), Half::First).await?;
    fleet.push(&server.client(), Half::Second).await?;
    Ok(server)
}

/// Gives a single server the layout [`Layout::Sums`].
pub(super) async fn compact_server(server: &mut Server, fleet: &Fleet) -> anyhow::Result<()> {
    server.flush().await?;
    server.set_flags(&COMPACTING.map(str::to_owned));
    server.restart().await?;
    wait_for_sums(&server.client(), &server.data_folder(), fleet).await
}

/// Gives a cluster the layout [`Layout::Sums`] by starting its compactor. The ingesters must have been flushed.
pub(super) async fn compact_cluster(cluster: &mut Cluster, fleet: &Fleet) -> anyhow::Result<()> {
    cluster.add_with_flags("compactor", "compactor", &COMPACTING).await?;
    wait_for_sums(&cluster.client("compactor"), cluster.bucket_folder(), fleet).await
}

/// Waits until each tenant has one block per week, which the compactor does not merge any further.
async fn wait_for_sums(compactor: &Client, storage: &Path, fleet: &Fleet) -> anyhow::Result<()> {
    let metric = format!("flamelake_compactor_merges_total{{level=\"3\"}} {}", fleet.week_count());
    let is_merged = async || Ok(compactor.get_text("/metrics").await?.lines().any(|line| line == metric));
    wait_until(&metric, is_merged).await?;
    let files = list_files(storage)?;
    for table in ["rollup_samples.parquet", "service_samples.parquet", "pushes.parquet"] {
        ensure!(files.iter().any(|file| file.iter().any(|name| name == table)), "no block has {table}");
    }
    Ok(())
}
