//! Checks that what a restore or a repair adds fits into `compactor.retention-size`, before it is written
//! (docs/design/backup.md#on-a-full-server).

use std::cmp::Reverse;

use anyhow::Context as _;
use flamelake_catalog::estimate_disk_bytes;
use flamelake_object_storage::{SizeLimit, SpacePurpose, StorageError};

use super::Run;
use super::plan::{Method, Plan, Scope};
use super::reconciler::Reconciler;
use super::snapshot::LocatedBlock;
use super::transfer::Transfer;
use crate::objects::is_missing_or_damaged;

/// The missing profiles of one block of the snapshot.
#[derive(Debug)]
struct Addition<'a> {
    source: &'a LocatedBlock,
    bytes: u64,
    is_whole_block: bool,
    newest_ns: i64,
}

/// When the oldest blocks of all tenants end, in Unix nanoseconds. `compactor.retention-size` displaces these blocks next.
#[derive(Clone, Copy, Debug)]
struct OldestBlocks {
    any_ns: i64,
    /// The same without hourly sums, which outlive single profiles.
    single_ns: i64,
}

impl OldestBlocks {
    fn are_newer_than(self, addition: &Addition<'_>) -> bool {
        addition.newest_ns <= if addition.source.meta.is_hourly { self.any_ns } else { self.single_ns }
    }
}

fn needs_whole_snapshot(plan: &Plan) -> bool {
    !plan.target.has_blocks() && plan.scope == Scope::All
}

fn is_no_room(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(StorageError::NoRoom { .. }))
}

impl Run<'_> {
    /// Checks the room for a tenant that has no blocks yet, and so needs the whole snapshot.
    pub(super) async fn check_room_for_new_tenant(&self, plan: &Plan) -> anyhow::Result<()> {
        if !needs_whole_snapshot(plan) {
            return Ok(());
        }
        let block_bytes: u64 = plan.snapshot.blocks.iter().map(|block| estimate_disk_bytes(&block.meta)).sum();
        let document_bytes: u64 = plan.snapshot.documents.iter().map(|document| document.bytes).sum();
        match self.make_room(block_bytes + document_bytes, SpacePurpose::Addition).await {
            // Nothing may block a restore after a disaster. The next server holds the excess back, and alerts.
            Err(error)
                if is_no_room(&error) && plan.method == Method::Checkpoint && self.request.tenants.is_empty() =>
            {
                self.request.report.note(format!("{}: {error}. It is restored all the same", plan.target.name));
                Ok(())
            }
            checked => checked.context("nothing was restored"),
        }
    }

    /// Makes room for the replacement of a block. Like the rewrite of a delete, the caller goes on even if it does not fit. The block
    /// can be older than the size, or a smaller size can still be waiting.
    pub(super) async fn make_room_for_replacement(&self, bytes: u64) -> anyhow::Result<()> {
        match self.make_room(bytes, SpacePurpose::Replacement).await {
            Err(error) if is_no_room(&error) => Ok(()),
            made => made,
        }
    }

    /// Fails unless `bytes` fit. If necessary, it first deletes the files of replaced blocks, as the server does when it lacks room.
    async fn make_room(&self, bytes: u64, purpose: SpacePurpose) -> anyhow::Result<()> {
        let storage = self.request.storage;
        if self.has_room(bytes, purpose).await? {
            return Ok(());
        }
        for tenant in storage.catalog.tenants().await? {
            // The damaged catalog of one tenant must not stop the restore of another.
            if storage.catalog.load(&tenant).await.is_ok_and(|state| !state.removed.is_empty()) {
                storage.catalog.delete_obsolete_block_files_now(&tenant).await?;
            }
        }
        storage.bucket.forget_measured_sizes().await;
        Ok(storage.bucket.reserve_space(bytes, purpose).await.map(drop)?)
    }

    async fn has_room(&self, bytes: u64, purpose: SpacePurpose) -> Result<bool, StorageError> {
        match self.request.storage.bucket.reserve_space(bytes, purpose).await {
            Err(StorageError::NoRoom { .. }) => Ok(false),
            claimed => claimed.map(|_| true),
        }
    }

    async fn find_oldest_blocks(&self) -> anyhow::Result<OldestBlocks> {
        let catalog = &self.request.storage.catalog;
        let mut any_ns = None::<i64>;
        let mut single_ns = None::<i64>;
        for tenant in catalog.tenants().await? {
            // The server does not displace the blocks of a tenant whose catalog it cannot read either.
            let Ok(state) = catalog.load(&tenant).await else { continue };
            let ends = state.blocks.values().map(|meta| meta.max_time_ns);
            any_ns = ends.chain(any_ns).min();
            let single_ends = state.blocks.values().filter(|meta| !meta.is_hourly).map(|meta| meta.max_time_ns);
            single_ns = single_ends.chain(single_ns).min();
        }
        Ok(OldestBlocks { any_ns: any_ns.unwrap_or(i64::MIN), single_ns: single_ns.unwrap_or(i64::MIN) })
    }
}

