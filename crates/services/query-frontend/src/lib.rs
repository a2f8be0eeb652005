//! What all query APIs share. The frontend begins a request, validates it against the limits of its tenants, and has the querier run the
//! queries that it needs. It also reads profiles with their weights, and runs the queries of recording rules and findings.
//!
//! The routes are in the crates `pyroscope-api`, `analysis-api`, `prometheus-api` and `overview`.
//!
//! This crate does not know where rows are stored. It reaches them only through `flamelake_api::roles::QueryExecutor`, so its tests need no
//! cluster.

pub mod service;
pub mod request;
pub mod describe;
pub mod check;
pub mod limits;
pub mod range_clamp;
pub mod notices;
pub mod tenants;
pub mod owners;
pub mod hourly_sums;
pub mod budget;
pub mod coverage;
pub mod selection;
pub mod restrict;
mod functions;
mod window_totals;
mod profile_reads;
pub mod batcher;
pub mod http;
pub mod error;
mod metrics;
pub mod fixture;

pub use flamelake_api::roles::QueryDescription;
pub use service::{QueryFrontend, QueryFrontendDeps};
