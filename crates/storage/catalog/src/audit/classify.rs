//! The result of an audit: what is to become of each block that is not live and intact. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, Ulid};

use crate::CatalogState;
use crate::erasures::Erasures;
use crate::inventory::{Inventory, StoredMeta};
use crate::ranges::{Rows, is_part_of_a_flush, share_rows, subtract};
use crate::select::{Candidate, Selection};

/// Why a block is neither live nor destroyed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeepReason {
    /// Its `block.json` is damaged or was written by a later release.
    Unreadable(String),
    /// Files that its `block.json` names are missing or have another size.
    Incomplete,
    /// It had no `block.json` when a damaged catalog was repaired.
    Unexplained,
    /// Making it live would count some rows twice, and destroying it would lose other rows.
    PartlyHeld,
    /// It was merged into a live block whose files are missing.
    SuccessorMissing,
    /// It repeats the ranges of live blocks, but it or one of them cannot be read.
    NotComparable(String),
    /// Its flush had several blocks, and the last one is missing.
    FlushIncomplete,
    /// It holds rows of the delete with this id, and other rows that no live block holds. The compactor rewrites it without the deleted
    /// rows.
    HoldsDeletedRows(Ulid),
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
            Self::HoldsDeletedRows(delete) => {
                write!(f, "it holds rows of delete {delete}: the compactor removes them, and then restores the others")
            }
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

/// All that an audit has read.
pub(super) struct Evidence<'a> {
    pub(super) state: &'a CatalogState,
    pub(super) inventory: Inventory,
    /// The `block.json` of blocks that are not live.
    pub(super) found: BTreeMap<Ulid, StoredMeta>,
    pub(super) erasures: Erasures,
    /// Whether live blocks are known to share no rows.
    pub(super) trusts_live: bool,
}

/// The classification of all blocks other than the intact live ones.
#[derive(Debug, Default)]
pub(crate) struct Audit {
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
    /// The blocks that are kept for their deleted rows, each with the id of the delete.
    pub(crate) to_rewrite: Vec<(Arc<BlockMeta>, Ulid)>,
    /// The rows of blocks that deletes have emptied or still have to rewrite. They do not count as lost.
    pub(crate) erased: Rows,
    /// The fences of all deletes, as logs and segments. Rows below them must not be replayed from a log.
    pub(crate) fences: Vec<(String, u64)>,
    /// A log from which an ingester would replay deleted rows.
    pub(super) uncovered_log: Option<String>,
}

impl Audit {
    /// `unusable` are complete live blocks that cannot stay live.
    pub(super) fn new(evidence: &Evidence<'_>, unusable: &[Ulid]) -> Self {
        let Evidence { state, inventory, found, erasures, trusts_live } = evidence;
        let mut audit = Self {
            inventory: inventory.clone(),
            incomplete: state
                .blocks
                .values()
                .filter(|meta| !inventory.is_complete(meta))
                .map(|meta| meta.ulid)
                .collect(),
            erased: erasures.emptied.clone(),
            fences: erasures.deletes.iter().flat_map(|delete| delete.fence.logs.clone()).collect(),
            uncovered_log: erasures.uncovered_log(state),
            ..Self::default()
        };
        let selection = Selection::new(audit.candidates(evidence, unusable), erasures, *trusts_live);
        for (at, Candidate { meta, is_live, .. }) in selection.candidates.iter().enumerate() {
            if selection.is_selected(at) {
                audit.adoptable.extend((!is_live).then(|| Arc::clone(meta)));
            } else if selection.is_erased(at) && !state.removed.contains_key(&meta.ulid) {
                audit.classify_erased(erasures, &selection, at);
            } else {
                audit.classify_excluded(evidence, &selection, at);
            }
        }
        for (block, description) in found.iter().filter(|(block, _)| !state.lists(**block)) {
            let reason = match description {
                StoredMeta::Read(_) => continue,
                StoredMeta::Unreadable(reason) => Some(KeepReason::Unreadable(reason.clone())),
                StoredMeta::Absent => state.unexplained.contains(block).then_some(KeepReason::Unexplained),
            };
            match reason {
                _ if erasures.deleted.contains_key(block) => drop(audit.garbage.insert(*block, GarbageReason::Deleted)),
                Some(reason) => drop(audit.kept.insert(*block, reason)),
                None => drop(audit.garbage.insert(*block, GarbageReason::Unfinished)),
            }
        }
        audit
    }

