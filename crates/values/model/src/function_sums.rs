//! The self value and the total of each function over a whole range.
//!
//! A large program has tens of thousands of functions, and a query gets one table of them from each block. So a table has no allocation
//! per row. It is three flat arrays sorted by name, or [packed](PackedFunctionSums) into one.

mod builder;
mod packed;

pub use self::builder::FunctionSumsBuilder;
pub use self::packed::PackedFunctionSums;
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
            false => Err(malformed_table()),
        }
    }

    fn with_capacity(rows: usize, text_bytes: usize) -> Self {
        Self { text: String::with_capacity(text_bytes), ends: Vec::with_capacity(rows), sums: Vec::with_capacity(rows) }
    }

    fn shrink_to_fit(&mut self) {
        self.text.shrink_to_fit();
        self.ends.shrink_to_fit();
        self.sums.shrink_to_fit();
    }

    pub(crate) fn from_sorted<'a>(rows: impl Iterator<Item = (&'a str, SelfAndTotalPair)>) -> Self {
        let mut table = Self::default();
        rows.for_each(|(name, sums)| table.push(name, sums));
        table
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
}

impl PackedFunctionSums {
    /// Converts the answer of a release that has no tables by service. It must have one time bucket, and be grouped by service.
    pub(crate) fn from_series_by_service(result: &FunctionSeriesResult) -> Self {
        let mut table = FunctionSumsBuilder::default();
        for series in &result.functions {
            table.start_service(series.group.first().and_then(Option::as_deref).unwrap_or_default());
            table.start_run();
            table.add(
                &series.function,
                series.points.iter().map(|point| [point.self_value, point.total]).fold([0; 2], add),
            );
        }
        table.finish()
    }
}

fn malformed_table() -> StatusError {
    StatusError::internal(
        "internal error: the functions in a partial query result are malformed, or not sorted by name; please report this",
    )
}

/// Adds two pairs of sums. They wrap on overflow.
#[inline]
pub fn add(one: SelfAndTotalPair, other: SelfAndTotalPair) -> SelfAndTotalPair {
    [one[0].wrapping_add(other[0]), one[1].wrapping_add(other[1])]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn tables_add_up_by_name(parts in prop::collection::vec(prop::collection::btree_map("(a|ä|ö|aaaaaaa){0,3}", [-1..2_i64, -1..2_i64], 0..15), 0..7)) {
            let mut all = PackedFunctionSums::default();
            let mut model = BTreeMap::<&str, [i64; 2]>::new();
            for part in &parts {
                all.merge(PackedFunctionSums::from_sorted(part.iter().map(|(name, sums)| (name.as_bytes(), *sums))));
                for (name, sums) in part {
                    let known = model.entry(name).or_default();
                    *known = [known[0] + sums[0], known[1] + sums[1]];
                }
            }
            model.retain(|_, sums| *sums != [0; 2]);
            let table = all.unpack();
            prop_assert_eq!(Vec::from_iter(table.iter()), Vec::from_iter(model));

            let mut built = FunctionSumsBuilder::default();
            for part in &parts {
                built.start_run();
                part.iter().for_each(|(name, sums)| built.add(name, *sums));
            }
            prop_assert_eq!(built.finish(), all);
        }

        #[test]
        fn services_stay_apart_whatever_their_names(rows in prop::collection::vec(("[1:ä]{0,3}", "[1:ä]{0,3}", 1..9_i64), 0..20)) {
            let mut built = FunctionSumsBuilder::default();
            let mut model = BTreeMap::<(&str, &str), [i64; 2]>::new();
            for (service, function, value) in &rows {
                built.start_service(service);
                built.start_run();
                built.add(function, [0, *value]);
                model.entry((service, function)).or_default()[1] += value;
            }
            let table = built.finish().unpack();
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
