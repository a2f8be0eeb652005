//! The Prometheus metrics of the query API.

flamelake_runtime::metrics! {
    pub(crate) struct Metrics {
        later_rounds: IntCounter = "flamelake_querier_tree_rounds_total",
            "Queries that a flame graph needed after its first one, because the heaviest nodes of its parts left the cut open.";
        whole_trees: IntCounter = "flamelake_querier_whole_trees_total",
            "Flame graphs with a limit on nodes that had to be cut from whole trees.";
    }
}
