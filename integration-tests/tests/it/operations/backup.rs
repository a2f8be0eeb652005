//! Tests `flamelake admin backup` and `flamelake admin restore` while servers are running (docs/design/backup.md).

mod snapshots;
mod counts;
mod outcomes;
pub(crate) mod damage;
mod every_file;
pub(crate) mod divided_pushes;
mod room;
mod uploads;
mod rehearsal;

use std::fs;
use std::path::Path;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::faults::{copy_folder, list_files};
use flamelake_integration_tests::ledger::BackgroundPushers;
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, push_cpu, server, wait_until};
use flamelake_testkit::stores::{ObjectStoreKind, TestObjectStore};
use serde_json::{Value, json};

use crate::durability::retries_elsewhere::{options_for_old_profiles, total};
use crate::operations::delete::{FLAGS, delete, wait_for_receipt};

/// The settings that select a storage location, each written as `key=value` without leading dashes.
pub(crate) type StorageSettings = Vec<String>;

/// Returns the settings for a storage location in a local folder.
pub(crate) fn folder(path: &Path) -> StorageSettings {
    vec![format!("storage.filesystem.dir={}", path.display())]
}

fn bucket(store: &TestObjectStore) -> StorageSettings {
    store.flamelake_storage_flags().map(str::to_owned).collect()
}

/// Runs `flamelake admin WORDS` on a storage and its backup, and returns the output. If the command fails, the error contains the output.
pub(crate) async fn run(words: &str, storage: &StorageSettings, backup: &StorageSettings) -> anyhow::Result<String> {
    let mut command = tokio::process::Command::from(server::flamelake_command()?);
    command.kill_on_drop(true).arg("admin").args(words.split(' ')).args(storage.iter().map(|key| format!("--{key}")));
    let output = command.args(backup.iter().map(|key| key.replacen("storage.", "--backup.", 1))).output().await?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    ensure!(output.status.success(), "{words}: {text}");
    Ok(text)
}

/// Checks that `flamelake admin WORDS` fails and that its output contains `why`.
pub(crate) async fn expect_refusal(
    words: &str,
    storage: &StorageSettings,
    backup: &StorageSettings,
    why: &str,
) -> anyhow::Result<()> {
    let outcome = run(words, storage, backup).await;
    ensure!(outcome.as_ref().is_err_and(|error| error.to_string().contains(why)), "not {why:?}: {outcome:?}");
    Ok(())
}

/// Returns the times of the snapshots in Unix milliseconds, the oldest first.
pub(crate) async fn list_times(backup: &StorageSettings) -> anyhow::Result<Vec<i64>> {
    // The command can print notes after the JSON list, so parse only the first JSON value.
    let output = run("snapshots --output json", &Vec::new(), backup).await?;
    let listed: Vec<Value> = serde_json::Deserializer::from_str(&output).into_iter().next().context("a list")??;
    listed.iter().map(|snapshot| snapshot["at_ms"].as_i64().context("a time")).collect()
}

/// Runs the restore command `words` into an empty data folder, and starts a server on that folder.
pub(crate) async fn restore_and_start(
    words: &str,
    backup: &StorageSettings,
    options: ServerOptions,
) -> anyhow::Result<Server> {
    let mut server = Server::prepare(options)?;
    run(words, &folder(&server.data_folder()), backup).await?;
    server.launch().await?;
    Ok(server)
}

async fn push(server: &Server, tenant: &str, service: &str, value: u32) -> anyhow::Result<()> {
    push_cpu(&server.tenant(tenant), service, &format!("main;work {value}"), now_ns()).await
}

/// Deletes profiles, and waits until no query shows them.
pub(crate) async fn delete_now(client: &Client, selector: &str) -> anyhow::Result<String> {
    let id = delete(client, selector).await?;
    let path = format!("/api/v1/delete/{id}");
    wait_until("the rewrite", async || Ok(client.get_text(&path).await?.contains("rewritten_at_ms"))).await?;
    Ok(id)
}

