//! Reads and deletes the write-ahead logs that earlier runs of an ingester left on a disk. It also seals such a log, that is, appends a
//! marker after which no segment can follow.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, stream};
use ulid::Ulid;

use super::{Shared, blocking, folder};
use crate::log::{LogId, ReplayableLog, SegmentStream};
use crate::segment::{self, MAGIC};
use crate::{JournalError, LogSegmentDecodeError, WriteAheadLogSegment};

/// A section of a log file: a valid segment or a stretch of invalid bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Item {
    /// A valid segment.
    Record { offset: usize, bytes: usize, seq: u64 },
    /// Invalid bytes that are followed by a valid segment in the same file.
    Broken { offset: usize },
}

/// The result of scanning a log file for valid segments.
#[derive(Debug, Default)]
struct Scan {
    items: Vec<Item>,
    /// The offset at which the last valid segment ends. The bytes after it are preallocated space or a partly written segment. They count
    /// as damage if they are not all zero and a later file exists.
    end: usize,
}

impl Scan {
    fn of(bytes: &[u8], epoch: Ulid) -> Self {
        let mut scan = Self::default();
        let mut last_seq = 0;
        while scan.end < bytes.len() {
            let Some((offset, size, seq)) = next_record(bytes, scan.end, epoch, last_seq) else { break };
            if offset != scan.end {
                scan.items.push(Item::Broken { offset: scan.end });
            }
            scan.items.push(Item::Record { offset, bytes: size, seq });
            scan.end = offset + size;
            last_seq = seq;
        }
        scan
    }

    fn last_record(&self) -> Option<(usize, u64)> {
        self.items.iter().rev().find_map(|item| match item {
            Item::Record { offset, seq, .. } => Some((*offset, *seq)),
            Item::Broken { .. } => None,
        })
    }
}

/// Finds the first valid segment at or after the byte offset `from` that belongs to the log `epoch` and has a number above `last_seq`.
/// Returns its offset, size and number.
fn next_record(bytes: &[u8], from: usize, epoch: Ulid, last_seq: u64) -> Option<(usize, usize, u64)> {
    let mut at = from;
    loop {
        at += bytes[at..].windows(MAGIC.len()).position(|window| window == MAGIC)?;
        if let Ok(header) = segment::check(&bytes[at..])
            && header.epoch == epoch
            && header.seq > last_seq
        {
            return Some((at, header.total_bytes(), header.seq));
        }
        at += 1;
    }
}

/// A write-ahead log on a disk that is no longer being written.
pub(super) struct OldFileLog {
    shared: Arc<Shared>,
    id: LogId,
}

impl OldFileLog {
    pub(super) fn new(shared: Arc<Shared>, id: LogId) -> Self {
        Self { shared, id }
    }
}

#[async_trait]
impl ReplayableLog for OldFileLog {
    async fn seal(&self) -> Result<u64, JournalError> {
        let shared = Arc::clone(&self.shared);
        let id = self.id.clone();
        blocking(move || seal(&shared, &id)).await
    }

    async fn segments(&self, after: u64) -> Result<SegmentStream, JournalError> {
        let shared = Arc::clone(&self.shared);
        let id = self.id.clone();
        let folder = shared.epoch_folder(&id);
        let mut files = VecDeque::from(blocking(move || folder::files(&folder)).await?);
        while files.get(1).is_some_and(|(first, _)| *first <= after.saturating_add(1)) {
            files.pop_front();
        }
        let reader = Reader { shared, id, after, files, open: None, previous: None };
        Ok(stream::unfold(reader, |mut reader| async move { reader.next().await.map(|found| (found, reader)) }).boxed())
    }

    async fn bytes(&self) -> Result<u64, JournalError> {
        let folder = self.shared.epoch_folder(&self.id);
        blocking(move || {
            let size = |path: &Path| fs::metadata(path).map_or(0, |metadata| metadata.len());
            Ok(folder::files(&folder)?.iter().map(|(_, path)| size(path)).sum())
        })
        .await
    }

