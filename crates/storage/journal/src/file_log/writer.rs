//! The thread that owns the files of the current write-ahead log. It writes, syncs, rotates and deletes them.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::Receiver;

use bytes::Bytes;
use tokio::sync::oneshot;

use super::{Shared, folder};
use crate::log::{LogId, SegmentPutError};
use crate::{JournalError, WriteAheadLogSegment};

/// Space is preallocated in steps of up to this size, so that most syncs do not have to write the file's metadata.
const ALLOCATE_STEP_BYTES: u64 = 8 << 20;
/// Size of the first preallocation.
const ALLOCATE_FIRST_BYTES: u64 = 256 << 10;
/// A log file whose segments are all in blocks is replaced by a new file and deleted, but only if it has at least this size. A smaller file
/// stays in use, because starting a new file costs two syncs.
const ROTATE_COVERED_BYTES_MIN: u64 = 1 << 20;

/// A request from the `FileLog` handle to the writer thread.
pub(super) enum Command {
    Put { seq: u64, bytes: Bytes, reply: oneshot::Sender<Result<(), SegmentPutError>> },
    Delete { through: u64, reply: oneshot::Sender<Result<(), JournalError>> },
    Cut { reply: oneshot::Sender<Result<(), JournalError>> },
    Close { seq: u64, reply: oneshot::Sender<Result<(), JournalError>> },
}

pub(super) struct Writer {
    shared: Arc<Shared>,
    id: LogId,
    folder: PathBuf,
    file: Option<OpenFile>,
    /// The first segment number of each file, ascending. The last file is open.
    first_seqs: VecDeque<u64>,
    /// Number of the last durable segment.
    last: u64,
    /// If set, the log accepts no more writes, and this is the reason.
    ended: Option<String>,
}

struct OpenFile {
    file: File,
    path: PathBuf,
    /// Offset at which the next segment is written.
    end: u64,
    /// Offset up to which space is preallocated.
    allocated: u64,
}

impl Writer {
    pub(super) fn new(shared: Arc<Shared>, id: LogId, folder: PathBuf) -> Self {
        Self { shared, id, folder, file: None, first_seqs: VecDeque::new(), last: 0, ended: None }
    }

    /// Executes commands until the handle is dropped.
    pub(super) fn run(mut self, queue: &Receiver<Command>) {
        // Sending a reply fails only if the caller was cancelled, so the result is ignored.
        while let Ok(command) = queue.recv() {
            match command {
                Command::Put { seq, bytes, reply } => drop(reply.send(self.put(seq, &bytes))),
                Command::Delete { through, reply } => drop(reply.send(self.delete_through(through))),
                Command::Cut { reply } => drop(reply.send(self.cut())),
                Command::Close { seq, reply } => drop(reply.send(self.close(seq))),
            }
        }
    }

    fn put(&mut self, seq: u64, bytes: &[u8]) -> Result<(), SegmentPutError> {
        if let Some(reason) = &self.ended {
            return Err(SegmentPutError::Ended(self.epoch_ended(reason.clone())));
        }
        let size = bytes.len() as u64;
        if self.file.as_ref().is_none_or(|open| open.end > 0 && open.end + size > self.shared.file_bytes) {
            self.rotate(seq)?;
        }
        self.write(bytes)?;
        self.sync(size)?;
        self.last = seq;
        Ok(())
    }

    /// Starts a new file whose first segment is `seq`. No space is preallocated yet, so that this can succeed on a full disk.
    fn rotate(&mut self, seq: u64) -> Result<(), SegmentPutError> {
        let path = self.folder.join(folder::file_name(seq));
        let open = || -> io::Result<OpenFile> {
            self.shared.faults.before_write()?;
            let file = File::options().read(true).write(true).create(true).truncate(true).open(&path)?;
            file.sync_all()?;
            Ok(OpenFile { file, path: path.clone(), end: 0, allocated: 0 })
        };
        let opened = open().map_err(|error| {
            // Remove the new file, which holds no acknowledged data. If that fails too, only an empty file remains.
            let _ = fs::remove_file(&path);
            SegmentPutError::NotWritten(self.write_failed(&path, error))
        })?;
        folder::sync_folder(&self.folder).map_err(|error| self.end(error.to_string()))?;
        if let Some(full) = self.file.replace(opened) {
            // Release the unused preallocated space. A failure is harmless, because readers ignore trailing zeros.
            let _ = full.file.set_len(full.end);
        }
        self.first_seqs.push_back(seq);
        Ok(())
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), SegmentPutError> {
        let faults = self.shared.faults.clone();
        let open = self.file.as_mut().expect("rotated before");
        let needed = open.end + bytes.len() as u64;
        let write = |open: &mut OpenFile| -> io::Result<()> {
            faults.before_write()?;
            if needed > open.allocated {
                // Preallocate little at first, because most logs of a quiet server stay small.
                let step = needed.clamp(ALLOCATE_FIRST_BYTES, ALLOCATE_STEP_BYTES);
                // Preallocate at most 1/32 of the free space. On a small disk, a larger allocation would use up the space that cleanup
                // needs.
                let step = fs4::available_space(&open.path).map_or(step, |free| step.min(free / 32).max(1));
                open.allocated =
                    allocate(&open.file, needed.next_multiple_of(step)).or_else(|_| allocate(&open.file, needed))?;
            }
            open.file.write_all_at(bytes, open.end)
        };
        match write(open) {
            Ok(()) => Ok(()),
            Err(error) => Err(self.undo_write(error)),
        }
    }

