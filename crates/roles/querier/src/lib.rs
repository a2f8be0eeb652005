//! The querier: the public query API. Checks a request, plans it on one catalog version, asks ingesters and store-gateways, merges
//! their exact parts, cuts once, and renders.
//!
//! Promises: a row is answered by exactly one side, whatever is flushed or compacted meanwhile (P2); an answer never depends on how
//! rows are spread (P8); queries, queues and time are bounded (P5). The querier reads the catalog, but knows no
//! block format, query engine or bucket.

mod config;
mod service;
mod rpc;
mod http;
mod check;
mod limits;
mod admission;
mod plan;
mod fan_out;
mod members;
mod missing;
mod merge;
mod budget;
mod render;
mod series;
mod heatmap;
mod functions;
mod compare;
mod window_totals;
mod labels;
mod prometheus_api;
mod about;
mod error;
mod metrics;

pub use config::QuerierConfig;
pub use error::QuerierError;
pub use members::ShardedGateways;
pub use service::{Querier, QuerierDeps};
