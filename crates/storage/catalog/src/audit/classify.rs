//! The result of comparing a catalog with the stored blocks (an audit). For each block that is damaged or not in the catalog, it says
//! whether to add, keep or delete it. This module does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, Ulid};

use crate::CatalogState;
use crate::erasures::StoredDeletes;
use crate::inventory::{Inventory, StoredMeta};
use crate::ranges::{RowSet, is_non_final_block_of_flush, share_rows, subtract};
use crate::select::{Candidate, Selection};

/// Why the files of a block are kept although the catalog does not list the block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OrphanBlockKeepReason {
    /// The block's `block.json` is damaged or was written by a later release.
    Unreadable(String),
    /// Files that the block's `block.json` lists are missing or have the wrong size.
    Incomplete,
    /// The block has no `block.json`, like an unfinished upload. But it was already in this condition when a damaged catalog was repaired,
    /// so it may be a committed block that has lost this file.
    Unexplained,
    /// Only some of the block's rows are also in other blocks. Adding it to the catalog would count those twice, and deleting it would lose
    /// the rest.
    PartlyHeld,
    /// The block was merged into another block, which the catalog lists but whose files are missing.
    SuccessorMissing,
    /// The block covers the same ranges of write-ahead logs as blocks in the catalog. It may be a duplicate, but that cannot be checked,
    /// because one of the blocks is unreadable.
    NotComparable(String),
    /// The block comes from a flush that wrote several blocks, and the last of them is missing.
    FlushIncomplete,
    /// The block contains rows that the delete request with this id has removed. It also has rows that no block in the catalog has. The
    /// compactor rewrites the block without the deleted rows.
    HoldsDeletedRows(Ulid),
}

impl fmt::Display for OrphanBlockKeepReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreadable(reason) => write!(f, "the block's block.json cannot be used: {reason}"),
            Self::Incomplete => f.write_str("some files of the block are missing or have the wrong size"),
            Self::Unexplained => {
                f.write_str("the block has no block.json, and may have been live before the catalog was damaged")
            }
            Self::PartlyHeld => f.write_str("only some of the block's rows are in live blocks or were deleted"),
            Self::SuccessorMissing => f.write_str("the block was merged into another block, whose files are missing"),
            Self::NotComparable(reason) => write!(f, "the block cannot be compared with the live blocks: {reason}"),
            Self::HoldsDeletedRows(delete) => {
                write!(
                    f,
                    "the block contains rows of delete {delete}: the compactor will remove them and restore the other rows"
                )
            }
            Self::FlushIncomplete => f.write_str("other blocks that were written in the same flush are missing"),
        }
    }
}

/// Why the files of a block that the catalog does not list can be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GarbageReason {
    /// The upload was interrupted before `block.json` was written.
    Unfinished,
    /// All rows of the block are also in other blocks.
    Duplicate,
    /// The block contains rows that a user has deleted. Its remaining rows, if any, do not have to be recovered from it.
    Deleted,
}

/// The input of an audit: the catalog's state, and what was read from the bucket.
pub(super) struct AuditInput<'a> {
    pub(super) state: &'a CatalogState,
    pub(super) inventory: Inventory,
    /// The content of `block.json` for each stored block that the catalog does not list.
    pub(super) found: BTreeMap<Ulid, StoredMeta>,
    pub(super) erasures: StoredDeletes,
    /// Whether it is certain that no two blocks in the catalog contain the same rows.
    pub(super) trusts_live: bool,
}

/// The result of comparing a catalog with the stored blocks. It classifies every block, except those that the catalog lists and that are
/// intact.
#[derive(Debug, Default)]
pub(crate) struct Audit {
    pub(crate) inventory: Inventory,
    /// Complete blocks that the catalog does not list, but should.
    pub(crate) adoptable: Vec<Arc<BlockMeta>>,
    /// Blocks that a repair removes from the catalog, because other blocks replace them or because they contain deleted rows.
    pub(crate) displaced: Vec<Ulid>,
    /// Rows of the blocks in `displaced` that are in no other block, and so would be lost.
    pub(crate) left_out: RowSet,
    /// Blocks that the catalog lists, but whose files are missing.
    pub(crate) incomplete: Vec<Ulid>,
    /// Blocks that the catalog does not list and that can be deleted, each with the reason.
    pub(crate) garbage: BTreeMap<Ulid, GarbageReason>,
    /// The blocks in `garbage` that are duplicates. Each comes with the ids of the other blocks that are expected to contain its rows.
    pub(crate) duplicates: Vec<(Arc<BlockMeta>, Vec<Ulid>)>,
    /// Blocks that the catalog does not list but that are not safe to delete, each with the reason.
    pub(crate) kept: BTreeMap<Ulid, OrphanBlockKeepReason>,
    /// The blocks that must be rewritten without their deleted rows before they can be added to the catalog. Each comes with the id of the
    /// delete request.
    pub(crate) to_rewrite: Vec<(Arc<BlockMeta>, Ulid)>,
    /// The rows that are missing from the catalog's blocks because of a delete request, and so do not count as lost. Their block was either
    /// emptied completely, or still has to be rewritten.
    pub(crate) erased: RowSet,
    /// For each delete request, the positions in the write-ahead logs up to which it applies, as a log name and a segment number. Rows at
    /// or below such a position must not be replayed from the log.
    pub(crate) fences: Vec<(String, u64)>,
    /// The name of a write-ahead log whose segments were in a block that a delete request emptied, although the catalog does not record
    /// them as flushed. The catalog must then have lost commits. An ingester would replay these segments and bring the deleted rows back.
    pub(super) uncovered_log: Option<String>,
}

