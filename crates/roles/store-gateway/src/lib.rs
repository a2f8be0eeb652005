//! The store-gateway runs queries on committed blocks. The caller names the blocks, and gets an answer for exactly those or an error.
//!
//! In a successful answer, each block is either counted once or listed as damaged in the statistics. The cache of open blocks has a size
//! limit, and the number of concurrent block reads is limited.
//!
//! A restart loses only caches. This crate does not depend on catalogs, the ingesters' in-memory rows, cluster membership or the public
//! API.

mod config;
mod service;
mod shared;
mod block_cache;
mod answer_cache;
mod query;
mod total;
mod shares;
mod permits;
mod warm_up;
mod error;
mod metrics;
mod rpc;

pub use config::StoreGatewayConfig;
pub use error::StoreGatewayError;
pub use permits::MEMORY_PER_BLOCK_READ_BYTES;
pub use rpc::{RemoteStoreGateway, StoreGatewayRpc, store_gateway_service};
pub use service::{StoreGateway, StoreGatewayDeps};
