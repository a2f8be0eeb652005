//! Repairs the damaged blocks of the target (docs/design/backup.md#repairing-a-block).
//!
//! The replacement of a block claims the same log ranges, like the result of a merge. So if a repair is killed before its commit, the
//! servers' cleanup sees a duplicate, and never makes it live beside the damaged block.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context as _, anyhow, bail, ensure};
use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_block::reader::SalvageLevel;
use flamelake_block::writer::block_folder;
use flamelake_catalog::{CatalogCommitOutcome, RemovalReason, Shard, estimate_disk_bytes};
use flamelake_object_storage::SpacePurpose;

use super::RestoreRequest;
use super::kept_files::kept_block_folder;
use super::plan::Scope;
use super::reconciler::{Reconciler, Window, group_services, is_near, period_of, read_rows};
use super::repair::RepairCounts;
use super::salvage::{ProfileGroup, Salvage};
use super::snapshot::LocatedBlock;
use super::transfer::Transfer;
use crate::format_timestamp;
use crate::objects::{delete_folder, is_missing_or_damaged};
use crate::stored_block::{BlockAddress, StoredBlock};

/// At most so many services are named in a note.
const SERVICES_NAMED_MAX: usize = 10;

/// Where the profiles of a damaged block's replacement come from.
#[derive(Debug)]
struct Replacement {
    intact: u64,
    from_sources: u64,
    from_backup: u64,
    /// The profiles of which only the flame graph is left.
    incomplete: u64,
    lost: Vec<ProfileGroup>,
    /// Whether the damaged files may still hold something that the replacement lacks.
    keeps_files: bool,
}

