//! Chooses the blocks of a repaired catalog, so that no row counts twice and as few rows as possible are left out
//! (docs/design/catalog.md#repair). Does no I/O.
//!
//! Before the damage, the catalog's blocks held every row exactly once. Any other stored block only repeats some of their rows. So if a
//! block has rows that no other block holds, it must have been in the catalog. Selecting such blocks first recovers the old set of blocks,
//! or a set with the same rows.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, Ulid};

use crate::erasures::StoredDeletes;
use crate::ranges::{RowSet, is_non_final_block_of_flush, overlapping_block_pairs};

/// A stored block that may become part of the repaired catalog.
#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    pub(crate) meta: Arc<BlockMeta>,
    pub(crate) is_live: bool,
    /// Whether the block may be selected for the catalog. This is false if, for example, files are missing. An ineligible block is still
    /// compared with the others, to find which of them hold the same rows.
    pub(crate) is_eligible: bool,
}

/// The state of choosing blocks for a repaired catalog: the candidate blocks, their rivals, and which are selected. Two blocks are rivals
/// if they hold some of the same rows. All indexes refer to `candidates`.
#[derive(Debug)]
pub(crate) struct Selection<'a> {
    erasures: &'a StoredDeletes,
    pub(crate) candidates: Vec<Candidate>,
    rivals: Vec<BTreeSet<usize>>,
    choices: Vec<Choice>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Choice {
    Open,
    Selected,
    Excluded,
    /// The block must not be selected, because it still holds rows that a user has deleted.
    Erased,
}

impl<'a> Selection<'a> {
    /// Chooses a set of candidate blocks in which no row occurs twice. If `trusts_live` is true, blocks that are already in the catalog are
    /// assumed not to overlap each other. An undamaged catalog guarantees that.
    pub(crate) fn new(candidates: Vec<Candidate>, erasures: &'a StoredDeletes, trusts_live: bool) -> Self {
        let rivals = find_rivals(&candidates, trusts_live);
        let mut selection = Self { choices: vec![Choice::Open; candidates.len()], candidates, rivals, erasures };
        for at in 0..selection.candidates.len() {
            let Candidate { meta, is_live, .. } = &selection.candidates[at];
            let is_emptied = || !meta.log_ranges.is_empty() && selection.rows_not_held_by(at, &[]).is_empty();
            if erasures.deleted.contains_key(&meta.ulid) || (!is_live && is_emptied()) {
                selection.choices[at] = Choice::Erased;
            } else if !selection.candidates[at].is_eligible {
                selection.choices[at] = Choice::Excluded;
            }
        }
        selection.decide(trusts_live);
        selection
    }

    pub(crate) fn is_selected(&self, at: usize) -> bool {
        self.choices[at] == Choice::Selected
    }

    pub(crate) fn is_erased(&self, at: usize) -> bool {
        self.choices[at] == Choice::Erased
    }

