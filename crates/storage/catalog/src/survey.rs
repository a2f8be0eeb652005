//! Compares a catalog state with the stored block files, and classifies each block (docs/design/catalog.md#deleting-files).
//!
//! The sweeper, the repair and `catalog verify` all act on this one classification. A survey does not write anything.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, LogRange, Ulid};
use flamelake_model::TenantId;

use crate::erasures::Erasures;
use crate::inventory::{Inventory, StoredMeta};
use crate::ranges::{Rows, is_part_of_a_flush, share_rows, subtract};
use crate::select::{Candidate, Selection};
use crate::{CatalogError, CatalogState, CatalogStore, RemovalReason};

/// Why a block is neither live nor destroyed. An operator has to decide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeepReason {
    /// Its `block.json` is damaged or was written by a later release.
    Unreadable(String),
    /// Files that its `block.json` names are missing or have another size.
    Incomplete,
    /// It had no `block.json` when a damaged catalog was repaired.
    Unexplained,
    /// Making it live would count some rows twice or bring deleted rows back, and destroying it would lose other rows.
    PartlyHeld,
    /// It was merged into a live block whose files are missing.
    SuccessorMissing,
    /// It repeats the ranges of live blocks, but it or one of them cannot be read.
    NotComparable(String),
    /// Its flush had several blocks, and the last one is missing.
    FlushIncomplete,
}

impl fmt::Display for KeepReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreadable(reason) => write!(f, "its block.json cannot be used: {reason}"),
            Self::Incomplete => f.write_str("some of its files are missing or have the wrong size"),
            Self::Unexplained => {
                f.write_str("it has no block.json, and it may have been live before the catalog was damaged")
            }
            Self::PartlyHeld => f.write_str("only some of its rows are in live blocks or were deleted"),
            Self::SuccessorMissing => f.write_str("files of the block that it was merged into are missing"),
            Self::NotComparable(reason) => write!(f, "it cannot be compared with the live blocks: {reason}"),
            Self::FlushIncomplete => f.write_str("other blocks of its flush are missing"),
        }
    }
}

/// Why an unlisted block can be destroyed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GarbageReason {
    Unfinished,
    Duplicate,
    Deleted,
}

/// The classification of all blocks other than the intact live ones.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    pub(crate) inventory: Inventory,
    /// Complete blocks that should be live.
    pub(crate) adoptable: Vec<Arc<BlockMeta>>,
    /// Live blocks that an adoptable block or a delete has replaced.
    pub(crate) displaced: Vec<Ulid>,
    /// Rows of displaced blocks that no other block holds.
    pub(crate) left_out: Rows,
    /// Live blocks with missing files.
    pub(crate) incomplete: Vec<Ulid>,
    pub(crate) garbage: BTreeMap<Ulid, GarbageReason>,
    /// The duplicates among the garbage, each with the blocks that should hold its rows.
    pub(crate) duplicates: Vec<(Arc<BlockMeta>, Vec<Ulid>)>,
    pub(crate) kept: BTreeMap<Ulid, KeepReason>,
    /// The rows of blocks that deletes have emptied.
    pub(crate) erased: Rows,
}

impl CatalogStore {
    /// Classifies the blocks. The inventory must be recent enough to contain the files of all blocks in `state`. Pass `trusts_live = false`
    /// for a state from a damaged chain.
    pub(crate) async fn survey(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        mut inventory: Inventory,
        trusts_live: bool,
    ) -> Result<Survey, CatalogError> {
        let unlisted: Vec<Ulid> = inventory.blocks().filter(|block| !state.lists(*block)).collect();
        let is_whole = state.blocks.values().all(|meta| inventory.is_complete(meta));
        if unlisted.is_empty() && is_whole && trusts_live {
            return Ok(Survey { inventory, ..Survey::default() });
        }
        let (mut found, erasures) = futures::try_join!(self.read_metas(tenant, unlisted), self.read_erasures(tenant))?;
        let state = &*self.with_services_of_flushes(tenant, state, &found).await?;
        let (mut unusable, mut as_merged) = (Vec::new(), None);
        if is_whole {
            let survey = Survey::new(state, inventory, &found, erasures.clone(), trusts_live, &[]);
            if survey.left_out.is_empty() {
                unusable = survey.merges_in_the_way(state, &found);
                if unusable.is_empty() {
                    return Ok(survey);
                }
                inventory = survey.inventory.clone();
                as_merged = Some(survey);
            } else {
                (inventory, unusable) = (survey.inventory, survey.displaced);
            }
            // The sources of a block that a delete has replaced hold the deleted rows too.
            unusable.retain(|block| !erasures.replaced.contains(block));
        }
        // The sources of a merge can replace its result if that is missing, or if another block repeats only some of its rows.
        let was_merged =
            |block: &Ulid| matches!(state.reason_of(*block), RemovalReason::Merged | RemovalReason::Unknown);
        let sources = inventory.blocks().filter(|block| state.removed.contains_key(block)).filter(was_merged).collect();
        found.extend(self.read_metas(tenant, sources).await?);
        let unmerged = Survey::new(state, inventory, &found, erasures, trusts_live, &unusable);
        Ok(as_merged.filter(|as_merged| !unmerged.rescues_more_than(as_merged)).unwrap_or(unmerged))
    }

