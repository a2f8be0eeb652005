//! A call tree that merges profiles with different weights, and its conversion to a flame graph. A profile's weight is the factor that
//! converts its values to a rate or an average.

mod calls;

use flamelake_call_tree::flamegraph::FlameGraph;
use flamelake_call_tree::tree::{InputTreeNode, Tree, TreeView};

pub use self::calls::{CallTreeLimits, CallTreeStart};
use crate::report::{FlameGraphWithUnitFactor, Flamebearer};

/// When profiles have different weights, the values of a flame graph are scaled to integers with this total. JavaScript adds integers of
/// this size exactly.
const TICKS: f64 = (1_u64 << 46) as f64;
/// The smallest integer to which a fractional weight may be scaled. Rounding then changes the weight by at most 0.05 %, which does not
/// affect the displayed digits.
const WHOLE_WEIGHT_MIN: f64 = 1000.0;
/// Weights are stored as fixed-point integers, so that their sums are exact. This constant sets the scale: the first weight that is added
/// to a tree is stored as this integer. A later weight that is half as large is stored as half of it.
const UNITS_PER_WEIGHT: f64 = (1_u64 << 48) as f64;

/// A call tree with two numbers per stack. One is the plain sum of its stored values. The other is its weighted value, which is its
/// contribution to a rate or an average.
#[derive(Debug, Default)]
pub struct WeightedCallTree {
    sums: Tree,
    /// The self value of each node of `sums`, multiplied by the weights of its profiles, in multiples of `unit`. Node 0 is the root.
    ///
    /// The values are integers because a sum of floats depends on the order of its terms. With floats, a query's result would depend on how
    /// the profiles are spread over storage blocks.
    units: Vec<i128>,
    /// The factor that converts an integer in `units` to a weighted value, which is a contribution to a rate or an average.
    unit: f64,
    /// The common weight of all profiles that were added. `None` if their weights differ, or if the tree is empty.
    factor: Option<f64>,
}

impl WeightedCallTree {
    /// Adds the tree of some profiles, which all have the weight `factor`.
    pub fn add_tree_with_weight(&mut self, tree: Tree, factor: f64) {
        if tree.is_empty() {
            return;
        }
        if self.unit == 0.0 {
            self.unit = factor / UNITS_PER_WEIGHT;
        }
        let weight = (factor / self.unit).round() as i128;
        let units =
            std::iter::once(0).chain(tree.iter_with_name_ids().map(|(_, _, sum)| weight.saturating_mul(sum.into())));
        if self.sums.is_empty() {
            self.units = units.collect();
            self.factor = Some(factor);
            self.sums = tree;
            return;
        }
        self.factor = self.factor.filter(|shared| *shared == factor);
        let nodes = self.sums.merge_and_map_node_ids(&tree);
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

    /// Estimates the memory that the tree uses, including the temporary memory for listing callers and callees or building a flame graph.
    pub fn memory_bytes(&self) -> usize {
        const NODE_BYTES: usize = 144;
        self.sums.memory_bytes() + self.sums.len() * NODE_BYTES
    }

    /// Returns a tree of integers, and the factor that converts those integers to the weighted values.
    ///
    /// If all profiles have the same weight, the integers are the plain sums of the stored values.
    pub fn into_integer_tree(self) -> IntegerCallTree {
        let total = self.total();
        if self.factor.is_some() || total <= 0.0 {
            return IntegerCallTree { tree: self.sums, scale: self.factor.unwrap_or(1.0) };
        }
        let scale = total / TICKS;
        let nodes = (1..).zip(self.sums.iter()).zip(self.units[1..].iter().map(|units| self.to_value(*units)));
        let mut tree = Tree::new();
        tree.merge_nodes(nodes.map(|((id, (parent, name, _)), value)| {
            let self_value = (value / scale).round() as i64;
            InputTreeNode { id, parent, name, self_value }
        }));
        IntegerCallTree { tree, scale }
    }
}

/// A weighted call tree whose values are expressed as integer multiples of a common unit.
#[derive(Debug)]
pub struct IntegerCallTree {
    /// The call tree, with integer values.
    pub tree: Tree,
    /// Multiply an integer of `tree` by this factor to get its contribution to the rate or average.
    pub scale: f64,
}

/// Lays out the result of [`WeightedCallTree::into_integer_tree`] as a flame graph of about `max_nodes` nodes.
pub fn tree_to_flame_graph(tree: &Tree, value_multiplier: f64, max_nodes: Option<usize>) -> FlameGraphWithUnitFactor {
    tree_view_to_flame_graph(&tree.truncated_view(max_nodes), value_multiplier)
}

/// Lays out an already truncated call tree as a flame graph. `value_multiplier` is the factor that converts the tree's integers to a rate
/// or an average.
pub fn tree_view_to_flame_graph(truncated_tree: &TreeView<'_>, value_multiplier: f64) -> FlameGraphWithUnitFactor {
    let FlameGraph { names, levels, total, max_self } = FlameGraph::new(truncated_tree);
    FlameGraphWithUnitFactor {
        flamebearer: Flamebearer { names, levels, num_ticks: total, max_self },
        scale: value_multiplier,
    }
}

/// Fractional weights, expressed as integer multiples of a common unit.
#[derive(Clone, Debug, PartialEq)]
pub struct IntegerWeights {
    /// The integers, in the order of the fractional weights.
    pub weights: Vec<i64>,
    /// The factor that converts an integer back to its fractional weight.
    pub scale: f64,
}

/// Converts fractional weights to integers in the same proportions. The integers are small enough to multiply values up to `sample_sum_max`
/// without overflow. Returns `None` if rounding would then change a weight by more than 0.05 %.
pub fn approximate_weights_as_integers(fractional_weights: &[f64], sample_sum_max: i64) -> Option<IntegerWeights> {
    if let [only] = fractional_weights {
        return Some(IntegerWeights { weights: vec![1], scale: *only });
    }
    let scale =
        fractional_weights.iter().copied().reduce(f64::max)? * sample_sum_max.max(1) as f64 / (i64::MAX / 4) as f64;
    let weight =
        |factor: &f64| (scale > 0.0 && factor / scale >= WHOLE_WEIGHT_MIN).then(|| (factor / scale).round() as i64);
    Some(IntegerWeights { weights: fractional_weights.iter().map(weight).collect::<Option<_>>()?, scale })
}

/// Scales down the numbers of a flame graph, so that JavaScript can represent them exactly. It divides the positions of each bar's edges
/// instead of the bar's width. Rounding then cannot push a bar outside its parent.
pub fn fit_to_js_safe_integers(flame_graph: FlameGraphWithUnitFactor) -> FlameGraphWithUnitFactor {
    let FlameGraphWithUnitFactor { mut flamebearer, scale } = flame_graph;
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
    FlameGraphWithUnitFactor { flamebearer, scale: scale * divisor as f64 }
}

#[cfg(test)]
mod tests;
