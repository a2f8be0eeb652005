//! Refuses a restore that does not fit into `compactor.retention-size`, before it has written anything.

use anyhow::Context as _;
use flamelake_catalog::estimate_disk_bytes;
use flamelake_object_storage::{RoomPurpose, StorageError};

use super::census::Census;
use super::plan::{Method, Plan};
use super::transfer::Transfer;
use super::{RestoreRequest, Run};
use crate::objects::is_missing_or_damaged;

impl Run<'_> {
    /// Checks the room for a tenant that has no blocks yet, and so needs the whole snapshot.
    pub(super) async fn check_room_for_new_tenant(&self, plan: &Plan) -> anyhow::Result<()> {
        if plan.target.has_blocks() {
            return Ok(());
        }
        let block_bytes: u64 = plan.snapshot.blocks.iter().map(|block| estimate_disk_bytes(&block.meta)).sum();
        let document_bytes: u64 = plan.snapshot.documents.iter().map(|document| document.bytes).sum();
        match self.check_room(block_bytes + document_bytes).await {
            // Nothing may block a restore after a disaster. The next server holds the excess back, and alerts.
            Err(error @ StorageError::NoRoom { .. })
                if plan.method == Method::Checkpoint && self.request.tenants.is_empty() =>
            {
                self.request.report.note(format!("{}: {error}. It is restored all the same", plan.target.name));
                Ok(())
            }
            checked => checked.context("nothing was restored"),
        }
    }

    async fn check_room(&self, bytes: u64) -> Result<(), StorageError> {
        let RestoreRequest { storage, .. } = self.request;
        storage.bucket.claim_room(bytes, RoomPurpose::Addition).await.map(drop)
    }
}

impl Transfer<'_> {
    /// Checks the room for the profiles and uploads that a tenant with blocks lacks.
    pub(super) async fn check_room_for_missing(&self, census: &Census<'_>) -> anyhow::Result<()> {
        if self.run.request.storage.bucket.size_limit().is_none() || !self.plan.target.has_blocks() {
            return Ok(());
        }
        let mut bytes: u64 = self.list_missing_uploads().await?.iter().flatten().map(|file| file.bytes).sum();
        for block in census.list_blocks() {
            let missing = match Box::pin(census.compare(block, None)).await {
                Err(error) if is_missing_or_damaged(&error) => continue,
                compared => compared?.missing,
            };
            // A part of a block is assumed to take space in proportion to its profiles.
            let missing_profiles = missing.values().map(Vec::len).sum::<usize>() as f64;
            let share = missing_profiles / block.meta.profile_count().max(1) as f64;
            bytes += (share.min(1.0) * estimate_disk_bytes(&block.meta) as f64) as u64;
        }
        self.run.check_room(bytes).await.context("nothing was restored")
    }
}
