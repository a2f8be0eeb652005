//! Converts flame graphs to their messages in the public API.

use flamelake_call_tree::flamegraph::FlameGraph;
use flamelake_call_tree::flamegraph_diff::FlameGraphDiff;

use crate::querier::v1;

impl From<FlameGraph> for v1::FlameGraph {
    fn from(graph: FlameGraph) -> Self {
        let FlameGraph { names, levels, total, max_self } = graph;
        Self { names, levels: levels.into_iter().map(level).collect(), total, max_self }
    }
}

impl From<FlameGraphDiff> for v1::FlameGraphDiff {
    fn from(graph: FlameGraphDiff) -> Self {
        Self {
            names: graph.names,
            levels: graph.levels.into_iter().map(level).collect(),
            total: graph.total,
            max_self: graph.max_self,
            left_ticks: graph.left_ticks,
            right_ticks: graph.right_ticks,
        }
    }
}

fn level(values: Vec<i64>) -> v1::Level {
    v1::Level { values }
}
