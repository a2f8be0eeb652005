//! The self value and the total of each function over a whole range.
//!
//! A large program has tens of thousands of functions, and a query gets one table of them from each block. A table is therefore stored as
//! three flat arrays sorted by name, so that two tables are added in one pass without an allocation per row.

use std::cmp::Ordering;

use crate::StatusError;

/// Two wrapping sums for each function: its self value, and its total. A function whose sums are both 0 is left out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FunctionSums {
    /// All function names, sorted and concatenated.
    text: String,
    /// Where each name ends in `text`.
    ends: Vec<usize>,
    sums: Vec<[i64; 2]>,
}

impl FunctionSums {
    /// Builds a table from rows that another process sent. Fails with `internal` unless the names are strictly ascending.
    pub fn new<'a>(rows: impl Iterator<Item = (&'a str, [i64; 2])>) -> Result<Self, StatusError> {
        let table = Self::from_sorted(rows);
        match table.iter().is_sorted_by(|left, right| left.0 < right.0) {
            true => Ok(table),
            false => Err(StatusError::internal(
                "internal error: the functions in a partial query result are not sorted by name",
            )),
        }
    }

    pub(crate) fn from_sorted<'a>(rows: impl Iterator<Item = (&'a str, [i64; 2])>) -> Self {
        let mut table = Self::default();
        rows.for_each(|(name, sums)| table.push(name, sums));
        table
    }

    fn push(&mut self, name: &str, sums: [i64; 2]) {
        if sums != [0; 2] {
            self.text.push_str(name);
            self.ends.push(self.text.len());
            self.sums.push(sums);
        }
    }

    /// Number of functions.
    pub fn len(&self) -> usize {
        self.sums.len()
    }

    /// Whether no function has a value.
    pub fn is_empty(&self) -> bool {
        self.sums.is_empty()
    }

    /// The memory that the table uses, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.text.len() + size_of_val(&self.ends[..]) + size_of_val(&self.sums[..])
    }

    /// Lists the functions in the order of their names, each with its self value and its total.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, [i64; 2])> {
        (0..self.len()).map(|at| self.row(at))
    }

    fn row(&self, at: usize) -> (&str, [i64; 2]) {
        (&self.text[at.checked_sub(1).map_or(0, |before| self.ends[before])..self.ends[at]], self.sums[at])
    }

    /// Adds another table. The order of the parts does not matter.
    pub fn merge(&mut self, mut part: Self) {
        if self.len() < part.len() {
            std::mem::swap(self, &mut part);
        }
        if part.is_empty() {
            return;
        }
        let text = String::with_capacity(self.text.len() + part.text.len());
        let rows = self.len() + part.len();
        let mut all = Self { text, ends: Vec::with_capacity(rows), sums: Vec::with_capacity(rows) };
        let mut left = 0;
        let mut right = 0;
        while left < self.len() && right < part.len() {
            let one = self.row(left);
            let other = part.row(right);
            let order = one.0.cmp(other.0);
            match order {
                Ordering::Less => all.push(one.0, one.1),
                Ordering::Greater => all.push(other.0, other.1),
                Ordering::Equal => all.push(one.0, add(one.1, other.1)),
            }
            left += usize::from(order.is_le());
            right += usize::from(order.is_ge());
        }
        self.iter().skip(left).chain(part.iter().skip(right)).for_each(|(name, sums)| all.push(name, sums));
        *self = all;
    }
}

fn add(one: [i64; 2], other: [i64; 2]) -> [i64; 2] {
    [one[0].wrapping_add(other[0]), one[1].wrapping_add(other[1])]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn tables_add_up_by_name(parts in prop::collection::vec(prop::collection::btree_map("[aä]{0,3}", [-1..2_i64, -1..2_i64], 0..9), 0..5)) {
            let mut all = FunctionSums::default();
            let mut model = BTreeMap::<&str, [i64; 2]>::new();
            for part in &parts {
                all.merge(FunctionSums::new(part.iter().map(|(name, sums)| (name.as_str(), *sums))).unwrap());
                for (name, sums) in part {
                    let known = model.entry(name).or_default();
                    *known = [known[0] + sums[0], known[1] + sums[1]];
                }
            }
            model.retain(|_, sums| *sums != [0; 2]);
            prop_assert_eq!(Vec::from_iter(all.iter()), Vec::from_iter(model));
        }
    }

    #[test]
    fn names_that_do_not_rise_are_refused() {
        for names in [["b", "a"], ["a", "a"]] {
            assert!(FunctionSums::new(names.into_iter().map(|name| (name, [1, 1]))).is_err());
        }
    }
}