impl Transfer<'_> {
    /// Verifies the chosen blocks of the target, and repairs the damaged ones.
    pub(super) async fn repair_blocks(
        &self,
        reconciler: &Reconciler<'_>,
        is_chosen: &dyn Fn(&BlockMeta) -> bool,
    ) -> anyhow::Result<RepairCounts> {
        let mut counts = RepairCounts::default();
        for block in reconciler.find_damaged_blocks(is_chosen).await? {
            let id = block.meta.ulid;
            if self.repair_in_place(&block).await? {
                reconciler.note_repaired(id);
            } else {
                // An undo reads an old snapshot, and wants only some of its profiles.
                ensure!(
                    self.plan.scope == Scope::All,
                    "cannot undo the delete, because block {id} is damaged in the storage: run `flamelake admin blocks repair` first"
                );
                let replaced = Box::pin(self.replace_block(&block, reconciler)).await;
                counts.lost += replaced.with_context(|| format!("cannot repair block {id}"))?;
            }
            counts.blocks += 1;
        }
        Ok(counts)
    }

    /// Writes the files of a block again, if the snapshot has it intact under the same id. Returns whether it has.
    async fn repair_in_place(&self, damaged: &LocatedBlock) -> anyhow::Result<bool> {
        let id = damaged.meta.ulid;
        let is_copy = |block: &&LocatedBlock| block.tenant == damaged.tenant && block.meta.ulid == id;
        let Some(copy) = self.plan.snapshot.blocks.iter().find(is_copy) else { return Ok(false) };
        match self.copy_under_own_id(copy).await {
            Err(error) if is_missing_or_damaged(&error) => {
                self.faults.add_block(id, &error.context("its copy in the backup is damaged too"));
                return Ok(false);
            }
            copied => copied?,
        }
        let note = format!("{}: the damaged block {id} was repaired from its copy in the backup", damaged.tenant);
        self.run.request.report.note(note);
        Ok(true)
    }

    /// Replaces a damaged block with one that has the best remaining copy of each profile. Returns the number of lost profiles.
    async fn replace_block(&self, damaged: &LocatedBlock, reconciler: &Reconciler<'_>) -> anyhow::Result<u64> {
        let storage = self.run.request.storage;
        let LocatedBlock { tenant, meta, .. } = damaged;
        let mut salvage = Salvage::begin(storage, tenant, Arc::clone(meta), &block_folder(tenant, meta.ulid)).await?;
        reconciler.remove_stored(meta, &mut salvage.wanted).await?;

        let summed_again = Box::pin(self.sum_source_again(&mut salvage)).await?;
        let intact = salvage.keep_readable(SalvageLevel::Complete).await?;
        let from_sources = summed_again + Box::pin(self.take_from_sources(&mut salvage)).await?;
        let from_backup = Box::pin(self.take_from_backup(&mut salvage, reconciler)).await?;
        let incomplete = salvage.keep_readable(SalvageLevel::FlameGraph).await?;
        let lost = salvage.list_lost();
        let keeps_files = incomplete > 0 || !lost.is_empty() || !salvage.unlisted.is_empty();
        let replacement = Replacement { intact, from_sources, from_backup, incomplete, lost, keeps_files };

        Box::pin(self.commit_replacement(meta, salvage.merge_pieces().await?, keeps_files)).await?;
        self.report_replacement(meta, &replacement);
        // A repair of the catalog must not find the block and bring it back.
        BlockAddress { bucket: &storage.bucket, tenant, id: meta.ulid }.discard().await?;
        if !replacement.lost.is_empty() {
            self.keep_lost_profiles_billed(meta).await;
        }
        Ok(replacement.lost.iter().map(|group| group.count).sum())
    }

    /// Billing must not stop a repair, so a failure is only reported.
    async fn keep_lost_profiles_billed(&self, damaged: &BlockMeta) {
        if let Err(error) = self.new_restore_credit().record_lost_profiles(damaged).await {
            let tenant = &self.target.tenant;
            let note = format!(
                "{tenant}: cannot record the lost profiles in the usage report: {}. Later pushes for their days may be missing \
                 from it, so check these days before you bill them",
                error.message
            );
            self.run.request.report.note(note);
        }
    }

    /// If the damaged block has the hourly sums of a block that is still stored, computes all of them again. Returns their number. They
    /// cannot be mixed with the stored ones, because the sums of a large service are divided according to the available memory.
    async fn sum_source_again(&self, salvage: &mut Salvage) -> anyhow::Result<u64> {
        let storage = self.run.request.storage;
        let tenant = &self.target.tenant;
        let Some(labels) = salvage.damaged.hourly_labels.clone() else { return Ok(0) };
        let copies = storage.catalog.list_other_copies(tenant, &salvage.damaged).await?;
        let Some(source) = copies.iter().find(|meta| !meta.is_hourly && salvage.damaged.sources == [meta.ulid]) else {
            return Ok(0);
        };
        match self.sum_by_hour(&LocatedBlock::new(storage, tenant, source), labels).await {
            Ok(Some(sums)) => salvage.keep_whole_copy(&sums).await,
            Err(error) if !is_missing_or_damaged(&error) => Err(error),
            Ok(None) | Err(_) => Ok(0),
        }
    }

    /// Adds the profiles that are still wanted from the blocks that the damaged one has replaced, which the storage keeps for a while.
    /// Returns their number.
    async fn take_from_sources(&self, salvage: &mut Salvage) -> anyhow::Result<u64> {
        let storage = self.run.request.storage;
        let tenant = &self.target.tenant;
        let mut taken = 0;
        for meta in storage.catalog.list_other_copies(tenant, &salvage.damaged).await? {
            if salvage.is_complete() {
                break;
            }
            // A block holds either single profiles or hourly sums, never both.
            if meta.is_hourly != salvage.damaged.is_hourly {
                continue;
            }
            // Each source is treated like a snapshot, because it may have rows that were deleted after it was written.
            let source = LocatedBlock::new(storage, tenant, &meta);
            let plan = Box::pin(self.run.plan_without_backup(tenant, Some(&meta), vec![source.clone()])).await?;
            let transfer = Transfer::new(self.run, self.directory, &plan, self.settings.clone(), self.faults);
            transfer.verified_blocks.swap(&self.verified_blocks);
            let reconciler = Reconciler::new(&transfer, BTreeSet::from([salvage.damaged.ulid])).await?;
            let profiles = Box::pin(transfer.take_from_block(&source, salvage, &reconciler)).await;
            transfer.verified_blocks.swap(&self.verified_blocks);
            match profiles {
                // The cleanup may delete a source at any time.
                Err(error) if is_missing_or_damaged(&error) => {}
                profiles => taken += profiles?,
            }
        }
        Ok(taken)
    }

    /// Adds the snapshot's copies of the profiles that are still wanted. Returns their number.
    async fn take_from_backup(&self, salvage: &mut Salvage, reconciler: &Reconciler<'_>) -> anyhow::Result<u64> {
        let damaged = Arc::clone(&salvage.damaged);
        // A block holds either single profiles or hourly sums, never both.
        let is_source =
            |block: &&LocatedBlock| block.meta.is_hourly == damaged.is_hourly && is_near(&block.meta, &damaged);
        let mut taken = 0;
        for source in self.plan.snapshot.blocks.iter().filter(is_source) {
            match Box::pin(self.take_from_block(source, salvage, reconciler)).await {
                Err(error) if is_missing_or_damaged(&error) => self.faults.add_block(source.meta.ulid, &error),
                profiles => taken += profiles?,
            }
        }
        Ok(taken)
    }

    async fn take_from_block(
        &self,
        source: &LocatedBlock,
        salvage: &mut Salvage,
        reconciler: &Reconciler<'_>,
    ) -> anyhow::Result<u64> {
        if !salvage.unlisted.is_empty() {
            Box::pin(identify_unlisted(source, salvage, reconciler)).await?;
        }
        let services = salvage.wanted.list_services();
        if services.is_empty() {
            return Ok(0);
        }
        let window = Window { services: &services, period: period_of(&salvage.damaged) };
        let profiles = salvage.wanted.find(read_rows(source, window, &|_| true).await?);
        if profiles.is_empty() {
            return Ok(0);
        }
        match self.keep_only(source, profiles).await? {
            Some(block) => salvage.keep_block(&block).await,
            None => Ok(0),
        }
    }

    /// Uploads the replacement, and exchanges the two blocks in one commit, so that no query sees both or neither.
    async fn commit_replacement(
        &self,
        damaged: &BlockMeta,
        replacement: Option<LocatedBlock>,
        keeps_files: bool,
    ) -> anyhow::Result<()> {
        let storage = self.run.request.storage;
        let tenant = &self.target.tenant;
        if let Some(replacement) = &replacement {
            self.run.make_room_for_replacement(estimate_disk_bytes(&replacement.meta)).await?;
        }
        self.check_life().await?;
        self.check_no_new_delete().await?;
        let state = storage.catalog.load(tenant).await?;
        let id = storage.catalog.generate_replacement_block_id(&state, &[damaged.ulid]);
        let address = BlockAddress { bucket: &storage.bucket, tenant, id };
        let stored = match self.upload_replacement(damaged, replacement, address, keeps_files).await {
            Ok(stored) => stored,
            Err(error) => {
                // The disk may be full, and the servers' cleanup would leave these files for a day. The first error explains the failure.
                _ = address.discard().await;
                if keeps_files {
                    _ = self.discard_kept_files(damaged.ulid).await;
                }
                return Err(error);
            }
        };
        // This completes the replacement, which the servers' cleanup may then prefer to a block that lacks files.
        if let Some(stored) = &stored {
            stored.write_description(self.run.request.report).await?;
            self.verified_blocks.borrow_mut().insert(id);
        }
        let added: Vec<_> = stored.map(|stored| Arc::new(stored.meta)).into_iter().collect();
        match storage.catalog.replace_blocks(tenant, &[damaged.ulid], added, RemovalReason::Merged).await? {
            CatalogCommitOutcome::Committed(_) | CatalogCommitOutcome::AlreadyDone(_) => Ok(()),
            CatalogCommitOutcome::Invalid { .. } | CatalogCommitOutcome::Rebuild { .. } => {
                bail!("another process has replaced or removed the block meanwhile: run the command again")
            }
        }
    }

    /// Deletes the copies of a damaged block's files, unless another repair has replaced the block. They are then all that is left of it.
    async fn discard_kept_files(&self, damaged: Ulid) -> anyhow::Result<()> {
        let storage = self.run.request.storage;
        let tenant = &self.target.tenant;
        let is_live = storage.catalog.load(tenant).await?.blocks.contains_key(&damaged);
        if is_live {
            delete_folder(&storage.bucket, &kept_block_folder(tenant, damaged)).await?;
        }
        Ok(())
    }

    /// Writes everything that takes room: the kept files of the damaged block, and the tables of its replacement.
    async fn upload_replacement(
        &self,
        damaged: &BlockMeta,
        replacement: Option<LocatedBlock>,
        address: BlockAddress<'_>,
        keeps_files: bool,
    ) -> anyhow::Result<Option<StoredBlock>> {
        let RestoreRequest { storage, report, .. } = self.run.request;
        if keeps_files {
            storage.keep_block_files(address.tenant, damaged.ulid).await?;
        }
        let Some(replacement) = replacement else { return Ok(None) };
        let built = replacement.open().await?;
        built.upload_tables(address, SpacePurpose::Replacement, *report).await?;
        let stored = built.to_rewrite_of(address, damaged)?;
        stored.verify().await.map_err(|error| anyhow!("cannot verify the new block: {error:#}"))?;
        Ok(Some(stored))
    }

    fn report_replacement(&self, damaged: &BlockMeta, replacement: &Replacement) {
        let Replacement { intact, from_sources, from_backup, incomplete, lost, keeps_files } = replacement;
        let tenant = &self.target.tenant;
        let mut sentences = vec![
            format!("{tenant}: the damaged block {} was replaced", damaged.ulid),
            format!("Its profiles: {}, intact: {intact}, from the backup: {from_backup}", damaged.profile_count()),
        ];
        if *from_sources > 0 {
            sentences.push(format!("From the blocks that it had replaced: {from_sources}"));
        }
        if *incomplete > 0 {
            sentences.push(format!("Kept without their source lines or trace ids: {incomplete}"));
        }
        if !lost.is_empty() {
            sentences.push(format!("Lost: {}", describe_groups(lost)));
            let has_other_form =
                |block: &LocatedBlock| block.meta.is_hourly != damaged.is_hourly && is_near(&block.meta, damaged);
            if self.plan.snapshot.blocks.iter().any(has_other_form) {
                let why = "Hourly sums and single profiles cannot share a block";
                sentences.push(format!("{why}, so only `flamelake admin restore` adds what the snapshot has of them"));
            }
        }
        if *keeps_files {
            sentences.push(format!("Its files are kept in {}", kept_block_folder(tenant, damaged.ulid)));
        }
        self.run.request.report.note(sentences.join(". "));
    }
}