impl Audit {
    /// Decides for each block whether to add, keep or delete it. `unusable` lists blocks of the catalog that the caller wants replaced by
    /// other blocks, although none of their files is missing.
    pub(super) fn new(evidence: &AuditInput<'_>, unusable: &[Ulid]) -> Self {
        let AuditInput { state, inventory, found, erasures, trusts_live } = evidence;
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
        for (block, description) in found.iter().filter(|(block, _)| !state.lists_block(**block)) {
            let reason = match description {
                StoredMeta::Read(_) => continue,
                StoredMeta::Unreadable(reason) => Some(OrphanBlockKeepReason::Unreadable(reason.clone())),
                StoredMeta::Absent => state.unexplained.contains(block).then_some(OrphanBlockKeepReason::Unexplained),
            };
            match reason {
                _ if erasures.deleted.contains_key(block) => drop(audit.garbage.insert(*block, GarbageReason::Deleted)),
                Some(reason) => drop(audit.kept.insert(*block, reason)),
                None => drop(audit.garbage.insert(*block, GarbageReason::Unfinished)),
            }
        }
        audit
    }

    /// Returns the blocks from which a repaired catalog can be chosen. These are the catalog's blocks, the stored blocks that it does not
    /// list, and removed blocks whose replacement is unusable.
    fn candidates(&self, evidence: &AuditInput<'_>, unusable: &[Ulid]) -> Vec<Candidate> {
        let AuditInput { state, found, erasures, .. } = evidence;
        let read = found.values().filter_map(StoredMeta::read);
        let has_missing_successor =
            |meta: &BlockMeta| self.incomplete.iter().chain(unusable).any(|live| share_rows(meta, &state.blocks[live]));
        let others = read.filter(|meta| !state.removed.contains_key(&meta.ulid) || has_missing_successor(meta));
        let all: Vec<&Arc<BlockMeta>> = state.blocks.values().chain(others).collect();
        // A flush can write several blocks, and is complete only once its last block is uploaded. Until then, the catalog must not record
        // the flush's segments of the write-ahead log as stored in blocks.
        let is_flush_complete = |meta: &BlockMeta| {
            !is_non_final_block_of_flush(meta)
                || meta.log_ranges.iter().all(|range| range.to <= state.last_flushed_segment(&range.log))
                || all.iter().any(|last| {
                    !is_non_final_block_of_flush(last) && subtract(&meta.log_ranges, &last.log_ranges).is_empty()
                })
        };
        let candidate = |meta: &&Arc<BlockMeta>| {
            let is_live = state.blocks.contains_key(&meta.ulid);
            // A block's rows are identified by its ranges of write-ahead logs, or by the blocks that it was merged from. Without either, it
            // cannot be compared with other blocks.
            let is_comparable = (!meta.log_ranges.is_empty() || !meta.sources.is_empty())
                && !erasures.unreadable.contains_key(&meta.ulid);
            let is_eligible = self.inventory.is_complete(meta)
                && !unusable.contains(&meta.ulid)
                && (is_live || (is_comparable && is_flush_complete(meta)));
            Candidate { meta: Arc::clone(meta), is_live, is_eligible }
        };
        all.iter().map(candidate).collect()
    }

    /// Classifies a block that contains deleted rows. Such a block is never added to the catalog. It can be deleted once its other rows are
    /// in other blocks.
    fn classify_erased(&mut self, erasures: &StoredDeletes, selection: &Selection<'_>, at: usize) {
        let Candidate { meta, is_live, .. } = &selection.candidates[at];
        let is_rewrite =
            |other: &BlockMeta| other.sources == [meta.ulid] && !other.is_split && self.inventory.is_complete(other);
        let is_needed = !selection.rows_left_out(at).is_empty()
            && !selection.rivals(at).any(|rival| is_rewrite(&selection.candidates[rival].meta))
            && !is_non_final_block_of_flush(meta);
        let is_complete = self.inventory.is_complete(meta);
        if is_complete {
            self.erased.add(selection.rows_left_out(at));
        }
        match erasures.deleted.get(&meta.ulid) {
            _ if *is_live => self.displaced.push(meta.ulid),
            Some(_) if is_needed && !is_complete => {
                drop(self.kept.insert(meta.ulid, OrphanBlockKeepReason::Incomplete))
            }
            Some(delete) if is_needed => {
                self.kept.insert(meta.ulid, OrphanBlockKeepReason::HoldsDeletedRows(*delete));
                self.to_rewrite.push((Arc::clone(meta), *delete));
            }
            _ => drop(self.garbage.insert(meta.ulid, GarbageReason::Deleted)),
        }
    }