    fn candidates(&self, evidence: &Evidence<'_>, unusable: &[Ulid]) -> Vec<Candidate> {
        let Evidence { state, found, erasures, .. } = evidence;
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
            let is_comparable = (!meta.log_ranges.is_empty() || !meta.sources.is_empty())
                && !erasures.unreadable.contains_key(&meta.ulid);
            let is_eligible = self.inventory.is_complete(meta)
                && !unusable.contains(&meta.ulid)
                && (is_live || (is_comparable && is_flush_complete(meta)));
            Candidate { meta: Arc::clone(meta), is_live, is_eligible }
        };
        all.iter().map(candidate).collect()
    }

    /// A block with deleted rows is never live. It is garbage once its other rows are somewhere else.
    fn classify_erased(&mut self, erasures: &Erasures, selection: &Selection<'_>, at: usize) {
        let Candidate { meta, is_live, .. } = &selection.candidates[at];
        let is_rewrite =
            |other: &BlockMeta| other.sources == [meta.ulid] && !other.is_split && self.inventory.is_complete(other);
        let is_needed = !selection.rows_left_out(at).is_empty()
            && !selection.rivals(at).any(|rival| is_rewrite(&selection.candidates[rival].meta))
            && !is_part_of_a_flush(meta);
        let is_complete = self.inventory.is_complete(meta);
        if is_complete {
            self.erased.add(selection.rows_left_out(at));
        }
        match erasures.deleted.get(&meta.ulid) {
            _ if *is_live => self.displaced.push(meta.ulid),
            Some(_) if is_needed && !is_complete => drop(self.kept.insert(meta.ulid, KeepReason::Incomplete)),
            Some(delete) if is_needed => {
                self.kept.insert(meta.ulid, KeepReason::HoldsDeletedRows(*delete));
                self.to_rewrite.push((Arc::clone(meta), *delete));
            }
            _ => drop(self.garbage.insert(meta.ulid, GarbageReason::Deleted)),
        }
    }

    fn classify_excluded(&mut self, evidence: &Evidence<'_>, selection: &Selection<'_>, at: usize) {
        let Candidate { meta, is_live, is_eligible } = &selection.candidates[at];
        let left_out = selection.rows_left_out(at);
        let successors = selection.rivals(at).filter(|rival| selection.is_selected(*rival));
        let successors: Vec<Ulid> = successors.map(|rival| selection.candidates[rival].meta.ulid).collect();
        let is_replaced = left_out.is_empty() && (!successors.is_empty() || selection.is_erased(at));
        let reason = if *is_live {
            if !successors.is_empty() {
                self.displaced.push(meta.ulid);
                self.left_out.add(left_out);
            }
            None
        } else if evidence.state.removed.contains_key(&meta.ulid) {
            (!is_replaced).then_some(KeepReason::SuccessorMissing)
        } else if is_replaced {
            self.garbage.insert(meta.ulid, GarbageReason::Duplicate);
            self.duplicates.push((Arc::clone(meta), successors));
            None
        } else if !self.inventory.is_complete(meta) {
            Some(KeepReason::Incomplete)
        } else if let Some(reason) = evidence.erasures.unreadable.get(&meta.ulid) {
            Some(KeepReason::NotComparable(reason.clone()))
        } else if !is_eligible && is_part_of_a_flush(meta) {
            Some(KeepReason::FlushIncomplete)
        } else {
            Some(KeepReason::PartlyHeld)
        };
        self.kept.extend(reason.map(|reason| (meta.ulid, reason)));
    }

    fn partly_held(&self) -> impl Iterator<Item = Ulid> + '_ {
        self.kept.iter().filter(|(_, reason)| **reason == KeepReason::PartlyHeld).map(|(block, _)| *block)
    }

    /// Returns the live results of merges that have some rows of a kept block. That block may fit beside their sources.
    pub(super) fn merges_in_the_way(&self, state: &CatalogState, found: &BTreeMap<Ulid, StoredMeta>) -> Vec<Ulid> {
        let kept: Vec<_> = self.partly_held().filter_map(|block| found.get(&block)?.read()).collect();
        let merged = state.blocks.values().filter(|meta| !meta.sources.is_empty());
        merged.filter(|meta| kept.iter().any(|kept| share_rows(meta, kept))).map(|meta| meta.ulid).collect()
    }

    /// Whether this audit makes a block live that `other` can only keep for an operator, and loses no row by doing so.
    pub(super) fn rescues_more_than(&self, other: &Self) -> bool {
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
        if let Some(meta) = self.adoptable.iter().find(|meta| !state.accepts_flush(meta)) {
            return Some(format!("it does not list block {}, which holds rows that no live block holds", meta.ulid));
        }
        if let Some(log) = &self.uncovered_log {
            return Some(format!("it does not cover rows of log {log} that a delete has removed"));
        }
        self.displaced.first().map(|block| format!("it lists block {block}, which has been replaced"))
    }

    /// Returns the unlisted blocks that have no `block.json` and are classified as unfinished.
    pub(crate) fn blocks_without_meta(&self) -> BTreeSet<Ulid> {
        let unfinished = self.garbage.iter().filter(|(_, garbage)| **garbage == GarbageReason::Unfinished);
        unfinished.map(|(block, _)| *block).collect()
    }
}
