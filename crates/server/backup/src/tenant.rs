//! Copies one tenant, in an order after each step of which the target holds either the earlier copy or the new one.

use std::collections::BTreeSet;

use anyhow::{bail, ensure};
use flamelake_block::meta::Ulid;
use flamelake_catalog::CatalogState;
use flamelake_catalog::delete_objects::{self, EMPTIED, RECEIPT, REMOVED, REWRITTEN};
use flamelake_model::TenantId;
use flamelake_object_storage::ObjectEntry;

use crate::blocks::reuse_logged_rows;
use crate::documents::list_documents;
use crate::objects::is_gone;
use crate::place::tenant_folder;
use crate::progress::count;
use crate::spool::{LoggedFrames, Spool};
use crate::{Direction, Event, Transfer};

/// Maximum number of attempts while the source changes. Each one copies only what the last one has left.
const ATTEMPTS_MAX: u32 = 10;

impl Transfer<'_> {
    /// Returns the catalog of the copy.
    pub(crate) async fn copy_tenant(
        &self,
        tenant: &TenantId,
        spool: &Spool,
        from_backup: bool,
    ) -> anyhow::Result<CatalogState> {
        ensure!(!self.target.catalog.has_commits(tenant).await?, "a server has written to this tenant in the target");
        for _ in 1..ATTEMPTS_MAX {
            match self.copy_version(tenant, spool, from_backup).await {
                // A block was merged and destroyed during a long copy, or a document was replaced.
                Err(error) if is_gone(&error) => {}
                outcome => return outcome,
            }
        }
        self.copy_version(tenant, spool, from_backup).await
    }

    async fn copy_version(&self, tenant: &TenantId, spool: &Spool, from_backup: bool) -> anyhow::Result<CatalogState> {
        let (mut state, deletes) = self.read_source(tenant, from_backup).await?;
        let earlier = self.target.catalog.read_copy(tenant).await?.unwrap_or_default();
        if self.direction == Direction::Backup {
            let none = LoggedFrames::new();
            let logged = spool.tenants.get(tenant).unwrap_or(&none);
            if let Some(why) = state.break_from(&earlier, &|log| logged.contains_key(log)) {
                bail!(
                    "{why}, so the backup stays as it is. Restore from it, back up to another place, or overwrite it with --replace"
                );
            }
            reuse_logged_rows(
                &mut state,
                &earlier,
                &self.target.catalog.incomplete_blocks(tenant, &earlier).await?,
                logged,
            );
        }
        self.copy_blocks(tenant, &state).await?;
        self.add_logged_rows(tenant, spool, &mut state).await?;

        let mut present = list_documents(&self.target.bucket, tenant).await?;
        present.extend(self.target.bucket.list(&delete_objects::folder(tenant)).await?);
        // Beside the earlier catalog, a delete must look unfinished, so that a restored cluster completes it.
        let is_result = |entry: &ObjectEntry| entry.key.ends_with(REWRITTEN) || entry.key.ends_with(RECEIPT);
        let (results, mut documents): (Vec<_>, Vec<_>) = deletes.into_iter().partition(is_result);
        documents.extend(list_documents(&self.source.bucket, tenant).await?);
        self.copy_documents(&documents, &present).await?;
        if self.direction != Direction::Restore {
            let missing = self.target.catalog.incomplete_blocks(tenant, &state).await?;
            ensure!(missing.is_empty(), "blocks disappear from the backup: run only one backup at a time");
        }
        if state != earlier {
            self.target.catalog.write_copy(tenant, &state).await?;
        }
        self.copy_documents(&results, &present).await?;

        let wanted: BTreeSet<&str> = documents.iter().chain(&results).map(|entry| entry.key.as_str()).collect();
        present.retain(|entry| !wanted.contains(entry.key.as_str()));
        self.remove_outdated(tenant, &state, present).await?;
        Ok(state)
    }

    /// Returns a state, and the objects of deletes as they were at that version.
    async fn read_source(
        &self,
        tenant: &TenantId,
        from_backup: bool,
    ) -> anyhow::Result<(CatalogState, Vec<ObjectEntry>)> {
        let list_deletes = async || self.source.bucket.list(&delete_objects::folder(tenant)).await;
        // The blocks that an interrupted backup has left must not be adopted.
        if from_backup && let Some(state) = self.source.catalog.read_copy(tenant).await? {
            ensure!(state.version > 0, "its first backup has not been completed");
            return Ok((state, list_deletes().await?));
        }
        let steps = |deletes: &[ObjectEntry]| {
            let names = deletes.iter().filter_map(|entry| entry.key.rsplit('/').next());
            names.filter(|name| !name.starts_with(REMOVED) && !name.starts_with(EMPTIED)).count()
        };
        for _ in 0..ATTEMPTS_MAX {
            let before = list_deletes().await?;
            let (state, kept) = self.source.catalog.read_repaired(tenant).await?;
            let deletes = list_deletes().await?;
            if steps(&before) == steps(&deletes) {
                for (block, reason) in kept {
                    (self.report)(Event::Note(format!(
                        "{tenant}: block {block} is not live, and is left out: {reason}"
                    )));
                }
                return Ok((state.into_copy(), deletes));
            }
        }
        bail!("its deletes changed each time that the catalog was read: try again")
    }

    /// Removes the `outdated` documents, and the blocks that the new catalog does not list. This is how deletes reach a backup.
    async fn remove_outdated(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        mut outdated: Vec<ObjectEntry>,
    ) -> anyhow::Result<()> {
        let folder = format!("{}blocks/", tenant_folder(tenant));
        let block_of = |key: &str| key.strip_prefix(&folder)?.split('/').next()?.parse::<Ulid>().ok();
        let files = self.target.bucket.list(&folder).await?.into_iter();
        outdated
            .extend(files.filter(|entry| block_of(&entry.key).is_some_and(|block| !state.blocks.contains_key(&block))));
        count(&self.progress.removed, outdated.len() as u64);
        Ok(self.target.bucket.delete_all(&outdated.into_iter().map(|entry| entry.key).collect::<Vec<_>>()).await?)
    }
}
