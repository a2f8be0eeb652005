//! Damages each file of a block in three ways. A repair loses profiles only if no copy of the damaged data is stored
//! (docs/design/backup.md#repairing-a-block).

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{CallTree, TimeRange, query_cpu_sum, query_cpu_tree, tree_total};
use flamelake_integration_tests::faults::{copy_folder, list_files};
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_request, wait_until};
use flamelake_testkit::ProfileBuilder;
use tempfile::TempDir;

use super::{StorageSettings, delete_now, folder, run};
use crate::durability::retries_elsewhere::options_for_old_profiles;
use crate::operations::size_limit::restart_with;

const DAY_MS: i64 = 86_400_000;
/// The number of profiles of a service in each of two flushes. From 1,000 profiles on, a merged block has all optional tables.
const SERVICES: [(&str, i64); 3] = [("cart", 2), ("mail", 3), ("shop", 600)];
const FILES_OF_A_BLOCK: usize = 13;
const HOURLY_SUMS: [&str; 5] = [
    "retention-period=1d",
    "hourly-retention-period=400d",
    "compactor.retention-grace=0s",
    "compactor.cleanup-interval=200ms",
    "compactor.compaction-interval=200ms",
];
/// The files whose content cannot be derived from the others. Flame graphs can do without `frames.parquet`.
const ORIGINALS: [&str; 5] =
    ["series.parquet", "profiles.parquet", "samples.parquet", "stacks.parquet", "functions.parquet"];

/// What else holds the profiles of the damaged block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OtherCopy {
    None,
    /// The blocks from which it was merged.
    Sources,
    /// The blocks from before a delete, which also hold deleted profiles.
    SourcesWithDeletedRows,
    /// The block whose profiles it has replaced with hourly sums.
    SingleProfiles,
    /// A backup from before the merge.
    Backup,
}

#[derive(Clone, Copy, Debug)]
enum Harm {
    ChangedByte,
    Truncated,
    Deleted,
}

impl Harm {
    fn apply(self, file: &Path) -> anyhow::Result<()> {
        let mut bytes = fs::read(file)?;
        let middle = bytes.len() / 2;
        match self {
            Self::ChangedByte => bytes[middle] ^= 1,
            Self::Truncated => bytes.truncate(middle),
            Self::Deleted => return Ok(fs::remove_file(file)?),
        }
        Ok(fs::write(file, bytes)?)
    }
}

fn options() -> ServerOptions {
    let flags = ["findings.enabled=false", "catalog.upgrade-delay=0s", "compactor.compaction-interval=1h"];
    options_for_old_profiles().flags(flags)
}

/// A storage with one live block.
struct Storage {
    intact: TempDir,
    backup: TempDir,
    /// The folder of the live block, relative to the storage.
    block: PathBuf,
    day: TimeRange,
    tree: CallTree,
}

async fn push_half(server: &Server, start_ms: i64) -> anyhow::Result<()> {
    for (service, count) in SERVICES {
        let build = |number: i64| {
            let profile = ProfileBuilder::cpu().time_ns((start_ms + 10_000 * number) * 1_000_000);
            let stack = format!("main;{service};step{}", number % 3);
            let profile =
                profile.source_file("main.go").add_sample(&stack, &[number + 1]).add_sample("main;idle", &[7]);
            (profile.duration_ns(10_000_000_000).gzip(), "")
        };
        let labels = [("__name__", "process_cpu"), ("service_name", service)];
        push(&server.client(), &push_request(&labels, (0..count).map(build).collect())).await??;
    }
    server.flush().await
}

async fn list_live_blocks(storage: &StorageSettings) -> anyhow::Result<Vec<String>> {
    let listed = run("blocks list anonymous", storage, &Vec::new()).await?;
    let words = listed.lines().filter_map(|line| line.split(' ').next());
    Ok(words.filter(|word| word.len() == 26).map(str::to_owned).collect())
}

