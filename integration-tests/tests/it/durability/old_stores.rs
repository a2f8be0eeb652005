//! The server reads the blocks, log, catalog and settings that an older version wrote, also after it has added data of its own. The old
//! data is in `integration-tests/testdata/stores`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree};
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_cpu, server};
use serde::Deserialize;
use serde_json::json;

use crate::durability::retries_elsewhere::block_is_within_one_day;
use crate::operations::admin::admin;
use crate::operations::backup::{self, list_times, restore_and_start};
use crate::queries::shards::{are_merged_shards, wait_for_live_blocks};

/// Flags that upgrade the catalogs to the newest format immediately, and make the compactor merge their blocks into shards.
const UPGRADE: [&str; 3] =
    ["catalog.upgrade-delay=0s", "compactor.compaction-interval=100ms", "compactor.block-services-max=16"];

/// The query results of the version that wrote the data.
#[derive(Debug, Deserialize)]
struct Store {
    written_by: String,
    /// The settings of the first tenant.
    settings: BTreeMap<String, String>,
    range_ms: [i64; 2],
    answers: Vec<Answer>,
}

#[derive(Debug, Deserialize)]
struct Answer {
    tenant: String,
    service: String,
    /// The self value of each stack.
    own: BTreeMap<String, i64>,
}

fn stores() -> anyhow::Result<Vec<PathBuf>> {
    let folder = flamelake_testkit::cargo_package_dir().join("testdata/stores");
    let mut found: Vec<PathBuf> =
        std::fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<std::io::Result<_>>()?;
    found.retain(|path| path.extension().is_some_and(|ending| ending == "json"));
    found.sort();
    ensure!(!found.is_empty(), "no store is there");
    Ok(found)
}

fn unpack(store: &Path, folder: &Path) -> anyhow::Result<()> {
    let unpacked =
        Command::new("tar").arg("-xzf").arg(store.with_extension("tar.gz")).arg("-C").arg(folder).status()?;
    ensure!(unpacked.success(), "unpack {}", store.display());
    Ok(())
}

/// Unpacks the data that a release has written into the folder of a server that has not started yet. The release's backup is unpacked next
/// to the data folder. Returns the path of the file with the expected query results.
pub(crate) fn unpack_store(release: &str, server: &Server) -> anyhow::Result<PathBuf> {
    let name = format!("{release}.json");
    let path = stores()?.into_iter().find(|path| path.ends_with(&name)).context("the store of that release")?;
    unpack(&path, server.data_folder().parent().context("data lie in a folder")?)?;
    Ok(path)
}

async fn expect_old_results(server: &Server, store: &Store) -> anyhow::Result<()> {
    for answer in &store.answers {
        let [start_ms, end_ms] = store.range_ms;
        let selector = format!("{{service_name={:?}}}", answer.service);
        let tree = query_cpu_tree(&server.tenant(&answer.tenant), &selector, TimeRange { start_ms, end_ms }).await?;
        let own: BTreeMap<String, i64> =
            tree.into_iter().filter(|(_, (_, own))| *own != 0).map(|(path, (_, own))| (path, own)).collect();
        ensure!(own == answer.own, "{}, {}: {own:?}, not {:?}", answer.tenant, answer.service, answer.own);
    }
    let tenant = &store.answers.first().context("an answer")?.tenant;
    let (_, settings) = server.tenant(tenant).json("settings.v1.SettingsService/Get", &json!({})).await?;
    for (name, value) in &store.settings {
        let is_it =
            |setting: &serde_json::Value| setting["name"] == name.as_str() && setting["value"] == value.as_str();
        ensure!(settings["settings"].as_array().is_some_and(|all| all.iter().any(is_it)), "{name}: {settings}");
    }
    Ok(())
}

/// Checks that `flamelake admin` finds no fault in a tenant's catalog and blocks.
fn verify_storage(data: &Path, tenant: &str) -> anyhow::Result<()> {
    for what in ["catalog", "blocks"] {
        let output = Command::new(server::binary_path()?)
            .args(["admin", what, "verify", tenant])
            .arg(format!("--storage.filesystem.dir={}", data.display()))
            .output()?;
        ensure!(output.status.success(), "{what} of {tenant}: {}", String::from_utf8_lossy(&output.stderr));
    }
    Ok(())
}

fn format_of(server: &Server) -> anyhow::Result<u32> {
    let (_, text) = admin(server, "catalog show team-a")?;
    Ok(text.lines().find_map(|line| line.strip_prefix("format")).context("a format")?.trim().parse()?)
}