/// Finds the profiles of `source` that the damaged block probably had among those whose ids cannot be read, and makes them wanted. They
/// have the right service and time, no other block of the target has them, and no delete has removed them.
async fn identify_unlisted(
    source: &LocatedBlock,
    salvage: &mut Salvage,
    reconciler: &Reconciler<'_>,
) -> anyhow::Result<()> {
    let missing = reconciler.compare(source, None).await?.missing;
    for mut services in group_services(&source.open().await?.meta) {
        services.retain(|service| salvage.damaged.shard.contains(Shard::for_service(service)));
        let window = Window { services: &services, period: period_of(&salvage.damaged) };
        for (series, rows) in read_rows(source, window, &|series| missing.contains_key(series)).await? {
            let ids: BTreeSet<_> = missing[&series].iter().collect();
            for row in rows.iter().filter(|row| ids.contains(&row.id)) {
                salvage.identify(&series, row);
            }
        }
    }
    Ok(())
}

fn describe_groups(groups: &[ProfileGroup]) -> String {
    let describe = |ProfileGroup { service, period, count }: &ProfileGroup| {
        let service = service.as_ref().map(|name| format!(" of {name:?}")).unwrap_or_default();
        let first = format_timestamp(period.first_ns / 1_000_000);
        let last = format_timestamp(period.last_ns / 1_000_000);
        format!("{count}{service} from {first} to {last}")
    };
    let mut parts: Vec<_> = groups.iter().take(SERVICES_NAMED_MAX).map(describe).collect();
    if groups.len() > SERVICES_NAMED_MAX {
        parts.push(format!("and those of {} more services", groups.len() - SERVICES_NAMED_MAX));
    }
    parts.join(", ")
}
