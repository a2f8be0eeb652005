//! Answers are exact, wherever the profiles are stored (promises P3 and P8 of `ARCHITECTURE.md`).

mod async_queries;
mod call_graph;
mod cluster;
mod cluster_tenants;
mod cluster_top_k;
mod functions;
mod heatmaps;
mod hourly_sums;
mod ids_and_ranges;
mod last_hour;
mod moment;
mod machines;
mod money;
mod processes;
mod readings;
mod recorded_answers;
pub(crate) mod shards;
mod stack_filters;
mod sums;
