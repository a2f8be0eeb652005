//! Collects the pushes of each series with their totals, and adds them up for each process.

use std::collections::BTreeMap;
use std::ops::Range;

use flamelake_model::push_summary::PushSummary;
use flamelake_query_model::coverage::{GroupTotals, PoolMember, ProcessCoverage, append_or_merge_push};

use super::machine_pool::MachinePool;
use super::processes::Processes;
use crate::groups::Groups;

/// Consecutive pushes of one series.
#[derive(Clone, Copy)]
pub(super) struct Piece {
    /// It has no pushes if another series of the process counts them.
    pub(super) summary: PushSummary,
    pub(super) total: i64,
    /// `None` if the selector does not match the series. Only the pushes count then, and not the total.
    pub(super) group: Option<u32>,
}

/// The pieces of one partition.
pub(super) struct Totals {
    /// The start of the query's range.
    from_ms: i64,
    cell_ms: i64,
    pieces: Vec<Piece>,
    /// Each process, with a range of its `pieces`. A process can occur many times.
    runs: Vec<(u32, Range<usize>)>,
    /// The pools, by the processes that stand for them. Each has one group, that of its service.
    pools: BTreeMap<u32, (Option<u32>, MachinePool)>,
}

impl Totals {
    pub(super) fn new(from_ms: i64, cell_ms: i64) -> Self {
        Self { from_ms, cell_ms, pieces: Vec::new(), runs: Vec::new(), pools: BTreeMap::new() }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let of_pools: usize = self.pools.values().map(|(_, pool)| pool.memory_bytes()).sum();
        size_of_val(&self.pieces[..]) + size_of_val(&self.runs[..]) + of_pools
    }

    /// Adds a piece of a process, or of a `member` of the pool that it stands for.
    #[inline]
    pub(super) fn add(&mut self, process: u32, member: Option<u64>, piece: Piece) {
        let Some(member) = member else { return self.add_to_process(process, piece) };
        let (_, pool) =
            self.pools.entry(process).or_insert_with(|| (piece.group, MachinePool::new(self.from_ms, self.cell_ms)));
        pool.add(member, &piece.summary, piece.total);
    }

    /// Extends the last piece if possible. That keeps the list short while the pushes of a series arrive in order.
    #[inline]
    fn add_to_process(&mut self, process: u32, piece: Piece) {
        let count = self.pieces.len();
        match (self.runs.last_mut(), self.pieces.last_mut()) {
            (Some((known, run)), Some(last)) if *known == process => {
                if last.try_merge_next(&piece, self.cell_ms) {
                    return;
                }
                run.end += 1;
            }
            _ => self.runs.push((process, count..count + 1)),
        }
        self.pieces.push(piece);
    }

    /// Returns the processes that have pushed, in no particular order. Leaves `self` empty.
    pub(super) fn drain(&mut self, processes: &Processes<'_>, groups: &Groups<'_>) -> Vec<ProcessCoverage> {
        let mut found = Vec::new();
        let mut finish = |process: u32, summaries: Vec<PushSummary>, sums: Vec<Sum>, members: Vec<PoolMember>| {
            if !summaries.is_empty() {
                let (labels, sender) = (processes.labels_of(process), processes.sender_of(process));
                found.push(ProcessCoverage {
                    labels,
                    sender,
                    summaries,
                    groups: split_by_group(sums, groups),
                    members,
                });
            }
        };
        for (process, (group, pool)) in std::mem::take(&mut self.pools) {
            let (cells, members) = pool.finish();
            let sums = (0..).zip(&cells).filter_map(|(at, (_, total))| Some((group?, at, *total)));
            finish(process, cells.iter().map(|(summary, _)| *summary).collect(), sums.collect(), members);
        }
        let mut pieces = Vec::new();
        self.runs.sort_by_key(|(process, _)| *process);
        for runs in self.runs.chunk_by(|one, next| one.0 == next.0) {
            pieces.clear();
            for (_, run) in runs {
                pieces.extend_from_slice(&self.pieces[run.clone()]);
            }
            let (summaries, sums) = summarise(&pieces, self.cell_ms);
            finish(runs[0].0, summaries, sums, Vec::new());
        }
        self.pieces.clear();
        self.runs.clear();
        found
    }
}

impl Piece {
    #[inline]
    fn try_merge_next(&mut self, next: &Self, cell_ms: i64) -> bool {
        let is_alike = self.group == next.group && (self.summary.pushes == 0) == (next.summary.pushes == 0);
        let is_merged = is_alike
            && self.summary.first_ms <= next.summary.first_ms
            && self.summary.try_merge_next(&next.summary, cell_ms);
        if is_merged {
            self.total = self.total.wrapping_add(next.total);
        }
        is_merged
    }
}

/// A group, the index of a summary, and a total.
type Sum = (u32, u32, i64);

/// Returns the summaries of one process, and the total of each of its pieces.
fn summarise(pieces: &[Piece], cell_ms: i64) -> (Vec<PushSummary>, Vec<Sum>) {
    // If two pieces begin together, the one that counts the push comes first.
    let mut order: Vec<_> =
        (0_u32..).zip(pieces).map(|(at, it)| (it.summary.first_ms, it.summary.pushes == 0, at)).collect();
    order.sort_by_key(|(first_ms, is_uncounted, _)| (*first_ms, *is_uncounted));
    let mut summaries = Vec::with_capacity(pieces.iter().filter(|piece| piece.summary.pushes > 0).count());
    let mut sums = Vec::with_capacity(pieces.len());
    for (_, is_uncounted, at) in order {
        let Piece { summary, total, group } = pieces[at as usize];
        if !is_uncounted {
            append_or_merge_push(&mut summaries, summary, cell_ms);
        }
        sums.extend(group.map(|group| (group, summaries.len().saturating_sub(1) as u32, total)));
    }
    summaries.shrink_to_fit();
    (summaries, sums)
}

/// Adds up the totals of each group and summary. `sums` must be in the order of their summaries.
fn split_by_group(mut sums: Vec<Sum>, groups: &Groups<'_>) -> Vec<GroupTotals> {
    sums.sort_by_key(|(group, ..)| *group);
    let add_up = |same: &[Sum]| (same[0].1, same.iter().fold(0_i64, |all, (.., total)| all.wrapping_add(*total)));
    let to_totals = |own: &[Sum]| GroupTotals {
        group: groups.values_of(own[0].0).clone(),
        sums: own.chunk_by(|one, next| one.1 == next.1).map(add_up).collect(),
    };
    let mut totals: Vec<_> = sums.chunk_by(|one, next| one.0 == next.0).map(to_totals).collect();
    totals.sort_by(|left, right| left.group.cmp(&right.group));
    totals
}
