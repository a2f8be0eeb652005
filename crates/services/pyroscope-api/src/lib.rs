//! Pyroscope's query API, which Grafana uses (docs/compatibility/query.md), and the exports of pprof files.
//!
//! A request such as `SelectMergeStacktraces` arrives in `rpc` or `http`. Its method in `answers` or `exports` has the frontend validate it
//! and run its query. The result is truncated only once, after the querier has merged all its parts, and is then rendered.

mod rpc;
mod http;
mod answers;
mod exports;
mod render;
mod series;
mod heatmap;
mod labels;
mod about;

use flamelake_query_frontend::QueryFrontend;

/// Answers the requests of Pyroscope's query API. Cheap to clone.
#[derive(Clone, Debug)]
pub struct PyroscopeApi {
    frontend: QueryFrontend,
}

impl PyroscopeApi {
    /// Creates the API.
    pub fn new(frontend: QueryFrontend) -> Self {
        Self { frontend }
    }
}