/// Flips one bit in the first file under `root` whose path satisfies `is_chosen`.
pub(crate) fn flip_a_bit(root: &Path, is_chosen: impl Fn(&str) -> bool) -> anyhow::Result<()> {
    let file = list_files(root)?.into_iter().find(|file| is_chosen(&file.to_string_lossy())).context("a file")?;
    let mut bytes = fs::read(&file)?;
    let modified = fs::metadata(&file)?.modified()?;
    bytes[30] ^= 1;
    fs::write(&file, bytes)?;
    // Backdate the file so that a listing does not show it as recently modified, as with corruption on a bad disk.
    Ok(fs::File::options().write(true).open(file)?.set_modified(modified - std::time::Duration::from_secs(60))?)
}

/// Returns the storage settings plus a `testing.storage-faults` rule that injects `fault`.
pub(crate) fn with_fault(storage: &StorageSettings, fault: &str) -> StorageSettings {
    [&storage[..], &[format!("testing.storage-faults={fault}")]].concat()
}

/// Runs `flamelake admin tenants WORDS` against a server without tokens.
async fn manage(server: &Server, words: &str) -> anyhow::Result<String> {
    run(&format!("tenants {words} --url {}", server.url()), &Vec::new(), &Vec::new()).await
}

async fn erase(server: &Server, tenant: &str) -> anyhow::Result<()> {
    manage(server, &format!("remove {tenant} --grace 0s --yes --wait")).await.map(drop)
}

fn options() -> ServerOptions {
    options_for_old_profiles()
        .multitenant()
        .flags(FLAGS)
        .flags(["findings.enabled=false", "distributor.push.timeout=60s"])
}

