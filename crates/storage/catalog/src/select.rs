//! Selects blocks so that no row counts twice and as few rows as possible are left out (docs/design/catalog.md#repair). Does no I/O.
//!
//! The blocks that were live held every row exactly once, and every other block repeats some of their rows. A block with rows that no other
//! block holds must therefore have been live. Selecting such blocks first recovers the old set, or one with the same rows.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, LogRange, Ulid};

use crate::erasures::Erasures;
use crate::ranges::{is_part_of_a_flush, overlapping, subtract};

/// A block that is compared with the others.
#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    pub(crate) meta: Arc<BlockMeta>,
    pub(crate) is_live: bool,
    /// False for a block that must not be selected, for example because files are missing. Its rivals are still determined.
    pub(crate) is_eligible: bool,
}

/// The candidates, their rivals, and which of them are selected. Two blocks are rivals if they hold some of the same rows. All indexes
/// refer to `candidates`.
#[derive(Debug)]
pub(crate) struct Selection {
    pub(crate) candidates: Vec<Candidate>,
    rivals: Vec<BTreeSet<usize>>,
    choices: Vec<Choice>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Choice {
    Open,
    Selected,
    Excluded,
    /// The block holds rows that a delete has removed.
    Erased,
}

impl Selection {
    /// With `trusts_live`, live blocks are never rivals of each other, because an undamaged chain has already ruled that out.
    pub(crate) fn new(candidates: Vec<Candidate>, erasures: &Erasures, trusts_live: bool) -> Self {
        let rivals = find_rivals(&candidates, trusts_live);
        let mut selection = Self { choices: vec![Choice::Open; candidates.len()], candidates, rivals };
        for at in 0..selection.candidates.len() {
            if selection.holds_deleted_rows(at, erasures) {
                selection.choices[at] = Choice::Erased;
            } else if !selection.candidates[at].is_eligible {
                selection.choices[at] = Choice::Excluded;
            }
        }
        selection.decide();
        selection
    }

    pub(crate) fn is_selected(&self, at: usize) -> bool {
        self.choices[at] == Choice::Selected
    }

    pub(crate) fn is_erased(&self, at: usize) -> bool {
        self.choices[at] == Choice::Erased
    }

    /// Returns the candidates that hold some of the same rows.
    pub(crate) fn rivals(&self, at: usize) -> impl Iterator<Item = usize> + '_ {
        self.rivals[at].iter().copied()
    }

    /// Returns the rows of a candidate that no selected block holds.
    pub(crate) fn rows_left_out(&self, at: usize) -> Vec<LogRange> {
        self.rows_not_held_by(at, Choice::Selected)
    }

    /// Returns the rows of a candidate that are not held by any rival with the given choice.
    fn rows_not_held_by(&self, at: usize, choice: Choice) -> Vec<LogRange> {
        let rivals = self.rivals(at).filter(|rival| self.choices[*rival] == choice);
        subtract(&self.candidates[at].meta.log_ranges, rivals.flat_map(|rival| &self.candidates[rival].meta.log_ranges))
    }

    /// Whether a delete replaced the candidate, or rewrote the same rows into a newer block.
    fn holds_deleted_rows(&self, at: usize, erasures: &Erasures) -> bool {
        let meta = &self.candidates[at].meta;
        let is_later_rewrite = |rival: &BlockMeta| {
            matches!(rival.sources[..], [source] if erasures.replaced.contains(&source))
                && rival.ulid > meta.ulid
                && !meta.sources.contains(&rival.ulid)
        };
        let overlaps = |ranges: &[LogRange]| ranges.iter().any(|a| meta.log_ranges.iter().any(|b| a.overlaps(b)));
        let is_emptied =
            |result: Ulid, ranges: &[LogRange]| result > meta.ulid && overlaps(ranges) && !is_part_of_a_flush(meta);
        erasures.replaced.contains(&meta.ulid)
            || self.rivals(at).any(|rival| is_later_rewrite(&self.candidates[rival].meta))
            || erasures.emptied.iter().any(|emptied| is_emptied(emptied.result, &emptied.log_ranges))
    }

    fn decide(&mut self) {
        let mut order: Vec<usize> = (0..self.candidates.len()).collect();
        // Live blocks first, then the latest id, because the result of a merge or delete has a later id than the blocks that it replaces.
        order.sort_by_key(|at| (!self.candidates[*at].is_live, Reverse(self.candidates[*at].meta.ulid)));
        let ranks: BTreeMap<usize, usize> = order.iter().enumerate().map(|(rank, at)| (*at, rank)).collect();
        // The ranks of the candidates that may have rows that no open rival holds. This changes only when a rival is excluded.
        let mut unchecked: BTreeSet<usize> = (0..order.len()).collect();
        let mut ties = order.iter().copied();
        loop {
            let next = match unchecked.pop_first() {
                Some(rank) => Some(order[rank]).filter(|at| !self.rows_not_held_by(*at, Choice::Open).is_empty()),
                None => match ties.next() {
                    None => return,
                    next => next,
                },
            };
            let Some(at) = next.filter(|at| self.choices[*at] == Choice::Open) else { continue };
            self.choices[at] = Choice::Selected;
            for &rival in &self.rivals[at] {
                if self.choices[rival] == Choice::Open {
                    self.choices[rival] = Choice::Excluded;
                    unchecked.extend(self.rivals[rival].iter().map(|affected| ranks[affected]));
                }
            }
        }
    }
}

fn find_rivals(candidates: &[Candidate], trusts_live: bool) -> Vec<BTreeSet<usize>> {
    let indexed = || candidates.iter().map(|candidate| &candidate.meta).enumerate();
    let by_id: BTreeMap<Ulid, usize> = indexed().map(|(at, meta)| (meta.ulid, at)).collect();
    let mut pairs = overlapping(indexed().flat_map(|(at, meta)| meta.log_ranges.iter().map(move |range| (at, range))));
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

/// The blocks of one flush have the same ranges but different services. They share at most the service at which they were split.
fn are_parts_of_one_flush(a: &BlockMeta, b: &BlockMeta) -> bool {
    if !is_part_of_a_flush(a) && !is_part_of_a_flush(b) {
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
