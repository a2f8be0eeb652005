//! Joins several sorted tables of functions by name, and multiplies each by its weight.

use std::cmp::Ordering;

use flamelake_model::function_sums::SelfAndTotalByFunction;

use crate::cost::{RawAndWeightedCost, SelfAndTotalCost};

/// Yields the functions of all tables in the order of their names. Costs are added in the order of the tables, so they always round alike.
pub(super) struct JoinedCosts<'a> {
    tables: &'a [(SelfAndTotalByFunction, f64)],
    /// The next row of each table that has rows left. The last entry is the one to read first.
    cursors: Vec<Cursor<'a>>,
}

struct Cursor<'a> {
    name: &'a str,
    table: usize,
    row: usize,
}

impl Cursor<'_> {
    fn order(&self, other: &Self) -> Ordering {
        (self.name, self.table).cmp(&(other.name, other.table))
    }
}

impl<'a> JoinedCosts<'a> {
    pub(super) fn new(tables: &'a [(SelfAndTotalByFunction, f64)]) -> Self {
        let mut joined = Self { tables, cursors: Vec::new() };
        (0..tables.len()).for_each(|table| joined.queue(table, 0));
        joined
    }

    fn queue(&mut self, table: usize, row: usize) {
        let (sums, _) = &self.tables[table];
        if row < sums.len() {
            let cursor = Cursor { name: sums.row(row).0, table, row };
            // Search from the end, because the functions of one service follow each other, and are in only one or two tables.
            let later = self.cursors.iter().rposition(|other| other.order(&cursor).is_gt());
            self.cursors.insert(later.map_or(0, |later| later + 1), cursor);
        }
    }

    fn read_and_advance(&mut self, Cursor { table, row, .. }: Cursor<'a>) -> SelfAndTotalCost {
        let (sums, weight) = &self.tables[table];
        let [own, total] = sums.row(row).1.map(|sum| RawAndWeightedCost::from_sample_sum_and_multiplier(sum, *weight));
        self.queue(table, row + 1);
        SelfAndTotalCost { own, total }
    }
}

impl<'a> Iterator for JoinedCosts<'a> {
    type Item = (&'a str, SelfAndTotalCost);

    fn next(&mut self) -> Option<Self::Item> {
        let first = self.cursors.pop()?;
        let name = first.name;
        let mut costs = self.read_and_advance(first);
        while let Some(same) = self.cursors.pop_if(|next| next.name == name) {
            costs += self.read_and_advance(same);
        }
        Some((name, costs))
    }
}