    /// Restores the partitions of the abridged entries that may belong to a flush of several blocks. Only their services show that they
    /// are not rivals.
    async fn with_services_of_flushes<'a>(
        &self,
        tenant: &TenantId,
        state: &'a CatalogState,
        found: &BTreeMap<Ulid, StoredMeta>,
    ) -> Result<Cow<'a, CatalogState>, CatalogError> {
        let all = state.blocks.values().chain(found.values().filter_map(StoredMeta::read));
        let parts: Vec<_> = all.filter(|meta| is_part_of_a_flush(meta)).collect();
        let is_beside =
            |meta: &&Arc<BlockMeta>| meta.summary.is_some() && parts.iter().any(|part| share_rows(meta, part));
        let beside = state.blocks.values().filter(is_beside).map(|meta| meta.ulid).collect();
        let mut state = Cow::Borrowed(state);
        for meta in self.read_metas(tenant, beside).await?.values().filter_map(StoredMeta::read) {
            state.to_mut().blocks.insert(meta.ulid, Arc::clone(meta));
        }
        Ok(state)
    }
}

impl Survey {
    /// `unusable` are complete live blocks that cannot stay live.
    pub(crate) fn new(
        state: &CatalogState,
        inventory: Inventory,
        found: &BTreeMap<Ulid, StoredMeta>,
        erasures: Erasures,
        trusts_live: bool,
        unusable: &[Ulid],
    ) -> Self {
        let mut survey = Self { inventory, ..Self::default() };
        let incomplete = state.blocks.values().filter(|meta| !survey.inventory.is_complete(meta));
        survey.incomplete = incomplete.map(|meta| meta.ulid).collect();
        let selection = Selection::new(survey.candidates(state, found, unusable), &erasures, trusts_live);
        for at in 0..selection.candidates.len() {
            survey.classify(state, &selection, at, &erasures);
        }
        for (block, description) in found.iter().filter(|(block, _)| !state.lists(**block)) {
            let reason = match description {
                StoredMeta::Read(_) => continue,
                StoredMeta::Unreadable(reason) => Some(KeepReason::Unreadable(reason.clone())),
                StoredMeta::Absent => state.unexplained.contains(block).then_some(KeepReason::Unexplained),
            };
            match reason {
                _ if erasures.replaced.contains(block) => drop(survey.garbage.insert(*block, GarbageReason::Deleted)),
                Some(reason) => drop(survey.kept.insert(*block, reason)),
                None => drop(survey.garbage.insert(*block, GarbageReason::Unfinished)),
            }
        }
        Self { erased: erasures.rows, ..survey }
    }

    fn candidates(
        &self,
        state: &CatalogState,
        found: &BTreeMap<Ulid, StoredMeta>,
        unusable: &[Ulid],
    ) -> Vec<Candidate> {
        let read = found.values().filter_map(StoredMeta::read);
        let has_missing_successor =
            |meta: &BlockMeta| self.incomplete.iter().chain(unusable).any(|live| share_rows(meta, &state.blocks[live]));
        let others = read.filter(|meta| !state.removed.contains_key(&meta.ulid) || has_missing_successor(meta));
        let all: Vec<&Arc<BlockMeta>> = state.blocks.values().chain(others).collect();
        // The last block of a flush is uploaded last. The watermark must not move while that block is missing.
        let is_flush_complete = |meta: &BlockMeta| {
            !is_part_of_a_flush(meta)
                || meta.log_ranges.iter().all(|range| range.to <= state.watermark(&range.log))
                || all
                    .iter()
                    .any(|last| !is_part_of_a_flush(last) && subtract(&meta.log_ranges, &last.log_ranges).is_empty())
        };
        let candidate = |meta: &&Arc<BlockMeta>| {
            let is_live = state.blocks.contains_key(&meta.ulid);
            // A block that names neither rows nor sources cannot be compared with any other.
            let is_comparable = !meta.log_ranges.is_empty() || !meta.sources.is_empty();
            let is_eligible = self.inventory.is_complete(meta)
                && !unusable.contains(&meta.ulid)
                && (is_live || (is_comparable && is_flush_complete(meta)));
            Candidate { meta: Arc::clone(meta), is_live, is_eligible }
        };
        all.iter().map(candidate).collect()
    }

