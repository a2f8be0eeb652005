//! Call trees with exact values, and what is computed from them: flame graphs, their heaviest nodes, and tables of functions.
//!
//! Trees, tries and tables each have a compact encoding, in which they are sent between processes.

pub mod tree;
pub mod flamegraph;
pub mod flamegraph_diff;
pub mod top_k;
pub mod table;
