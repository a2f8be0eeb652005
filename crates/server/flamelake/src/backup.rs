//! `flamelake admin backup`, `snapshots`, `restore` and `blocks repair`: opens the storage, the backup and their write-ahead logs, and
//! prints the progress.

mod command;
mod status;

use std::collections::BTreeSet;
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use flamelake_backup::{
    BackupRequest, ProgressCounters, ProgressEvent, ProgressReporter, RepairCounts, RepairRequest, RestoreRequest,
    RestoredProfileCounts, SnapshotSummary, StorageOrBackup, find_stored_tenants, find_tenants_of_snapshot,
    format_timestamp, list_snapshots,
};
use flamelake_cli::terminal::{print_to_stderr, print_to_stdout};
use flamelake_journal::{BucketLogStore, FileLogStore, JournalMetrics, LogLocation, LogStore};
use flamelake_model::{NamePattern, TenantId};
use flamelake_object_storage::{Bucket, backup_status};
use flamelake_ring::{ClusterMemberRecord, MemberStoreKeyChange, open_member_store};
use flamelake_runtime::clock::SystemClock;
use indicatif::{HumanBytes, ProgressBar};
use prometheus::Registry;

use self::command::{Action, BackupFlags};
pub(crate) use self::command::{Command, take_place};
use self::status::Job;
use crate::arbiter::{open_bucket, open_existing_bucket};
use crate::config::ServerSettings;
use crate::single::recorded_disks;
use crate::storage_name::name_storage;

/// How often the progress is printed as a line if the output is not a terminal.
const LINE_EVERY: Duration = Duration::from_secs(30);
const REDRAW_EVERY: Duration = Duration::from_millis(200);

/// Runs a backup command. `server` has the settings of the servers. In `backup`, the keys `storage.*` give the location of the backup.
pub(crate) async fn run(
    command: Command,
    server: &ServerSettings,
    backup: Option<&ServerSettings>,
) -> anyhow::Result<()> {
    let Command { mut tenants, patterns, action } = command;
    let require_backup = || backup.context("specify the location of the backup with the --backup.* flags");
    let progress = ProgressCounters::default();
    let bar = ProgressBar::new_spinner();
    // Ignore write errors, so that the copy continues if standard output is closed.
    let listener = |event: ProgressEvent| drop(bar.suspend(|| print_to_stdout(&describe(event))));
    let report = ProgressReporter { progress: &progress, listener: &listener };
    let work = async {
        match action {
            Action::List { is_json } => {
                let backup = require_backup()?;
                let place = to_place(open_backup(backup).await?, Vec::new(), backup);
                let report =
                    ProgressReporter { listener: &|event| print_to_stderr(describe(event).trim_end()), ..report };
                tenants.extend(find_tenants_of_snapshot(&place, &patterns, None, report).await?);
                let snapshots = list_snapshots(&place, &tenants.into_iter().collect::<Vec<_>>(), report).await?;
                print_to_stdout(&if is_json {
                    format!("{:#}\n", serde_json::json!(snapshots))
                } else {
                    tabulate(&snapshots)
                })?;
                Ok(None)
            }
            Action::Backup(flags) => {
                back_up(tenants, &patterns, flags, server, require_backup()?, report).await?;
                Ok(Some("backed up".to_owned()))
            }
            Action::Repair { tenant, block, at_ms } => {
                let source = match backup {
                    Some(backup) => {
                        let bucket = open_backup(backup).await?;
                        Some(to_place(bucket.clone(), open_logs(backup, &bucket).await?, backup))
                    }
                    None => None,
                };
                let bucket = open_existing_bucket(server, &SystemClock::shared(), &Registry::new())?;
                let bucket = crate::tenant_keys::for_command(bucket, server)?;
                let storage = to_place(crate::retention_size::limit(bucket, server), Vec::new(), server);
                let repair = RepairRequest { storage: &storage, backup: source.as_ref(), tenant, block, at_ms, report };
                let RepairCounts { blocks, lost, recovered } = repair.run().await?;
                Ok(Some(format!(
                    "verified. Blocks repaired: {blocks}, profiles lost: {lost}, brought back from damaged/: {recovered}"
                )))
            }
            Action::Restore { at_ms, new_name, undo } => {
                let backup = require_backup()?;
                let source = open_backup(backup).await?;
                let bucket = crate::tenant_keys::for_command(open_target(server)?, server)?;
                let bucket = crate::retention_size::limit(bucket, server);
                let exclusion = exclude_servers(server, &bucket).await?;
                let evidence_of_use = exclusion.as_ref().err().cloned();
                let source = to_place(source.clone(), open_logs(backup, &source).await?, backup);
                // Also open the write-ahead logs of the storage that is being restored. The restore then counts profiles that are not in
                // blocks yet as already present.
                let storage = to_place(bucket.clone(), open_logs(server, &bucket).await?, server);
                tenants.extend(find_tenants_of_snapshot(&source, &patterns, at_ms, report).await?);
                let restore = RestoreRequest {
                    backup: &source,
                    storage: &storage,
                    tenants,
                    new_name,
                    at_ms,
                    undo,
                    evidence_of_use,
                    report,
                };
                let RestoredProfileCounts { expected, found } = restore.run().await?;
                anyhow::Ok(Some(format!("restored and verified. Profiles expected: {expected}, found: {found}")))
            }
        }
    };
    let outcome = tokio::select! {
        outcome = Box::pin(work) => outcome,
        never = show(&progress, &bar) => match never {},
    };
    bar.finish_and_clear();
    let Some(what) = outcome? else { return Ok(()) };
    let [objects, bytes, removed] =
        [&progress.objects, &progress.bytes, &progress.removed].map(|count| count.load(Ordering::Relaxed));
    print_to_stdout(&format!("{what}. Objects copied: {objects} ({}), removed: {removed}\n", HumanBytes(bytes)))
}