    fn classify(&mut self, state: &CatalogState, selection: &Selection, at: usize, erasures: &Erasures) {
        let Candidate { meta, is_live, is_eligible } = &selection.candidates[at];
        if selection.is_selected(at) {
            self.adoptable.extend((!is_live).then(|| Arc::clone(meta)));
            return;
        }
        let left_out = selection.rows_left_out(at);
        let left_out = if is_part_of_a_flush(meta) { left_out } else { left_out.without(&erasures.rows) };
        let has_selected_rival = selection.rivals(at).any(|rival| selection.is_selected(rival));
        let is_replaced = left_out.is_empty() && (has_selected_rival || selection.is_erased(at));
        if *is_live {
            if is_replaced || has_selected_rival {
                self.displaced.push(meta.ulid);
                self.left_out.add(left_out);
            }
        } else if state.removed.contains_key(&meta.ulid) {
            self.kept.extend((!is_replaced).then_some((meta.ulid, KeepReason::SuccessorMissing)));
        } else if erasures.replaced.contains(&meta.ulid) || (is_replaced && selection.is_erased(at)) {
            self.garbage.insert(meta.ulid, GarbageReason::Deleted);
        } else if is_replaced {
            self.garbage.insert(meta.ulid, GarbageReason::Duplicate);
            let holders = selection.rivals(at).filter(|rival| selection.is_selected(*rival));
            self.duplicates
                .push((Arc::clone(meta), holders.map(|rival| selection.candidates[rival].meta.ulid).collect()));
        } else if !self.inventory.is_complete(meta) {
            self.kept.insert(meta.ulid, KeepReason::Incomplete);
        } else if !is_eligible && is_part_of_a_flush(meta) {
            self.kept.insert(meta.ulid, KeepReason::FlushIncomplete);
        } else {
            self.kept.insert(meta.ulid, KeepReason::PartlyHeld);
        }
    }

    fn partly_held(&self) -> impl Iterator<Item = Ulid> + '_ {
        self.kept.iter().filter(|(_, reason)| **reason == KeepReason::PartlyHeld).map(|(block, _)| *block)
    }

    /// Returns the live results of merges that have some rows of a kept block. That block may fit beside their sources.
    fn merges_in_the_way(&self, state: &CatalogState, found: &BTreeMap<Ulid, StoredMeta>) -> Vec<Ulid> {
        let kept: Vec<_> = self.partly_held().filter_map(|block| found.get(&block)?.read()).collect();
        let merged = state.blocks.values().filter(|meta| !meta.sources.is_empty());
        merged.filter(|meta| kept.iter().any(|kept| share_rows(meta, kept))).map(|meta| meta.ulid).collect()
    }

    /// Whether it adopts a block that `other` only keeps, and gives up no row for that.
    fn rescues_more_than(&self, other: &Self) -> bool {
        let is_adopted = |block: Ulid| self.adoptable.iter().any(|meta| meta.ulid == block);
        let was_known = |block: Ulid| other.kept.contains_key(&block);
        self.left_out.is_empty() && other.partly_held().any(is_adopted) && self.partly_held().all(was_known)
    }

    /// Whether a repair would change the state. No garbage may be destroyed before that repair, because its rows may be only in adoptable
    /// blocks.
    pub(crate) fn changes_state(&self) -> bool {
        !self.adoptable.is_empty() || !self.displaced.is_empty()
    }

    /// Returns evidence that the catalog has lost a commit. Returns `None` if every adoptable block could be from a flush that has yet to
    /// commit.
    pub(crate) fn proof_of_loss(&self, state: &CatalogState) -> Option<String> {
        let continues = |range: &LogRange| range.from == state.watermark(&range.log);
        let was_committed = |meta: &&Arc<BlockMeta>| !meta.sources.is_empty() || !meta.log_ranges.iter().all(continues);
        if let Some(meta) = self.adoptable.iter().find(was_committed) {
            return Some(format!("it does not list block {}, which holds rows that no live block holds", meta.ulid));
        }
        self.displaced.first().map(|block| format!("it lists block {block}, which has been replaced"))
    }

    /// Returns the unlisted blocks that have no `block.json` and are classified as unfinished.
    pub(crate) fn blocks_without_meta(&self) -> BTreeSet<Ulid> {
        let unfinished = self.garbage.iter().filter(|(_, garbage)| **garbage == GarbageReason::Unfinished);
        unfinished.map(|(block, _)| *block).collect()
    }
}
