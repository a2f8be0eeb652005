//! Damage on disk: if any file of a tenant or a log is corrupted, truncated or deleted, the server still starts, reports what it leaves
//! out, and serves the rest (docs/formats/damage.md).
#![expect(clippy::print_stdout, reason = "which damage was done is what a reader of the test wants to see")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use flamelake_integration_tests::answers::{CPU, TimeRange, decode_flame_graph};
use flamelake_integration_tests::faults::{copy_folder, list_files, newest_log_file};
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_cpu};
use flamelake_testkit::seeded_rng;
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::{Value, json};

/// The number of flushes in the data set. Each creates a block with [`FRAMES`] unique stack frames.
const BLOCKS: usize = 5;
const FRAMES: usize = 4;
/// The number of profiles that are only in the log, each in its own segment.
const LOGGED: usize = 12;

fn options() -> ServerOptions {
    ServerOptions::new().flags(["catalog.checkpoint-every=2", "compactor.cleanup-interval=1h"])
}

/// The data folder of a killed server, with several blocks, a catalog and a log.
struct DataSet {
    folder: tempfile::TempDir,
    /// Each block's folder name under `tenants/anonymous/blocks` and its stack frames, oldest block first.
    blocks: Vec<(String, BTreeSet<String>)>,
    logged: BTreeSet<String>,
    options: fn() -> ServerOptions,
}

impl DataSet {
    async fn new() -> anyhow::Result<Self> {
        Self::with_options(options).await
    }

    async fn with_options(options: fn() -> ServerOptions) -> anyhow::Result<Self> {
        let mut server = Server::start(options()).await?;
        let time_ns = now_ns() - 60_000_000_000;
        let mut blocks: Vec<(String, BTreeSet<String>)> = Vec::new();
        for block in 0..BLOCKS {
            let frames: Vec<String> = (0..FRAMES).map(|n| format!("b{block}_{n}")).collect();
            for (at, frame) in frames.iter().enumerate() {
                push_cpu(&server.client(), "damage", &format!("main;{frame} 1"), time_ns + at as i64).await?;
            }
            server.flush().await?;
            let found = fs::read_dir(server.data_folder().join("tenants/anonymous/blocks"))?;
            let names = found.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
            let names: Vec<String> = names.collect::<anyhow::Result<_>>()?;
            let new = names.into_iter().find(|name| blocks.iter().all(|(known, _)| known != name));
            blocks.push((new.context("a new block")?, frames.into_iter().collect()));
        }
        let logged: Vec<String> = (0..LOGGED).map(|n| format!("log_{n}")).collect();
        for (at, frame) in logged.iter().enumerate() {
            push_cpu(&server.client(), "damage", &format!("main;{frame} 1"), time_ns + at as i64).await?;
        }
        server.kill()?;
        let folder = tempfile::tempdir()?;
        copy_folder(&server.data_folder(), folder.path())?;
        Ok(Self { folder, blocks, logged: logged.into_iter().collect(), options })
    }

    fn all(&self) -> BTreeSet<String> {
        self.blocks.iter().flat_map(|(_, frames)| frames).chain(&self.logged).cloned().collect()
    }

