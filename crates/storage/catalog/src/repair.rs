//! Repairs a catalog that is damaged or absent, or that has lost the commits of some stored blocks (docs/design/catalog.md#repair).
//!
//! A repair first *seals* the old chain of commits: it stores a marker object under the next version number. The marker blocks further
//! commits, and names a much higher version at which the catalog continues. The repaired state is stored as a checkpoint at that version,
//! so all processes find the same result. The damaged objects stay where they are.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flamelake_block::meta::{BlockMeta, Ulid, WriteAheadLogRange};
use flamelake_block::shard::Shard;
use flamelake_model::TenantId;
use flamelake_object_storage::PutOutcome;
use flamelake_runtime::boxed;
use futures::future::BoxFuture;
use tracing::{error, warn};

use crate::audit::{Audit, ChainHealth, OrphanBlockKeepReason};
use crate::cache::ConfirmedState;
use crate::chain::{Chain, CommitIds, Damage};
use crate::commit::Seal;
use crate::ranges::RowSet;
use crate::{CatalogError, CatalogState, CatalogStore, keys};

/// The ids of the blocks that a repair added to the catalog, and the catalog state after the repair.
pub(crate) type RepairOutcome = (Vec<Ulid>, Arc<CatalogState>);

/// How long the writer of an uploaded block has to commit it. After that, another process adds the block to the catalog. Doing so earlier
/// would be safe too, but would cause needless commits.
const COMMIT_WITHIN: Duration = Duration::from_secs(10 * 60);

/// Upper bound of the random offset that is added to the version of a repaired catalog.
const VERSION_SPREAD: u128 = 1 << 20;

/// The input and output of a catalog repair. The input is what this process knows beyond the stored catalog. The output is the list of
/// blocks that the repair has added.
#[derive(Debug, Default)]
pub(crate) struct RepairContext {
    /// The last catalog state that this process saw before the repair. Only its version and the last flushed segment of each write-ahead
    /// log are reliable, because the cache may have evicted the rest.
    pub(crate) known: Option<Arc<CatalogState>>,
    /// Why the caller believes that commits were lost, although all stored commits are readable. It is cleared once any process has
    /// repaired the catalog.
    pub(crate) evidence: Option<String>,
    /// The blocks that this process has added to the catalog during the repair.
    pub(crate) adopted: Vec<Ulid>,
}

/// The result of verifying a catalog against the stored blocks.
#[derive(Clone, Debug)]
pub struct CatalogVerificationReport {
    /// The state as far as it can be read from the catalog's objects.
    pub state: CatalogState,
    /// The key of each damaged catalog object, and what is wrong with it.
    pub damage: Vec<(String, String)>,
    /// Blocks that have all their files and that a repair would add to the catalog.
    pub adoptable: Vec<Ulid>,
    /// Blocks that the catalog lists for queries, but that have missing files.
    pub incomplete: Vec<Ulid>,
    /// Blocks that queries do not read, but that are not safe to delete either. Each comes with the reason.
    pub kept: BTreeMap<Ulid, OrphanBlockKeepReason>,
}

impl CatalogStore {
    /// Compares the catalog with the stored blocks. Unlike a load, this never repairs or writes anything.
    #[boxed]
    pub async fn verify(&self, tenant: &TenantId) -> Result<CatalogVerificationReport, CatalogError> {
        let Chain { state, mut damage, .. } = self.read_chain(tenant, &mut CommitIds::new()).await?;
        let health = if damage.is_empty() { ChainHealth::Intact } else { ChainHealth::Damaged };
        let mut audit = self.audit(tenant, &state, self.take_inventory(tenant).await?, health).await?;
        self.confirm_duplicates(tenant, &mut audit, |_| true).await?;
        if let Some(proof) = self.proof_of_loss(&state, &audit).filter(|_| damage.is_empty()) {
            // Report lost commits only if the catalog has not changed since it was read. Otherwise blocks that were committed or merged
            // meanwhile would look like evidence of lost commits.
            if self.list_catalog(tenant).await?.last_version() == state.version {
                damage.note(keys::catalog_folder(tenant), proof);
            }
        }
        let adoptable = audit.adoptable.iter().map(|meta| meta.ulid).collect();
        Ok(CatalogVerificationReport {
            state,
            damage: damage.objects,
            adoptable,
            incomplete: audit.incomplete,
            kept: audit.kept,
        })
    }

