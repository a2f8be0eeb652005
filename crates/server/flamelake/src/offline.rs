//! `flamelake admin …`: inspects the bucket and the write-ahead logs without a server. All stored data is treated as possibly damaged.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_block::verify::verify_block;
use flamelake_catalog::{CatalogState, CatalogStore, CatalogVerificationReport};
use flamelake_cli::terminal::print_to_stdout;
use flamelake_cli::{ErrorWithExitCode, show_time};
use flamelake_journal::{
    JournalConfig, LogStore, ReplayableLogHandle, WriteAheadLogSegment, open_log_store, open_replayable_logs,
};
use flamelake_model::TenantId;
use flamelake_object_storage::{Bucket, StoreFeatureCheck};
use flamelake_runtime::clock::SystemClock;
use futures::StreamExt as _;
use indicatif::{ProgressBar, ProgressStyle};
use prometheus::Registry;

use crate::arbiter::{open_existing_bucket, version_id_implies_versioning};
use crate::config::ServerSettings;
use crate::help::admin_usage;
use crate::single;
use crate::wiring::log_url;

/// Splits the arguments into the words of an admin command and the flags after them.
pub(crate) fn split(arguments: &[String]) -> (Vec<&str>, &[String]) {
    let words = arguments.iter().take_while(|argument| !argument.starts_with('-')).count();
    (arguments[..words].iter().map(String::as_str).collect(), &arguments[words..])
}

/// The storage that the commands read.
struct Offline {
    bucket: Bucket,
    catalog: CatalogStore,
    journal: JournalConfig,
    registry: Registry,
}

/// Runs the admin command that the words name.
pub(crate) async fn run(words: &[&str], settings: &ServerSettings) -> anyhow::Result<()> {
    let clock = SystemClock::shared();
    let registry = Registry::new();
    let bucket = open_existing_bucket(settings, &clock, &registry)?;
    // A rebuild moves damaged objects within the tenant's folder. The other commands write nothing there.
    let bucket = match words {
        ["catalog", "rebuild", _] => crate::tenant_keys::for_command(bucket, settings)?,
        _ => bucket,
    };
    let catalog = CatalogStore::new(bucket.clone(), clock, settings.catalog.clone(), &registry);
    let journal = JournalConfig { url: log_url(settings), ..settings.journal.clone() };
    let offline = Offline { bucket, catalog, journal, registry };
    match words {
        ["blocks", "list", tenant] => offline.blocks_list(&parse(tenant)?).await,
        ["blocks", "inspect", tenant, block] => offline.blocks_inspect(&parse(tenant)?, block).await,
        ["blocks", "verify", tenant] => offline.blocks_verify(&parse(tenant)?, None).await,
        ["blocks", "verify", tenant, block] => offline.blocks_verify(&parse(tenant)?, Some(block)).await,
        ["catalog", "show", tenant] => offline.catalog_show(&parse(tenant)?).await,
        ["catalog", "verify", tenant] => offline.catalog_verify(&parse(tenant)?).await,
        ["catalog", "rebuild", tenant] => offline.catalog_rebuild(&parse(tenant)?).await,
        ["storage", "probe"] => probe_store(&offline.bucket, settings).await,
        ["rotate-secret"] => crate::cluster_secret::rotate(&offline.bucket, settings).await,
        ["log", "list"] => offline.log_list(None).await,
        ["log", "list", ingester] => offline.log_list(Some(ingester)).await,
        ["log", "inspect", ingester] => offline.log_inspect(ingester, None).await,
        ["log", "inspect", ingester, epoch] => offline.log_inspect(ingester, Some(epoch)).await,
        ["log", "abandon"] => abandon_logs(&offline.bucket).await,
        _ => bail!(ErrorWithExitCode::Usage(format!("no such command: {}\n\n{}", words.join(" "), admin_usage(words)))),
    }
}

