//! The folder `damaged/` of a tenant, which keeps the files of replaced blocks (docs/design/backup.md#the-folder-damaged).
//!
//! A restore of release 0.5.0 moved blocks there with all their readable profiles. A repair brings those back, as if they were a snapshot.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use flamelake_block::meta::{BLOCK_META_FILE_NAME, BlockMeta, Ulid};
use flamelake_block::reader::SalvageLevel;
use flamelake_block::writer::block_folder;
use flamelake_catalog::damaged_blocks_folder;
use flamelake_model::TenantId;

use super::RestoreRequest;
use super::comparison::Tally;
use super::reconciler::Reconciler;
use super::salvage::Salvage;
use super::transfer::Transfer;
use crate::StorageOrBackup;

/// The name of an empty object among the kept files. It says that their readable profiles have been saved. Without it, each repair would
/// bring back the profiles that have expired since.
const SALVAGED_MARKER: &str = "salvaged";

pub(super) fn kept_block_folder(tenant: &TenantId, block: Ulid) -> String {
    format!("{}{block}/", damaged_blocks_folder(tenant))
}

fn marker_key(tenant: &TenantId, block: Ulid) -> String {
    format!("{}{SALVAGED_MARKER}", kept_block_folder(tenant, block))
}

impl StorageOrBackup {
    /// Copies what is left of a block that is being replaced to the folder for damaged blocks, where no cleanup deletes it.
    pub(super) async fn keep_block_files(&self, tenant: &TenantId, block: Ulid) -> anyhow::Result<()> {
        let folder = block_folder(tenant, block);
        self.bucket.put(&marker_key(tenant, block), Bytes::new()).await?;
        for file in self.bucket.list(&folder).await? {
            self.bucket.copy(&file.key, &file.key.replacen(&folder, &kept_block_folder(tenant, block), 1)).await?;
        }
        Ok(())
    }

    pub(super) async fn list_kept_blocks(&self, tenant: &TenantId) -> anyhow::Result<BTreeSet<Ulid>> {
        let folders = self.bucket.list_folders(&damaged_blocks_folder(tenant)).await?;
        Ok(folders.iter().filter_map(|name| name.parse().ok()).collect())
    }
}

impl Transfer<'_> {
    /// Adds the readable profiles of a kept block that the tenant lacks and has not deleted. Returns their number.
    pub(super) async fn recover_kept_block(&self, block: Ulid) -> anyhow::Result<u64> {
        let RestoreRequest { storage, report, .. } = self.run.request;
        let tenant = &self.target.tenant;
        let folder = kept_block_folder(tenant, block);
        let marker = marker_key(tenant, block);
        let is_live = storage.catalog.load(tenant).await?.blocks.contains_key(&block);
        if is_live || storage.bucket.get_object_metadata(&marker).await?.is_some() {
            return Ok(0);
        }
        let description = storage.read_optional(&format!("{folder}{BLOCK_META_FILE_NAME}")).await?;
        let meta = description.and_then(|json| BlockMeta::from_json(&json).ok());
        let Some(meta) = meta.filter(|meta| meta.ulid == block && meta.tenant == tenant.as_str()) else {
            report.note(format!(
                "{tenant}: {folder} cannot be read, because its {BLOCK_META_FILE_NAME} is missing or damaged"
            ));
            return Ok(0);
        };
        let profiles = meta.profile_count();
        let mut salvage = Salvage::begin(storage, tenant, Arc::new(meta), &folder).await?;
        let complete = salvage.keep_readable(SalvageLevel::Complete).await?;
        let readable = complete + salvage.keep_readable(SalvageLevel::FlameGraph).await?;

        let plan = self.run.plan_without_backup(tenant, Some(&salvage.damaged), salvage.pieces).await?;
        let transfer = Transfer::new(self.run, self.directory, &plan, self.settings.clone(), self.faults);
        let count = async || Reconciler::new(&transfer, BTreeSet::new()).await?.count().await;
        let found_before = Box::pin(count()).await?.found;
        Box::pin(transfer.add_missing()).await?;
        let Tally { expected, found, uncertain, displaced, .. } = Box::pin(count()).await?;

        let recovered = found.saturating_sub(found_before);
        report.note(format!(
            "{tenant}: {folder} has profiles: {profiles}, readable: {readable}, brought back: {recovered}"
        ));
        transfer.report_displaced(displaced);
        if uncertain > 0 {
            let why = format!(
                "{uncertain} profiles of {folder} are not added, because hourly sums may already contain them. To give them up, delete that folder"
            );
            self.faults.add(&folder, &why);
        } else if found < expected {
            self.faults.add(&folder, &format!("{} profiles of {folder} are still missing", expected - found));
        } else if displaced == 0 {
            storage.bucket.put(&marker, Bytes::new()).await?;
        }
        Ok(recovered)
    }
}
