//! Keeps the frames of all logs in a temporary file until their tenant is copied.
//!
//! The logs are read before any catalog. A segment is deleted only when blocks cover it, so each acknowledged row is then either here or in
//! a block of the catalog.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::ErrorKind;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use anyhow::Context as _;
use bytes::Bytes;
use flamelake_journal::{JournalError, OldEpoch, Segment, older_epochs};
use flamelake_model::TenantId;
use futures::StreamExt as _;

use crate::progress::count;
use crate::{Event, Transfer};

const NO_ROOM: &str = "keep the logs in a temporary file: set TMPDIR to a folder with room";

/// Where the frames of one tenant are in the file, by log and segment.
pub(crate) type LoggedFrames = BTreeMap<String, BTreeMap<u64, Vec<Range<u64>>>>;

/// The file has no name, so it disappears however the process ends.
#[derive(Debug)]
pub(crate) struct Spool {
    file: File,
    end: u64,
    pub(crate) tenants: BTreeMap<TenantId, LoggedFrames>,
}

impl Spool {
    pub(crate) async fn read_logs(transfer: &Transfer<'_>) -> anyhow::Result<Self> {
        let mut spool = Self { file: tempfile::tempfile().context(NO_ROOM)?, end: 0, tenants: BTreeMap::new() };
        for logs in &transfer.logs {
            for ingester in logs.ingesters().await? {
                for epoch in older_epochs(logs, &ingester, None).await? {
                    spool.read_log(transfer, &epoch).await.with_context(|| format!("read log {}", epoch.log_name()))?;
                }
            }
        }
        Ok(spool)
    }

    async fn read_log(&mut self, transfer: &Transfer<'_>, epoch: &OldEpoch) -> anyhow::Result<()> {
        let (log, mut segments, mut last, mut reread_after) = (epoch.log_name(), epoch.segments(0).await?, 0, None);
        while let Some(segment) = segments.next().await {
            match segment {
                Ok(segment) => {
                    last = segment.seq;
                    self.add(&log, segment, &transfer.tenants)?;
                    count(&transfer.progress.segments, 1);
                }
                // The owner was writing or deleting there. Real damage is found again.
                Err(JournalError::Damaged { .. }) if reread_after.replace(last) != Some(last) => {
                    segments = epoch.segments(last).await?
                }
                Err(error @ JournalError::Damaged { .. }) => {
                    (transfer.report)(Event::Fault(format!("log {log}: {error}")))
                }
                // Blocks cover these segments.
                Err(JournalError::Missing { .. } | JournalError::Vanished { .. }) => {}
                Err(JournalError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    fn add(&mut self, log: &str, segment: Segment, wanted: &BTreeSet<TenantId>) -> anyhow::Result<()> {
        for entry in segment.entries.into_iter().filter(|entry| wanted.is_empty() || wanted.contains(&entry.tenant)) {
            let segments = self.tenants.entry(entry.tenant).or_default().entry(log.to_owned()).or_default();
            for frame in entry.frames {
                let start = self.end;
                self.file.write_all_at(&frame, start).context(NO_ROOM)?;
                self.end += frame.len() as u64;
                segments.entry(segment.seq).or_default().push(start..self.end);
            }
        }
        Ok(())
    }

    pub(crate) fn frames(&self, places: &[Range<u64>]) -> std::io::Result<Vec<Bytes>> {
        let read = |place: &Range<u64>| {
            let mut frame = vec![0; (place.end - place.start) as usize];
            self.file.read_exact_at(&mut frame, place.start).map(|()| frame.into())
        };
        places.iter().map(read).collect()
    }
}
