//! An exact call tree whose profiles have different weights, and the flame graph of it.

mod calls;

use flamelake_model::flamegraph::FlameGraph;
use flamelake_model::tree::{Tree, TreeView};

pub use self::calls::CallLimits;
use crate::report::{Flamebearer, ScaledTree};

/// The total of a flame graph whose profiles have different weights. JavaScript adds integers of this size exactly.
const TICKS: f64 = (1_u64 << 46) as f64;
/// Minimum size of an integer weight. Rounding then changes it by at most 0.05 %, which does not affect the displayed
/// digits.
const WHOLE_WEIGHT_MIN: f64 = 1000.0;
/// The fixed-point resolution: the first weight that is added to a tree corresponds to this many units.
const UNITS_PER_WEIGHT: f64 = (1_u64 << 48) as f64;

/// A tree that holds the stored sum and the weighted value of each stack.
#[derive(Debug, Default)]
pub struct WeightedTree {
    sums: Tree,
    /// The weighted own value of each node of `sums`, in multiples of `unit`. Node 0 is the root. Integers are used
    /// because a sum of floats would depend on the order of the nodes, and so on where the profiles are stored.
    units: Vec<i128>,
    /// The value of one unit.
    unit: f64,
    /// The weight of all profiles, as long as they have the same one.
    factor: Option<f64>,
}

impl WeightedTree {
    /// Adds the tree of some profiles, which all have the weight `factor`.
    pub fn add(&mut self, tree: Tree, factor: f64) {
        if tree.is_empty() {
            return;
        }
        if self.unit == 0.0 {
            self.unit = factor / UNITS_PER_WEIGHT;
        }
        let weight = (factor / self.unit).round() as i128;
        let units = std::iter::once(0).chain(tree.iter_ids().map(|(_, _, sum)| weight.saturating_mul(sum.into())));
        if self.sums.is_empty() {
            self.units = units.collect();
            self.factor = Some(factor);
            self.sums = tree;
            return;
        }
        self.factor = self.factor.filter(|shared| *shared == factor);
        let nodes = self.sums.merge_numbered(&tree);
        self.units.resize(self.sums.len() + 1, 0);
        for (node, more) in nodes.into_iter().zip(units) {
            self.units[node as usize] = self.units[node as usize].saturating_add(more);
        }
    }

    fn to_value(&self, units: i128) -> f64 {
        units as f64 * self.unit
    }

    /// The sum of all weighted values.
    fn total(&self) -> f64 {
        self.to_value(self.units.iter().copied().fold(0, i128::saturating_add))
    }

    /// Estimates the memory that the tree uses, together with the work of listing calls or weighing a flame graph.
    pub fn memory_bytes(&self) -> usize {
        const NODE_BYTES: usize = 144;
        self.sums.memory_bytes() + self.sums.len() * NODE_BYTES
    }

    /// Returns a tree of integers in the proportions of the weighted values, and the value of one unit.
    ///
    /// If all profiles have the same weight, the integers are the stored sums.
    pub fn into_scaled(self) -> (Tree, f64) {
        let total = self.total();
        if self.factor.is_some() || total <= 0.0 {
            return (self.sums, self.factor.unwrap_or(1.0));
        }
        let scale = total / TICKS;
        let nodes = (1..).zip(self.sums.iter()).zip(self.units[1..].iter().map(|units| self.to_value(*units)));
        let mut tree = Tree::new();
        tree.merge_nodes(
            nodes.map(|((id, (parent, name, _)), value)| (id, parent, name, (value / scale).round() as i64)),
        );
        (tree, scale)
    }
}

/// Lays out the result of [`WeightedTree::into_scaled`] as a flame graph of about `max_nodes` nodes.
pub fn draw_scaled(tree: &Tree, scale: f64, max_nodes: Option<usize>) -> ScaledTree {
    draw_view(&tree.view(max_nodes), scale)
}

/// Lays out a truncated tree in which one unit has the value `scale`.
pub fn draw_view(view: &TreeView<'_>, scale: f64) -> ScaledTree {
    let FlameGraph { names, levels, total, max_self } = FlameGraph::new(view);
    ScaledTree { flamebearer: Flamebearer { names, levels, num_ticks: total, max_self }, scale }
}

/// Converts `factors` to proportional integer weights, by which values up to `sum` can be multiplied without overflow.
/// Also returns the value of one unit. Returns `None` if the integers would be too coarse.
pub fn to_whole_weights(factors: &[f64], sum: i64) -> Option<(Vec<i64>, f64)> {
    if let [only] = factors {
        return Some((vec![1], *only));
    }
    let scale = factors.iter().copied().reduce(f64::max)? * sum.max(1) as f64 / (i64::MAX / 4) as f64;
    let weight =
        |factor: &f64| (scale > 0.0 && factor / scale >= WHOLE_WEIGHT_MIN).then(|| (factor / scale).round() as i64);
    Some((factors.iter().map(weight).collect::<Option<_>>()?, scale))
}

/// Scales down the numbers of a flame graph, so that JavaScript can represent them exactly. The edges of the bars are
/// divided instead of their widths, so that each bar stays within its parent.
pub fn reduce_ticks(ScaledTree { mut flamebearer, scale }: ScaledTree) -> ScaledTree {
    let divisor = flamebearer.num_ticks / TICKS as i64 + 1;
    flamebearer.num_ticks /= divisor;
    flamebearer.max_self = 0;
    for level in &mut flamebearer.levels {
        let mut end = 0;
        for [gap, total, own, _] in level.as_chunks_mut().0 {
            let [before, start, own_end, after] = [end, end + *gap, end + *gap + *own, end + *gap + *total];
            *gap = start / divisor - before / divisor;
            end = after;
            [*total, *own] = [after, own_end].map(|edge| edge / divisor - start / divisor);
            flamebearer.max_self = flamebearer.max_self.max(*own);
        }
    }
    ScaledTree { flamebearer, scale: scale * divisor as f64 }
}

#[cfg(test)]
mod tests;