    async fn delete(&self) -> Result<bool, JournalError> {
        let folder = self.shared.epoch_folder(&self.id);
        blocking(move || {
            for (_, path) in folder::files(&folder)? {
                fs::remove_file(&path).map_err(|error| JournalError::io("cannot delete", &path, error))?;
            }
            match flamelake_object_storage::remove_emptied_folder(&folder) {
                Ok(()) => {}
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(true),
                Err(error) => return Err(JournalError::io("cannot delete", &folder, error)),
            }
            folder::sync_folder(folder.parent().unwrap_or(&folder))?;
            Ok(true)
        })
        .await
    }
}

/// Ends a log with a tombstone (an end marker), and returns the number of its last segment. A partly written segment at the end is
/// truncated first. Otherwise the tombstone would follow invalid bytes, which would look like damage.
fn seal(shared: &Shared, id: &LogId) -> Result<u64, JournalError> {
    let folder = shared.epoch_folder(id);
    let mut files = folder::files(&folder)?;
    let mut newest = true;
    while let Some((_, path)) = files.pop() {
        let bytes = read(&path)?;
        let scan = Scan::of(&bytes, id.epoch);
        let Some((offset, seq)) = scan.last_record() else {
            if !files.is_empty() && is_torn(&bytes) {
                tracing::info!(log = %id.name(), file = %path.display(), "deleting a file of the write-ahead log that contains only an incomplete write");
            }
            fs::remove_file(&path).map_err(|error| JournalError::io("cannot delete", &path, error))?;
            folder::sync_folder(&folder)?;
            newest = false;
            continue;
        };
        if WriteAheadLogSegment::is_end_of_log_marker(&bytes[offset..]) {
            return Ok(seq - 1);
        }
        let sealed = end_log(shared, id, &path, &bytes, scan.end, seq, newest);
        return match sealed {
            Ok(()) => Ok(seq),
            // The disk is too full for the log's end marker. No other process writes to this folder, so the marker can wait for the next
            // start. The log can be read meanwhile.
            Err(error @ JournalError::OutOfSpace { .. }) => {
                tracing::warn!(log = %id.name(), error = &error as &dyn std::error::Error, "cannot write the end marker of an old write-ahead log, because the disk is full; the log can still be read, and the next start tries again");
                Ok(seq)
            }
            Err(error) => Err(error),
        };
    }
    Ok(0)
}

/// Truncates a file after its last valid segment, and appends the tombstone that marks the end of the log.
fn end_log(
    shared: &Shared,
    id: &LogId,
    path: &Path,
    bytes: &[u8],
    end: usize,
    seq: u64,
    newest: bool,
) -> Result<(), JournalError> {
    if is_torn(&bytes[end..]) {
        report_torn_tail(shared, id, path, end, newest)?;
    }
    end_file(path, end as u64, &WriteAheadLogSegment::encode_end_of_log_marker(&id.ingester, id.epoch, seq + 1))
}

/// Reports the invalid bytes at the end of a file, before they are truncated. In the newest file, they can be an unfinished write. Older
/// files hold only acknowledged segments, so invalid bytes there are damage.
fn report_torn_tail(shared: &Shared, id: &LogId, path: &Path, offset: usize, newest: bool) -> Result<(), JournalError> {
    if newest {
        tracing::info!(log = %id.name(), file = %path.display(), offset, "truncating an incomplete write at the end of the write-ahead log");
        return Ok(());
    }
    shared.metrics.damaged_records.inc();
    // Make a copy first: a hard link would be truncated together with this file.
    let kept = path.with_extension("damaged");
    fs::copy(path, &kept).map_err(|error| JournalError::io("cannot keep a copy of the damaged file", path, error))?;
    let kept_as = folder::preserve_damaged(&shared.root, id, &kept)?;
    fs::remove_file(&kept).map_err(|error| JournalError::io("cannot delete the temporary copy of", path, error))?;
    tracing::error!(log = %id.name(), file = %path.display(), offset, kept = %kept_as.display(), "a completely written file of the write-ahead log is damaged at its end, so acknowledged pushes may be lost; a copy of the file was kept");
    Ok(())
}

fn is_torn(tail: &[u8]) -> bool {
    tail.iter().any(|byte| *byte != 0)
}

