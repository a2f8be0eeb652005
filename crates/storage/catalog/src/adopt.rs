//! Adds blocks to the catalog that exist in the bucket but are not listed. An ingester may have uploaded a block without committing it.
//! This module then makes the missing commit, so a healthy cluster needs no full repair.

use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_model::TenantId;
use futures::future::BoxFuture;

use crate::audit::{Audit, ChainHealth};
use crate::chain::CommitIds;
use crate::load::ListingPolicy;
use crate::repair::RepairOutcome;
use crate::{CatalogCommitOutcome, CatalogError, CatalogState, CatalogStore, Commit};

/// The maximum number of times that one rebuild compares the catalog with the stored blocks. The comparison is repeated whenever it finds a
/// new sign of lost commits.
const AUDITS_MAX: u32 = 8;

impl CatalogStore {
    /// Finds complete blocks in the bucket that the catalog does not list, and adds those whose rows are in no listed block. It does not
    /// wait for their writers to commit them. Returns the added blocks and the new state.
    pub fn rebuild_from_stored_blocks<'a>(
        &'a self,
        tenant: &'a TenantId,
    ) -> BoxFuture<'a, Result<RepairOutcome, CatalogError>> {
        Box::pin(async move {
            let (mut adopted, _) = self.repair_if_damaged(tenant, None).await?;
            let mut suspicion = None;
            for _ in 0..AUDITS_MAX {
                let (state, audit) = self.audit_newest(tenant).await?;
                match audit.proof_of_loss(&state) {
                    None => adopted.extend(self.commit_flushes(tenant, audit.adoptable).await?),
                    Some(proof) if suspicion.as_ref() == Some(&proof) => {
                        adopted.extend(self.repair_after_lost_commits(tenant, proof).await?.0)
                    }
                    // The comparison with the stored blocks reads the catalog first, and the delete records and write-ahead logs later. A
                    // commit in between can therefore look like a lost commit. Compare again, and repair only if the same evidence is found
                    // twice.
                    proof => {
                        suspicion = proof;
                        continue;
                    }
                }
                return Ok((adopted, self.load(tenant).await?));
            }
            Err(CatalogError::Contention { tenant: tenant.clone(), attempts: AUDITS_MAX })
        })
    }

    /// Compares the newest state of a tenant's catalog with the stored blocks.
    ///
    /// The state is first checked against a listing of the catalog's objects. Otherwise a cached commit that the bucket has lost could
    /// cause a block to be deleted. The state is loaded again after the block files are listed. Otherwise a block that was committed
    /// meanwhile would look uncommitted.
    pub(crate) async fn audit_newest(&self, tenant: &TenantId) -> Result<(Arc<CatalogState>, Audit), CatalogError> {
        let before = self.load_confirmed(tenant, &mut CommitIds::new(), ListingPolicy::Now).await?;
        if let Some(error) = before.store_error {
            return Err(error);
        }
        let mut inventory = self.take_inventory(tenant).await?;
        let state = self.load(tenant).await?;
        inventory.catch_up(&before.state, &state);
        let audit = self.audit(tenant, &state, inventory, ChainHealth::Intact).await?;
        Ok((state, audit))
    }

    /// Commits blocks that ingesters uploaded but never committed. Returns the blocks that were added to the catalog.
    async fn commit_flushes(
        &self,
        tenant: &TenantId,
        mut blocks: Vec<Arc<BlockMeta>>,
    ) -> Result<Vec<Ulid>, CatalogError> {
        let mut adopted = Vec::new();
        while let Some(ranges) = blocks.first().map(|meta| meta.log_ranges.clone()) {
            // Blocks with the same ranges of write-ahead logs come from one flush, and must be added to the catalog together.
            let add: Vec<_> = blocks.extract_if(.., |meta| meta.log_ranges == ranges).collect();
            let ids: Vec<Ulid> = add.iter().map(|meta| meta.ulid).collect();
            if let CatalogCommitOutcome::Committed(_) = self.commit(tenant, Commit::for_flush(add)).await? {
                for block in &ids {
                    self.report_adoption(tenant, *block);
                }
                adopted.extend(ids);
            }
        }
        Ok(adopted)
    }
}
