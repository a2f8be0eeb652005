//! Ensures that a server without etcd is the only one that uses its storage (docs/design/log.md#a-single-server). It also takes over every
//! write-ahead log that earlier servers have left.
//!
//! If the storage is a folder, a lock keeps a second server from starting. If it is a remote bucket, the server that started last takes
//! over, and the earlier one stops answering.

mod record;
mod disk;
mod ownership;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, bail};
use flamelake_api::roles::IngesterAdminApi as _;
use flamelake_ingester::Ingester;
use flamelake_journal::{JournalConfig, JournalError, LogLocation, LogStore, MultiLocationLogStore, open_log_store};
use flamelake_object_storage::Bucket;
use flamelake_runtime::clock::SharedClock;
use prometheus::Registry;
use tracing::{info, warn};

use self::disk::LogDisk;
pub(crate) use self::ownership::Ownership;
use self::record::ServerRecord;
use crate::config::ServerSettings;

/// The logs and the claim on the bucket that a single server acquires before its ingester starts.
pub(crate) struct Takeover {
    /// Gives access to the write-ahead logs at the current `log.url`, and to those that earlier servers have left in other locations.
    pub(crate) logs: Arc<dyn LogStore>,
    pub(crate) ownership: Arc<Ownership>,
    /// The folder of this server's write-ahead log. `None` if the log is in the same folder or bucket as the blocks.
    own_disk: Option<LogDisk>,
    has_earlier_disks: bool,
}

impl Takeover {
    /// Locks the log folders and claims the bucket. Fails if another server is running, or if acknowledged profiles are on a disk that this
    /// one cannot reach.
    pub(crate) async fn begin(
        settings: &ServerSettings,
        journal: &JournalConfig,
        bucket: &Bucket,
        clock: &SharedClock,
        registry: &Registry,
    ) -> anyhow::Result<Self> {
        let open_with = |url: String, registry: &Registry| {
            let config = JournalConfig { url, ..journal.clone() };
            open_log_store(&config, bucket, Arc::clone(clock), registry).map_err(explain_lock)
        };
        // Open the other write-ahead logs with a throwaway registry. Only the log that receives new pushes exports its metrics.
        let open = |url: String| open_with(url, &Registry::new());
        let open_folder = |folder: &Path| open(format!("file://{}", folder.display()));
        let current = open_with(journal.url.clone(), registry)?;
        let own_folder = LogLocation::from_url(&journal.url)?.as_folder().map(Path::canonicalize).transpose()?;
        let mut others: Vec<_> =
            own_folder.is_some().then(|| open("bucket".to_owned())).transpose()?.into_iter().collect();
        // Open the default log folder even if `log.url` points elsewhere. Opening it takes a lock that keeps other servers out of the whole
        // storage folder.
        let beside_blocks = settings.log_folder_beside_blocks();
        let is_beside_blocks = |folder: &PathBuf| beside_blocks.as_ref().is_some_and(|beside| is_same(beside, folder));
        if let Some(folder) = beside_blocks.as_ref().filter(|_| !own_folder.as_ref().is_some_and(is_beside_blocks)) {
            others.push(open_folder(folder)?);
        }
        let own_disk = own_folder.filter(|folder| !is_beside_blocks(folder)).map(|folder| LogDisk::mark(folder, clock));
        let own_disk = own_disk.transpose()?;
        let (number, previous) = ServerRecord::newest(bucket).await?;
        let mut disks: Vec<_> = own_disk.clone().into_iter().collect();
        for disk in previous.disks.iter().filter(|disk| own_disk.as_ref().is_none_or(|own| own.id != disk.id)) {
            disk.require_reachable()?;
            if !is_beside_blocks(&disk.folder) {
                others.push(open_folder(&disk.folder)?);
            }
            info!(folder = %disk.folder.display(), "taking over the write-ahead log from an earlier log.url");
            disks.push(disk.clone());
        }
        let has_earlier_disks = disks.len() > usize::from(own_disk.is_some());
        let is_remote = !matches!(settings.storage.backend.as_str(), "filesystem" | "in-memory");
        let ownership = Arc::new(Ownership::new(bucket.clone(), Arc::clone(clock), number, is_remote));
        if is_remote || disks != previous.disks {
            ownership.record(disks).await?;
        }
        Ok(Self { logs: Arc::new(MultiLocationLogStore::new(current, others)), ownership, own_disk, has_earlier_disks })
    }

    /// Takes over the logs written under other ingester names. Call it after the ingester has started and before it serves requests.
    pub(crate) async fn complete(self, ingester: &Ingester, name: &str) -> anyhow::Result<()> {
        // Check again that this server still owns the bucket. A server normally notices that it was replaced because the new server closes
        // its write-ahead log. That does not work if the takeover happened before this server's log existed.
        self.ownership.confirm().await?;
        ingester
            .recover_orphaned_wals(name)
            .await
            .context("cannot start: the profiles left in write-ahead logs under a previous server name (ring.instance-id) cannot be recovered")?;
        if self.has_earlier_disks {
            match ingester.flush(None).await {
                Ok(()) => self.ownership.record(self.own_disk.into_iter().collect::<Vec<_>>()).await?,
                Err(error) => {
                    warn!(%error, "log.url has changed, and the profiles in the old write-ahead log could not be saved to long-term storage. Keep the old log's folder, fix the error, and restart the server to try again")
                }
            }
        }
        Ok(())
    }
}

/// Gives up the write-ahead logs that the last server left on separate disks, so that a new server can start without them. Returns the
/// folders of these logs.
pub(crate) async fn abandon_logs(bucket: &Bucket, clock: &SharedClock) -> anyhow::Result<Vec<PathBuf>> {
    let (number, previous) = ServerRecord::newest(bucket).await?;
    if previous.disks.is_empty() {
        bail!(
            "`log abandon` changed nothing: a server that uses this storage needs no write-ahead log from another disk to start. \
             If a server told you to run this command, run it again with that server's --storage.* flags"
        );
    }
    Ownership::new(bucket.clone(), Arc::clone(clock), number, true).record(Vec::new()).await?;
    Ok(previous.disks.into_iter().map(|disk| disk.folder).collect())
}

/// Returns the folders outside the storage in which a single server has logs, each with whether it is on this machine.
pub(crate) async fn recorded_disks(bucket: &Bucket) -> anyhow::Result<Vec<(PathBuf, bool)>> {
    let (_, record) = ServerRecord::read(bucket).await?;
    Ok(record.disks.iter().map(|disk| (disk.folder.clone(), disk.require_reachable().is_ok())).collect())
}

fn is_same(folder: &Path, canonical: &Path) -> bool {
    folder.canonicalize().is_ok_and(|folder| folder == canonical)
}

fn explain_lock(error: JournalError) -> anyhow::Error {
    match error {
        JournalError::Locked { path } => anyhow::anyhow!(
            "cannot start: another server runs on the same data and has locked {}. Stop that server, or give this one its own \
             storage (`storage.filesystem.dir`) and write-ahead log (`log.url`), or run both as a cluster (`ring.etcd.endpoints`)",
            path.display()
        ),
        error => error.into(),
    }
}
