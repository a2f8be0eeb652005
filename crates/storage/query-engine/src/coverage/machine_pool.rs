//! Adds up the pushes of all processes of a service that one profiler of machines has sampled.
//!
//! Their profiles need no weights, so a query by service need not tell them apart. Its result then grows with the services, and not with
//! the nodes. Of each process, only the times of its first and last push are kept.

use std::collections::HashMap;

use flamelake_model::push_summary::PushSummary;
use flamelake_query_model::coverage::PoolMember;
use foldhash::fast::RandomState;

/// The pushes of one pool.
pub(super) struct MachinePool {
    cell_ms: i64,
    /// The start of the query's first cell. Distances from it are small numbers, which the CPU divides much faster.
    origin_ms: i64,
    /// The pushes and their total, by the distance of their cell from the origin.
    cells: HashMap<i64, (PushSummary, i64), RandomState>,
    /// A process can occur many times.
    members: Vec<PoolMember>,
}

impl MachinePool {
    pub(super) fn new(from_ms: i64, cell_ms: i64) -> Self {
        let origin_ms = from_ms - from_ms.rem_euclid(cell_ms);
        Self { cell_ms, origin_ms, cells: HashMap::default(), members: Vec::new() }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.cells.capacity() * size_of::<(i64, PushSummary, i64)>() + size_of_val(&self.members[..])
    }

    /// Adds pushes of the process with this number.
    #[inline]
    pub(super) fn add(&mut self, process: u64, summary: &PushSummary, total: i64) {
        let add = |(known, sum): &mut (PushSummary, i64)| {
            known.absorb(summary);
            *sum = sum.wrapping_add(total);
        };
        let cell = summary.first_ms.saturating_sub(self.origin_ms).div_euclid(self.cell_ms);
        self.cells.entry(cell).and_modify(add).or_insert((*summary, total));
        match self.members.last_mut() {
            _ if summary.pushes == 0 => {}
            Some(last) if last.process == process => last.summary.absorb(summary),
            _ => self.members.push(PoolMember { process, summary: *summary }),
        }
    }

    /// Returns the pushes of each cell with their total, oldest first, and the members.
    pub(super) fn finish(mut self) -> (Vec<(PushSummary, i64)>, Vec<PoolMember>) {
        let mut cells: Vec<_> = self.cells.into_values().collect();
        cells.sort_unstable_by_key(|(summary, _)| summary.first_ms);
        PoolMember::sort_and_join(&mut self.members);
        (cells, self.members)
    }
}
