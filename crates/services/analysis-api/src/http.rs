//! The HTTP routes. Each has a submodule, which only parses parameters and builds the response document.

mod readings;
mod compare;
mod functions;
mod function_index;
mod times;
mod tenant_limits;

use std::sync::Arc;

use axum::Router;
use axum::routing::{get, post};
use flamelake_model::StatusError;
use flamelake_query_frontend::http::compress_responses;
use flamelake_query_frontend::notices::{RequestHead, add_header};
use flamelake_query_frontend::request::Request;
use flamelake_rpc::TenancyMode;

use crate::AnalysisApi;

#[derive(Clone)]
struct Routes {
    api: AnalysisApi,
    tenancy: TenancyMode,
}

impl AnalysisApi {
    /// Returns the routes of readings, comparisons and functions.
    pub fn http_routes(&self, tenancy: TenancyMode) -> Router {
        let routes = Router::new()
            .route("/api/v1/compare", post(compare::compare))
            .route("/api/v1/functions", get(function_index::list))
            .route("/api/v1/functions/series", get(functions::series))
            .route("/api/v1/readings", get(readings::readings).post(readings::readings))
            .route("/api/v1/readings/types", get(readings::types).post(readings::types))
            .route("/api/v1/tenant_limits", get(tenant_limits::tenant_limits))
            .route("/api/v1/times", get(times::read_typed_range));
        compress_responses(routes)
            .with_state(Arc::new(Routes { api: self.clone(), tenancy }))
            .layer(axum::middleware::from_fn(add_header))
    }
}

impl Routes {
    fn request(&self, head: &RequestHead) -> Result<Request, StatusError> {
        self.api.frontend.begin_http_request(self.tenancy, head)
    }
}