impl Storage {
    async fn create(copy: OtherCopy) -> anyhow::Result<Self> {
        let mut server = Server::start(options()).await?;
        let storage = folder(&server.data_folder());
        let backup = tempfile::tempdir()?;
        let start_ms = (now_ns() / 1_000_000 / DAY_MS - 2) * DAY_MS;
        let day = TimeRange { start_ms, end_ms: start_ms + DAY_MS };
        push_half(&server, start_ms + 60_000).await?;
        push_half(&server, start_ms + 6_060_000).await?;
        run("backup", &storage, &folder(backup.path())).await?;

        restart_with(&mut server, &["compactor.compaction-interval=200ms"]).await?;
        wait_until("the merge", async || Ok(list_live_blocks(&storage).await?.len() == 1)).await?;
        if copy == OtherCopy::SourcesWithDeletedRows {
            delete_now(&server.client(), r#"{service_name="mail"}"#).await?;
        }
        if copy == OtherCopy::SingleProfiles {
            let merged = list_live_blocks(&storage).await?;
            restart_with(&mut server, &HOURLY_SUMS).await?;
            wait_until("the hourly sums", async || Ok(list_live_blocks(&storage).await? != merged)).await?;
        }
        let tree = query_cpu_tree(&server.client(), "{}", day).await?;
        server.stop().await?;

        let live = list_live_blocks(&storage).await?.pop().context("a block")?;
        let blocks = Path::new("tenants/anonymous/blocks");
        let intact = tempfile::tempdir()?;
        copy_folder(&server.data_folder(), intact.path())?;
        for block in fs::read_dir(intact.path().join(blocks))? {
            let block = block?.path();
            if matches!(copy, OtherCopy::None | OtherCopy::Backup) && !block.ends_with(&live) {
                fs::remove_dir_all(block)?;
            }
        }
        Ok(Self { intact, backup, block: blocks.join(live), day, tree })
    }

    /// Repairs a copy of the storage in which `file` is damaged, and checks what is left. No server runs before the repair has ended.
    async fn damage_and_repair(&self, file: &str, harm: Harm, copy: OtherCopy) -> anyhow::Result<()> {
        let mut server = Server::prepare(options())?;
        copy_folder(self.intact.path(), &server.data_folder())?;
        harm.apply(&server.data_folder().join(&self.block).join(file))?;
        let storage = folder(&server.data_folder());
        let backup = if copy == OtherCopy::Backup { folder(self.backup.path()) } else { Vec::new() };
        let printed = run("blocks repair anonymous", &storage, &backup).await?;

        let has_no_copy = copy == OtherCopy::None;
        let loses_profiles = has_no_copy && ORIGINALS.contains(&file);
        let loses_lines = has_no_copy && file == "frames.parquet";
        ensure!(printed.contains("Blocks repaired: 1,"), "{printed}");
        ensure!(printed.contains("profiles lost: 0,") != loses_profiles, "{printed}");
        ensure!(printed.contains("without their source lines") == loses_lines, "{printed}");
        run("blocks verify anonymous", &storage, &Vec::new()).await?;

        server.launch().await?;
        let expected = if loses_profiles { CallTree::new() } else { self.tree.clone() };
        let tree = query_cpu_tree(&server.client(), "{}", self.day).await?;
        ensure!(tree == expected, "the flame graph is {tree:?}, not {expected:?}: {printed}");
        let chart = query_cpu_sum(&server.client(), "{}", self.day).await?;
        ensure!(chart == tree_total(&expected) as f64, "the chart has {chart}: {printed}");
        Ok(())
    }
}

async fn damage_every_file(copy: OtherCopy) -> anyhow::Result<()> {
    let storage = Storage::create(copy).await?;
    let files = list_files(&storage.intact.path().join(&storage.block))?;
    ensure!(files.len() == FILES_OF_A_BLOCK || copy == OtherCopy::SingleProfiles, "the block has {files:?}");
    for file in &files {
        let name = file.file_name().and_then(|name| name.to_str()).context("a name")?;
        for harm in [Harm::ChangedByte, Harm::Truncated, Harm::Deleted] {
            storage.damage_and_repair(name, harm, copy).await.with_context(|| format!("{name}: {harm:?}"))?;
        }
    }
    Ok(())
}

#[tokio::test]
async fn what_can_be_derived_from_the_other_files_costs_no_profile() -> anyhow::Result<()> {
    damage_every_file(OtherCopy::None).await
}

#[tokio::test]
async fn no_profile_is_lost_while_the_sources_of_a_merge_are_stored() -> anyhow::Result<()> {
    damage_every_file(OtherCopy::Sources).await
}

#[tokio::test]
async fn the_sources_do_not_bring_deleted_profiles_back() -> anyhow::Result<()> {
    damage_every_file(OtherCopy::SourcesWithDeletedRows).await
}

#[tokio::test]
async fn no_hourly_sum_is_lost_while_its_profiles_are_stored() -> anyhow::Result<()> {
    damage_every_file(OtherCopy::SingleProfiles).await
}

#[tokio::test]
async fn no_profile_is_lost_that_a_backup_has() -> anyhow::Result<()> {
    damage_every_file(OtherCopy::Backup).await
}