    /// Truncates what a failed write may have left, so that its segment number can be reused.
    fn undo_write(&mut self, cause: io::Error) -> SegmentPutError {
        let open = self.file.as_mut().expect("written to");
        open.allocated = open.end;
        let path = open.path.clone();
        match open.file.set_len(open.end) {
            Ok(()) => SegmentPutError::NotWritten(self.write_failed(&path, cause)),
            Err(error) => {
                self.end(format!("a write failed ({cause}), and truncating the file afterwards failed too: {error}"))
            }
        }
    }

    /// Syncs the open file, to make the segment that was just written durable. Only after that does the file's write offset advance past
    /// the segment.
    fn sync(&mut self, written: u64) -> Result<(), SegmentPutError> {
        let open = self.file.as_mut().expect("written to");
        let clock = &self.shared.clock;
        let started = clock.monotonic();
        let synced = self.shared.faults.before_sync().and_then(|()| open.file.sync_data());
        self.shared.metrics.fsync_seconds.observe(clock.monotonic().saturating_sub(started).as_secs_f64());
        match synced {
            Ok(()) => {
                open.end += written;
                Ok(())
            }
            // Do not retry: the kernel may have dropped the dirty pages and would report the next sync as a success.
            Err(error) => Err(self.end(format!("sync failed: {error}"))),
        }
    }

    /// Makes the next segment start a new file.
    fn cut(&mut self) -> Result<(), JournalError> {
        if let Some(reason) = &self.ended {
            return Err(self.epoch_ended(reason.clone()));
        }
        if self.file.as_ref().is_none_or(|open| open.end == 0) {
            return Ok(());
        }
        Ok(self.rotate(self.last + 1)?)
    }

    fn close(&mut self, seq: u64) -> Result<(), JournalError> {
        let tombstone = WriteAheadLogSegment::encode_end_of_log_marker(&self.id.ingester, self.id.epoch, seq);
        self.put(seq, &tombstone)?;
        if let Some(open) = &self.file {
            let cut = open.file.set_len(open.end).and_then(|()| open.file.sync_all());
            cut.map_err(|error| JournalError::io("cannot close", &open.path, error))?;
        }
        Ok(())
    }

    /// Deletes the files that hold only segments numbered `seq` or lower. If that applies to the open file too and it is large, a new file
    /// is started first. A flush can thus free the whole log.
    fn delete_through(&mut self, seq: u64) -> Result<(), JournalError> {
        let is_covered = self.ended.is_none() && seq >= self.last;
        if is_covered && self.file.as_ref().is_some_and(|open| open.end > ROTATE_COVERED_BYTES_MIN) {
            self.rotate(self.last + 1)?;
        }
        let mut deleted = false;
        while let (Some(first), Some(next)) = (self.first_seqs.front(), self.first_seqs.get(1)) {
            if *next > seq.saturating_add(1) {
                break;
            }
            let path = self.folder.join(folder::file_name(*first));
            match fs::remove_file(&path) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(JournalError::io("cannot delete", &path, error)),
            }
            self.first_seqs.pop_front();
            deleted = true;
        }
        if deleted { folder::sync_folder(&self.folder) } else { Ok(()) }
    }

    fn end(&mut self, reason: String) -> SegmentPutError {
        let error = self.epoch_ended(reason.clone());
        self.ended = Some(reason);
        SegmentPutError::Ended(error)
    }

    fn epoch_ended(&self, reason: String) -> JournalError {
        JournalError::EpochEnded { log: self.id.name(), reason }
    }

    fn write_failed(&self, path: &std::path::Path, error: io::Error) -> JournalError {
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                JournalError::OutOfSpace { log: self.id.name() }
            }
            _ => JournalError::io("cannot write", path, error),
        }
    }
}

/// Preallocates the file up to `bytes`. If the file system does not support that, returns `u64::MAX`, and a full disk shows up in the
/// writes.
fn allocate(file: &File, bytes: u64) -> io::Result<u64> {
    match fs4::FileExt::allocate(file, bytes) {
        Ok(()) => Ok(bytes),
        Err(error) if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) => Err(error),
        Err(_) => Ok(u64::MAX),
    }
}