async fn probe_store(bucket: &Bucket, settings: &ServerSettings) -> anyhow::Result<()> {
    let findings = bucket.check_required_store_features(version_id_implies_versioning(settings)).await;
    for StoreFeatureCheck { what, outcome } in &findings {
        print_to_stdout(&match outcome {
            Ok(text) => format!("good    {what}: {text}\n"),
            Err(text) => format!("FAILED  {what}: {text}\n"),
        })?;
    }
    let failed = findings.iter().filter(|finding| finding.outcome.is_err()).count();
    ensure!(
        failed == 0,
        "{failed} of {} checks failed: see docs/operations/storage.md for what the object store must support",
        findings.len()
    );
    Ok(())
}

async fn abandon_logs(bucket: &Bucket) -> anyhow::Result<()> {
    for folder in single::abandon_logs(bucket, &SystemClock::shared()).await? {
        print_to_stdout(&format!("{}: abandoned; profiles that were only in this log are lost\n", folder.display()))?;
    }
    Ok(())
}

fn parse(tenant: &str) -> anyhow::Result<TenantId> {
    TenantId::parse(tenant).with_context(|| format!("tenant {tenant:?}"))
}

impl Offline {
    async fn state(&self, tenant: &TenantId) -> anyhow::Result<Arc<CatalogState>> {
        Ok(self.catalog.load(tenant).await?)
    }

    async fn blocks_list(&self, tenant: &TenantId) -> anyhow::Result<()> {
        let state = self.state(tenant).await?;
        let mut text = format!(
            "{:<26}  LEVEL  {:<20}  {:<20}  SERVICES  PROFILES     SAMPLES       BYTES  SHARD\n",
            "BLOCK", "FROM", "TO"
        );
        for block in state.blocks.values() {
            writeln!(
                text,
                "{}  {:>5}  {:<20}  {:<20}  {:>8}  {:>8}  {:>10}  {:>10}  {}",
                block.ulid,
                block.level,
                format_time(block.min_time_ns),
                format_time(block.max_time_ns),
                block.partition_count(),
                block.profile_count(),
                block.sample_count(),
                block.bytes,
                block.shard
            )?;
        }
        writeln!(text, "{} live blocks, catalog version {}", state.blocks.len(), state.version)?;
        print_to_stdout(&text)
    }

    async fn blocks_inspect(&self, tenant: &TenantId, block: &str) -> anyhow::Result<()> {
        let ulid = Ulid::from_string(block).with_context(|| format!("block {block:?}"))?;
        let bytes = self.bucket.get(&format!("tenants/{tenant}/blocks/{ulid}/block.json")).await?;
        let meta = BlockMeta::from_json(&bytes)?;
        print_to_stdout(&(serde_json::to_string_pretty(&meta)? + "\n"))
    }

    async fn blocks_verify(&self, tenant: &TenantId, block: Option<&str>) -> anyhow::Result<()> {
        let blocks = match block {
            Some(block) => vec![Ulid::from_string(block).with_context(|| format!("block {block:?}"))?],
            None => self.state(tenant).await?.blocks.keys().copied().collect(),
        };
        let style = ProgressStyle::with_template("{bar:30} {pos}/{len} blocks {eta}")
            .unwrap_or_else(|_| ProgressStyle::default_bar());
        let bar = ProgressBar::new(blocks.len() as u64).with_style(style);
        let mut faulty = 0;
        for ulid in &blocks {
            let faults = match verify_block(&self.bucket, tenant, *ulid).await {
                Ok(faults) => faults,
                Err(error) => vec![format!("{error}")],
            };
            faulty += usize::from(!faults.is_empty());
            for fault in faults {
                bar.suspend(|| print_to_stdout(&format!("{ulid}: {fault}\n")))?;
            }
            bar.inc(1);
        }
        bar.finish_and_clear();
        print_to_stdout(&format!("{} blocks read, {faulty} with faults\n", blocks.len()))?;
        if faulty > 0 {
            bail!(
                "{faulty} blocks are damaged or could not be read; their ids are listed above. Queries skip unreadable data and report that it is missing. \
                 Run `flamelake admin blocks repair {tenant}`, with the --backup.* flags if you have a backup"
            );
        }
        Ok(())
    }

