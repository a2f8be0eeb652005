//! Compares and subtracts *cumulative* values, which count from the start of their process, as those of Go's heap profiles do.

use std::collections::HashMap;

/// The memory for one stack, besides its values.
const ENTRY_BYTES: usize = 64;

/// The cumulative values of one profile. The key is a hash of a sample's stack and labels, and there is one value per sample type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    sums: HashMap<u64, Vec<i64>, foldhash::fast::RandomState>,
}

impl Counters {
    /// Adds the cumulative values of a sample.
    pub fn add(&mut self, key: u64, values: &[i64]) {
        let sums = self.sums.entry(key).or_insert_with(|| vec![0; values.len()]);
        for (sum, value) in sums.iter_mut().zip(values) {
            *sum = sum.saturating_add((*value).max(0));
        }
    }

    /// The sum of all cumulative values. It grows while the profiled process runs, apart from small errors in Go's estimates.
    pub fn total(&self) -> i64 {
        self.sums.values().flatten().fold(0, |total, value| total.saturating_add(*value))
    }

    /// Estimates the memory that the counters need.
    pub fn memory_bytes(&self) -> usize {
        self.sums.len() * (ENTRY_BYTES + self.count_columns() * size_of::<i64>())
    }

    fn count_columns(&self) -> usize {
        self.sums.values().next().map_or(0, Vec::len)
    }

    /// Whether these counters can come from the same process as `earlier`, because no value has fallen and nearly all stacks are still
    /// there.
    pub fn continues(&self, earlier: &Self) -> bool {
        self.keeps_stacks_of(earlier) && self.pair_with(earlier).all(|(_, before, now)| now >= before)
    }

    /// Like [`Self::continues`], but tolerates decreases of up to 1 % of each total. Go estimates its values, so they can fall slightly.
    pub fn nearly_continues(&self, earlier: &Self) -> bool {
        let mut slack = HashMap::<usize, f64>::new();
        for (column, before, now) in self.pair_with(earlier) {
            *slack.entry(column).or_default() += before as f64 / 100.0 - (before - now).max(0) as f64;
        }
        self.keeps_stacks_of(earlier) && slack.values().all(|slack| *slack >= 0.0)
    }

    /// Yields `(column, earlier value, current value)` for each stack that is in both sets of counters.
    fn pair_with<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = (usize, i64, i64)> + 'a {
        let both = earlier.sums.iter().filter_map(|(key, before)| Some(before.iter().zip(self.sums.get(key)?)));
        both.flat_map(|values| values.enumerate().map(|(column, (before, now))| (column, *before, *now)))
    }

    /// Whether this profile still has nearly all stacks of `earlier`. That means 90 % of the stacks, or stacks that make up 99 % of each
    /// cumulative value.
    ///
    /// A running process can drop a few stacks from its profile. If that were mistaken for a restart, everything since the start of the
    /// process would be counted again.
    fn keeps_stacks_of(&self, earlier: &Self) -> bool {
        let used = || earlier.sums.iter().filter(|(_, values)| values.iter().any(|value| *value > 0));
        let gone = || used().filter(|(key, _)| !self.sums.contains_key(*key));
        let is_light = |column: usize| {
            let value = |(_, values): (&u64, &Vec<i64>)| values.get(column).copied().unwrap_or_default() as f64;
            gone().map(value).sum::<f64>() * 100.0 <= used().map(value).sum::<f64>()
        };
        gone().count() * 10 <= used().count() || (0..earlier.count_columns()).all(is_light)
    }

    /// Subtracts these earlier counters from the cumulative values of a later sample, and uses them up.
    ///
    /// Several samples can have the same stack and labels, but there is only one total for all of them. It is subtracted from these
    /// samples in turn until nothing is left of it.
    pub fn subtract_from(&mut self, key: u64, values: &mut [i64]) {
        for (value, left) in values.iter_mut().zip(self.sums.get_mut(&key).into_iter().flatten()) {
            let part = (*left).min(*value).max(0);
            *value -= part;
            *left -= part;
        }
    }
}
