//! `flamelake admin backup` and `flamelake admin restore`: opens both places and their logs from the flags, and prints the progress.

use std::collections::BTreeSet;
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use flamelake_backup::{Direction, Event, Place, Progress, Transfer};
use flamelake_catalog::CatalogStore;
use flamelake_cli::Exit;
use flamelake_cli::terminal::print;
use flamelake_config::Flags;
use flamelake_journal::{FileLogStore, JournalMetrics, LogStore, ObjectLogStore, log_folder};
use flamelake_model::TenantId;
use flamelake_object_storage::Bucket;
use flamelake_ring::{Change, open_member_store};
use flamelake_runtime::clock::SystemClock;
use indicatif::{HumanBytes, ProgressBar};
use prometheus::Registry;

use crate::arbiter::{open_bucket, open_existing_bucket};
use crate::config::ServerSettings;
use crate::single::recorded_disks;

/// How often the progress is printed as a line if the output is not a terminal.
const LINE_EVERY: Duration = Duration::from_secs(30);
const REDRAW_EVERY: Duration = Duration::from_millis(200);

/// Removes the flags `--backup.X`, and returns them as `--storage.X`. `--backup.config.file` becomes `--config.file`.
pub(crate) fn take_flags(flags: &mut Flags) -> anyhow::Result<Flags> {
    let own = flags.given.extract_if(.., |(key, _)| key.starts_with("backup."));
    let rename = |key: String| key.replacen("backup.", if key == "backup.config.file" { "" } else { "storage." }, 1);
    // `--backup.s3.insecure` was not known to be a switch when it was parsed.
    let is_switch = |key: &str| key.ends_with(".insecure") || key.ends_with(".force-path-style");
    let given: Vec<_> =
        own.map(|(key, value)| {
            if value.is_empty() && is_switch(&key) { (rename(key), "true".to_owned()) } else { (rename(key), value) }
        })
        .collect();
    if !given
        .iter()
        .any(|(key, _)| matches!(key.as_str(), "storage.backend" | "storage.filesystem.dir" | "config.file"))
    {
        bail!(Exit::usage(
            "say where the backup is: with --backup.filesystem.dir=FOLDER, or with --backup.backend and its flags (docs/runbooks/backup.md)"
        ));
    }
    Ok(Flags { given })
}

/// `backup` has only the settings of its storage.
pub(crate) async fn run(
    direction: Direction,
    tenants: &[&str],
    server: &ServerSettings,
    backup: &ServerSettings,
) -> anyhow::Result<()> {
    let parse = |tenant: &&str| TenantId::parse(tenant).with_context(|| format!("tenant {tenant:?}"));
    let tenants = tenants.iter().map(parse).collect::<Result<_, _>>()?;
    let (from, to) = if direction == Direction::Restore { (backup, server) } else { (server, backup) };
    ensure!(to.storage.backend != "in-memory", "the backend in-memory would lose the copy when this command ends");
    let folder = &from.storage.filesystem.dir;
    let is_missing =
        direction == Direction::Restore && from.storage.backend == "filesystem" && !Path::new(folder).is_dir();
    ensure!(!is_missing, "the folder {folder} does not exist: check --backup.filesystem.dir");
    let source = place(open_existing_bucket(from, &SystemClock::shared(), &Registry::new())?, from);
    let target = place(open_bucket(to, &SystemClock::shared(), &Registry::new())?, to);
    let _lock = if direction == Direction::Restore { exclude_servers(to, &target.bucket).await? } else { None };
    let logs = open_logs(from, &source.bucket).await?;

    let (progress, bar) = (Progress::default(), ProgressBar::new_spinner());
    // The copy goes on if the reader of the output has gone.
    let report = |event: Event| drop(bar.suspend(|| print(&describe(event))));
    let transfer = Transfer { direction, source, logs, target, tenants, progress: &progress, report: &report };
    let outcome = tokio::select! {
        outcome = transfer.run() => outcome,
        never = show(&progress, &bar) => match never {},
    };
    bar.finish_and_clear();
    outcome?;
    let [objects, bytes, removed] =
        [progress.objects, progress.bytes, progress.removed].map(|count| count.into_inner());
    let what = if direction == Direction::Restore { "restored and verified" } else { "backed up" };
    print(&format!("{what}. Objects copied: {objects} ({}), removed: {removed}\n", HumanBytes(bytes)))
}

