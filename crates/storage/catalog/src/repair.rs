//! Repairs a catalog that is damaged, absent or behind its blocks (docs/design/catalog.md#repair).
//!
//! The old chain is sealed first, so that all processes move to the same result. The result is a checkpoint at a much higher version;
//! the damaged objects stay where they are.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flamelake_block::meta::{BlockMeta, LogRange, Ulid};
use flamelake_model::TenantId;
use flamelake_object_storage::PutOutcome;
use futures::future::BoxFuture;
use tracing::{error, warn};

use crate::cache::Confirmed;
use crate::chain::{Chain, Damage, MetIds};
use crate::commit::Seal;
use crate::ranges::subtract;
use crate::survey::{KeepReason, Survey};
use crate::{CatalogError, CatalogState, CatalogStore, keys};

/// The blocks that a repair made live, and the state after it.
type RepairOutcome = (Vec<Ulid>, Arc<CatalogState>);

/// A block that has waited this long for its commit is adopted. Adopting is always safe; waiting only avoids needless repairs.
const COMMIT_WITHIN: Duration = Duration::from_secs(10 * 60);

/// What a load knows beyond the objects of the catalog, and what its repair did.
#[derive(Debug, Default)]
pub(crate) struct Repairing {
    /// The state that this process had before.
    pub(crate) known: Option<Arc<CatalogState>>,
    /// Set if the caller wants a repair although the chain is readable. A repair by any process clears it.
    pub(crate) wanted: Option<Cause>,
    /// Blocks that this process has made live.
    pub(crate) adopted: Vec<Ulid>,
}

/// Why a readable chain is repaired.
#[derive(Clone, Debug)]
pub(crate) enum Cause {
    /// Commits are lost, with the evidence.
    Loss(String),
    /// Blocks are not listed. Their flush may have failed before its commit, which is no damage.
    Uncommitted,
}

impl Repairing {
    pub(crate) fn is_wanted(&self) -> bool {
        self.wanted.is_some()
    }
}

/// What is wrong with a catalog and its blocks.
#[derive(Clone, Debug)]
pub struct Verification {
    /// As far as the objects of the catalog tell.
    pub state: CatalogState,
    /// Objects of the catalog, and what is wrong with them.
    pub damage: Vec<(String, String)>,
    /// Complete blocks that a repair would make live.
    pub adoptable: Vec<Ulid>,
    /// Live blocks with missing files.
    pub incomplete: Vec<Ulid>,
    /// Blocks that are neither live nor garbage.
    pub kept: BTreeMap<Ulid, KeepReason>,
}

impl CatalogStore {
    /// Compares the catalog with the blocks. Unlike a load, it writes nothing.
    pub async fn verify(&self, tenant: &TenantId) -> Result<Verification, CatalogError> {
        let Chain { state, mut damage, .. } = self.read_chain(tenant, &mut MetIds::new()).await?;
        let mut survey = self.survey(tenant, &state, self.take_inventory(tenant).await?, damage.is_empty()).await?;
        self.confirm_duplicates(tenant, &mut survey, |_| true).await?;
        if let Some(proof) = self.proof_of_loss(&state, &survey).filter(|_| damage.is_empty()) {
            // Commits and merges since the chain was read would look like a loss.
            if self.list_catalog(tenant).await?.last_version() == state.version {
                damage.note(keys::catalog_folder(tenant), proof);
            }
        }
        let adoptable = survey.adoptable.iter().map(|meta| meta.ulid).collect();
        Ok(Verification { state, damage: damage.objects, adoptable, incomplete: survey.incomplete, kept: survey.kept })
    }

    /// Complete blocks that `state` does not list, although no live block holds their rows: a flush has not committed them, or their
    /// commit is lost. One request if there are none.
    pub async fn uncommitted(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
    ) -> Result<Vec<Arc<BlockMeta>>, CatalogError> {
        let folders = self.inner.bucket.list_folders(&keys::blocks_folder(tenant)).await?;
        if folders.iter().filter_map(|name| Ulid::from_string(name).ok()).all(|block| state.lists(block)) {
            return Ok(Vec::new());
        }
        Ok(self.survey(tenant, state, self.take_inventory(tenant).await?, true).await?.adoptable)
    }