/// Takes a snapshot, and records the outcome for each tenant in the storage. Fails if any tenant has failed.
async fn back_up(
    mut tenants: BTreeSet<TenantId>,
    patterns: &[NamePattern],
    flags: BackupFlags,
    server: &ServerSettings,
    backup: &ServerSettings,
    report: ProgressReporter<'_>,
) -> anyhow::Result<()> {
    let BackupFlags { keep, force_replace, verify_all, is_watched } = flags;
    let words = tenants.iter().map(ToString::to_string).chain(patterns.iter().map(ToString::to_string));
    let mut job = Job { place: name_storage(backup), tenants: words.collect(), is_watched, began_ms: now_ms() };
    let bucket = open_existing_bucket(server, &SystemClock::shared(), &Registry::new())?;
    let take_snapshot = async {
        let target = to_place(reach_backup(open_target(backup), backup).await?, Vec::new(), backup);
        let storage = to_place(bucket.clone(), open_logs(server, &bucket).await?, server);
        tenants.extend(find_stored_tenants(&storage, patterns, report).await?);
        job.tenants.extend(tenants.iter().map(ToString::to_string));
        BackupRequest { storage: &storage, backup: &target, tenants, keep, force_replace, verify_all, report }
            .run()
            .await
    };
    let outcomes = take_snapshot.await;
    if let Err(error) = backup_status::record_backup_run(&bucket, &job.to_run(outcomes.as_ref().ok(), now_ms())).await {
        (report.listener)(ProgressEvent::Note(format!(
            "cannot store the status of this run, so backup alerts will not see it: {error}"
        )));
    }

    let outcomes = outcomes?;
    let advice = "fix the errors in the lines marked FAILED, and run the command again";
    let failed: Vec<_> = outcomes.failed.iter().map(TenantId::as_str).collect();
    ensure!(failed.is_empty(), "the backup of {} has failed: {advice}", failed.join(", "));
    ensure!(!outcomes.has_shared_fault, "the backup is incomplete: {advice}");
    Ok(())
}

fn now_ms() -> i64 {
    SystemClock::shared().unix_nanos() / 1_000_000
}

async fn open_backup(settings: &ServerSettings) -> anyhow::Result<Bucket> {
    let folder = &settings.storage.filesystem.dir;
    let is_missing = settings.storage.backend == "filesystem" && !Path::new(folder).is_dir();
    ensure!(!is_missing, "the folder {folder} does not exist: check --backup.filesystem.dir");
    reach_backup(open_bucket(settings, &SystemClock::shared(), &Registry::new()), settings).await
}

