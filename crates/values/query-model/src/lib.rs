//! What a query asks, and the partial results that answer it, with their limits and how they are merged (docs/design/queries.md).
//!
//! Begin with [`query`]. The crate `query-engine` computes the results, and `api` converts them for the network.

pub mod query;
mod selection;
pub mod stack_filter;
pub mod merge;
mod result_limits;
mod sorted;
pub mod service_list;
pub mod time_series;
pub mod coverage;
pub mod function_series;
pub mod function_index;
pub mod heatmap;
pub mod heatmap_cells;
pub mod copies;
