//! A repair keeps what can be read of a damaged block, and takes only the rest from a backup (docs/design/backup.md#repairing-a-block).

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_sum, query_cpu_tree, tree_total};
use flamelake_integration_tests::faults::{copy_folder, list_files};
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_cpu, push_request, wait_until};
use flamelake_testkit::ProfileBuilder;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;
use tempfile::TempDir;

use super::{StorageSettings, delete_now, expect_refusal, folder, run};
use crate::durability::retries_elsewhere::{options_for_old_profiles, total};
use crate::operations::delete::{delete, wait_for_receipt};
use crate::operations::operators::checks::to_month;

const DAY_MS: i64 = 86_400_000;
const SERVICES: [&str; 3] = ["api", "cart", "shop"];
/// The number of profiles per service. The backup has the first `BACKED_UP` of them.
const PROFILES: usize = 8;
const BACKED_UP: usize = 3;
/// With so many stacks per profile, `samples.parquet` has several checksum chunks per service.
const MANY_STACKS: usize = 10_000;

/// A service, and the number of one of its profiles.
pub(crate) type Profiles = BTreeSet<(&'static str, usize)>;

fn list_profiles(count: usize) -> Profiles {
    SERVICES.into_iter().flat_map(|service| (0..count).map(move |number| (service, number))).collect()
}

fn list_all() -> Profiles {
    list_profiles(PROFILES)
}

pub(crate) fn list_backed_up() -> Profiles {
    list_profiles(BACKED_UP)
}

fn options() -> ServerOptions {
    let flags = ["findings.enabled=false", "compactor.cleanup-interval=200ms", "catalog.delete-delay=1s"];
    // The tests list what can still be read before a repair.
    options_for_old_profiles().flags(flags).flag("querier.partial-results=true")
}

/// What happens to a file of the block.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Damage {
    /// One byte changes, at this percentage of the file's length.
    Changed(&'static str, usize),
    Lost(&'static str),
}

/// A server with one merged block, and a backup from before the merge that has some of its profiles.
pub(crate) struct MergedDay {
    pub(crate) server: Server,
    backup: TempDir,
    /// The data folder as it was before any damage.
    intact: TempDir,
    block: String,
    start_ms: i64,
    /// The sum of the values of each profile of a service.
    totals: Vec<i64>,
}

impl MergedDay {
    /// Pushes and merges profiles with so many stacks each, and leaves the server stopped.
    pub(crate) async fn create(stacks: usize) -> anyhow::Result<Self> {
        let mut server = Server::prepare(options())?;
        server.set_flags(&["compactor.compaction-interval=1h".to_owned()]);
        server.launch().await?;
        let backup = tempfile::tempdir()?;
        let start_ms = (now_ns() / 1_000_000 / DAY_MS - 2) * DAY_MS;
        let mut random = StdRng::seed_from_u64(1);
        let mut totals = Vec::new();
        for number in 0..PROFILES {
            if number == BACKED_UP {
                server.flush().await?;
                run("backup", &folder(&server.data_folder()), &folder(backup.path())).await?;
            }
            let values: Vec<_> = (0..stacks).map(|_| random.random_range(1..1_i64 << 40)).collect();
            let lines = values.iter().enumerate().map(|(at, value)| format!("main;f{at} {value}\n"));
            let folded: String = lines.into_iter().collect();
            for service in SERVICES {
                push_cpu(&server.client(), service, &folded, time_ms(start_ms, number) * 1_000_000).await?;
            }
            totals.push(values.iter().sum());
        }
        server.flush().await?;
        server.set_flags(&[]);
        server.restart().await?;
        let blocks = server.data_folder().join("tenants/anonymous/blocks");
        wait_until("the merge and its cleanup", async || Ok(fs::read_dir(&blocks)?.count() == 1)).await?;
        server.stop().await?;
        let block = fs::read_dir(&blocks)?.next().context("a block")??.file_name().to_string_lossy().into_owned();
        let intact = tempfile::tempdir()?;
        copy_folder(&server.data_folder(), intact.path())?;
        Ok(Self { server, backup, intact, block, start_ms, totals })
    }

    /// Starts a new server on a copy of the intact data, in which the block has this damage.
    pub(crate) async fn start_with(&mut self, damage: Damage) -> anyhow::Result<()> {
        self.server = Server::prepare(options())?;
        copy_folder(self.intact.path(), &self.server.data_folder())?;
        match damage {
            Damage::Lost(file) => fs::remove_file(self.folder_in("blocks").join(file))?,
            Damage::Changed(file, percent) => change_a_byte(&self.folder_in("blocks").join(file), percent)?,
        }
        self.server.launch().await.map(drop)
    }

    fn folder_in(&self, name: &str) -> PathBuf {
        self.server.data_folder().join("tenants/anonymous").join(name).join(&self.block)
    }

    pub(crate) fn storage(&self) -> StorageSettings {
        folder(&self.server.data_folder())
    }

    pub(crate) fn backup(&self) -> StorageSettings {
        folder(self.backup.path())
    }

    /// Runs a command twice, and checks that the first run has left no damage. Returns what it has printed.
    async fn repair(&self, words: &str, backup: &StorageSettings) -> anyhow::Result<String> {
        let printed = run(words, &self.storage(), backup).await?;
        let again = run(words, &self.storage(), backup).await?;
        ensure!(!again.contains("damaged block") && again.contains("Objects copied: 0"), "{printed}{again}");
        self.verify().await?;
        Ok(printed)
    }

    pub(crate) async fn verify(&self) -> anyhow::Result<()> {
        run("blocks verify anonymous", &self.storage(), &Vec::new()).await.map(drop)
    }

    /// Returns the profiles that a flame graph shows. Fails if one is shown with a wrong total, or if the chart counts more than exist.
    pub(crate) async fn list_readable(&self) -> anyhow::Result<Profiles> {
        let mut readable = Profiles::new();
        for (service, number) in list_all() {
            let start_ms = time_ms(self.start_ms, number);
            let range = TimeRange { start_ms, end_ms: start_ms + 1000 };
            let selector = format!(r#"{{service_name="{service}"}}"#);
            let total = tree_total(&query_cpu_tree(&self.server.client(), &selector, range).await?);
            ensure!(total == 0 || total == self.totals[number], "profile {number} of {service} has the total {total}");
            readable.extend((total > 0).then_some((service, number)));
        }
        ensure!(self.measure_chart(&list_all()).await? < 1.000_001, "the chart counts profiles twice");
        Ok(readable)
    }

    /// Checks that the flame graphs and the chart have exactly these profiles.
    pub(crate) async fn expect(&self, expected: &Profiles) -> anyhow::Result<()> {
        let readable = self.list_readable().await?;
        ensure!(readable == *expected, "the readable profiles are {readable:?}, not {expected:?}");
        let share = self.measure_chart(expected).await?;
        ensure!(expected.is_empty() || (share - 1.0).abs() < 1e-9, "the chart has {share} times the profiles");
        Ok(())
    }

    /// Counts the usage again, and returns the number of profiles on the bill of the day's month.
    async fn count_billed(&self) -> anyhow::Result<u64> {
        let client = self.server.client();
        ensure!(client.post_status("/api/v1/admin/tenants/anonymous/recount").await? < 300);
        let path = format!("/api/v1/usage?by=service&month={}", to_month(self.start_ms));
        let usage: Value = serde_json::from_str(&client.get_text(&path).await?)?;
        let rows = usage["rows"].as_array().with_context(|| usage.to_string())?;
        Ok(rows.iter().filter_map(|row| row["profiles"].as_u64()).sum())
    }

    /// Returns the sum of the day's chart, as a multiple of the sum of `profiles`.
    async fn measure_chart(&self, profiles: &Profiles) -> anyhow::Result<f64> {
        let day = TimeRange { start_ms: self.start_ms, end_ms: self.start_ms + DAY_MS };
        let expected: i64 = profiles.iter().map(|(_, number)| self.totals[*number]).sum();
        Ok(query_cpu_sum(&self.server.client(), "{}", day).await? / expected as f64)
    }
}

fn change_a_byte(file: &Path, percent: usize) -> anyhow::Result<()> {
    let mut bytes = fs::read(file)?;
    let position = bytes.len() * percent / 100;
    bytes[position] ^= 1;
    Ok(fs::write(file, bytes)?)
}

fn time_ms(start_ms: i64, number: usize) -> i64 {
    start_ms + (1 + number as i64) * 60_000
}

#[tokio::test]
async fn a_changed_byte_costs_only_the_profiles_around_it() -> anyhow::Result<()> {
    let mut day = MergedDay::create(MANY_STACKS).await?;
    let damage = Damage::Changed("samples.parquet", 46);
    day.start_with(damage).await?;
    let before = day.list_readable().await?;
    ensure!(before.len() >= 2 * PROFILES, "the damage is in more than one service: {before:?}");

    let printed = day.repair("blocks repair anonymous", &Vec::new()).await?;
    let kept = day.list_readable().await?;
    let lost = &list_all() - &kept;
    ensure!(kept.is_superset(&before) && lost.len() < PROFILES, "lost: {lost:?}");
    ensure!(printed.contains(&format!("Blocks repaired: 1, profiles lost: {},", lost.len())), "{printed}");
    day.expect(&kept).await?;

    // A backup helps later, too.
    let with_backup = &kept | &list_backed_up();
    ensure!(with_backup != kept && with_backup != list_all(), "the backup should have a part of {lost:?}");
    day.repair("restore anonymous", &day.backup()).await?;
    day.expect(&with_backup).await?;

    day.start_with(damage).await?;
    let printed = day.repair("restore anonymous", &day.backup()).await?;
    let counts = format!("intact: {}, from the backup: {}.", kept.len(), with_backup.len() - kept.len());
    ensure!(printed.contains(&counts), "not {counts}: {printed}");
    day.expect(&with_backup).await
}

#[tokio::test]
async fn profiles_that_a_repair_has_lost_do_not_make_later_pushes_free() -> anyhow::Result<()> {
    let mut day = MergedDay::create(1).await?;
    day.start_with(Damage::Lost("samples.parquet")).await?;
    ensure!(day.count_billed().await? == list_all().len() as u64);

    day.repair("blocks repair anonymous", &Vec::new()).await?;
    let time_ns = time_ms(day.start_ms, PROFILES) * 1_000_000;
    push_cpu(&day.server.client(), "shop", "main;late 1", time_ns).await?;
    let billed = day.count_billed().await?;
    ensure!(billed == list_all().len() as u64 + 1, "{billed} profiles are billed");
    Ok(())
}

#[tokio::test]
async fn the_profiles_that_the_backup_lacks_are_named_and_their_files_kept() -> anyhow::Result<()> {
    let mut day = MergedDay::create(1).await?;
    for (damage, loss) in [
        (Damage::Lost("profiles.parquet"), r#"Lost: 5 of "api" from"#),
        (Damage::Changed("series.parquet", 50), r#"Lost: 5 of "api" from"#),
        (Damage::Changed("samples.parquet", 10), r#"Lost: 5 of "api" from"#),
    ] {
        day.start_with(damage).await?;
        let printed = day.repair("restore anonymous", &day.backup()).await?;
        ensure!(printed.contains("from the backup: 9.") && printed.contains(loss), "{damage:?}: {printed}");
        day.expect(&list_backed_up()).await?;
        ensure!(list_files(&day.folder_in("damaged"))?.len() >= 3, "the damaged files were not kept");
        ensure!(!day.folder_in("blocks").exists(), "the damaged files were not moved");
    }
    let client = day.server.client();
    let receipt = wait_for_receipt(&client, &delete(&client, r#"{service_name="cart"}"#).await?).await?;
    ensure!(receipt.to_string().contains("tenants/anonymous/damaged/"), "{receipt}");
    Ok(())
}

#[tokio::test]
async fn damage_that_flame_graphs_do_not_notice_costs_no_profile() -> anyhow::Result<()> {
    let mut day = MergedDay::create(3).await?;
    day.start_with(Damage::Changed("rollups.parquet", 10)).await?;
    let printed = day.repair(&format!("blocks repair anonymous {}", day.block.to_lowercase()), &Vec::new()).await?;
    ensure!(printed.contains("intact: 24,") && !day.folder_in("damaged").exists(), "{printed}");
    day.expect(&list_all()).await?;

    for (backup, incomplete) in [(Vec::new(), 24), (day.backup(), 15)] {
        day.start_with(Damage::Changed("frames.parquet", 10)).await?;
        let range = TimeRange { start_ms: day.start_ms, end_ms: day.start_ms + DAY_MS };
        let before = query_cpu_tree(&day.server.client(), "{}", range).await?;
        let printed = day.repair("blocks repair anonymous", &backup).await?;
        ensure!(printed.contains(&format!("without their source lines or trace ids: {incomplete}.")), "{printed}");
        ensure!(query_cpu_tree(&day.server.client(), "{}", range).await? == before, "the flame graph has changed");
        day.expect(&list_all()).await?;
    }
    expect_refusal("blocks repair anonymus", &day.storage(), &Vec::new(), "has no data of the tenant").await?;
    let unknown = "blocks repair anonymous 01ARZ3NDEKTSV4RRFFQ69G5FAV";
    expect_refusal(unknown, &day.storage(), &Vec::new(), "has no block").await
}

#[tokio::test]
async fn damaged_trace_ids_cost_no_profile() -> anyhow::Result<()> {
    const SAMPLES: i64 = 30_000;
    let server = Server::start(options().flag("compactor.compaction-interval=1h")).await?;
    let mut random = StdRng::seed_from_u64(1);
    let mut profile = ProfileBuilder::cpu().time_ns(now_ns());
    for _ in 0..SAMPLES {
        let trace = format!("{:032x}", random.random::<u128>());
        profile = profile.add_sample_with_labels("main;work", &[1], |labels| {
            labels.label("span_id", &trace[..16]).label("trace_id", &trace);
        });
    }
    let labels = [("__name__", "process_cpu"), ("service_name", "shop")];
    push(&server.client(), &push_request(&labels, vec![(profile.gzip(), "")])).await??;
    server.flush().await?;
    let files = list_files(&server.data_folder())?;
    change_a_byte(files.iter().find(|file| file.ends_with("samples.parquet")).context("a block")?, 50)?;

    let printed = run("blocks repair anonymous", &folder(&server.data_folder()), &Vec::new()).await?;
    ensure!(printed.contains("or trace ids: 1.") && total(&server.client()).await? == SAMPLES, "{printed}");
    Ok(())
}

#[tokio::test]
async fn a_delete_that_waits_for_a_damaged_block_ends_after_the_repair() -> anyhow::Result<()> {
    let mut day = MergedDay::create(1).await?;
    for damage in [Damage::Lost("frames.parquet"), Damage::Lost("profiles.parquet")] {
        day.start_with(damage).await?;
        let client = day.server.client();
        let id = delete(&client, r#"{service_name="cart"}"#).await?;
        let mut expected = &day.list_readable().await? | &list_backed_up();
        run("blocks repair anonymous", &day.storage(), &day.backup()).await?;
        wait_for_receipt(&client, &id).await?;
        expected.retain(|(service, _)| *service != "cart");
        day.expect(&expected).await?;
    }
    Ok(())
}

#[tokio::test]
async fn what_release_0_5_0_has_moved_aside_comes_back_unless_it_was_deleted() -> anyhow::Result<()> {
    let mut day = MergedDay::create(1).await?;
    // That release moved the whole block aside, and put the backup's profiles in its place.
    day.start_with(Damage::Lost("series.parquet")).await?;
    run("restore anonymous", &day.storage(), &day.backup()).await?;
    let kept = day.folder_in("damaged");
    fs::remove_dir_all(&kept)?;
    copy_folder(&day.intact.path().join("tenants/anonymous/blocks").join(&day.block), &kept)?;
    fs::write(kept.join("rollups.parquet"), "damaged")?;
    day.expect(&list_backed_up()).await?;
    delete_now(&day.server.client(), r#"{service_name="cart"}"#).await?;

    let mut expected = list_all();
    expected.retain(|(service, _)| *service != "cart");
    let printed = day.repair("blocks repair anonymous", &Vec::new()).await?;
    ensure!(printed.contains("brought back from damaged/: 10."), "{printed}");
    day.expect(&expected).await?;

    // Neither a second recovery nor a rebuilt catalog changes the result.
    fs::remove_file(kept.join("salvaged"))?;
    run("blocks repair anonymous", &day.storage(), &Vec::new()).await?;
    day.server.stop().await?;
    fs::remove_dir_all(day.server.data_folder().join("tenants/anonymous/catalog"))?;
    day.server.launch().await?;
    day.expect(&expected).await
}