    /// Makes every block live that can be, without waiting for its commit. Returns these blocks and the new state.
    pub async fn rebuild(&self, tenant: &TenantId) -> Result<RepairOutcome, CatalogError> {
        let (mut adopted, state) = self.repair_for(tenant, None).await?;
        if !self.survey(tenant, &state, self.take_inventory(tenant).await?, true).await?.changes_state() {
            return Ok((adopted, state));
        }
        let (more, state) = self.repair_for(tenant, Some(Cause::Uncommitted)).await?;
        adopted.extend(more);
        Ok((adopted, state))
    }

    /// Repairs a catalog of which the caller knows that it has lost commits. Returns the blocks that became live, and the new state.
    pub async fn repair(&self, tenant: &TenantId, evidence: String) -> Result<RepairOutcome, CatalogError> {
        self.repair_for(tenant, Some(Cause::Loss(evidence))).await
    }

    /// Boxed, so that callers do not compile the work once more.
    pub(crate) fn repair_for<'a>(
        &'a self,
        tenant: &'a TenantId,
        wanted: Option<Cause>,
    ) -> BoxFuture<'a, Result<RepairOutcome, CatalogError>> {
        Box::pin(async move {
            let mut repairing = Repairing { wanted, ..Repairing::default() };
            let confirmed = self.load_anew(tenant, &mut MetIds::new(), &mut repairing).await?;
            self.inner.cache.lock().put(tenant, confirmed.clone());
            confirmed.unstored.map_or(Ok((repairing.adopted, confirmed.state)), Err)
        })
    }

    /// Notes the damage that leaves no trace among the objects of the catalog.
    pub(crate) async fn note_losses(
        &self,
        tenant: &TenantId,
        chain: &mut Chain,
        repairing: &Repairing,
    ) -> Result<(), CatalogError> {
        let (state, folder) = (&chain.state, keys::catalog_folder(tenant));
        let known = repairing.known.as_ref().map_or(0, |known| known.version);
        if chain.seal.is_some() {
            return Ok(());
        }
        if state.version < known {
            let reason = format!("it ends at version {}, and this process has read version {known}", state.version);
            chain.damage.note(folder, reason);
        } else if state.version == 0 {
            let survey = self.survey(tenant, state, self.take_inventory(tenant).await?, true).await?;
            if let Some(proof) = self.proof_of_loss(state, &survey) {
                chain.damage.note(folder, proof);
            }
        }
        Ok(())
    }

    fn proof_of_loss(&self, state: &CatalogState, survey: &Survey) -> Option<String> {
        if state.version > 0 {
            return survey.proof_of_loss(state);
        }
        // Without a catalog, anything but the first flush of a new tenant is evidence.
        let is_old = survey.inventory.blocks().any(|block| self.is_commit_overdue(block, Duration::ZERO));
        let is_damaged = survey.proof_of_loss(state).is_some() || (is_old && survey.changes_state());
        is_damaged.then(|| format!("it is absent, and {} blocks exist", survey.inventory.blocks().count()))
    }

    /// Has the block's commit had enough time, by the block's id or by how long it was seen unlisted?
    pub(crate) fn is_commit_overdue(&self, block: Ulid, seen_for: Duration) -> bool {
        let within = COMMIT_WITHIN.min(self.inner.config.orphan_grace);
        seen_for >= within || i64::try_from(block.timestamp_ms()).is_ok_and(|ms| ms <= self.ms_before(within))
    }

    /// Seals the chain and stores the repaired state. `None`: the caller reads the catalog again, whichever process was first. Otherwise
    /// the result could not be stored, and is only good for queries.
    pub(crate) async fn repair_chain(
        &self,
        tenant: &TenantId,
        chain: Chain,
        repairing: &mut Repairing,
    ) -> Result<Option<Confirmed>, CatalogError> {
        let Chain { mut state, mut damage, seal, listed_at, .. } = chain;
        let known = repairing.known.clone().unwrap_or_default();
        let now_seconds = u64::try_from(self.now_ms() / 1000).unwrap_or(0);
        let next = state.version.saturating_add(1);
        let own_seal = Seal::new(now_seconds.max(next.max(known.version).saturating_add(1)));
        let sealed = match seal {
            Some(_) => Ok(PutOutcome::Created),
            None => self.inner.bucket.put_if_absent(&keys::commit(tenant, next), own_seal.to_bytes().into()).await,
        };
        // A process that was suspended may have put its seal into a deleted name.
        if matches!(sealed, Ok(PutOutcome::AlreadyExists)) || self.is_stale(listed_at) {
            return Ok(None);
        }
        let survey = self.survey(tenant, &state, self.take_inventory(tenant).await?, damage.is_empty()).await?;
        if damage.is_empty()
            && let Some(proof) = survey.proof_of_loss(&state).or(match repairing.wanted.clone() {
                Some(Cause::Loss(evidence)) => Some(evidence),
                Some(Cause::Uncommitted) | None => None,
            })
        {
            damage.note(keys::catalog_folder(tenant), proof);
        }
        self.apply_survey(&mut state, &survey, &damage, &known);
        state.version = seal.unwrap_or(own_seal).continues_at;
        let stored = match sealed {
            Ok(_) => {
                let key = keys::checkpoint(tenant, state.version);
                self.inner.bucket.put_if_absent(&key, Bytes::from(state.to_checkpoint())).await
            }
            Err(error) => Err(error),
        };
        repairing.wanted = None;
        if matches!(stored, Ok(PutOutcome::AlreadyExists)) {
            return Ok(None);
        }
        self.report_repair(tenant, &state, &survey, &damage);
        repairing.adopted.extend(survey.adoptable.iter().map(|meta| meta.ulid));
        let Err(error) = stored else { return Ok(None) };
        warn!(%tenant, error = &error as &dyn std::error::Error, "the repaired catalog could not be stored");
        // Whichever repair is stored later must have a higher version than this one.
        state.version = (next - 1).max(known.version);
        Ok(Some(Confirmed { unstored: Some(error.into()), ..Confirmed::listed(state, listed_at) }))
    }

    fn apply_survey(&self, state: &mut CatalogState, survey: &Survey, damage: &Damage, known: &CatalogState) {
        for block in &survey.displaced {
            // Not into `removed`: as an unlisted block, it is destroyed only with proof.
            state.blocks.remove(block);
        }
        for meta in &survey.adoptable {
            state.removed.remove(&meta.ulid);
            state.reasons.remove(&meta.ulid);
            state.blocks.insert(meta.ulid, Arc::clone(meta));
        }
        let held: Vec<LogRange> = state.blocks.values().flat_map(|meta| meta.log_ranges.iter().cloned()).collect();
        let before = state.covered.clone();
        let ends = held.iter().chain(&survey.erased).map(|range| (&range.log, &range.to));
        for (log, to) in ends.chain(&known.covered) {
            let covered = state.covered.entry(log.clone()).or_default();
            *covered = (*to).max(*covered);
        }
        if damage.base_lost {
            // Which rows had expired before is not known.
            state.lost.clear();
        } else {
            let skipped = before.into_iter().map(|(log, from)| LogRange { to: state.covered_of(&log), log, from });
            let mut lost: Vec<LogRange> = skipped.filter(|range| range.from < range.to).collect();
            lost.extend(state.lost.iter().chain(&survey.left_out).cloned());
            state.lost = subtract(&lost, held.iter().chain(&survey.erased));
        }
        let stored: BTreeSet<Ulid> = survey.inventory.blocks().collect();
        state.unexplained.retain(|block| stored.contains(block) && !state.blocks.contains_key(block));
        if !damage.is_empty() {
            state.unexplained.extend(survey.without_description());
            // A lost commit may have raised the floor. The newest block limits what a wrong clock can do to it.
            let floor_ms = u64::try_from(self.ms_before(self.inner.config.orphan_grace)).unwrap_or(0);
            let newest = stored.last().copied().unwrap_or(Ulid::nil());
            state.floor = state.floor.max(Ulid::from_parts(floor_ms, 0).min(newest));
        }
    }

    fn report_repair(&self, tenant: &TenantId, state: &CatalogState, survey: &Survey, damage: &Damage) {
        for (key, reason) in &damage.objects {
            self.inner.metrics.damaged_objects.inc();
            error!(%tenant, key, reason, "the catalog is damaged, and is repaired from the blocks");
        }
        for meta in &survey.adoptable {
            self.inner.metrics.rescued_blocks.inc();
            warn!(%tenant, block = %meta.ulid, "an unlisted block is made live: no live block holds its rows");
        }
        for block in &survey.displaced {
            warn!(%tenant, %block, "a block is no longer live: other blocks or a delete have replaced it");
        }
        for LogRange { log, from, to } in &state.lost {
            error!(%tenant, log, from, to, "no block is left that holds these rows of a log");
        }
    }
}