    async fn catalog_show(&self, tenant: &TenantId) -> anyhow::Result<()> {
        let state = self.state(tenant).await?;
        let mut text = format!(
            "version  {}\nblocks   {} live, {} removed and not yet deleted\nfloor    {}\n",
            state.version,
            state.blocks.len(),
            state.removed.len(),
            state.floor
        );
        writeln!(text, "format   {}", state.format)?;
        for (log, through) in &state.covered {
            writeln!(text, "covered  {log} through {through}")?;
        }
        for mark in &state.marks {
            writeln!(text, "open     {mark}")?;
        }
        for lost in &state.lost {
            writeln!(text, "lost     {} from {} to {}", lost.log, lost.from + 1, lost.to)?;
        }
        print_to_stdout(&text)
    }

    async fn catalog_verify(&self, tenant: &TenantId) -> anyhow::Result<()> {
        let CatalogVerificationReport { state, damage, adoptable, incomplete, kept } =
            self.catalog.verify(tenant).await?;
        let mut text = String::new();
        for (key, reason) in &damage {
            writeln!(text, "{key}: damaged: {reason}")?;
        }
        for block in &adoptable {
            writeln!(
                text,
                "{block}: complete, but no commit names it (a flush is in progress, or the commit was lost)"
            )?;
        }
        for block in &incomplete {
            writeln!(text, "{block}: live, but files are missing or have the wrong size")?;
        }
        for (block, reason) in &kept {
            writeln!(text, "{block}: not live, and kept: {reason}")?;
        }
        let live = state.blocks.len();
        let missing = incomplete.len();
        let uncommitted = adoptable.len();
        let summary =
            format!("{live} live blocks, {missing} missing, {uncommitted} without a commit, {} kept", kept.len());
        print_to_stdout(&format!("{text}version {}, {summary}\n", state.version))?;
        ensure!(
            damage.is_empty(),
            "the catalog is damaged: some files of tenant {tenant}'s list of blocks cannot be used (listed above). \
             A running server repairs the catalog automatically. To repair it now, run `flamelake admin catalog rebuild {tenant}`"
        );
        ensure!(
            missing == 0,
            "{missing} blocks in the tenant's catalog have missing or truncated files; their ids are listed above. \
             Restore their folders in tenants/{tenant}/blocks from older object versions in the bucket, or run `flamelake admin blocks repair {tenant}`, \
             with the --backup.* flags if you have a backup"
        );
        ensure!(
            kept.is_empty(),
            "{} blocks in the bucket are missing from tenant {tenant}'s list of blocks, so queries ignore them. Flamelake cannot safely \
             add them to that list or delete them, for the reasons shown above. To fix this, see docs/runbooks/compactor.md#flamelakeblockskept",
            kept.len()
        );
        Ok(())
    }

    async fn catalog_rebuild(&self, tenant: &TenantId) -> anyhow::Result<()> {
        let (rescued, state) = self.catalog.rebuild_from_stored_blocks(tenant).await?;
        for block in &rescued {
            print_to_stdout(&format!("{block}: live again\n"))?;
        }
        print_to_stdout(&format!(
            "{} blocks made live; version {}, {} live blocks\n",
            rescued.len(),
            state.version,
            state.blocks.len()
        ))
    }

    /// Opens the storage of the write-ahead logs. Fails if `log.url` names a missing folder, because an inspection command must not create
    /// it.
    fn logs(&self) -> anyhow::Result<Arc<dyn LogStore>> {
        if let Some(folder) = self.journal.url.strip_prefix("file://") {
            ensure!(Path::new(folder).is_dir(), "the write-ahead log folder {folder} does not exist: check --log.url");
        }
        Ok(open_log_store(&self.journal, &self.bucket, SystemClock::shared(), &self.registry)?)
    }

    async fn log_list(&self, only: Option<&str>) -> anyhow::Result<()> {
        let logs = self.logs()?;
        let mut text = format!("{:<30}  {:<26}  BYTES\n", "INGESTER", "EPOCH");
        for ingester in logs.ingesters().await?.iter().filter(|name| only.is_none_or(|only| only == *name)) {
            for epoch in open_replayable_logs(&logs, ingester, None).await? {
                if is_deleted(&epoch).await {
                    continue;
                }
                writeln!(text, "{ingester:<30}  {:<26}  {}", epoch.id().epoch, bytes_of(&epoch).await)?;
            }
        }
        print_to_stdout(&text)
    }
}

