//! Adds up the call trees of the baseline or of the candidate, per call path.

use flamelake_call_tree::top_k::{CallPathId, CallPathInterner, ROOT_PATH, SumSet};

/// The self values of the call paths on one side of a comparison.
#[derive(Debug)]
pub(super) struct SideValues {
    /// The plain sum of each path. It shows how many samples there are.
    pub(super) sums: Vec<i64>,
    /// The share of the weighted total that each path with a positive value has. It shows what the path costs.
    pub(super) shares: Vec<(CallPathId, f64)>,
}

impl SideValues {
    /// Adds the trees of one side to `paths`. The values of each set of trees are multiplied by the weight beside it.
    pub(super) fn from_trees(paths: &mut CallPathInterner, trees_and_weights: &[(SumSet, f64)]) -> Self {
        let mut sums = Vec::new();
        let mut weighted = Vec::new();
        let mut of_part = Vec::new();
        for (trees, weight) in trees_and_weights {
            let mut values = paths.intern_trees(trees);
            values.retain(|(path, _)| *path != ROOT_PATH);
            sums.resize(paths.count_paths(), 0_i64);
            weighted.resize(paths.count_paths(), 0.0);
            of_part.resize(paths.count_paths(), 0_i64);
            // Add up the integer values of each path before weighting them. Otherwise rounding would depend on how the profiles are
            // distributed in storage.
            for &(path, value) in &values {
                of_part[path as usize] = of_part[path as usize].wrapping_add(value);
            }
            for path in values.into_iter().map(|(path, _)| path as usize) {
                let value = std::mem::take(&mut of_part[path]);
                sums[path] = sums[path].wrapping_add(value);
                weighted[path] += value as f64 * weight;
            }
        }
        Self { sums, shares: to_shares(weighted) }
    }

    /// Returns the sum of the positive plain values.
    pub(super) fn total(&self) -> f64 {
        self.sums.iter().map(|sum| (*sum).max(0) as f64).sum()
    }

    /// Divides `whole` among the paths by their shares.
    pub(super) fn divide(&self, whole: f64) -> impl Iterator<Item = (CallPathId, f64)> {
        self.shares.iter().map(move |(path, share)| (*path, share * whole))
    }

    /// Like [`Self::divide`], in whole numbers. Paths that get nothing are left out.
    pub(super) fn divide_in_integers(&self, whole: f64) -> Vec<(CallPathId, i64)> {
        self.divide(whole).map(|(path, part)| (path, part as i64)).filter(|(_, part)| *part > 0).collect()
    }
}

fn to_shares(values: Vec<f64>) -> Vec<(CallPathId, f64)> {
    let positive: Vec<_> = (0..).zip(values).filter(|(_, value)| *value > 0.0).collect();
    let whole: f64 = positive.iter().map(|(_, value)| value).sum();
    positive.into_iter().map(|(path, value)| (path, value / whole)).collect()
}