    /// Prepares a server on a copy of the data, without starting it.
    fn server(&self) -> anyhow::Result<Server> {
        let server = Server::prepare((self.options)())?;
        copy_folder(self.folder.path(), &server.data_folder())?;
        Ok(server)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Damage {
    Flip,
    Cut,
    Remove,
}

impl Damage {
    const ALL: [Self; 3] = [Self::Flip, Self::Cut, Self::Remove];

    /// Damages a file. A bit flip or truncation happens within its first `used` bytes.
    fn apply(self, file: &Path, used: usize, rng: &mut StdRng) -> anyhow::Result<()> {
        let mut bytes = fs::read(file).with_context(|| file.display().to_string())?;
        match self {
            Self::Flip => bytes[rng.random_range(used / 4..used)] ^= 1 << rng.random_range(0..8),
            Self::Cut => bytes.truncate(rng.random_range(0..used)),
            Self::Remove => return Ok(fs::remove_file(file)?),
        }
        Ok(fs::write(file, bytes)?)
    }
}

/// Queries a flame graph of all data. Returns its stack frames and, if the result is partial, the note on what is left out.
async fn frames(server: &Server) -> anyhow::Result<(BTreeSet<String>, Option<String>)> {
    let range = TimeRange::around_now();
    let request = json!({
        "profileTypeID": CPU, "labelSelector": "{}", "start": range.start_ms, "end": range.end_ms, "maxNodes": 1_048_576,
    });
    let method = "querier.v1.QuerierService/SelectMergeStacktraces";
    let (status, partial, answer) = server.client().json_with_partial_note(method, &request).await?;
    ensure!(status == 200, "{status} {answer}");
    let tree = decode_flame_graph(&serde_json::from_value(answer.get("flamegraph").cloned().unwrap_or(Value::Null))?)?;
    ensure!(tree.iter().all(|(path, (_, own))| *own == i64::from(path.contains(';'))), "counted twice: {tree:?}");
    let names = tree.keys().filter_map(|path| path.strip_prefix("main;")).map(str::to_owned).collect();
    Ok((names, partial))
}

/// Queries a merged pprof, which reads every table. Returns the note on what is left out, if any.
async fn pprof(server: &Server) -> anyhow::Result<Option<String>> {
    let range = TimeRange::around_now();
    let request = json!({ "profileTypeID": CPU, "labelSelector": "{}", "start": range.start_ms, "end": range.end_ms });
    let method = "querier.v1.QuerierService/SelectMergeProfile";
    let (status, partial, answer) = server.client().json_with_partial_note(method, &request).await?;
    ensure!(status == 200, "{status} {answer}");
    Ok(partial)
}

/// Checks that the server accepts and flushes new profiles, survives a restart, and has not panicked.
async fn expect_recovery(server: &mut Server) -> anyhow::Result<()> {
    push_cpu(&server.client(), "after", "main;after 1", now_ns()).await?;
    server.flush().await?;
    server.restart().await?;
    let (found, _) = frames(server).await?;
    ensure!(found.contains("after"), "what was pushed after the damage is missing: {found:?}");
    let log = server.log();
    ensure!(!log.contains("panicked at"), "{log}");
    Ok(())
}

/// Checks that a result has all stack frames, or else is marked as partial and lacks only frames that are listed in `at_stake`.
fn check_losses(
    set: &DataSet,
    found: &BTreeSet<String>,
    partial: Option<&str>,
    at_stake: &BTreeSet<String>,
) -> anyhow::Result<()> {
    let lost: BTreeSet<String> = set.all().difference(found).cloned().collect();
    ensure!(lost.is_subset(at_stake), "lost too: {:?}", lost.difference(at_stake));
    ensure!(lost.is_empty() || partial.is_some(), "lost without a word: {lost:?}");
    Ok(())
}

const BLOCK_FILES: [&str; 8] = [
    "series.parquet",
    "profiles.parquet",
    "samples.parquet",
    "stacks.parquet",
    "fnstacks.parquet",
    "frames.parquet",
    "functions.parquet",
    "block.json",
];

#[tokio::test]
async fn each_file_of_a_block() -> anyhow::Result<()> {
    let mut rng = seeded_rng("each_file_of_a_block");
    let set = DataSet::with_options(|| options().flag("querier.partial-results=true")).await?;
    for file in BLOCK_FILES {
        for damage in Damage::ALL {
            for warm in [false, true] {
                let (block, at_stake) = &set.blocks[rng.random_range(0..BLOCKS)];
                println!("{file} {damage:?} {}", if warm { "of a running server" } else { "of a stopped one" });
                let mut server = set.server()?;
                let path = server.data_folder().join("tenants/anonymous/blocks").join(block).join(file);
                let used = fs::metadata(&path)?.len() as usize;
                if warm {
                    server.launch().await?;
                    if rng.random_bool(0.5) {
                        check_losses(&set, &frames(&server).await?.0, None, &BTreeSet::new())?;
                    }
                }
                damage.apply(&path, used, &mut rng)?;
                if !warm {
                    server.launch().await?;
                }
                let (found, partial) = frames(&server).await?;
                check_losses(&set, &found, partial.as_deref(), at_stake)?;
                let pprof_note = pprof(&server).await?;
                if !warm {
                    // A pprof query reads every table, so it must notice the damage. Only a bit flip may hit bytes that are never read,
                    // such as page indexes.
                    ensure!(damage == Damage::Flip || pprof_note.is_some(), "no word about it");
                }
                for note in [partial, pprof_note].into_iter().flatten() {
                    ensure!(note.contains(block.as_str()), "{note} does not name {block}");
                    ensure!(server.log().contains(block.as_str()), "the log does not name {block}");
                    ensure!(
                        server.metric("flamelake_store_gateway_blocks_set_aside_total").await? > 0.0,
                        "not counted"
                    );
                    ensure!(server.metric("flamelake_querier_partial_answers_total").await? > 0.0, "not counted");
                }
                expect_recovery(&mut server).await.with_context(|| format!("{file} {damage:?} {warm}"))?;
                let (found, partial) = frames(&server).await?;
                check_losses(&set, &found, partial.as_deref(), at_stake)?;
            }
        }
    }
    Ok(())
}

#[tokio::test]
async fn only_the_queries_that_need_a_damaged_block_fail() -> anyhow::Result<()> {
    const MINUTE_NS: i64 = 60_000_000_000;
    let mut rng = seeded_rng("only_the_queries_that_need_a_damaged_block_fail");
    for (file, damage) in [("samples.parquet", Damage::Cut), ("block.json", Damage::Remove)] {
        let mut server = Server::start(options()).await?;
        let now = now_ns();
        push_cpu(&server.client(), "shop", "main;work 900", now - 10 * MINUTE_NS).await?;
        server.flush().await?;
        let block =
            fs::read_dir(server.data_folder().join("tenants/anonymous/blocks"))?.next().context("a block")??;
        push_cpu(&server.client(), "shop", "main;work 100", now - MINUTE_NS).await?;
        push_cpu(&server.client(), "cart", "main;work 10", now - 10 * MINUTE_NS).await?;
        server.flush().await?;
        server.stop().await?;
        let path = block.path().join(file);
        damage.apply(&path, fs::metadata(&path)?.len() as usize, &mut rng)?;
        server.launch().await?;

        let ask = async |selector: &str, minutes: i64| {
            let [start, end] = [now - minutes * MINUTE_NS, now].map(|ns| ns / 1_000_000);
            let request = json!({ "profileTypeID": CPU, "labelSelector": selector, "start": start, "end": end });
            server.client().json("querier.v1.QuerierService/SelectMergeStacktraces", &request).await
        };
        let (status, error) = ask("{}", 20).await?;
        ensure!(status == 500 && error["code"] == "data_loss", "{status} {error}");
        let message = error["message"].as_str().context("a message")?;
        ensure!(message.contains(&*block.file_name().to_string_lossy()), "{message}");
        ensure!(message.contains("docs/runbooks/storage.md#flamelakeblockdamaged"), "{message}");
        ensure!(ask("{}", 5).await?.1["flamegraph"]["total"] == "100", "another range");
        ensure!(ask(r#"{service_name="cart"}"#, 20).await?.1["flamegraph"]["total"] == "10", "another service");
    }
    Ok(())
}

#[tokio::test]
async fn each_object_of_a_catalog() -> anyhow::Result<()> {
    damage_catalog(DataSet::with_options(|| options().flag("catalog.format-max=1")).await?, 2).await
}

/// Checkpoints must not be more frequent in this test. Otherwise the catalog would count as large, and writing them would be left to the
/// compactor.
#[tokio::test]
async fn each_object_of_a_catalog_of_format_2() -> anyhow::Result<()> {
    let options = || ServerOptions::new().flags(["catalog.checkpoint-every=4", "compactor.cleanup-interval=1h"]);
    damage_catalog(DataSet::with_options(options).await?, 1).await
}

/// The content of a commit or checkpoint can be reconstructed from the blocks, so nothing is lost and results are not partial.
async fn damage_catalog(set: DataSet, checkpoints: usize) -> anyhow::Result<()> {
    let mut rng = seeded_rng("each_object_of_a_catalog");
    let catalog = Path::new("tenants/anonymous/catalog");
    let objects = list_files(&set.folder.path().join(catalog))?;
    ensure!(objects.len() >= BLOCKS + checkpoints, "{objects:?}");
    for object in &objects {
        let object = object.strip_prefix(set.folder.path())?;
        for damage in Damage::ALL {
            for warm in [false, true] {
                println!(
                    "{} {damage:?} {}",
                    object.display(),
                    if warm { "of a running server" } else { "of a stopped one" }
                );
                let mut server = set.server()?;
                if warm {
                    server.launch().await?;
                }
                let path = server.data_folder().join(object);
                if !path.is_file() {
                    continue; // The server may have deleted this file at startup.
                }
                damage.apply(&path, fs::metadata(&path)?.len() as usize, &mut rng)?;
                if !warm {
                    server.launch().await?;
                }
                let (found, partial) = frames(&server).await?;
                check_losses(&set, &found, partial.as_deref(), &BTreeSet::new())?;
                ensure!(partial.is_none(), "{partial:?}");
                expect_recovery(&mut server).await?;
                let (found, partial) = frames(&server).await?;
                check_losses(&set, &found, partial.as_deref(), &BTreeSet::new())?;
                ensure!(partial.is_none(), "{partial:?}");
            }
        }
    }
    Ok(())
}

/// All checkpoints and all commits except the last are deleted at once.
#[tokio::test]
async fn a_catalog_of_which_only_the_end_is_left() -> anyhow::Result<()> {
    let set = DataSet::new().await?;
    let mut server = set.server()?;
    let mut objects = list_files(&server.data_folder().join("tenants/anonymous/catalog"))?;
    let end = objects.iter().rposition(|path| !path.to_string_lossy().contains("checkpoints")).context("a commit")?;
    objects.remove(end);
    for object in objects {
        fs::remove_file(object)?;
    }
    server.launch().await?;
    let (found, partial) = frames(&server).await?;
    check_losses(&set, &found, partial.as_deref(), &BTreeSet::new())?;
    ensure!(server.metric("flamelake_catalog_damaged_objects_total").await? > 0.0, "not counted");
    expect_recovery(&mut server).await
}

/// The last commit is damaged after the log that it covers has been deleted. The block of that commit is then the only copy of those rows.
#[tokio::test]
async fn the_last_commit_when_its_log_is_gone() -> anyhow::Result<()> {
    for damage in Damage::ALL {
        let mut rng = seeded_rng("the_last_commit_when_its_log_is_gone");
        let set = DataSet::new().await?;
        let mut server = set.server()?;
        server.launch().await?;
        server.flush().await?;
        server.stop().await?;
        let commits = list_files(&server.data_folder().join("tenants/anonymous/catalog"))?;
        for log in list_files(&server.data_folder().join("log"))?.iter().filter(|path| path.extension().is_some()) {
            fs::remove_file(log)?;
        }
        let is_commit = |path: &&PathBuf| !path.to_string_lossy().contains("checkpoints");
        let last = commits.iter().rfind(is_commit).context("a commit")?;
        // Remove any checkpoint of this version, because it would make the commit redundant.
        let _ = fs::remove_file(last.with_file_name("checkpoints").join(last.file_name().context("a name")?));
        println!("{} {damage:?}", last.display());
        damage.apply(last, fs::metadata(last)?.len() as usize, &mut rng)?;
        server.launch().await?;
        let (found, partial) = frames(&server).await?;
        check_losses(&set, &found, partial.as_deref(), &BTreeSet::new())?;
        expect_recovery(&mut server).await?;
        check_losses(&set, &frames(&server).await?.0, None, &BTreeSet::new())?;
    }
    Ok(())
}

/// The offsets of the records in a log file, followed by the end of the last one.
fn records(bytes: &[u8]) -> Vec<usize> {
    let mut at: Vec<usize> =
        bytes.windows(4).enumerate().filter(|(_, window)| *window == b"FLJS").map(|(at, _)| at).collect();
    at.push(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
    at
}

#[tokio::test]
async fn a_log_in_the_middle_and_at_its_end() -> anyhow::Result<()> {
    let mut rng = seeded_rng("a_log_in_the_middle_and_at_its_end");
    let set = DataSet::new().await?;
    for place in ["a record in the middle", "the last record", "cut", "gone"] {
        println!("{place}");
        let mut server = set.server()?;
        let log = newest_log_file(&server.data_folder())?;
        let mut bytes = fs::read(&log)?;
        let records = records(&bytes);
        let middle = records.len() - 6;
        let last = records.len() - 2;
        let mut flip = |record: usize| {
            let at = rng.random_range(records[record]..records[record + 1]);
            bytes[at] ^= 0x10;
            fs::write(&log, &bytes)
        };
        // How many profiles may be lost, and whether the server can detect the loss. It cannot know what came after the last intact record.
        let (lost_max, is_known) = match place {
            "a record in the middle" => {
                flip(middle)?;
                (1, true)
            }
            "the last record" => {
                flip(last)?;
                (1, false)
            }
            "cut" => {
                fs::write(&log, &bytes[..records[middle] + 10])?;
                (records.len() - middle, false)
            }
            _ => {
                fs::remove_file(&log)?;
                (LOGGED, false)
            }
        };
        server.launch().await?;
        let (found, partial) = frames(&server).await?;
        let lost = set.all().difference(&found).count();
        ensure!(lost <= lost_max, "{place}: {lost} lost");
        if is_known {
            ensure!(lost == 0 || partial.is_some(), "{place}: lost without a word");
            ensure!(server.metric("flamelake_journal_damaged_records_total").await? > 0.0, "not counted");
            ensure!(server.log().contains("a damaged log record is excluded"), "not logged");
            let kept = list_files(&server.data_folder().join("log/damaged"))?;
            ensure!(kept.len() == 1, "the damaged file is kept: {kept:?}");
        }
        expect_recovery(&mut server).await.with_context(|| place.to_owned())?;
        if found.len() + lost != set.all().len() {
            bail!("{place}: {found:?}");
        }
    }
    Ok(())
}

/// The first file of a log is normally deleted once blocks cover it. If it disappears earlier, the server reports the loss.
#[tokio::test]
async fn the_first_file_of_a_log() -> anyhow::Result<()> {
    // A file holds two of these pushes.
    let mut server = Server::start(options().flag("log.file-bytes=32KiB")).await?;
    let time_ns = now_ns() - 60_000_000_000;
    for n in 0..40 {
        let folded: String = (0..100).map(|f| format!("main;f{n}_{f:0100} 1\n")).collect();
        push_cpu(&server.client(), "rotated", &folded, time_ns + n).await?;
    }
    server.kill()?;
    let logs: Vec<PathBuf> = list_files(&server.data_folder().join("log"))?;
    let logs: Vec<&PathBuf> = logs.iter().filter(|path| path.extension().is_some_and(|e| e == "log")).collect();
    ensure!(logs.len() > 2, "{logs:?}");
    fs::remove_file(logs[0])?;
    server.launch().await?;
    let (found, partial) = frames(&server).await?;
    ensure!(partial.is_some_and(|note| note.contains("log all/")), "no word about it");
    ensure!(found.iter().any(|name| name.starts_with("f39_")), "{found:?}");
    ensure!(server.metric("flamelake_ingester_log_damage_total").await? == 1.0, "not counted");
    expect_recovery(&mut server).await
}
