//! What all requests to the Prometheus API have in common: their tenants, their limits and the format of errors.

use std::time::Duration;

use axum::response::{IntoResponse, Response};
use flamelake_model::{ErrorCode, PossiblyIncompleteAnswer, StatusError};
use flamelake_promql::document::json_string_literal;
use flamelake_promql::{
    DEFAULT_LOOKBACK_MS, DurationMsDisplay, EvaluationTimes, ParsedPromqlQuery, PromqlEvaluationRequest,
};
use flamelake_query_frontend::QueryDescription;
use flamelake_query_frontend::notices::RequestHead;
use flamelake_query_frontend::request::Request;
use flamelake_rpc::TenancyMode;
use futures::future::BoxFuture;
use http::{StatusCode, header};

use crate::PrometheusApi;
use crate::params::Params;

/// The state that all routes of the Prometheus API share.
#[derive(Clone, Debug)]
pub(super) struct Prometheus {
    pub(super) api: PrometheusApi,
    tenancy: TenancyMode,
}

/// The caller and the parameters of one request.
pub(super) struct ApiRequest {
    pub(super) request: Request,
    pub(super) params: Params,
}

impl ApiRequest {
    /// Describes a request whose selectors are in the parameter `match[]`.
    pub(super) fn describe_matches(&self, method: &'static str, range: (i64, i64)) -> QueryDescription {
        QueryDescription::new(method, self.params.all("match[]").collect::<Vec<_>>().join(" "), range)
    }
}

/// An error in the format of the Prometheus API.
#[derive(Debug)]
pub(super) struct ApiError {
    status: u16,
    kind: &'static str,
    error: StatusError,
}

impl Prometheus {
    pub(super) fn new(api: PrometheusApi, tenancy: TenancyMode) -> Self {
        Self { api, tenancy }
    }

    pub(super) fn call(
        &self,
        head: &RequestHead,
        query_string: Option<&str>,
        form: &[u8],
    ) -> Result<ApiRequest, ApiError> {
        let tenants = self.tenancy.tenants(&head.headers)?;
        let request = self.api.frontend.begin_labelled_request(&tenants, &head.headers, true, head.notices.clone());
        Ok(ApiRequest { request, params: Params::new(query_string, form) })
    }

    /// Queues and runs a request, within both its own `timeout` parameter and the server's timeout.
    pub(super) async fn run<T: Send>(
        &self,
        call: &ApiRequest,
        description: QueryDescription,
        work: BoxFuture<'_, Result<T, StatusError>>,
    ) -> Result<PossiblyIncompleteAnswer<T>, ApiError> {
        let timeout = call.params.duration("timeout")?;
        let mut begun = false;
        let begin = async {
            begun = true;
            work.await
        };
        let limited = async {
            let Some(ms) = timeout else { return begin.await };
            let timeout = Duration::from_millis(u64::try_from(ms).unwrap_or_default());
            tokio::select! {
                biased;
                result = begin => result,
                () = self.api.frontend.sleep(timeout) => {
                    Err(StatusError::new(ErrorCode::DeadlineExceeded, format!("the query exceeded its timeout parameter of {timeout:?}")))
                }
            }
        };
        let result = self.api.frontend.run(&call.request, description, limited).await;
        result.map_err(|error| match error.code {
            // The queue was full. Report 503 instead of 422, because the query itself is valid and can be retried.
            ErrorCode::ResourceExhausted if !begun => ApiError::new(503, "unavailable", error),
            _ => error.into(),
        })
    }

    pub(super) fn build_request(
        &self,
        call: &ApiRequest,
        query: ParsedPromqlQuery,
        steps: EvaluationTimes,
        instant: bool,
    ) -> Result<PromqlEvaluationRequest, ApiError> {
        let lookback_ms = call.params.duration("lookback_delta")?.filter(|ms| *ms > 0).unwrap_or(DEFAULT_LOOKBACK_MS);
        let length = self.api.frontend.limits(&call.request).length;
        let range_ms_max = i64::try_from(length.as_millis()).unwrap_or(i64::MAX);
        check_length(steps.last_ms() - steps.start, length)?;
        Ok(PromqlEvaluationRequest {
            query,
            steps,
            instant,
            lookback_ms,
            samples_max: self.api.samples_max,
            range_ms_max,
            push_down: true,
        })
    }
}

/// Checks a time range against `max_query_length`.
pub(super) fn check_length(length_ms: i64, limit: Duration) -> Result<(), StatusError> {
    let limit_ms = i64::try_from(limit.as_millis()).unwrap_or(i64::MAX);
    if limit_ms == 0 || length_ms <= limit_ms {
        return Ok(());
    }
    Err(StatusError::invalid_argument(format!(
        "the query time range exceeds the limit (max_query_length, actual: {}, limit: {}): shorten the range",
        DurationMsDisplay(length_ms),
        DurationMsDisplay(limit_ms)
    )))
}

impl ApiError {
    fn new(status: u16, kind: &'static str, error: StatusError) -> Self {
        Self { status, kind, error }
    }
}

impl From<StatusError> for ApiError {
    fn from(error: StatusError) -> Self {
        let (status, kind) = match error.code {
            ErrorCode::InvalidArgument | ErrorCode::OutOfRange => (400, "bad_data"),
            ErrorCode::FailedPrecondition | ErrorCode::ResourceExhausted | ErrorCode::Unimplemented => {
                (422, "execution")
            }
            ErrorCode::DeadlineExceeded => (503, "timeout"),
            ErrorCode::Canceled => (503, "canceled"),
            ErrorCode::Unavailable | ErrorCode::Aborted => (503, "unavailable"),
            ErrorCode::NotFound => (404, "not_found"),
            ErrorCode::Unauthenticated => (401, "bad_data"),
            ErrorCode::PermissionDenied => (403, "bad_data"),
            ErrorCode::Internal | ErrorCode::Unknown | ErrorCode::DataLoss | ErrorCode::AlreadyExists => {
                (500, "internal")
            }
        };
        Self::new(status, kind, error)
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let text = format!(
            r#"{{"status":"error","errorType":"{}","error":{}}}"#,
            self.kind,
            json_string_literal(&self.error.message)
        );
        let mut response = (status, [(header::CONTENT_TYPE, "application/json")], text).into_response();
        response.extensions_mut().insert(self.error.code);
        response
    }
}