/// Sends a first request to the backup's bucket. An error of any bucket advises keys that begin with `storage.`, and those would configure
/// the wrong bucket here. So this function translates the advice.
async fn reach_backup(opened: anyhow::Result<Bucket>, settings: &ServerSettings) -> anyhow::Result<Bucket> {
    if settings.storage.backend == "filesystem" {
        return opened;
    }
    let reach = async {
        let bucket = opened?;
        bucket.list_folders("").await?;
        anyhow::Ok(bucket)
    };
    reach.await.map_err(|error| {
        let mut text = format!("{error:#}");
        for key in ["s3.", "gcs.", "azure.", "backend", "prefix"] {
            text = text.replace(&format!("storage.{key}"), &format!("--backup.{key}"));
        }
        anyhow!("cannot use the backup {}: {text}", name_storage(settings))
    })
}

fn open_target(settings: &ServerSettings) -> anyhow::Result<Bucket> {
    ensure!(
        settings.storage.backend != "in-memory",
        "cannot write to the in-memory backend, because the copy would be lost when this command ends"
    );
    open_bucket(settings, &SystemClock::shared(), &Registry::new())
}

fn to_place(bucket: Bucket, logs: Vec<Arc<dyn LogStore>>, settings: &ServerSettings) -> StorageOrBackup {
    StorageOrBackup::new(name_storage(settings), bucket, logs, settings.catalog.clone(), SystemClock::shared())
}

fn tabulate(snapshots: &[SnapshotSummary]) -> String {
    let line = |[at, tenants, profiles, size, source]: [&str; 5]| {
        format!("{at:<24}  {tenants:>7}  {profiles:>12}  {size:>11}  {source}\n")
    };
    let row = |SnapshotSummary { at_ms, source, profiles, bytes, .. }: &SnapshotSummary| {
        let [tenants, profiles] = [profiles.len() as u64, profiles.values().sum()].map(|count| count.to_string());
        line([&format_timestamp(*at_ms), &tenants, &profiles, &HumanBytes(*bytes).to_string(), source])
    };
    [line(["TIME", "TENANTS", "PROFILES", "SIZE", "SOURCE"])].into_iter().chain(snapshots.iter().map(row)).collect()
}

/// Opens the write-ahead logs in the bucket and on this machine. Prints a note for each log on another machine's disk.
async fn open_logs(settings: &ServerSettings, bucket: &Bucket) -> anyhow::Result<Vec<Arc<dyn LogStore>>> {
    let clock = SystemClock::shared();
    let metrics = JournalMetrics::register(&Registry::new());
    let mut folders: Vec<PathBuf> = settings.log_folder_beside_blocks().into_iter().collect();
    let mut disks = recorded_disks(bucket)
        .await?
        .into_iter()
        .map(|(folder, is_here)| ("the server".to_owned(), folder, is_here))
        .collect::<Vec<_>>();
    for StorageUser { member, .. } in list_storage_users(settings).await? {
        if let LogLocation::Folder(folder) = LogLocation::from_url(member.log_url.as_deref().unwrap_or_default())? {
            let id = &member.id;
            disks.push((format!("ingester {id}"), folder.to_owned(), folder.join(id.as_str()).is_dir()));
        }
    }
    if let Some(folder) = LogLocation::from_url(&settings.journal.url)?.as_folder().filter(|_| disks.is_empty()) {
        disks.push(("log.url".to_owned(), folder.to_owned(), folder.is_dir()));
    }
    for (owner, folder, is_here) in disks {
        if is_here {
            folders.push(folder);
        } else {
            let folder = folder.display();
            print_to_stdout(&describe(ProgressEvent::Note(format!(
                "the write-ahead log of {owner} is in {folder} on another disk: profiles that are not in blocks yet are left out"
            ))))?;
        }
    }
    let in_bucket =
        BucketLogStore::new(bucket.clone(), settings.journal.tombstone_keep, Arc::clone(&clock), metrics.clone());
    let mut logs: Vec<Arc<dyn LogStore>> = vec![Arc::new(in_bucket)];
    for folder in folders.into_iter().map(|folder| folder.canonicalize().unwrap_or(folder)).collect::<BTreeSet<_>>() {
        logs.push(Arc::new(FileLogStore::open_read_only(&folder, Arc::clone(&clock), metrics.clone())));
    }
    Ok(logs)
}

