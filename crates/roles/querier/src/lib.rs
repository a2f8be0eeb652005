//! The querier serves the public query API. It validates a request, plans it at one catalog version, and queries ingesters and
//! store-gateways. It then merges their exact partial results, truncates the merged result once, and renders it.
//!
//! Guarantees:
//!
//! - Each row comes from either an ingester or a store-gateway, never both, even during flushes and compactions.
//! - An answer never depends on how the rows are distributed.
//! - The number of queries, their queue and their duration are bounded.
//!
//! The querier reads the catalog, but does not depend on the block format, the query engine or the bucket.

mod config;
mod service;
mod rpc;
mod http;
mod check;
mod limits;
mod range_cut;
mod hourly_sums;
mod admission;
mod plan;
mod tenant_label;
mod metering;
mod fan_out;
mod marked;
mod members;
mod gateways;
mod failover;
mod merge;
mod budget;
mod render;
mod series;
mod heatmap;
mod coverage;
mod selection;
mod functions;
mod readings;
mod compare;
mod overview;
mod window_totals;
mod profile_reads;
mod labels;
mod prometheus_api;
mod about;
mod error;
mod metrics;

pub use config::QuerierConfig;
pub use error::QuerierError;
pub use gateways::ShardedStoreGatewayClient;
pub use overview::ServiceFindingsCallback;
pub use service::{Querier, QuerierDeps};