fn end_file(path: &Path, end: u64, tombstone: &[u8]) -> Result<(), JournalError> {
    let write = || -> std::io::Result<()> {
        let file = File::options().write(true).open(path)?;
        file.set_len(end)?;
        file.sync_all()?;
        // If the write fails, remove the partly written end marker, which would look like an incomplete segment.
        file.write_all_at(tombstone, end).inspect_err(|_| drop(file.set_len(end)))?;
        file.sync_all()
    };
    write().map_err(|error| JournalError::io("cannot write the end marker to", path, error))
}

fn read(path: &Path) -> Result<Bytes, JournalError> {
    fs::read(path).map(Bytes::from).map_err(|error| JournalError::io("cannot read", path, error))
}

/// Streams the segments of one write-ahead log, with one file in memory at a time.
struct Reader {
    shared: Arc<Shared>,
    id: LogId,
    after: u64,
    files: VecDeque<(u64, PathBuf)>,
    open: Option<OpenFile>,
    /// Number of the last valid segment. `None` at the start and right after reported damage, where a gap is expected.
    previous: Option<u64>,
}

struct OpenFile {
    path: PathBuf,
    bytes: Bytes,
    items: VecDeque<Item>,
}

impl Reader {
    async fn next(&mut self) -> Option<Result<WriteAheadLogSegment, JournalError>> {
        loop {
            let Some(open) = &mut self.open else {
                let (_, path) = self.files.pop_front()?;
                if let Err(error) = self.open(path).await {
                    return Some(Err(error));
                }
                continue;
            };
            let Some(item) = open.items.front().copied() else {
                self.open = None;
                continue;
            };
            if let Some(found) = self.visit(item) {
                return Some(found);
            }
        }
    }

    async fn open(&mut self, path: PathBuf) -> Result<(), JournalError> {
        let epoch = self.id.epoch;
        let last = self.files.is_empty();
        let opened = blocking(move || {
            let bytes = read(&path)?;
            let scan = Scan::of(&bytes, epoch);
            let mut items = VecDeque::from(scan.items);
            if !last && is_torn(&bytes[scan.end..]) {
                items.push_back(Item::Broken { offset: scan.end });
            }
            Ok(OpenFile { path, bytes, items })
        });
        self.open = Some(opened.await?);
        Ok(())
    }

    /// Turns one scanned section of a log file into the next result of the stream. If segments are missing before it, returns that error
    /// first and keeps the section for the next call.
    fn visit(&mut self, item: Item) -> Option<Result<WriteAheadLogSegment, JournalError>> {
        let open = self.open.as_mut()?;
        match item {
            Item::Broken { offset } => {
                open.items.pop_front();
                self.previous = None;
                let error = segment::check(&open.bytes[offset..]).err().unwrap_or(LogSegmentDecodeError::Malformed {
                    what: "it belongs to another log, or is out of order",
                });
                Some(Err(self.damage(offset, error.to_string())))
            }
            Item::Record { offset, seq, .. } if self.previous.is_some_and(|previous| previous + 1 != seq) => {
                let previous = self.previous.take().unwrap_or_default();
                Some(
                    Err(self.damage(offset, format!("segments are missing: segment {seq} follows segment {previous}"))),
                )
            }
            Item::Record { offset, bytes, seq } => {
                open.items.pop_front();
                self.previous = Some(seq);
                if seq <= self.after {
                    return None;
                }
                match WriteAheadLogSegment::decode(&open.bytes[offset..offset + bytes]) {
                    Ok(segment) if segment.tombstone => None,
                    Ok(segment) => Some(Ok(segment)),
                    Err(error) => Some(Err(self.damage(offset, error.to_string()))),
                }
            }
        }
    }

    fn damage(&self, offset: usize, reason: String) -> JournalError {
        self.shared.metrics.damaged_records.inc();
        let path = self.open.as_ref().map(|open| open.path.clone()).unwrap_or_default();
        let place =
            match self.shared.lock.as_ref().map(|_| folder::preserve_damaged(&self.shared.root, &self.id, &path)) {
                None => path.display().to_string(),
                Some(Ok(kept)) => format!("{} (kept as {})", path.display(), kept.display()),
                Some(Err(error)) => format!("{} (no copy was kept: {error})", path.display()),
            };
        JournalError::Damaged { place, offset: offset as u64, reason }
    }
}
