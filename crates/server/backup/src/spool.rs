//! Copies the profiles in all write-ahead logs to a temporary file, where they stay until their tenant is backed up.
//!
//! The logs are read before any catalog. Servers delete a log segment only after its rows are in blocks. So each acknowledged row is either
//! in this file or in a block that the catalog lists.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::ErrorKind;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use anyhow::Context as _;
use bytes::Bytes;
use flamelake_block::writer::block_folder;
use flamelake_catalog::CatalogState;
use flamelake_ingester::BlockBuilder;
use flamelake_journal::{JournalError, ReplayableLogHandle, WriteAheadLogSegment, open_replayable_logs};
use flamelake_model::TenantId;
use futures::StreamExt as _;

use crate::objects::put;
use crate::progress::count;
use crate::{ProgressReporter, StorageOrBackup};

const NO_ROOM: &str = "cannot copy the write-ahead logs to a temporary file: set TMPDIR to a folder with free space";
/// Maximum memory for buffered log rows. Above it, the rows are written as a block.
const BUILDER_BYTES_MAX: u64 = 32 << 20;

/// Where one tenant's encoded profiles are in the temporary file: their byte ranges, by write-ahead log and segment.
type LoggedFrames = BTreeMap<String, BTreeMap<u64, Vec<Range<u64>>>>;

/// A temporary copy of the encoded profiles in the write-ahead logs. Its file is unlinked, so it disappears even if the process is killed.
#[derive(Debug)]
pub(crate) struct Spool {
    file: File,
    end: u64,
    tenants: BTreeMap<TenantId, LoggedFrames>,
    /// An error message for each damaged segment. It is unknown which tenants had rows in these segments.
    pub(crate) damage: Vec<String>,
}

impl Spool {
    /// Copies the profiles of the `wanted` tenants from the write-ahead logs to a temporary file. An empty set means all tenants.
    pub(crate) async fn read_logs(
        place: &StorageOrBackup,
        wanted: &BTreeSet<TenantId>,
        report: ProgressReporter<'_>,
    ) -> anyhow::Result<Self> {
        let file = tempfile::tempfile().context(NO_ROOM)?;
        let mut spool = Self { file, end: 0, tenants: BTreeMap::new(), damage: Vec::new() };
        for logs in &place.logs {
            for ingester in logs.ingesters().await? {
                for epoch in open_replayable_logs(logs, &ingester, None).await? {
                    spool
                        .read_log(&epoch, wanted, report)
                        .await
                        .with_context(|| format!("read log {}", epoch.log_name()))?;
                }
            }
        }
        Ok(spool)
    }

    async fn read_log(
        &mut self,
        epoch: &ReplayableLogHandle,
        wanted: &BTreeSet<TenantId>,
        report: ProgressReporter<'_>,
    ) -> anyhow::Result<()> {
        let log = epoch.log_name();
        let mut segments = epoch.read_segments_after(0).await?;
        let mut last = 0;
        // `last` is the number of the last segment that was read successfully. `reread_after` is its value at the most recent retry. If
        // both are equal at an error, the same segment has failed twice and is not retried again.
        let mut reread_after = None;
        while let Some(segment) = segments.next().await {
            match segment {
                Ok(segment) => {
                    last = segment.seq;
                    self.add(&log, segment, wanted)?;
                    count(&report.progress.segments, 1);
                }
                // The ingester may have been writing or deleting this segment. Read it again: real damage is still there the second time.
                Err(JournalError::Damaged { .. }) if reread_after.replace(last) != Some(last) => {
                    segments = epoch.read_segments_after(last).await?
                }
                Err(error @ JournalError::Damaged { .. }) => self.damage.push(format!("log {log}: {error}")),
                // The ingester has deleted these segments meanwhile, so their rows are in blocks.
                Err(JournalError::Missing { .. } | JournalError::Vanished { .. }) => {}
                Err(JournalError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    fn add(&mut self, log: &str, segment: WriteAheadLogSegment, wanted: &BTreeSet<TenantId>) -> anyhow::Result<()> {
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

    pub(crate) fn tenants(&self) -> impl Iterator<Item = &TenantId> {
        self.tenants.keys()
    }

    pub(crate) fn has_log(&self, tenant: &TenantId, log: &str) -> bool {
        self.tenants.get(tenant).is_some_and(|logs| logs.contains_key(log))
    }

    /// Whether the write-ahead logs have rows of the tenant that are not yet in any block of the catalog `state`.
    pub(crate) fn has_rows_above(&self, tenant: &TenantId, state: &CatalogState) -> bool {
        let mut logs = self.tenants.get(tenant).into_iter().flatten();
        logs.any(|(log, segments)| segments.range(state.last_flushed_segment(log) + 1..).next().is_some())
    }

    /// Writes the tenant's logged rows that the blocks of `state` do not contain yet into new blocks in `target`. It adds the new blocks to
    /// `state`.
    pub(crate) async fn write_blocks(
        &self,
        tenant: &TenantId,
        state: &mut CatalogState,
        target: &StorageOrBackup,
        report: ProgressReporter<'_>,
    ) -> anyhow::Result<()> {
        let store = async |builder: &BlockBuilder, state: &mut CatalogState| {
            for block in builder.drain_into_blocks(&target.catalog, state)? {
                for (name, bytes) in block.files {
                    let key = format!("{}{name}", block_folder(tenant, block.meta.ulid));
                    put(&target.bucket, &key, bytes, report).await?;
                }
                state.add_flushed_block(&Arc::new(block.meta));
            }
            anyhow::Ok(())
        };
        let mut builder = BlockBuilder::new(tenant, state)?;
        for (log, segments) in self.tenants.get(tenant).into_iter().flatten() {
            for (seq, places) in segments.range(state.last_flushed_segment(log) + 1..) {
                builder.add_log_segment(log, *seq, &self.frames(places)?)?;
                if builder.buffered_bytes() > BUILDER_BYTES_MAX {
                    store(&builder, state).await?;
                }
            }
        }
        store(&builder, state).await
    }

    fn frames(&self, places: &[Range<u64>]) -> std::io::Result<Vec<Bytes>> {
        let read = |place: &Range<u64>| {
            let mut frame = vec![0; (place.end - place.start) as usize];
            self.file.read_exact_at(&mut frame, place.start).map(|()| frame.into())
        };
        places.iter().map(read).collect()
    }
}