impl Offline {
    /// Lists the segments of an ingester's write-ahead log. It does not seal the log against further writes, because the ingester may still
    /// be running.
    async fn log_inspect(&self, ingester: &str, only: Option<&str>) -> anyhow::Result<()> {
        let logs = self.logs()?;
        let epochs = open_replayable_logs(&logs, ingester, None).await?;
        ensure!(
            !epochs.is_empty(),
            "ingester {ingester:?} has no log: run `flamelake admin log list` to see which ingesters have a write-ahead log"
        );
        let mut covered = Watermarks::default();
        print_to_stdout(&format!(
            "{:<26}  {:>10}  {:<30}  {:>8}  {:>12}  STATE\n",
            "EPOCH", "SEGMENT", "TENANT", "FRAMES", "BYTES"
        ))?;
        for epoch in epochs.iter().filter(|epoch| only.is_none_or(|only| epoch.id().epoch.to_string() == only)) {
            let mut segments = epoch.read_segments_after(0).await?;
            while let Some(segment) = segments.next().await {
                match segment {
                    Ok(segment) => print_to_stdout(&self.lines(epoch, &segment, &mut covered).await?)?,
                    Err(error) => print_to_stdout(&format!("{:<26}  {error}\n", epoch.id().epoch))?,
                }
            }
        }
        Ok(())
    }

    /// Formats one line for each tenant in a segment.
    async fn lines(
        &self,
        epoch: &ReplayableLogHandle,
        segment: &WriteAheadLogSegment,
        covered: &mut Watermarks,
    ) -> anyhow::Result<String> {
        let mut tenants: BTreeMap<&TenantId, (usize, usize)> = BTreeMap::new();
        for entry in &segment.entries {
            let (frames, bytes) = tenants.entry(&entry.tenant).or_default();
            *frames += entry.frames.len();
            *bytes += entry.encoded_len();
        }
        let epoch_id = epoch.id().epoch;
        let seq = segment.seq;
        if tenants.is_empty() {
            let what = if segment.tombstone { "tombstone: the log is sealed" } else { "empty" };
            return Ok(format!("{epoch_id}  {seq:>10}  {what}\n"));
        }
        let mut text = String::new();
        for (tenant, (frames, bytes)) in tenants {
            let through = self.covered(tenant, &epoch.log_name(), covered).await?;
            let state = if seq <= through { "in blocks" } else { "in this log only" };
            writeln!(text, "{epoch_id}  {seq:>10}  {:<30}  {frames:>8}  {bytes:>12}  {state}", tenant.as_str())?;
        }
        Ok(text)
    }

    /// Returns the number of the last segment of the write-ahead log `log` whose rows are already in the tenant's blocks. `known` caches
    /// the results.
    async fn covered(&self, tenant: &TenantId, log: &str, known: &mut Watermarks) -> anyhow::Result<u64> {
        let key = (tenant.clone(), log.to_owned());
        if let Some(&through) = known.get(&key) {
            return Ok(through);
        }
        let through = self.state(tenant).await?.last_flushed_segment(log);
        known.insert(key, through);
        Ok(through)
    }
}

/// The last segment whose rows are stored in blocks, by tenant and write-ahead log.
type Watermarks = BTreeMap<(TenantId, String), u64>;

/// Whether nothing is left of a log but its end marker, which stays in a bucket for `log.tombstone-keep`.
async fn is_deleted(epoch: &ReplayableLogHandle) -> bool {
    match epoch.read_segments_after(0).await {
        Ok(mut segments) => segments.next().await.is_none(),
        Err(_) => false,
    }
}

async fn bytes_of(epoch: &ReplayableLogHandle) -> String {
    epoch.size_bytes().await.map_or_else(|error| error.to_string(), |bytes| bytes.to_string())
}

fn format_time(ns: i64) -> String {
    show_time(ns.div_euclid(1_000_000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_come_before_flags() {
        let given: Vec<String> = ["blocks", "list", "t", "--storage.backend=s3", "x"].map(str::to_owned).to_vec();
        let (words, flags) = split(&given);
        assert_eq!(words, ["blocks", "list", "t"]);
        assert_eq!(flags, ["--storage.backend=s3", "x"]);
    }
}
