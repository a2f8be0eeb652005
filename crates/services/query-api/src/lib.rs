//! The public query API. It validates a request, has the querier run the queries that the request needs, and interprets their results: as
//! flame graphs, time series, rates, comparisons, overviews or PromQL series.
//!
//! A result is truncated only once, after the querier has merged all its parts.
//!
//! This crate does not know where rows are stored. It reaches them only through `flamelake_api::roles::QueryExecutor`, so its tests need no
//! cluster.

mod service;
mod rpc;
mod http;
mod check;
mod limits;
mod range_cut;
mod notices;
mod request;
mod tenants;
mod owners;
mod hourly_sums;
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
mod joint;
mod waiting_room;
mod window_totals;
mod profile_reads;
mod labels;
mod prometheus_api;
mod about;
mod error;
mod metrics;
#[cfg(test)]
mod fixture;

pub use overview::{
    IncidentVerdict, MinuteVerdicts, Reading, ServiceDetector, ServiceMinute, StoredFindings, TenantMinute,
};
pub use service::{QueryApi, QueryApiDeps};