    /// Returns the fully uploaded blocks that `state` does not list, and whose rows are in none of the blocks that queries read. Either
    /// their flush has not committed yet, or their commit was lost. If `state` lists every stored block, this takes a single request.
    #[boxed]
    pub async fn list_uncommitted_uploads(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
    ) -> Result<Vec<Arc<BlockMeta>>, CatalogError> {
        let folders = self.inner.bucket.list_folders(&keys::blocks_folder(tenant)).await?;
        if folders.iter().filter_map(|name| Ulid::from_string(name).ok()).all(|block| state.lists_block(block)) {
            return Ok(Vec::new());
        }
        let audit = self.audit(tenant, state, self.take_inventory(tenant).await?, ChainHealth::Behind).await?;
        Ok(audit.adoptable.into_iter().filter(|meta| !state.lists_block(meta.ulid)).collect())
    }

    /// Repairs a catalog that has lost commits. `evidence_of_loss` describes how the caller detected the loss. Returns the
    /// blocks that became live, and the new state.
    #[boxed]
    pub async fn repair_after_lost_commits(
        &self,
        tenant: &TenantId,
        evidence_of_loss: String,
    ) -> Result<RepairOutcome, CatalogError> {
        self.repair_if_damaged(tenant, Some(evidence_of_loss)).await
    }

