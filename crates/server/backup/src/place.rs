//! A location that holds a storage or a backup, and the marker objects that distinguish the two.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context as _;
use bytes::Bytes;
use flamelake_catalog::{CatalogConfig, CatalogStore};
use flamelake_journal::{LogStore, WriteAheadLogSegment};
use flamelake_object_storage::{Bucket, BucketDependencies, StorageConfig, StorageError};
use flamelake_runtime::clock::SharedClock;
use prometheus::Registry;
use tempfile::TempDir;

/// The key of the object that marks a folder or bucket as a backup. `flamelake admin backup` deletes objects only where this marker exists.
/// Flamelake 0.2.0 wrote it without content.
const BACKUP_MARK: &str = "flamelake-backup";
/// The key of the object that records when each tenant was last restored, in Unix milliseconds. It also records the restores of whole
/// installations.
const LAST_RESTORE: &str = "last-restore.json";
const NO_ROOM: &str = "cannot write blocks to a temporary folder: set TMPDIR to a folder with free space";

/// A folder or bucket that holds either the data of servers or a backup.
#[derive(Clone, Debug)]
pub struct StorageOrBackup {
    /// The folder, or the bucket and prefix, as shown to the operator.
    pub(crate) name: String,
    pub(crate) bucket: Bucket,
    pub(crate) catalog: Arc<CatalogStore>,
    pub(crate) logs: Vec<Arc<dyn LogStore>>,
    pub(crate) clock: SharedClock,
    /// The temporary folder that holds the data, if this location is temporary. The folder is deleted when the last clone is dropped.
    _folder: Option<Arc<TempDir>>,
}

/// The kind of data in a [`StorageOrBackup`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PlaceKind {
    /// Not a backup that Flamelake wrote: the servers' own folder or bucket, a file-by-file copy of it, or an empty location.
    Storage,
    /// A backup without manifests, which release 0.2.0 wrote.
    Mirror,
    /// A backup with manifests.
    Snapshots,
}

impl StorageOrBackup {
    /// Creates a location for the data in `bucket`. `display_name` describes it in messages. `write_ahead_logs` are the logs that belong to
    /// this data.
    pub fn new(
        display_name: String,
        bucket: Bucket,
        write_ahead_logs: Vec<Arc<dyn LogStore>>,
        catalog_config: CatalogConfig,
        clock: SharedClock,
    ) -> Self {
        let catalog = Arc::new(CatalogStore::new(bucket.clone(), Arc::clone(&clock), catalog_config, &Registry::new()));
        Self { name: display_name, bucket, catalog, logs: write_ahead_logs, clock, _folder: None }
    }

    pub(crate) fn temporary(clock: &SharedClock) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir().context(NO_ROOM)?;
        let mut config = StorageConfig::default();
        config.filesystem.dir = folder.path().display().to_string();
        config.filesystem.reserve_bytes.0 = 0;
        let bucket =
            Bucket::open(&config, BucketDependencies::new(Arc::clone(clock), &Registry::new())).context(NO_ROOM)?;
        let place = Self::new(config.filesystem.dir, bucket, Vec::new(), CatalogConfig::default(), Arc::clone(clock));
        Ok(Self { _folder: Some(Arc::new(folder)), ..place })
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.clock.unix_nanos() / 1_000_000
    }

    pub(crate) async fn kind(&self) -> anyhow::Result<PlaceKind> {
        Ok(match self.bucket.get_object_metadata(BACKUP_MARK).await? {
            Some(_) if self.has_had_server().await? => PlaceKind::Storage,
            Some(mark) if mark.bytes == 0 => PlaceKind::Mirror,
            Some(_) => PlaceKind::Snapshots,
            None => PlaceKind::Storage,
        })
    }

    pub(crate) async fn mark_as_backup(&self) -> anyhow::Result<()> {
        Ok(self.bucket.put(BACKUP_MARK, Bytes::from_static(b"snapshots\n")).await?)
    }

    /// Whether a server has ever used this folder or bucket. Only servers create the folders `log` and `server` in it.
    pub(crate) async fn has_had_server(&self) -> anyhow::Result<bool> {
        Ok(self.bucket.list_folders("").await?.iter().any(|folder| folder == "log" || folder == "server"))
    }

    /// Returns the name of a write-ahead log in the bucket that is not sealed, if there is one. For logs on a disk, the caller must check
    /// the folder's lock.
    pub(crate) async fn find_open_log(&self) -> anyhow::Result<Option<String>> {
        let entries = self.bucket.list("log/").await?;
        let segments = entries.iter().filter_map(|entry| entry.key.rsplit_once('/'));
        let segments: Vec<_> = segments.filter(|(_, name)| name.parse::<u64>().is_ok()).collect();
        // A log accepts no more writes if its last segment is the end marker (a tombstone).
        for (log, last) in segments.chunk_by(|a, b| a.0 == b.0).filter_map(<[_]>::last) {
            if !self
                .read_optional(&format!("{log}/{last}"))
                .await?
                .is_some_and(|last| WriteAheadLogSegment::is_end_of_log_marker(&last))
            {
                return Ok(Some((*log).to_owned()));
            }
        }
        Ok(None)
    }

    /// Returns when each tenant was last restored into this storage. If the record is damaged, the result is empty. At worst, the next
    /// backup then takes a restored tenant for one that has lost data, and refuses it.
    pub(crate) async fn read_restore_times(&self) -> anyhow::Result<BTreeMap<String, i64>> {
        let bytes = self.read_optional(LAST_RESTORE).await?.unwrap_or_default();
        Ok(serde_json::from_slice(&bytes).unwrap_or_default())
    }

    pub(crate) async fn record_restore(&self, names: Vec<String>) -> anyhow::Result<()> {
        if names.is_empty() {
            return Ok(());
        }
        let mut times = self.read_restore_times().await?;
        times.extend(names.into_iter().map(|name| (name, self.now_ms())));
        Ok(self.bucket.put(LAST_RESTORE, serde_json::to_vec(&times)?.into()).await?)
    }

    pub(crate) async fn read_optional(&self, key: &str) -> anyhow::Result<Option<Bytes>> {
        match self.bucket.get(key).await {
            Err(StorageError::NotFound { .. }) => Ok(None),
            read => Ok(Some(read?)),
        }
    }
}