    /// Classifies a block that was not chosen for the repaired catalog. It is either replaced by another block, a duplicate, or a block
    /// whose files must be kept.
    fn classify_excluded(&mut self, evidence: &AuditInput<'_>, selection: &Selection<'_>, at: usize) {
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
            (!is_replaced).then_some(OrphanBlockKeepReason::SuccessorMissing)
        } else if is_replaced {
            self.garbage.insert(meta.ulid, GarbageReason::Duplicate);
            self.duplicates.push((Arc::clone(meta), successors));
            None
        } else if !self.inventory.is_complete(meta) {
            Some(OrphanBlockKeepReason::Incomplete)
        } else if let Some(reason) = evidence.erasures.unreadable.get(&meta.ulid) {
            Some(OrphanBlockKeepReason::NotComparable(reason.clone()))
        } else if !is_eligible && is_non_final_block_of_flush(meta) {
            Some(OrphanBlockKeepReason::FlushIncomplete)
        } else {
            Some(OrphanBlockKeepReason::PartlyHeld)
        };
        self.kept.extend(reason.map(|reason| (meta.ulid, reason)));
    }

    fn partly_held(&self) -> impl Iterator<Item = Ulid> + '_ {
        self.kept.iter().filter(|(_, reason)| **reason == OrphanBlockKeepReason::PartlyHeld).map(|(block, _)| *block)
    }

    /// Returns the merged blocks in the catalog that partly overlap a block which the catalog does not list. The unlisted block cannot be
    /// added while they are listed. It may fit in once a merged block is replaced by the inputs of its merge.
    pub(super) fn overlapping_merged_blocks(
        &self,
        state: &CatalogState,
        found: &BTreeMap<Ulid, StoredMeta>,
    ) -> Vec<Ulid> {
        let kept: Vec<_> = self.partly_held().filter_map(|block| found.get(&block)?.read()).collect();
        let merged = state.blocks.values().filter(|meta| !meta.sources.is_empty());
        merged.filter(|meta| kept.iter().any(|kept| share_rows(meta, kept))).map(|meta| meta.ulid).collect()
    }

    /// Whether this classification of the stored blocks is better than `other`. Three conditions must hold:
    ///
    /// - It loses no rows.
    /// - It adds a block to the catalog that `other` has to leave out because of a partial overlap.
    /// - Every block that it leaves out because of a partial overlap is left out by `other` too.
    pub(super) fn rescues_more_than(&self, other: &Self) -> bool {
        let is_adopted = |block: Ulid| self.adoptable.iter().any(|meta| meta.ulid == block);
        let was_known = |block: Ulid| other.kept.contains_key(&block);
        self.left_out.is_empty() && other.partly_held().any(is_adopted) && self.partly_held().all(was_known)
    }

    /// Whether a repair would add blocks to the catalog or remove any. If so, do not delete duplicate blocks yet. The block that has the
    /// same rows may be one that the repair has yet to add.
    pub(crate) fn changes_state(&self) -> bool {
        !self.adoptable.is_empty() || !self.displaced.is_empty()
    }

    /// Returns a description of evidence that the catalog has lost a commit. Returns `None` if every block that the catalog lacks could
    /// come from a flush that is still about to commit.
    pub(crate) fn proof_of_loss(&self, state: &CatalogState) -> Option<String> {
        if let Some(meta) = self.adoptable.iter().find(|meta| !state.can_commit_flushed_block(meta)) {
            return Some(format!("the catalog does not list block {}, whose rows are in no live block", meta.ulid));
        }
        if let Some(log) = &self.uncovered_log {
            return Some(format!("the catalog's watermark for log {log} is below rows that were already deleted"));
        }
        self.displaced.first().map(|block| format!("the catalog lists block {block}, which has been replaced"))
    }

    /// Returns the blocks whose upload is unfinished: they have no `block.json`, and the catalog does not list them.
    pub(crate) fn blocks_without_meta(&self) -> BTreeSet<Ulid> {
        let unfinished = self.garbage.iter().filter(|(_, garbage)| **garbage == GarbageReason::Unfinished);
        unfinished.map(|(block, _)| *block).collect()
    }
}