#[tokio::test]
async fn rows_that_are_only_in_a_log_keep_a_rollback_possible() -> anyhow::Result<()> {
    for log in ["log.url=bucket", "log.url="] {
        // The first run plays the earlier release.
        let mut server = Server::prepare(ServerOptions::new().multitenant().flag(log))?;
        server.set_flags(&["catalog.format-max=1".to_owned()]);
        server.launch().await?;
        push_cpu(&server.tenant("team-a"), "shop", "main;work 1", now_ns()).await?;
        server.set_flags(&[]);
        server.kill_and_restart().await?;
        server.flush().await?;
        ensure!(format_of(&server)? == 1, "{log}");
    }
    Ok(())
}

#[tokio::test]
async fn a_backup_without_manifests_is_restored_and_continued() -> anyhow::Result<()> {
    restore_and_continue("0.2.0", 1).await
}

#[tokio::test]
async fn the_snapshots_of_the_first_release_with_manifests_are_restored_and_continued() -> anyhow::Result<()> {
    restore_and_continue("0.3.0", 2).await
}

/// Restores the backup that an older release has written, then adds a snapshot to that backup. `snapshots` is the number of snapshots that
/// it has at first.
async fn restore_and_continue(release: &str, snapshots: usize) -> anyhow::Result<()> {
    let options = || ServerOptions::new().for_golden_scenarios();
    let mut server = Server::prepare(options())?;
    let store: Store = serde_json::from_slice(&std::fs::read(unpack_store(release, &server)?)?)?;
    let place = backup::folder(&server.data_folder().with_file_name("backup"));
    let expect_whole = async |words: &str| {
        let copy = restore_and_start(words, &place, options()).await?;
        let tenant = copy.client().get_text("/api/v1/admin/tenants/team-a").await?;
        ensure!(tenant.contains("Team A") && copy.logged_errors().is_empty(), "{tenant}");
        expect_old_results(&copy, &store).await.with_context(|| words.to_owned())
    };
    expect_whole("restore").await?;
    expect_whole("restore team-a team-b").await?;

    // The next backup must keep the old snapshots, although all profiles of `team-a` have been deleted by then.
    server.launch().await?;
    let id = crate::operations::delete::delete(&server.tenant("team-a"), "{}").await?;
    backup::run("backup --keep 36500d", &backup::folder(&server.data_folder()), &place).await?;
    let times = list_times(&place).await?;
    ensure!(times.len() == snapshots + 1);
    expect_whole(&format!("restore --undo {id} --at {}", times[snapshots - 1])).await?;
    expect_whole(&format!("restore --undo {id}")).await
}

#[tokio::test]
async fn stores_of_older_versions_are_read_and_written_on() -> anyhow::Result<()> {
    for path in stores()? {
        let store: Store = serde_json::from_slice(&std::fs::read(&path)?)?;
        let mut server =
            Server::prepare(ServerOptions::new().for_golden_scenarios().flag("ingester.flush-interval=24h"))?;
        unpack(&path, server.data_folder().parent().context("data lie in a folder")?)?;
        let format_before = format_of(&server)?;
        server.launch().await.with_context(|| format!("on a store of {}", store.written_by))?;
        expect_old_results(&server, &store).await.with_context(|| store.written_by.clone())?;
        // The rows of the old log become a block in the current format, next to the old blocks in the same catalog.
        server.flush().await?;
        expect_old_results(&server, &store).await.context("after a flush")?;
        server.kill_and_restart().await?;
        expect_old_results(&server, &store).await.context("after a crash")?;
        ensure!(format_of(&server)? == format_before, "a rollback is possible during the delay");
        server.set_flags(&UPGRADE.map(str::to_owned));
        server.restart().await?;
        // The oldest data set has too few services for its blocks to be split into shards.
        let has_many = store.answers.len() > 16;
        for tenant in store.answers.iter().map(|answer| &answer.tenant) {
            let is_done = |lines: &[_]| match (format_before, has_many) {
                (1, true) => are_merged_shards(lines),
                (1, false) => lines.len() == 1,
                _ => lines.iter().all(|line| line["level"] == 3 || block_is_within_one_day(line)),
            };
            wait_for_live_blocks(&server.data_folder(), tenant, is_done).await?;
        }
        expect_old_results(&server, &store).await.context("in the newest format")?;
        server.stop().await?;
        for tenant in store.answers.iter().map(|answer| &answer.tenant) {
            verify_storage(&server.data_folder(), tenant)?;
        }
        ensure!(server.logged_errors().is_empty(), "{}: {:#?}", store.written_by, server.logged_errors());
    }
    Ok(())
}
