//! The self value and the total of each function over a whole range.
//!
//! A large program has tens of thousands of functions, and a query gets one table of them from each block. A table is therefore stored as
//! three flat arrays sorted by name, so that two tables are added in one pass without an allocation per row.

mod builder;

use std::cmp::Ordering;
use std::ops::Range;

pub use self::builder::FunctionSumsBuilder;
use crate::StatusError;
use crate::function_series::FunctionSeriesResult;

/// A function's self value, followed by its total, which includes its callees.
pub type SelfAndTotalPair = [i64; 2];

/// A table with the self value and the total of each function. Both sums wrap on overflow. A function whose sums are both 0 is left out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SelfAndTotalByFunction {
    /// All function names, sorted and concatenated.
    text: String,
    /// Where each name ends in `text`.
    ends: Vec<usize>,
    sums: Vec<SelfAndTotalPair>,
}

impl SelfAndTotalByFunction {
    /// Builds a table from rows that another process sent. Fails with `internal` unless the names are strictly ascending.
    pub fn try_from_sorted<'a>(
        rows_sorted_by_name: impl Iterator<Item = (&'a str, SelfAndTotalPair)>,
    ) -> Result<Self, StatusError> {
        let table = Self::from_sorted(rows_sorted_by_name);
        match table.iter().is_sorted_by(|left, right| left.0 < right.0) {
            true => Ok(table),
            false => Err(StatusError::internal(
                "internal error: the functions in a partial query result are not sorted by name; please report this",
            )),
        }
    }

    pub(crate) fn from_sorted<'a>(rows: impl Iterator<Item = (&'a str, SelfAndTotalPair)>) -> Self {
        let mut table = Self::default();
        rows.for_each(|(name, sums)| table.push(name, sums));
        table
    }

    /// Converts the answer of a release that has no tables by service. It must have one time bucket, and be grouped by service.
    pub(crate) fn from_series_by_service(result: &FunctionSeriesResult) -> Self {
        let mut table = FunctionSumsBuilder::default();
        for series in &result.functions {
            table.start_service(series.group.first().and_then(Option::as_deref).unwrap_or_default());
            series.points.iter().for_each(|point| table.add(&series.function, [point.self_value, point.total]));
        }
        table.finish()
    }

    /// Lists the rows of a table [by service](FunctionSumsBuilder::start_service), as `(service, function, sums)`. The rows of a service are
    /// adjacent.
    pub fn iter_by_service(&self) -> impl Iterator<Item = (&str, &str, SelfAndTotalPair)> {
        self.iter().filter_map(|(key, sums)| {
            let (length, names) = key.split_once(':')?;
            let (service, function) = names.split_at_checked(length.parse().ok()?)?;
            Some((service, function, sums))
        })
    }

    /// Appends a row, whose name must sort after all others.
    #[inline]
    pub(crate) fn push(&mut self, name: &str, sums: SelfAndTotalPair) {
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
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, SelfAndTotalPair)> {
        (0..self.len()).map(|at| self.row(at))
    }

    /// Returns the name and the sums of the function at this position.
    #[inline]
    pub fn row(&self, index: usize) -> (&str, SelfAndTotalPair) {
        (self.name(index), self.sums[index])
    }

    #[inline]
    fn name(&self, index: usize) -> &str {
        &self.text[self.name_start(index)..self.ends[index]]
    }

    /// Like [`Self::name`], but without the check of character boundaries.
    #[inline]
    fn name_bytes(&self, index: usize) -> &[u8] {
        &self.text.as_bytes()[self.name_start(index)..self.ends[index]]
    }

    #[inline]
    fn name_start(&self, index: usize) -> usize {
        index.checked_sub(1).map_or(0, |previous| self.ends[previous])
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
            let left_name = self.name(left);
            let right_name = part.name(right);
            match left_name.cmp(right_name) {
                Ordering::Less => left = all.copy_rows_before(self, left, right_name),
                Ordering::Greater => right = all.copy_rows_before(&part, right, left_name),
                Ordering::Equal => {
                    all.push(left_name, add(self.sums[left], part.sums[right]));
                    left += 1;
                    right += 1;
                }
            }
        }
        all.copy_rows(self, left..self.len());
        all.copy_rows(&part, right..part.len());
        *self = all;
    }

    /// Appends the row `first` of `other`, and some of the following rows whose names sort before `limit`. Returns the index of the next
    /// row to copy.
    ///
    /// Different services have different packages, so a merge often copies many consecutive rows from the same table. A galloping search
    /// finds them with few comparisons, by advancing 1, 2, 4, … rows. It may stop early, and the next call then copies the rest.
    fn copy_rows_before(&mut self, other: &Self, first: usize, limit: &str) -> usize {
        let mut last = first;
        let mut step = 1;
        while last + step < other.len() && other.name(last + step) < limit {
            last += step;
            step *= 2;
        }
        self.copy_rows(other, first..last + 1);
        last + 1
    }

    fn copy_rows(&mut self, other: &Self, rows: Range<usize>) {
        let old_start = other.name_start(rows.start);
        let new_start = self.text.len();
        self.text.push_str(&other.text[old_start..other.name_start(rows.end)]);
        self.ends.extend(other.ends[rows.clone()].iter().map(|end| end - old_start + new_start));
        self.sums.extend_from_slice(&other.sums[rows]);
    }
}

