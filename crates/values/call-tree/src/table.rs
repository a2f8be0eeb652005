//! The table of functions: sums folded by name (docs/design/queries.md#tables).

mod packed;
mod unpacked;
mod builder;
mod numbering;

use std::collections::BTreeMap;
use std::sync::Arc;

pub use self::builder::RowsBuilder;
pub use self::numbering::FunctionNumbering;
pub use self::packed::PackedRows;
pub use self::unpacked::UnpackedRows;

/// A function's self value, followed by its total, which includes its callees. Both wrap on overflow.
pub type SelfAndTotalPair = [i64; 2];

/// The service of some rows. It is `None` in a table that adds up all services.
pub type ServiceColumn = Option<Arc<str>>;

/// The self value and the total of each function, in all services together or in each one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FunctionTable(BTreeMap<ServiceColumn, PackedRows>);

impl FunctionTable {
    /// Adds rows to those of the same service and function.
    pub fn add_rows(&mut self, service: ServiceColumn, rows: PackedRows) {
        let mut all = self.0.remove(&service).unwrap_or_default();
        all.merge(rows);
        if !all.is_empty() {
            self.0.insert(service, all);
        }
    }

    /// Adds another table. The order of the parts does not matter.
    pub fn merge(&mut self, part: Self) {
        for (service, rows) in part.into_rows() {
            self.add_rows(service, rows);
        }
    }

    /// Lists the rows of each service, in the order of the services' names.
    pub fn rows(&self) -> impl Iterator<Item = (Option<&str>, &PackedRows)> {
        self.0.iter().map(|(service, rows)| (service.as_deref(), rows))
    }

    /// Like [`rows`](Self::rows), but hands them over.
    pub fn into_rows(self) -> impl Iterator<Item = (ServiceColumn, PackedRows)> {
        self.0.into_iter()
    }

    /// Counts the rows of all services.
    pub fn count_rows(&self) -> usize {
        self.0.values().map(PackedRows::len).sum()
    }

    /// The memory that the rows use, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.0.values().map(PackedRows::memory_bytes).sum()
    }

    /// The memory that the rows use once their names are restored, in bytes.
    pub fn unpacked_bytes(&self) -> usize {
        self.0.values().map(PackedRows::unpacked_bytes).sum()
    }
}

impl From<PackedRows> for FunctionTable {
    /// Builds a table that adds up all services.
    fn from(rows: PackedRows) -> Self {
        let mut table = Self::default();
        table.add_rows(None, rows);
        table
    }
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
            let mut all = PackedRows::default();
            let mut model = BTreeMap::<&str, [i64; 2]>::new();
            for part in &parts {
                all.merge(PackedRows::from_sorted(part.iter().map(|(name, sums)| (name.as_bytes(), *sums))));
                for (name, sums) in part {
                    let known = model.entry(name).or_default();
                    *known = [known[0] + sums[0], known[1] + sums[1]];
                }
            }
            model.retain(|_, sums| *sums != [0; 2]);
            let table = all.unpack();
            prop_assert_eq!(table.iter().collect::<Vec<_>>(), model.into_iter().collect::<Vec<_>>());

            let mut built = RowsBuilder::default();
            for part in &parts {
                built.start_run();
                for (name, sums) in part.iter() {
                    built.add(name, *sums);
                }
            }
            prop_assert_eq!(built.finish(), all);
        }

        #[test]
        fn services_stay_apart_whatever_their_names(rows in prop::collection::vec(("[1:ä]{0,3}", "[1:ä]{0,3}", 1..9_i64), 0..20)) {
            let mut table = FunctionTable::default();
            let mut model = BTreeMap::<(&str, String), [i64; 2]>::new();
            for (service, function, value) in &rows {
                table.add_rows(Some(service.as_str().into()), PackedRows::from_iter([(function.as_str(), [0, *value])]));
                model.entry((service, function.clone())).or_default()[1] += value;
            }
            let mut found = BTreeMap::new();
            for (service, rows) in table.rows() {
                found.extend(rows.unpack().iter().map(|(function, sums)| ((service.unwrap(), function.to_owned()), sums)));
            }
            prop_assert_eq!(table.count_rows(), model.len());
            prop_assert_eq!(found, model);
        }
    }

    #[test]
    fn names_that_do_not_rise_are_refused() {
        for names in [["b", "a"], ["a", "a"]] {
            let rows = PackedRows::from_sorted(names.into_iter().map(|name| (name.as_bytes(), [1, 1])));
            assert!(PackedRows::try_from_bytes(rows.into_bytes()).is_err());
        }
    }
}
