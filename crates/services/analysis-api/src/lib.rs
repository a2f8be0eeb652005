//! Flamelake's own query API under `/api/v1`: readings, comparisons, and the costs of functions.
//!
//! This crate fetches the data. The rules that turn it into numbers and verdicts are in the crates `readings` and `comparison`.

mod http;
mod readings;
mod compare;
mod functions;

use std::sync::Arc;

use flamelake_model::TenantId;
use flamelake_query_frontend::QueryFrontend;

use crate::compare::KeptPaths;

/// Answers the requests for readings, comparisons and functions. Cheap to clone.
#[derive(Clone, Debug)]
pub struct AnalysisApi {
    frontend: QueryFrontend,
    kept_paths: Arc<KeptPaths>,
}

impl AnalysisApi {
    /// Creates the API. `kept_paths_bytes_max` is the memory in which the paths of comparisons are cached.
    pub fn new(frontend: QueryFrontend, kept_paths_bytes_max: usize) -> Self {
        Self { frontend, kept_paths: Arc::new(KeptPaths::new(kept_paths_bytes_max)) }
    }

    /// Drops the cached data of a tenant that was removed.
    pub fn evict_tenant_caches(&self, tenant: &TenantId) {
        self.kept_paths.forget(tenant);
    }
}