#[inline]
fn add(one: SelfAndTotalPair, other: SelfAndTotalPair) -> SelfAndTotalPair {
    [one[0].wrapping_add(other[0]), one[1].wrapping_add(other[1])]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn tables_add_up_by_name(parts in prop::collection::vec(prop::collection::btree_map("[aä]{0,3}", [-1..2_i64, -1..2_i64], 0..15), 0..7)) {
            let mut all = SelfAndTotalByFunction::default();
            let mut model = BTreeMap::<&str, [i64; 2]>::new();
            for part in &parts {
                all.merge(SelfAndTotalByFunction::try_from_sorted(part.iter().map(|(name, sums)| (name.as_str(), *sums))).unwrap());
                for (name, sums) in part {
                    let known = model.entry(name).or_default();
                    *known = [known[0] + sums[0], known[1] + sums[1]];
                }
            }
            model.retain(|_, sums| *sums != [0; 2]);
            prop_assert_eq!(Vec::from_iter(all.iter()), Vec::from_iter(model));

            let mut built = FunctionSumsBuilder::default();
            parts.iter().flatten().for_each(|(name, sums)| built.add(name, *sums));
            prop_assert_eq!(&built.finish(), &all);

            // The rows of a run may also come in the wrong order.
            for is_reversed in [false, true] {
                let mut built = FunctionSumsBuilder::default();
                for part in &parts {
                    let mut rows = Vec::from_iter(part);
                    if is_reversed {
                        rows.reverse();
                    }
                    built.start_run();
                    rows.into_iter().for_each(|(name, sums)| built.add(name, *sums));
                }
                prop_assert_eq!(&built.finish(), &all);
            }
        }

        #[test]
        fn services_stay_apart_whatever_their_names(rows in prop::collection::vec(("[1:ä]{0,3}", "[1:ä]{0,3}", 1..9_i64), 0..20)) {
            let mut built = FunctionSumsBuilder::default();
            let mut model = BTreeMap::<(&str, &str), [i64; 2]>::new();
            for (service, function, value) in &rows {
                built.start_service(service);
                built.add(function, [0, *value]);
                model.entry((service, function)).or_default()[1] += value;
            }
            let table = built.finish();
            let found = table.iter_by_service().map(|(service, function, sums)| ((service, function), sums));
            prop_assert_eq!(table.len(), model.len());
            prop_assert_eq!(BTreeMap::from_iter(found), model);
        }
    }

    #[test]
    fn names_that_do_not_rise_are_refused() {
        for names in [["b", "a"], ["a", "a"]] {
            assert!(SelfAndTotalByFunction::try_from_sorted(names.into_iter().map(|name| (name, [1, 1]))).is_err());
        }
    }
}
