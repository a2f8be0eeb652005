//! Prometheus' read API over profiles, so that dashboards and alert rules can query what functions cost (`docs/promql.md`).
//!
//! `http` accepts a query, `flamelake_promql` evaluates it, and `source` reads the samples with the same queries that all other APIs
//! use. `metrics` defines which metrics exist and how labels are named.

mod http;
mod call;
mod params;
mod metrics;
mod source;
mod labels;
mod federate;

use flamelake_query_frontend::QueryFrontend;

/// Answers the requests of Prometheus' read API. Cheap to clone.
#[derive(Clone, Debug)]
pub struct PrometheusApi {
    frontend: QueryFrontend,
    samples_max: usize,
}

impl PrometheusApi {
    /// Creates the API. `samples_max` is the value of `querier.promql-samples-max`.
    pub fn new(frontend: QueryFrontend, samples_max: usize) -> Self {
        Self { frontend, samples_max }
    }
}