#[tokio::test]
async fn a_backup_has_the_rows_of_the_log_and_the_documents_and_copies_them_once() -> anyhow::Result<()> {
    for log in ["log.url=bucket", "log.url="] {
        let server = Server::start(options().flag(log)).await?;
        let to = tempfile::tempdir()?;
        let storage = folder(&server.data_folder());
        let backup = folder(to.path());
        push(&server, "small", "shop", 1).await?;
        server.flush().await?;
        push(&server, "small", "shop", 10).await?;
        push(&server, "new", "shop", 7).await?;
        let setting = json!({"setting": {"name": "theme", "value": "dark"}});
        server.tenant("small").json("settings.v1.SettingsService/Set", &setting).await?;
        run("backup", &storage, &backup).await?;
        let again = run("backup", &storage, &backup).await?;
        ensure!(again.contains("Objects copied: 0 (0 B), removed: 0"), "{again}");
        push(&server, "small", "shop", 100).await?;
        let one_block = run("backup", &storage, &backup).await?;
        ensure!(one_block.contains("Objects copied: 8 ") && one_block.contains("removed: 0"), "{one_block}");

        let mut copy = restore_and_start("restore small", &backup, options().flag(log)).await?;
        ensure!((total(&copy.tenant("small")).await?, total(&copy.tenant("new")).await?) == (111, 0));
        let (_, settings) = copy.tenant("small").json("settings.v1.SettingsService/Get", &json!({})).await?;
        ensure!(settings["settings"][0]["value"] == "dark", "{settings}");
        expect_refusal("restore", &folder(&copy.data_folder()), &backup, "in use").await?;
        copy.stop().await?;
        expect_refusal("restore", &folder(&copy.data_folder()), &backup, "already has data of tenant small").await?;
        run("restore new", &folder(&copy.data_folder()), &backup).await?;
        copy.launch().await?;
        ensure!(total(&copy.tenant("new")).await? == 7 && copy.logged_errors().is_empty());
        // A storage that was restored from a backup can write its next snapshot to that same backup.
        run("backup", &folder(&copy.data_folder()), &backup).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_delete_reaches_nightly_backups_and_plain_copies() -> anyhow::Result<()> {
    let mut server = Server::start(options().flag("compactor.blocks-per-merge-max=2")).await?;
    let to = tempfile::tempdir()?;
    let plain = tempfile::tempdir()?;
    for night in 0..2 {
        push(&server, "t", "secret", 1000).await?;
        push(&server, "t", "shop", 1).await?;
        server.flush().await?;
        if night == 1 {
            wait_for_receipt(&server.tenant("t"), &delete(&server.tenant("t"), r#"{service_name="secret"}"#).await?)
                .await?;
        }
        run("backup", &folder(&server.data_folder()), &folder(to.path())).await?;
        server.stop().await?;
        copy_folder(&server.data_folder(), plain.path())?;
        server.launch().await?;
    }
    let has_secret = |root: &Path| -> anyhow::Result<bool> {
        let descriptions = list_files(root)?.into_iter().filter(|file| file.ends_with("block.json"));
        Ok(descriptions.filter_map(|file| fs::read_to_string(file).ok()).any(|text| text.contains("secret")))
    };
    ensure!(!has_secret(to.path())? && has_secret(plain.path())?);
    let mut by_hand = Server::prepare(options())?;
    copy_folder(plain.path(), &by_hand.data_folder())?;
    by_hand.launch().await?;
    let of_plain = restore_and_start("restore", &folder(plain.path()), options()).await?;
    for copy in [restore_and_start("restore", &folder(to.path()), options()).await?, of_plain, by_hand] {
        ensure!(total(&copy.tenant("t")).await? == 2);
        wait_for_receipt(&copy.tenant("t"), &delete(&copy.tenant("t"), r#"{service_name="later"}"#).await?).await?;
        ensure!(total(&copy.tenant("t")).await? == 2 && !has_secret(&copy.data_folder())?);
    }
    Ok(())
}

#[tokio::test]
async fn a_backup_that_is_killed_at_any_write_restores_the_old_or_the_new_state() -> anyhow::Result<()> {
    let server = Server::start(options()).await?;
    let first = tempfile::tempdir()?;
    push(&server, "t", "shop", 1).await?;
    run("backup", &folder(&server.data_folder()), &folder(first.path())).await?;
    push(&server, "t", "shop", 10).await?;
    server.flush().await?;
    for nth in 1.. {
        let to = tempfile::tempdir()?;
        copy_folder(first.path(), to.path())?;
        let faults = to.path().join("faults.yaml");
        fs::write(&faults, format!("testing: {{storage-faults: 'put tenants/ abort-after nth:{nth}'}}"))?;
        let words = format!("backup --backup.config.file={}", faults.display());
        if run(&words, &folder(&server.data_folder()), &folder(to.path())).await.is_ok() {
            ensure!(nth == 10, "eight files and a checkpoint, not {nth} - 1");
            break;
        }
        let copy = restore_and_start("restore", &folder(to.path()), options()).await?;
        ensure!(total(&copy.tenant("t")).await? == 1, "write {nth}");
        // Only the first iteration waits for the killed backup's lock to expire. Later iterations delete the lock to save time.
        if nth > 1 {
            fs::remove_dir_all(to.path().join("running"))?;
        }
        let resumed = run("backup", &folder(&server.data_folder()), &folder(to.path())).await?;
        ensure!(resumed.contains("blocks: 1, profiles: 2") && resumed.contains("removed: 8"), "{resumed}");
    }
    let faults = first.path().join("faults.yaml");
    fs::write(&faults, "testing: {storage-faults: 'put snapshots/ abort-after'}")?;
    let words = format!("backup --backup.config.file={}", faults.display());
    ensure!(run(&words, &folder(&server.data_folder()), &folder(first.path())).await.is_err());
    ensure!(total(&restore_and_start("restore", &folder(first.path()), options()).await?.tenant("t")).await? == 11);
    Ok(())
}

#[tokio::test]
async fn a_mistake_or_damage_does_not_overwrite_a_backup() -> anyhow::Result<()> {
    let server = Server::start(options()).await?;
    let other = Server::start(options()).await?;
    let to = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    push(&server, "t", "shop", 1).await?;
    run("backup", &storage, &backup).await?;
    expect_refusal("backup", &storage, &storage, "data of a server").await?;
    expect_refusal("backup", &storage, &Vec::new(), "specify the location of the backup").await?;
    expect_refusal("backup typo", &storage, &backup, "has no tenant of that name").await?;
    expect_refusal("restore", &backup, &storage, "is a backup").await?;
    expect_refusal("backup", &folder(&other.data_folder()), &backup, "none of the backup's tenants").await?;
    for to in [&backup, &folder(&to.path().join("new"))] {
        expect_refusal("backup --replace", &folder(tempfile::tempdir()?.path()), to, "no server has written").await?;
    }
    push(&other, "t", "shop", 5).await?;
    expect_refusal("backup", &folder(&other.data_folder()), &backup, "no profile in common").await?;

    let damage = |root: &Path| -> anyhow::Result<()> {
        let file = list_files(root)?.into_iter().find(|file| file.ends_with("samples.parquet")).context("a block")?;
        let mut bytes = fs::read(&file)?;
        bytes[10] ^= 1;
        Ok(fs::write(file, bytes)?)
    };
    server.flush().await?;
    damage(&server.data_folder())?;
    expect_refusal("backup", &storage, &backup, "checksum differs").await?;
    ensure!(total(&restore_and_start("restore", &backup, options()).await?.tenant("t")).await? == 1);
    run("backup --replace", &folder(&other.data_folder()), &backup).await?;
    ensure!(total(&restore_and_start("restore", &backup, options()).await?.tenant("t")).await? == 5);
    damage(to.path())?;
    expect_refusal("restore", &folder(tempfile::tempdir()?.path()), &backup, "checksum differs").await
}

#[tokio::test]
async fn compactors_export_how_the_last_backup_ended() -> anyhow::Result<()> {
    let mut server = Server::start(options()).await?;
    let to = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    let read = async |server: &Server, name: &str| server.metric(&format!("flamelake_backup_{name}_seconds")).await;
    push(&server, "t", "shop", 1).await?;
    ensure!(read(&server, "age_max").await? == 0.0, "no backup is expected yet");

    let began_s = (now_ns() / 1_000_000_000) as f64;
    run("backup", &storage, &backup).await?;
    wait_until("the default age", async || Ok(read(&server, "age_max").await? == 36.0 * 3600.0)).await?;
    let success_s = read(&server, "last_success_timestamp").await?;
    ensure!(success_s >= began_s && read(&server, "last_failure_timestamp").await? == 0.0);
    expect_refusal("backup typo", &storage, &backup, "has no tenant of that name").await?;
    wait_until("the failure", async || Ok(read(&server, "last_failure_timestamp").await? >= success_s)).await?;
    ensure!(read(&server, "last_success_timestamp").await? == success_s);
    run("backup", &storage, &backup).await?;
    wait_until("its end", async || Ok(read(&server, "last_failure_timestamp").await? == 0.0)).await?;

    // If `compactor.backup-age-max` is set, the server exports the backup metrics even though no backup has ever run.
    fs::remove_file(server.data_folder().join("last-backup.json"))?;
    server.set_flags(&["compactor.backup-age-max=8d".to_owned()]);
    server.restart().await?;
    wait_until("the configured age", async || Ok(read(&server, "age_max").await? == 8.0 * 86_400.0)).await?;
    ensure!(read(&server, "last_success_timestamp").await? == 0.0);
    Ok(())
}

#[tokio::test]
async fn a_copy_passes_through_every_kind_of_store() -> anyhow::Result<()> {
    let stores = [ObjectStoreKind::Azurite, ObjectStoreKind::GcsMock, ObjectStoreKind::Minio]
        .map(|kind| TestObjectStore::start("a_copy_passes", kind));
    let [Some(azure), Some(gcs), Some(s3)] = stores else { return Ok(()) };
    let server = Server::start(options()).await?;
    push(&server, "t", "shop", 3).await?;
    // This file is large enough that the backup has to copy it in several chunks.
    let large = "tenants/t/adhoc/large";
    let content = (0..9_000_000_u32).map(|at| (at % 251) as u8).collect::<Vec<_>>();
    fs::create_dir_all(server.data_folder().join("tenants/t/adhoc"))?;
    fs::write(server.data_folder().join(large), &content)?;
    run("backup", &folder(&server.data_folder()), &bucket(&azure)).await?;
    run("restore", &bucket(&gcs), &bucket(&azure)).await?;
    let on_another_disk = run("backup --log.url=file:///nonexistent/log", &bucket(&gcs), &bucket(&s3)).await?;
    ensure!(on_another_disk.contains("/nonexistent/log on another disk"), "{on_another_disk}");
    let copy = restore_and_start("restore", &bucket(&s3), options()).await?;
    ensure!(total(&copy.tenant("t")).await? == 3 && fs::read(copy.data_folder().join(large))? == content);
    Ok(())
}

#[tokio::test]
async fn a_cluster_on_minio_is_backed_up_under_load() -> anyhow::Result<()> {
    let Some(minio) = TestObjectStore::start("a_cluster_on_minio", ObjectStoreKind::Minio) else { return Ok(()) };
    let quick = [
        "ingester.flush-interval=2s",
        "compactor.blocks-per-merge-max=2",
        "catalog.delete-delay=10s",
        "log.flush-interval=100ms",
    ];
    let Some(mut cluster) =
        Cluster::prepare("a_cluster_on_minio", options_for_old_profiles().flags(FLAGS).flags(quick))?
    else {
        return Ok(());
    };
    for name in ["a", "b"] {
        cluster.add_with_flags(name, "all", &minio.flamelake_storage_flags().collect::<Vec<_>>()).await?;
    }
    let clients = [cluster.client("a"), cluster.client("b")];
    let to = tempfile::tempdir()?;
    let pushers = BackgroundPushers::start_on(&clients, 0);
    let merges = async |cluster: &mut Cluster| {
        let of_a = cluster.server("a").metric("flamelake_compactor_merges_total").await?;
        anyhow::Ok(of_a + cluster.server("b").metric("flamelake_compactor_merges_total").await?)
    };
    let mut rounds = Vec::new();
    for client in &clients {
        // The ledger does not record this profile, so its check fails if the profile is still present after the delete and the restore.
        push_cpu(client, "secret", "main;secret 1", now_ns()).await?;
        let before = merges(&mut cluster).await?;
        wait_until("a merge", async || Ok(merges(&mut cluster).await? > before)).await?;
        run("backup", &bucket(&minio), &folder(to.path())).await?;
        let id = delete(client, r#"{service_name="secret"}"#).await?;
        let acknowledged = pushers.ledger().snapshot();
        run("backup", &bucket(&minio), &folder(to.path())).await?;
        let kept = tempfile::tempdir()?;
        copy_folder(to.path(), kept.path())?;
        rounds.push((kept, id, acknowledged));
    }
    // The restores need no load. On a busy machine, pushes during them would pile up more blocks than the compactors can merge.
    let ledger = pushers.stop().await?;
    for (kept, id, acknowledged) in rounds {
        let copy = restore_and_start("restore", &folder(kept.path()), options_for_old_profiles().flags(FLAGS)).await?;
        wait_for_receipt(&copy.client(), &id).await?;
        ledger.verify_snapshot(&copy.client(), &acknowledged).await?;
        ensure!(copy.logged_errors().is_empty(), "{:?}", copy.logged_errors());
    }
    expect_refusal("restore", &bucket(&minio), &folder(to.path()), "in use").await?;
    // Each merge gives the next backup something new, so wait for as long as the compactors make progress.
    let mut has_nothing_new = false;
    while !has_nothing_new {
        let before = merges(&mut cluster).await?;
        wait_until("a backup with nothing new, or another merge", async || {
            has_nothing_new = run("backup", &bucket(&minio), &folder(to.path())).await?.contains("Objects copied: 0 ");
            Ok(has_nothing_new || merges(&mut cluster).await? > before)
        })
        .await?;
    }
    cluster.expect_no_repairs()
}
