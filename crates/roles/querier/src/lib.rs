//! The querier runs the queries of the public API, which the crate `query-frontend` has validated. It plans a query at one catalog version,
//! queries ingesters and store-gateways, and merges their exact partial results.
//!
//! Guarantees:
//!
//! - Each row comes from either an ingester or a store-gateway, never both, even during flushes and compactions.
//! - A profile that is stored twice counts once.
//! - An answer never depends on how the rows are distributed.
//! - The number of queries, their queue and their duration are bounded.
//!
//! The querier reads the catalog, but does not depend on the block format, the query engine or the bucket. It has no routes, and does not
//! interpret results.

mod config;
mod service;
mod plan;
mod request;
mod request_view;
mod recent_catalog;
mod trie_cache;
mod tenant_label;
mod metering;
mod tracker;
mod fan_out;
mod marked;
mod members;
mod gateways;
mod failover;
mod merge;
mod absence;
mod error;
mod metrics;

pub use config::QuerierConfig;
pub use error::QuerierError;
pub use gateways::ShardedStoreGatewayClient;
pub use service::{Querier, QuerierDeps};
pub use tracker::QueryTracker;
