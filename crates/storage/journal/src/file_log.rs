//! The write-ahead log on a disk: append-only files of segments, with one fdatasync per segment (docs/design/log.md#the-log-on-a-disk;
//! docs/design/log.md#format-version-1).
//!
//! The folder is locked, so only one process writes to it. Each run of that process writes its own log, called an epoch. An epoch that this
//! process has not opened is therefore no longer being written.

mod folder;
mod writer;
mod reader;
mod faults;

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_runtime::clock::SharedClock;
use tokio::sync::oneshot;
use ulid::Ulid;

use crate::log::{LogId, LogStore, ReplayableLog, SegmentPutError, WritableLog, is_ingester_name};
use crate::{JournalError, JournalMetrics};

pub use faults::LogFileFaults;
use reader::OldFileLog;
use writer::{Command, Writer};

/// Stores write-ahead logs as files in a local folder.
#[derive(Clone, Debug)]
pub struct FileLogStore {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    root: PathBuf,
    /// The folder's lock, held until the store and all its logs are dropped. `None` if the store only reads.
    lock: Option<File>,
    file_bytes: u64,
    clock: SharedClock,
    metrics: JournalMetrics,
    faults: LogFileFaults,
}

impl FileLogStore {
    /// Creates the folder if necessary, and locks it. Fails with [`JournalError::Locked`] while another process holds the lock.
    pub fn open(
        root: &Path,
        bytes_per_file: u64,
        clock: SharedClock,
        metrics: JournalMetrics,
    ) -> Result<Self, JournalError> {
        Self::open_with_injected_faults(root, bytes_per_file, clock, metrics, LogFileFaults::default())
    }

    /// Opens a folder read-only and without locking it, so that segments can be read while the ingester that writes them is running. A
    /// segment that is just being written can appear damaged.
    pub fn open_read_only(root: &Path, clock: SharedClock, metrics: JournalMetrics) -> Self {
        let shared = Shared {
            root: root.to_owned(),
            lock: None,
            file_bytes: 0,
            clock,
            metrics,
            faults: LogFileFaults::default(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Like [`open`](Self::open), with injected disk faults.
    pub fn open_with_injected_faults(
        root: &Path,
        bytes_per_file: u64,
        clock: SharedClock,
        metrics: JournalMetrics,
        faults: LogFileFaults,
    ) -> Result<Self, JournalError> {
        folder::create_durable(root)?;
        let path = root.join("lock");
        let lock = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path)
            .map_err(|error| JournalError::io("cannot open", &path, error))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(JournalError::Locked { path }),
            Err(TryLockError::Error(error)) => return Err(JournalError::io("cannot lock", &path, error)),
        }
        let shared =
            Shared { root: root.to_owned(), lock: Some(lock), file_bytes: bytes_per_file, clock, metrics, faults };
        Ok(Self { shared: Arc::new(shared) })
    }
}

impl Shared {
    fn epoch_folder(&self, log: &LogId) -> PathBuf {
        self.root.join(&log.ingester).join(log.epoch.to_string())
    }
}

/// Runs file operations on the blocking pool.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, JournalError> + Send + 'static,
) -> Result<T, JournalError> {
    flamelake_runtime::spawn_blocking(work).await.unwrap_or(Err(JournalError::Closed))
}

#[async_trait]
impl LogStore for FileLogStore {
    fn clock(&self) -> &SharedClock {
        &self.shared.clock
    }

    fn metrics(&self) -> &JournalMetrics {
        &self.shared.metrics
    }

    fn flush_interval(&self) -> Duration {
        Duration::from_millis(2)
    }

    fn flush_bytes(&self) -> usize {
        1 << 20
    }

    fn is_compressed(&self) -> bool {
        false
    }

    fn can_restart_epoch(&self) -> bool {
        true
    }

    async fn ingesters(&self) -> Result<Vec<String>, JournalError> {
        let shared = Arc::clone(&self.shared);
        blocking(move || {
            let mut names = folder::folders(&shared.root)?;
            names.retain(|name| name != folder::DAMAGED && is_ingester_name(name));
            Ok(names)
        })
        .await
    }

    async fn epochs(&self, ingester: &str) -> Result<Vec<Ulid>, JournalError> {
        let path = self.shared.root.join(ingester);
        let names = blocking(move || folder::folders(&path)).await?;
        let mut epochs: Vec<Ulid> = names.iter().filter_map(|name| Ulid::from_string(name).ok()).collect();
        epochs.sort_unstable();
        Ok(epochs)
    }

    async fn create(&self, log: &LogId) -> Result<Box<dyn WritableLog>, JournalError> {
        let shared = Arc::clone(&self.shared);
        let id = log.clone();
        let log = blocking(move || FileLog::create(shared, id)).await?;
        Ok(Box::new(log))
    }

    async fn open_old(&self, log: &LogId) -> Result<Box<dyn ReplayableLog>, JournalError> {
        Ok(Box::new(OldFileLog::new(Arc::clone(&self.shared), log.clone())))
    }
}

/// Capacity of the writer thread's command queue.
const COMMANDS_MAX: usize = 64;

/// The handle through which an ingester appends to its current log on a disk. A dedicated thread owns the files, and ends when the handle
/// is dropped.
struct FileLog {
    name: String,
    commands: SyncSender<Command>,
}

impl FileLog {
    #[expect(
        clippy::disallowed_methods,
        reason = "this thread lives as long as the log: pool threads are for work that ends"
    )]
    fn create(shared: Arc<Shared>, id: LogId) -> Result<Self, JournalError> {
        let name = id.name();
        let folder = shared.epoch_folder(&id);
        folder::create_durable(&folder)?;
        let (commands, queue) = sync_channel(COMMANDS_MAX);
        let writer = Writer::new(shared, id, folder.clone());
        std::thread::Builder::new()
            .name("flamelake-log".to_owned())
            .spawn(move || writer.run(&queue))
            .map_err(|error| JournalError::io("cannot start the writer thread for", &folder, error))?;
        Ok(Self { name, commands })
    }

    /// Sends a command to the writer thread and waits for the reply. Returns `None` if the thread has stopped.
    async fn request<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> Command) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        // The command queue cannot be full, because it has far more room than the few commands that can be pending at a time.
        self.commands.try_send(command(reply)).ok()?;
        answer.await.ok()
    }

    fn writer_stopped(&self) -> JournalError {
        JournalError::EpochEnded { log: self.name.clone(), reason: "the writer thread has stopped".to_owned() }
    }
}

#[async_trait]
impl WritableLog for FileLog {
    async fn put(&self, seq: u64, bytes: Bytes) -> Result<(), SegmentPutError> {
        match self.request(|reply| Command::Put { seq, bytes, reply }).await {
            Some(result) => result,
            None => Err(SegmentPutError::Ended(self.writer_stopped())),
        }
    }

    async fn delete_through(&self, seq: u64) -> Result<(), JournalError> {
        self.request(|reply| Command::Delete { through: seq, reply })
            .await
            .unwrap_or_else(|| Err(self.writer_stopped()))
    }

    async fn cut(&self) -> Result<(), JournalError> {
        self.request(|reply| Command::Cut { reply }).await.unwrap_or_else(|| Err(self.writer_stopped()))
    }

    async fn close(&self, seq: u64) -> Result<(), JournalError> {
        self.request(|reply| Command::Close { seq, reply }).await.unwrap_or_else(|| Err(self.writer_stopped()))
    }
}
