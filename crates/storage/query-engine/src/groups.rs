//! Numbers the groups of a query. A *group* is a combination of the values of its `group_by` labels.
//!
//! Each selected series is resolved to the number of its group once. The code that reads rows then needs no labels.

use std::hash::BuildHasher as _;

use flamelake_model::Labels;
use flamelake_query_model::coverage::GroupByValues;
use foldhash::fast::RandomState;
use hashbrown::HashTable;

use crate::select::SelectedPartition;

/// The groups that a query has met so far, numbered from 0.
pub(crate) struct Groups<'a> {
    names: &'a [String],
    values: Vec<GroupByValues>,
    /// The hash and the number of each group.
    numbers: HashTable<(u64, u32)>,
    hasher: RandomState,
}

impl<'a> Groups<'a> {
    pub(crate) fn new(group_by: &'a [String]) -> Self {
        Self { names: group_by, values: Vec::new(), numbers: HashTable::new(), hasher: RandomState::default() }
    }

    /// Returns the group of each selected series.
    pub(crate) fn resolve(&mut self, partition: &SelectedPartition) -> NumberBySeries {
        self.resolve_series(partition, &partition.series)
    }

    /// Returns the group of each of these series.
    pub(crate) fn resolve_series(&mut self, partition: &SelectedPartition, series: &[u32]) -> NumberBySeries {
        let mut groups = NumberBySeries::new(partition);
        let mut values = Vec::new();
        for &series in series {
            groups.set(series, self.find_or_add(&partition.entries[series as usize].labels, &mut values));
        }
        groups
    }

    /// `values` is a buffer.
    fn find_or_add<'l>(&mut self, labels: &'l Labels, values: &mut Vec<Option<&'l str>>) -> u32 {
        values.clear();
        values.extend(self.names.iter().map(|name| labels.get(name)));
        let hash = self.hasher.hash_one(&*values);
        let is_same = |(_, group): &(u64, u32)| {
            self.values[*group as usize].iter().map(Option::as_deref).eq(values.iter().copied())
        };
        if let Some((_, group)) = self.numbers.find(hash, is_same) {
            return *group;
        }
        let group = self.values.len() as u32;
        self.values.push(values.iter().map(|value| value.map(str::to_owned)).collect());
        self.numbers.insert_unique(hash, (hash, group), |(hash, _)| *hash);
        group
    }

    pub(crate) fn count(&self) -> usize {
        self.values.len()
    }

    pub(crate) fn values_of(&self, group: u32) -> &GroupByValues {
        &self.values[group as usize]
    }

    /// Returns the label values of all groups, in the order of their numbers.
    pub(crate) fn into_values(self) -> Vec<GroupByValues> {
        self.values
    }
}

/// A number for some of the series of a partition, such as that of their group or their process.
#[derive(Clone, Debug, Default)]
pub(crate) struct NumberBySeries(Vec<Option<u32>>);

impl NumberBySeries {
    pub(crate) fn new(partition: &SelectedPartition) -> Self {
        Self(vec![None; partition.entries.len()])
    }

    pub(crate) fn get(&self, series: u32) -> Option<u32> {
        *self.0.get(series as usize)?
    }

    pub(crate) fn set(&mut self, series: u32, number: u32) {
        self.0[series as usize] = Some(number);
    }
}