fn place(bucket: Bucket, settings: &ServerSettings) -> Place {
    Place {
        catalog: CatalogStore::new(bucket.clone(), SystemClock::shared(), settings.catalog.clone(), &Registry::new()),
        bucket,
    }
}

/// Opens the logs in the bucket and on this machine, and names those on other disks.
async fn open_logs(settings: &ServerSettings, bucket: &Bucket) -> anyhow::Result<Vec<Arc<dyn LogStore>>> {
    let (clock, metrics) = (SystemClock::shared(), JournalMetrics::register(&Registry::new()));
    let mut folders: Vec<PathBuf> = settings.log_folder_beside_blocks().into_iter().collect();
    let mut disks = recorded_disks(bucket)
        .await?
        .into_iter()
        .map(|(folder, is_here)| ("the server".to_owned(), folder, is_here))
        .collect::<Vec<_>>();
    for change in ring_keys(settings).await? {
        if let Change::Member(id, Some(member)) = change
            && let Some(folder) = log_folder(member.value.log_url.as_deref().unwrap_or_default())?
        {
            disks.push((format!("ingester {id}"), folder.to_owned(), folder.join(id.as_str()).is_dir()));
        }
    }
    if let Some(folder) = log_folder(&settings.journal.url)?.filter(|_| disks.is_empty()) {
        disks.push(("log.url".to_owned(), folder.to_owned(), folder.is_dir()));
    }
    for (owner, folder, is_here) in disks {
        if is_here {
            folders.push(folder);
        } else {
            let folder = folder.display();
            print(&describe(Event::Note(format!(
                "the log of {owner} is in {folder} on another disk: profiles that are not in blocks yet are left out"
            ))))?;
        }
    }
    let in_bucket =
        ObjectLogStore::new(bucket.clone(), settings.journal.tombstone_keep, Arc::clone(&clock), metrics.clone());
    let mut logs: Vec<Arc<dyn LogStore>> = vec![Arc::new(in_bucket)];
    for folder in folders.into_iter().map(|folder| folder.canonicalize().unwrap_or(folder)).collect::<BTreeSet<_>>() {
        logs.push(Arc::new(FileLogStore::open_to_read(&folder, Arc::clone(&clock), metrics.clone())));
    }
    Ok(logs)
}

/// Reads the ring. Without etcd, it has no keys. A copy must also work while etcd is down, which only costs a check.
async fn ring_keys(settings: &ServerSettings) -> anyhow::Result<Vec<Change>> {
    match open_member_store(&settings.ring, &SystemClock::shared())?.list().await {
        Ok(listing) => Ok(listing.keys),
        Err(error) => print(&describe(Event::Note(format!("the members of the cluster are unknown: {error}"))))
            .map(|()| Vec::new()),
    }
}

/// Fails if a server runs on the storage. For a folder that has had one, it returns the lock that keeps servers from starting.
async fn exclude_servers(settings: &ServerSettings, bucket: &Bucket) -> anyhow::Result<Option<FileLogStore>> {
    const ADVICE: &str = "Stop all servers cleanly, or restore into an empty storage";
    for change in ring_keys(settings).await? {
        if let Change::Alive(id, Some(_)) = change {
            bail!("the storage is in use: member {id} of its cluster is running. {ADVICE}");
        }
    }
    ensure!(
        recorded_disks(bucket).await?.is_empty(),
        "the storage is in use: a server has its log on a disk. {ADVICE}"
    );
    let lock = |folder: PathBuf| {
        FileLogStore::open(&folder, 0, SystemClock::shared(), JournalMetrics::register(&Registry::new()))
    };
    let folder = settings.log_folder_beside_blocks().filter(|folder| folder.is_dir());
    folder.map(lock).transpose().with_context(|| format!("the storage is in use. {ADVICE}"))
}

fn describe(event: Event) -> String {
    match event {
        Event::Done { tenant, blocks, profiles } => {
            format!("done    {tenant}: blocks: {blocks}, profiles: {profiles}\n")
        }
        Event::Note(text) => format!("note    {text}\n"),
        Event::Fault(text) => format!("FAILED  {text}\n"),
    }
}

async fn show(progress: &Progress, bar: &ProgressBar) -> std::convert::Infallible {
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
            let _ = print(&format!("{text}\n"));
        }
    }
}