    /// Reads the catalog from its stored checkpoint and commits. Repairs it if it is damaged, or if there is `evidence` of lost commits.
    /// The future is boxed, so that its code is not compiled again into each caller.
    pub(crate) fn repair_if_damaged<'a>(
        &'a self,
        tenant: &'a TenantId,
        evidence: Option<String>,
    ) -> BoxFuture<'a, Result<RepairOutcome, CatalogError>> {
        Box::pin(async move {
            let mut repairing = RepairContext { evidence, ..RepairContext::default() };
            let erasures = self.tenant_erasure_count(tenant);
            let confirmed = self.load_from_checkpoint(tenant, &mut CommitIds::new(), &mut repairing).await?;
            self.cache_unless_erased(tenant, confirmed.clone(), erasures);
            confirmed.store_error.map_or(Ok((repairing.adopted, confirmed.state)), Err)
        })
    }

    /// Records a loss of commits that reading the stored commits cannot reveal. There are two signs of it. Either the catalog ends below a
    /// version that this process has seen, or it is missing although blocks exist.
    pub(crate) async fn detect_lost_commits(
        &self,
        tenant: &TenantId,
        chain: &mut Chain,
        repairing: &RepairContext,
    ) -> Result<(), CatalogError> {
        let state = &chain.state;
        let folder = keys::catalog_folder(tenant);
        let known = repairing.known.as_ref().map_or(0, |known| known.version);
        if chain.seal.is_some() {
            return Ok(());
        }
        if state.version < known {
            let reason = format!(
                "the bucket has lost recent changes to the catalog (the tenant's list of blocks): it holds version {}, but this process has already read version {known}. See docs/runbooks/storage.md#flamelakecatalogdamaged",
                state.version
            );
            chain.damage.note(folder, reason);
        } else if state.version == 0 {
            let audit = self.audit(tenant, state, self.take_inventory(tenant).await?, ChainHealth::Intact).await?;
            if let Some(proof) = self.proof_of_loss(state, &audit) {
                chain.damage.note(folder, proof);
            }
        }
        Ok(())
    }

    fn proof_of_loss(&self, state: &CatalogState, audit: &Audit) -> Option<String> {
        if state.version > 0 {
            return audit.proof_of_loss(state);
        }
        // Blocks without a catalog suggest that the catalog was lost. The exception is a new tenant, whose first block is uploaded shortly
        // before its first commit.
        let is_old = audit.inventory.blocks().any(|block| self.is_commit_overdue(block, Duration::ZERO));
        let is_damaged = audit.proof_of_loss(state).is_some() || (is_old && audit.changes_state());
        is_damaged
            .then(|| format!("the catalog is missing, although {} blocks exist", audit.inventory.blocks().count()))
    }

    /// Whether the writer of an uploaded block should have committed it by now. The writer has `COMMIT_WITHIN`, or the configured
    /// `orphan_grace` if that is shorter. The commit is overdue if the timestamp in the block's id is that old, or if `seen_for` is that
    /// long. `seen_for` is how long the block has been seen in the bucket without being in the catalog.
    pub(crate) fn is_commit_overdue(&self, block: Ulid, seen_for: Duration) -> bool {
        let within = COMMIT_WITHIN.min(self.inner.config.orphan_grace);
        seen_for >= within || i64::try_from(block.timestamp_ms()).is_ok_and(|ms| ms <= self.unix_ms_ago(within))
    }

    /// Whether the timestamp in the block's id is so recent that its writer may still be about to commit it.
    pub(crate) fn is_recent(&self, block: Ulid) -> bool {
        let apart = Duration::from_millis(block.timestamp_ms().abs_diff(self.now_ms().unsigned_abs()));
        apart < COMMIT_WITHIN.min(self.inner.config.orphan_grace)
    }

    /// Blocks further commits to the damaged catalog with a marker object (the seal), and stores the repaired state.
    ///
    /// Returns `None` if the caller should read the catalog again, because this or another process has stored a repair. Returns `Some` with
    /// the repaired state if it could not be stored; only queries may use that state.
    pub(crate) async fn repair_chain(
        &self,
        tenant: &TenantId,
        chain: Chain,
        repairing: &mut RepairContext,
    ) -> Result<Option<ConfirmedState>, CatalogError> {
        let Chain { mut state, mut damage, seal, listed_at, .. } = chain;
        let known = repairing.known.clone().unwrap_or_default();
        let next = state.version.saturating_add(1);
        let own_seal = Seal::new(self.fresh_version_above(next.max(known.version)));
        let sealed = match seal {
            Some(_) => Ok(PutOutcome::Created),
            None => self.inner.bucket.put_if_absent(&keys::commit(tenant, next), own_seal.to_bytes().into()).await,
        };
        // Start over if another process has written this version first. Also start over if this process was suspended for long. The marker
        // that it just wrote may then have reused the version number of a commit that was already cleaned up.
        if matches!(sealed, Ok(PutOutcome::AlreadyExists)) || self.is_stale(listed_at) {
            return Ok(None);
        }
        let health = if damage.is_empty() { ChainHealth::Behind } else { ChainHealth::Damaged };
        let audit = self.audit(tenant, &state, self.take_inventory(tenant).await?, health).await?;
        if damage.is_empty()
            && let Some(proof) = audit.proof_of_loss(&state).or(repairing.evidence.clone())
        {
            damage.note(keys::catalog_folder(tenant), proof);
        }
        self.apply_audit(&mut state, &audit, &damage, &known);
        // If another process has already begun a repair, it has stored the marker `seal`. That marker names the version that the repaired
        // catalog must have, so finish the repair under that version.
        state.version = seal.unwrap_or(own_seal).continues_at;
        state.id = Some(self.new_id());
        let stored = match sealed {
            Ok(_) => {
                let key = keys::checkpoint(tenant, state.version);
                self.inner.bucket.put_if_absent(&key, Bytes::from(state.to_checkpoint())).await
            }
            Err(error) => Err(error),
        };
        repairing.evidence = None;
        if matches!(stored, Ok(PutOutcome::AlreadyExists)) {
            return Ok(None);
        }
        self.report_repair(tenant, &state, &audit, &damage);
        repairing.adopted.extend(audit.adoptable.iter().map(|meta| meta.ulid));
        let Err(error) = stored else { return Ok(None) };
        warn!(%tenant, error = &error as &dyn std::error::Error, "the repaired catalog could not be stored; queries use it from memory, and storing it will be retried");
        // The repaired catalog exists only in memory, so give it the version number from before the repair. A repair that is stored later
        // then has a higher version, and replaces this state.
        state.version = (next - 1).max(known.version);
        Ok(Some(ConfirmedState { store_error: Some(error.into()), ..ConfirmedState::listed(state, listed_at) }))
    }

    /// Chooses the version number of a repaired catalog. The number is partly random, because an earlier repaired catalog may have been
    /// lost too. A process that still caches that one must not mistake the new one for the same version.
    fn fresh_version_above(&self, version: u64) -> u64 {
        let now_us = u64::try_from(self.inner.clock.unix_nanos() / 1000).unwrap_or(0);
        let offset = (self.inner.clock.random() % VERSION_SPREAD) as u64;
        now_us.max(version.saturating_add(1)).saturating_add(offset)
    }

    /// Updates `state` with the result of an audit, which compares the catalog with the stored blocks. It adds and drops blocks, raises the
    /// last flushed segment of each write-ahead log, and records which rows are lost. `known` is the last state that this process saw
    /// before the repair.
    pub(crate) fn apply_audit(&self, state: &mut CatalogState, audit: &Audit, damage: &Damage, known: &CatalogState) {
        // Restore the format, because the commit that upgraded it may be among the lost commits.
        state.raise_format(audit.adoptable.iter().map(|meta| meta.version).fold(known.format, u32::max));
        for block in &audit.displaced {
            // Drop the block from the catalog without adding it to `removed`. The files of a block in `removed` are deleted after a fixed
            // delay. Without that entry, they are deleted only once their rows are proved to be unneeded.
            state.blocks.remove(block);
        }
        for meta in &audit.adoptable {
            state.removed.remove(&meta.ulid);
            state.reasons.remove(&meta.ulid);
            state.insert(meta);
        }
        // Record all rows as flushed that are in blocks, were deleted, or counted as flushed before the repair. An ingester would otherwise
        // replay those rows from its write-ahead log.
        let before = state.covered.clone();
        let held = state.blocks.values().flat_map(|meta| &meta.log_ranges);
        let ends = held.chain(audit.erased.ranges()).map(|range| (&range.log, &range.to));
        for (log, to) in ends.chain(&known.covered).chain(audit.fences.iter().map(|(log, to)| (log, to))) {
            let covered = state.covered.entry(log.clone()).or_default();
            *covered = (*to).max(*covered);
        }
        if damage.base_lost {
            // Report no rows as lost. The beginning of the catalog's history is missing, so rows that are in no block may simply have
            // expired.
            state.lost.clear();
        } else {
            // Check the segments of the write-ahead logs that this repair has newly recorded as flushed. No ingester will replay their
            // rows. So these rows are lost, unless a block holds them or a delete request has removed them.
            let skipped = before
                .into_iter()
                .map(|(log, from)| WriteAheadLogRange::new(&log, from, state.last_flushed_segment(&log)));
            let whole: Vec<WriteAheadLogRange> =
                skipped.filter(|range| range.from < range.to).chain(state.lost.clone()).collect();
            let mut lost = RowSet::new(Shard::ALL_SERVICES, &whole);
            lost.add(audit.left_out.clone());
            let lost = lost.without_blocks(state.blocks.values().map(Arc::as_ref)).without(&audit.erased);
            // Remove duplicates. Lost rows are tracked per shard (a hash range of services), and several shards can lack the same range of
            // a log.
            let mut seen = HashSet::new();
            state.lost = lost.ranges().filter(|range| seen.insert(*range)).cloned().collect();
        }
        let stored: BTreeSet<Ulid> = audit.inventory.blocks().collect();
        state.unexplained.retain(|block| stored.contains(block) && !state.blocks.contains_key(block));
        if !damage.is_empty() {
            // The lost commits may have changed which write-ahead logs hold unflushed rows of the tenant. So record that any log may hold
            // some.
            state.marks = [self.new_mark_for_all_logs()].into();
            state.unexplained.extend(audit.blocks_without_meta());
            // The catalog accepts only new blocks whose id is above `floor`. Raise that limit, because a lost commit may have raised it.
            // Never raise it past the id of the newest block, in case the clock is wrong.
            let floor_ms = u64::try_from(self.unix_ms_ago(self.inner.config.orphan_grace)).unwrap_or(0);
            let newest = stored.last().copied().unwrap_or(Ulid::nil());
            state.floor = state.floor.max(Ulid::from_parts(floor_ms, 0).min(newest));
        }
    }

    pub(crate) fn report_adoption(&self, tenant: &TenantId, block: Ulid) {
        self.inner.metrics.rescued_blocks.inc();
        warn!(%tenant, %block, "found a block in the bucket that is missing from the catalog (the tenant's list of blocks); adding it automatically, so that queries include its profiles");
    }

    fn report_repair(&self, tenant: &TenantId, state: &CatalogState, audit: &Audit, damage: &Damage) {
        for (key, reason) in &damage.objects {
            self.inner.metrics.damaged_objects.with_label_values(&[tenant.as_str()]).inc();
            error!(%tenant, key, reason, "the catalog is damaged. This list of the tenant's blocks is repaired from the blocks in the bucket automatically; check the result with `flamelake admin catalog verify`");
        }
        for meta in &audit.adoptable {
            self.report_adoption(tenant, meta.ulid);
        }
        for block in &audit.displaced {
            warn!(%tenant, %block, "removed an obsolete block while repairing the catalog (the tenant's list of blocks). Its profiles are in other blocks or were deleted on request, so this block needs no action");
        }
        for WriteAheadLogRange { log, from, to, .. } in &state.lost {
            error!(%tenant, log, from, to, "profiles are lost: no block contains these segments of the write-ahead log");
        }
    }
}
