//! The store-gateway runs queries on committed blocks. The caller names the blocks, and gets an answer for exactly those or an error.
//!
//! Each block is either counted once, or excluded as damaged and listed in the statistics, or it fails the query. The cache of open blocks
//! is bounded in bytes, and the number of concurrent block reads is limited.
//!
//! A restart loses only caches. This crate does not depend on catalogs, heads, the ring or the public API.

mod config;
mod service;
mod shared;
mod block_cache;
mod answer_cache;
mod query;
mod total;
mod shares;
mod read_budget;
mod warm_up;
mod error;
mod metrics;
mod rpc;

pub use config::StoreGatewayConfig;
pub use error::StoreGatewayError;
pub use read_budget::BLOCK_READ_BYTES;
pub use rpc::{RemoteStoreGateway, StoreGatewayRpc, store_gateway_service};
pub use service::{StoreGateway, StoreGatewayDeps};