/// A member of the cluster that uses a storage, or whose release does not report which storage it uses.
pub(crate) struct StorageUser {
    pub(crate) member: ClusterMemberRecord,
    pub(crate) is_running: bool,
}

/// Lists the members that may use the storage of `settings`. The others belong to the running cluster beside which a restore is rehearsed.
pub(crate) async fn list_storage_users(settings: &ServerSettings) -> anyhow::Result<Vec<StorageUser>> {
    let name = name_storage(settings);
    let mut members = Vec::new();
    let mut running = BTreeSet::new();
    for change in ring_keys(settings).await? {
        if let MemberStoreKeyChange::Alive(id, Some(_)) = &change {
            running.insert(id.clone());
        } else if let MemberStoreKeyChange::Member(_, Some(member)) = &change {
            members.push(ClusterMemberRecord::clone(&member.value));
        }
    }
    members.retain(|member| member.storage.as_ref().is_none_or(|storage| *storage == name));
    Ok(members.into_iter().map(|member| StorageUser { is_running: running.contains(&member.id), member }).collect())
}

/// Lists the ring's entries in etcd. If etcd is unreachable, prints a note and returns no entries, so that backups and restores still work.
async fn ring_keys(settings: &ServerSettings) -> anyhow::Result<Vec<MemberStoreKeyChange>> {
    match open_member_store(&settings.ring, &SystemClock::shared())?.list().await {
        Ok(listing) => Ok(listing.keys),
        Err(error) => print_to_stdout(&describe(ProgressEvent::Note(format!(
            "cannot read the members of the cluster from etcd: {error}"
        ))))
        .map(|()| Vec::new()),
    }
}

/// Checks that no server uses the storage. If a server may be running, the inner result is an `Err` that describes the evidence.
///
/// If the storage is a folder that a server has used before, the inner `Ok` holds the lock of that folder. No server can start until the
/// caller drops it.
async fn exclude_servers(
    settings: &ServerSettings,
    bucket: &Bucket,
) -> anyhow::Result<Result<Option<FileLogStore>, String>> {
    let users = list_storage_users(settings).await?;
    if let Some(StorageUser { member, .. }) = users.iter().find(|user| user.is_running) {
        let id = &member.id;
        return Ok(Err(match member.storage {
            Some(_) => format!("the cluster member {id} is still running and uses this storage"),
            None => format!(
                "the cluster member {id} is still running, and its release does not report which storage it uses"
            ),
        }));
    }
    if !recorded_disks(bucket).await?.is_empty() {
        return Ok(Err("a server that uses this storage still has its write-ahead log on a local disk".to_owned()));
    }
    let lock = |folder: PathBuf| {
        FileLogStore::open(&folder, 0, SystemClock::shared(), JournalMetrics::register(&Registry::new()))
    };
    let folder = settings.log_folder_beside_blocks().filter(|folder| folder.is_dir());
    Ok(folder.map(lock).transpose().map_err(|error| error.to_string()))
}

fn describe(event: ProgressEvent) -> String {
    match event {
        ProgressEvent::Copied { tenant, blocks, profiles } => {
            format!("done    {tenant}: blocks: {blocks}, profiles: {profiles}\n")
        }
        ProgressEvent::Counted { tenant, snapshot_ms, expected, found } => {
            let time = format_timestamp(snapshot_ms);
            format!("counted {tenant}: profiles of the snapshot of {time} expected: {expected}, found: {found}\n")
        }
        ProgressEvent::Note(text) => format!("note    {text}\n"),
        ProgressEvent::Fault(text) => format!("FAILED  {text}\n"),
    }
}

async fn show(progress: &ProgressCounters, bar: &ProgressBar) -> std::convert::Infallible {
    let is_terminal = std::io::stderr().is_terminal();
    loop {
        SystemClock::shared().sleep(if is_terminal { REDRAW_EVERY } else { LINE_EVERY }).await;
        let [segments, bytes, planned] =
            [&progress.segments, &progress.bytes, &progress.bytes_planned].map(|count| count.load(Ordering::Relaxed));
        let text = format!(
            "{segments} segments of logs read, {} of {} copied",
            HumanBytes(bytes),
            HumanBytes(planned.max(bytes))
        );
        if is_terminal {
            bar.set_message(text);
        } else {
            let _ = print_to_stdout(&format!("{text}\n"));
        }
    }
}