    /// Returns the indexes of the candidate blocks that hold some of the same rows as the candidate block with the index `at`.
    pub(crate) fn rivals(&self, at: usize) -> impl Iterator<Item = usize> + '_ {
        self.rivals[at].iter().copied()
    }

    /// Returns the rows of the candidate block `at` that are in none of the blocks selected for the repaired catalog.
    pub(crate) fn rows_left_out(&self, at: usize) -> RowSet {
        self.rows_not_held_by(at, &[Choice::Selected])
    }

    /// Returns the rows of the candidate block `at` that no other candidate in one of the states `choices` holds. For example, with
    /// `Choice::Selected` these are the rows that no selected block holds. Rows of blocks that a delete request has emptied are not
    /// returned, because they are no longer needed.
    fn rows_not_held_by(&self, at: usize, choices: &[Choice]) -> RowSet {
        let rivals = self.rivals(at).filter(|rival| choices.contains(&self.choices[*rival]));
        let meta = &self.candidates[at].meta;
        let rows = RowSet::from_block(meta).without_blocks(rivals.map(|rival| &*self.candidates[rival].meta));
        // If a delete request has removed all rows of some block, the rows in that block's log ranges are not needed and are subtracted.
        // The exception is a flush that wrote several blocks, which have the same log ranges but different services. Emptying the last of
        // them says nothing about the rows of the others.
        if is_non_final_block_of_flush(meta) { rows } else { rows.without(&self.erasures.emptied) }
    }

    fn decide(&mut self, trusts_live: bool) {
        let order = Order::of(&self.candidates, self.erasures);
        let has_parts =
            self.candidates.iter().any(|candidate| candidate.meta.is_split || !candidate.meta.shard.has_all_services());
        // First select the blocks that have rows which no other candidate holds. Then choose among the rest in order of preference.
        self.select_needed(&order, (0..order.by_rank.len()).collect(), &mut Vec::new());
        for &at in &order.by_rank {
            if self.choices[at] != Choice::Open {
                continue;
            }
            let mut decided = Vec::new();
            let affected = self.select(at, &order, &mut decided);
            self.select_needed(&order, affected, &mut decided);
            // Undo the selection if it leaves rows out, which can happen after an interrupted split. For example, the compactor splits
            // block A into B and C, but stops after writing B. Selecting B excludes A, which is the only block that holds the rows meant
            // for C.
            let is_in_doubt = has_parts && !(trusts_live && self.candidates[at].is_live);
            if is_in_doubt && decided.iter().any(|other| self.is_left_out(*other)) {
                for other in &decided {
                    self.choices[*other] = Choice::Open;
                }
                self.choices[at] = Choice::Excluded;
                let affected = self.rivals(at).map(|rival| order.ranks[rival]).collect();
                self.select_needed(&order, affected, &mut Vec::new());
            }
        }
    }

    /// Selects each undecided block that has rows which no other undecided block holds. `unchecked` identifies the blocks to examine by
    /// their rank, which is their position in the order of preference.
    fn select_needed(&mut self, order: &Order, mut unchecked: BTreeSet<usize>, decided: &mut Vec<usize>) {
        while let Some(at) = unchecked.pop_first().map(|rank| order.by_rank[rank]) {
            if self.choices[at] == Choice::Open && !self.rows_not_held_by(at, &[Choice::Open]).is_empty() {
                unchecked.extend(self.select(at, order, decided));
            }
        }
    }

    /// Selects the candidate block `at`, excludes the candidates that overlap it, and adds all of them to `decided`. Returns the candidates
    /// that overlap a newly excluded one, because they must be examined again. They are identified by their position in `order`.
    fn select(&mut self, at: usize, order: &Order, decided: &mut Vec<usize>) -> BTreeSet<usize> {
        let mut affected = BTreeSet::new();
        self.choices[at] = Choice::Selected;
        decided.push(at);
        for &rival in &self.rivals[at] {
            if self.choices[rival] == Choice::Open {
                self.choices[rival] = Choice::Excluded;
                decided.push(rival);
                affected.extend(self.rivals[rival].iter().map(|other| order.ranks[*other]));
            }
        }
        affected
    }

    /// Whether the candidate block `at` is excluded, and some of its rows are in no selected or undecided block. The repaired catalog would
    /// then lack those rows.
    fn is_left_out(&self, at: usize) -> bool {
        self.choices[at] == Choice::Excluded && !self.rows_not_held_by(at, &[Choice::Open, Choice::Selected]).is_empty()
    }
}

/// The order in which a catalog repair prefers the candidate blocks when several hold the same rows.
struct Order {
    by_rank: Vec<usize>,
    ranks: Vec<usize>,
}

impl Order {
    /// Sorts the candidate blocks by preference. Blocks that are already in the catalog come first. Next come the blocks with the fewest
    /// unfinished deletes that still have to rewrite them. Remaining ties go to the later id, because a merged block has a later id than
    /// its inputs.
    fn of(candidates: &[Candidate], erasures: &StoredDeletes) -> Self {
        let mut by_rank: Vec<usize> = (0..candidates.len()).collect();
        by_rank.sort_by_key(|at| {
            let Candidate { meta, is_live, .. } = &candidates[*at];
            (!is_live, erasures.pending.get(&meta.ulid).copied().unwrap_or(0), Reverse(meta.ulid))
        });
        let mut ranks = vec![0; candidates.len()];
        for (rank, at) in by_rank.iter().enumerate() {
            ranks[*at] = rank;
        }
        Self { by_rank, ranks }
    }
}

fn find_rivals(candidates: &[Candidate], trusts_live: bool) -> Vec<BTreeSet<usize>> {
    let indexed = || candidates.iter().map(|candidate| &candidate.meta).enumerate();
    let by_id: BTreeMap<Ulid, usize> = indexed().map(|(at, meta)| (meta.ulid, at)).collect();
    let mut pairs = overlapping_block_pairs(&indexed().map(|(_, meta)| &**meta).collect::<Vec<_>>());
    pairs.retain(|(a, b)| !are_parts_of_one_flush(&candidates[*a].meta, &candidates[*b].meta));
    for (at, meta) in indexed() {
        pairs.extend(meta.sources.iter().filter_map(|source| by_id.get(source)).map(|source| (at, *source)));
    }
    let mut rivals = vec![BTreeSet::new(); candidates.len()];
    for (a, b) in pairs {
        if a != b && !(trusts_live && candidates[a].is_live && candidates[b].is_live) {
            rivals[a].insert(b);
            rivals[b].insert(a);
        }
    }
    rivals
}

/// Whether one flush of an ingester wrote both blocks. Such blocks cover the same ranges of the write-ahead log, but hold different
/// services. Only the service at the boundary between two blocks can be in both.
fn are_parts_of_one_flush(a: &BlockMeta, b: &BlockMeta) -> bool {
    if !is_non_final_block_of_flush(a) && !is_non_final_block_of_flush(b) {
        return false;
    }
    let services = |meta: &'_ BlockMeta| -> BTreeSet<String> {
        meta.partitions.iter().map(|partition| partition.service_name.clone()).collect()
    };
    let shared = services(a).intersection(&services(b)).count();
    shared == 0 || (shared == 1 && a.log_ranges == b.log_ranges)
}

#[cfg(test)]
mod tests;
