//! Counts the different values of each label of a tenant in bounded memory, to show which label causes most series.
//!
//! The hashes of each label's values are stored. When they become too many, only half of the hashes are kept, and each then counts as two
//! values. Small counts are therefore exact, and large counts are typically within 2 %.

use std::collections::{BTreeMap, HashSet};

use flamelake_model::empty_profile::is_storage_marker_label;
use flamelake_wire::pushes::DistinctLabelValueCount;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// Maximum number of hashes per label and five-minute counting period. Up to this number of values, the count is exact.
const EXACT_MAX: usize = 10_000;
/// Maximum number of label names per tenant. The values of further names are not counted.
const NAMES_MAX: usize = 256;

/// The values of a tenant's labels in the current and the previous five-minute counting period.
#[derive(Debug, Default)]
pub(crate) struct LabelValues(BTreeMap<String, RecentValues>);

#[derive(Debug, Default)]
struct RecentValues {
    current: ValueSample,
    /// The values of the current and the previous five-minute period together. Maintaining this union makes counting take constant time.
    both: ValueSample,
}

/// A bounded sample of a set, for estimating its size. It keeps only the hashes that end in at least `zeros` zero bits.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ValueSample {
    zeros: u32,
    hashes: HashSet<u64>,
}

impl ValueSample {
    pub(crate) fn from_hashes(hashes: impl Iterator<Item = u64>) -> Self {
        let mut sample = Self::default();
        for hash in hashes {
            sample.insert(hash);
        }
        sample
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        self.zeros = self.zeros.max(other.zeros);
        self.hashes.retain(|hash| hash.trailing_zeros() >= self.zeros);
        for hash in &other.hashes {
            self.insert(*hash);
        }
    }

    /// Estimates the number of values that are in this set but not in its subset `part`.
    pub(crate) fn count_without(&self, part: &Self) -> u64 {
        (self.hashes.difference(&part.hashes).count() as u64) << self.zeros
    }

    pub(crate) fn count_for(&self, name: &str) -> DistinctLabelValueCount {
        DistinctLabelValueCount { name: name.to_owned(), values: self.count(), is_estimate: self.zeros > 0 }
    }

    fn insert(&mut self, hash: u64) {
        if hash.trailing_zeros() < self.zeros {
            return;
        }
        self.hashes.insert(hash);
        while self.hashes.len() > EXACT_MAX {
            self.zeros += 1;
            self.hashes.retain(|hash| hash.trailing_zeros() >= self.zeros);
        }
    }

    fn count(&self) -> u64 {
        (self.hashes.len() as u64) << self.zeros
    }
}

impl RecentValues {
    fn insert(&mut self, value: &str) {
        let hash = xxh3_64(value.as_bytes());
        self.current.insert(hash);
        self.both.insert(hash);
    }
}

impl LabelValues {
    pub(crate) fn insert(&mut self, name: &str, value: &str) {
        if let Some(values) = self.0.get_mut(name) {
            values.insert(value);
        } else if self.0.len() < NAMES_MAX && !is_storage_marker_label(name) {
            self.0.entry(name.to_owned()).or_default().insert(value);
        }
    }

    /// Starts a new five-minute counting period, and forgets the values that were seen only in the previous one.
    pub(crate) fn rotate(&mut self) {
        self.0.retain(|_, values| {
            values.both = std::mem::take(&mut values.current);
            values.both.count() > 0
        });
    }

    /// Returns the label with the most values.
    pub(crate) fn largest(&self) -> Option<DistinctLabelValueCount> {
        self.0.iter().max_by_key(|(_, values)| values.both.count()).map(|(name, values)| values.both.count_for(name))
    }

    pub(crate) fn samples(&self) -> impl Iterator<Item = (String, ValueSample)> {
        self.0.iter().map(|(name, values)| (name.clone(), values.both.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(labels: &mut LabelValues, values: std::ops::Range<usize>) -> (u64, bool) {
        for value in values {
            labels.insert("id", &value.to_string());
        }
        labels.largest().map_or((0, false), |count| (count.values, count.is_estimate))
    }

    #[test]
    fn small_counts_are_exact_and_large_ones_are_close() {
        let mut labels = LabelValues::default();
        assert_eq!(add(&mut labels, 0..EXACT_MAX), (10_000, false));
        let (values, is_estimate) = add(&mut labels, 0..100_000);
        assert!(is_estimate && values.abs_diff(100_000) < 4000, "{values}");
        assert!(labels.0["id"].both.hashes.len() <= EXACT_MAX);
        labels.rotate();
        assert!(add(&mut labels, 0..3).1, "the previous period still counts");
        labels.rotate();
        assert_eq!(add(&mut labels, 2..5), (5, false));
        labels.rotate();
        labels.rotate();
        assert_eq!(labels.largest(), None);
    }

    #[test]
    fn names_are_bounded_and_markers_stay_hidden() {
        let mut labels = LabelValues::default();
        labels.insert(flamelake_model::label_name::GAUGE_SAMPLE_TYPES_LABEL, "space");
        assert_eq!(labels.samples().count(), 0);
        for name in 0..2 * NAMES_MAX {
            labels.insert(&name.to_string(), "value");
        }
        assert_eq!(labels.samples().count(), NAMES_MAX);
    }
}