impl Transfer<'_> {
    /// Checks the room for the profiles and uploads that the tenant lacks. Notes the displaced blocks that must stay out.
    pub(super) async fn check_room_for_missing(&self, reconciler: &Reconciler<'_>) -> anyhow::Result<()> {
        let Some(limit) = self.run.request.storage.bucket.size_limit() else { return Ok(()) };
        if needs_whole_snapshot(self.plan) {
            return Ok(());
        }
        let upload_bytes: u64 = self.list_missing_uploads().await?.iter().flatten().map(|file| file.bytes).sum();
        let add_up = |additions: &[Addition<'_>]| upload_bytes + additions.iter().map(|one| one.bytes).sum::<u64>();
        let mut additions = list_additions(reconciler).await?;
        if self.run.has_room(add_up(&additions), SpacePurpose::Addition).await? {
            return Ok(());
        }
        // Only building a part of a block shows its size, because a few profiles can take most of the bytes.
        for addition in additions.iter_mut().filter(|addition| !addition.is_whole_block) {
            addition.bytes = match Box::pin(self.extract_missing_rows(addition.source, reconciler, None)).await {
                Err(error) if is_missing_or_damaged(&error) => 0,
                parts => parts?.iter().map(|part| estimate_disk_bytes(&part.block.meta)).sum(),
            };
        }
        let checked = match self.run.make_room(add_up(&additions), SpacePurpose::Addition).await {
            Err(error) if is_no_room(&error) && self.plan.scope == Scope::All => {
                let oldest = self.run.find_oldest_blocks().await?;
                let (displaced, required): (Vec<_>, Vec<_>) =
                    additions.into_iter().partition(|addition| oldest.are_newer_than(addition));
                self.leave_out_displaced(displaced, add_up(&required), limit).await
            }
            checked => checked,
        };
        checked.context("the missing profiles were not added")
    }

    /// Fails unless `required_bytes` fit. Of the `displaced` blocks, only the newest come back, as far as the server would keep them.
    async fn leave_out_displaced(
        &self,
        mut displaced: Vec<Addition<'_>>,
        required_bytes: u64,
        limit: SizeLimit,
    ) -> anyhow::Result<()> {
        self.run.request.storage.bucket.reserve_space(required_bytes, SpacePurpose::Addition).await.map(drop)?;
        displaced.sort_by_key(|addition| Reverse(addition.newest_ns));
        let mut bytes = required_bytes + limit.free_bytes();
        for addition in displaced {
            bytes += addition.bytes;
            if !self.run.has_room(bytes, SpacePurpose::Replacement).await? {
                self.displaced_blocks.borrow_mut().insert(addition.source.meta.ulid);
            }
        }
        Ok(())
    }
}

/// Lists the blocks of the snapshot that have missing profiles, each with its whole size.
async fn list_additions<'a>(reconciler: &Reconciler<'a>) -> anyhow::Result<Vec<Addition<'a>>> {
    let mut additions = Vec::new();
    for source in reconciler.list_blocks() {
        let comparison = match Box::pin(reconciler.compare(source, None)).await {
            Err(error) if is_missing_or_damaged(&error) => continue,
            compared => compared?,
        };
        if let Some(newest_ns) = comparison.newest_missing_ns {
            let bytes = estimate_disk_bytes(&source.meta);
            additions.push(Addition { source, bytes, is_whole_block: comparison.are_all_missing, newest_ns });
        }
    }
    Ok(additions)
}
