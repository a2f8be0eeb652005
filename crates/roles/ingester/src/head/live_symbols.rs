//! The symbol table to which a service's new rows are added, and the rule for replacing it.
//!
//! Each deploy adds stacks, and those of the version before are never sent again. They take memory, and each query with a stack filter goes
//! through them. But rows add up into one tree only if they share a table. So a table is replaced when a third of its stacks has no rows in
//! memory any more.

use std::sync::Arc;
use std::time::Duration;

use super::generation::PartitionSymbols;
use super::memory::SymbolAccount;

/// A symbol table with fewer stacks is too small to be worth replacing.
const RENEWED_STACKS_MIN: u64 = 2048;

/// The current symbol table of one service.
#[derive(Debug)]
pub(super) struct LiveSymbols {
    symbols: Arc<PartitionSymbols>,
    /// How many times the service's symbol table has been replaced by a new one. Rows that use different tables go into different
    /// partitions of a block.
    rollovers: u32,
    used_at: Duration,
    /// If true, the next row of the service starts a new symbol table, so that this table is freed together with its rows.
    is_retired: bool,
    /// The time between two flushes is a period, and they are numbered from 1. This is the period in which each stack last had a sample,
    /// or 0 if it never had one.
    last_periods: Vec<u8>,
    /// For each period up to the current one, how many stacks had their last sample in it.
    stacks_by_period: Vec<u32>,
}

impl LiveSymbols {
    pub(super) fn new(account: &Arc<SymbolAccount>) -> Self {
        Self {
            symbols: PartitionSymbols::new(account),
            rollovers: 0,
            used_at: Duration::ZERO,
            is_retired: false,
            last_periods: Vec::new(),
            stacks_by_period: vec![0],
        }
    }

    /// Returns the table, and how often it has been replaced. A table that is retired or has `stacks_max` stacks is replaced first.
    pub(super) fn table_for_new_rows(
        &mut self,
        account: &Arc<SymbolAccount>,
        stacks_max: u64,
    ) -> (Arc<PartitionSymbols>, u32) {
        if self.is_retired || self.symbols.stack_count() >= stacks_max {
            *self = Self { rollovers: self.rollovers + 1, ..Self::new(account) };
        }
        (Arc::clone(&self.symbols), self.rollovers)
    }

    /// Records that a profile has samples with these stacks.
    pub(super) fn record_use(&mut self, stacks: &[u32], now: Duration) {
        self.used_at = now;
        self.last_periods.resize(self.symbols.stack_count() as usize, 0);
        let period = self.stacks_by_period.len();
        for stack in stacks {
            let last = std::mem::replace(&mut self.last_periods[*stack as usize], period as u8);
            if last > 0 {
                self.stacks_by_period[usize::from(last) - 1] -= 1;
            }
            self.stacks_by_period[period - 1] += 1;
        }
    }

    /// Ends the current period, and retires the table if the rows of the last `flushes_in_memory` periods use too little of it.
    pub(super) fn begin_flush(&mut self, flushes_in_memory: usize) {
        let all: u32 = self.stacks_by_period.iter().sum();
        let used: u32 = self.stacks_by_period.iter().rev().take(flushes_in_memory).sum();
        let is_outgrown = self.symbols.stack_count() >= RENEWED_STACKS_MIN && used < all / 3 * 2;
        let has_no_more_periods = self.stacks_by_period.len() == usize::from(u8::MAX);
        if is_outgrown || has_no_more_periods {
            self.retire();
        } else {
            self.stacks_by_period.push(0);
        }
    }

    pub(super) fn retire(&mut self) {
        self.is_retired = true;
    }

    pub(super) fn is_idle_since(&self, cutoff: Duration) -> bool {
        // The rows of a service hold a reference to their symbol table, so a count of 1 means that no rows use the table.
        Arc::strong_count(&self.symbols) == 1 && self.used_at <= cutoff
    }
}
