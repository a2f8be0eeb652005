//! The ingester makes frames (encoded profiles) durable, keeps recent rows in memory (the head), answers queries for them, and writes them
//! into blocks.
//!
//! It promises:
//!
//! - A frame that `append` has acknowledged is in the write-ahead log and in the head (promises P1 and P3 in `ARCHITECTURE.md`).
//! - `query` reads exactly the rows that the query does not read from blocks (P2).
//! - Queries work on immutable snapshots and do not block writers.
//! - Memory and queues are bounded (P5).
//!
//! It does not depend on pprof, HTTP or routing. It receives frames and returns partial results.

mod config;
mod deps;
mod service;
mod shared;
mod open_log;
mod keep_log;
mod log_health;
mod marks;
mod keep_marks;
mod append;
mod apply;
mod decoded_frames;
mod dedup;
mod previous;
mod head;
mod encode;
mod block_builder;
mod flush;
mod flush_all;
mod flush_due;
mod small_heads;
#[cfg(test)]
mod test_world;
mod recovery;
mod retention;
mod query;
mod stand_in_heads;
mod error;
mod metrics;
mod rpc;

pub use block_builder::BlockBuilder;
pub use config::IngesterConfig;
pub use deps::{IngesterDeps, NoopRingRegistrar, RingRegistrar};
pub use error::IngesterError;
pub use rpc::{IngesterRpcHandler, RemoteIngester, ingester_grpc_service};
pub use service::Ingester;
