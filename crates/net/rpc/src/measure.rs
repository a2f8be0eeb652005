//! The layer that measures every request of a port, and gives it a span.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::body::Body;
use axum::extract::MatchedPath;
use axum::response::IntoResponse as _;
use bytes::Bytes;
use flamelake_model::{ErrorCode, StatusError};
use flamelake_telemetry as telemetry;
use http::{Method, Request, Response, StatusCode, header};
use http_body::{Frame, SizeHint};
use prometheus::Histogram;
use tracing::field::Empty;
use tracing::{Instrument as _, Span};

use crate::bounded_body::{BodyFault, BodyShare};
use crate::metrics::{DURATION_SECONDS, GaugeGuard, ServerMetrics};
use crate::{HttpError, connect};

/// Measures how `next` answers a request, and makes that a span.
pub(crate) async fn measure<F: Future<Output = Response<Body>>>(
    metrics: &ServerMetrics,
    request: Request<Body>,
    next: impl FnOnce(Request<Body>) -> F,
) -> Response<Body> {
    let method = method_label(request.method());
    let route = request.extensions().get::<MatchedPath>().cloned();
    let route = route.as_ref().map_or("other", MatchedPath::as_str);
    let inflight = GaugeGuard::new(metrics.inflight.with_label_values(&[method, route]));
    let received = metrics.request_bytes.with_label_values(&[method, route]);
    let started = metrics.clock.monotonic();
    let span = span_of(&request, method, route);
    let share = request.extensions().get::<Arc<BodyShare>>().cloned();

    let response = next(request.map(|body| Body::new(Counted::new(body, received)))).instrument(span.clone()).await;
    let response = match share.as_ref().map(|share| (share.memory().refusal(), share.fault())) {
        Some((Some(error), _)) => refused_memory(&error, response),
        Some((None, Some(fault))) => fault_of_client(fault, response),
        Some((None, None)) | None => response,
    };

    drop(inflight);
    let elapsed = metrics.clock.monotonic().saturating_sub(started).as_secs_f64();
    let status = outcome(&response);
    metrics.duration.with_label_values(&[method, route, status.as_str()]).observe(elapsed);
    if let Some(trace) = telemetry::trace_of(&span) {
        span.record("http.response.status_code", status.as_u16());
        if status.is_server_error() {
            span.record("otel.status_code", "ERROR");
        }
        let labels = [("method", method), ("route", route), ("status_code", status.as_str())];
        let unix_seconds = metrics.clock.unix_nanos() as f64 / 1e9;
        let name = "flamelake_request_duration_seconds";
        metrics.exemplars.note(name, &labels, &DURATION_SECONDS, elapsed, trace, unix_seconds);
    }
    let sent = metrics.response_bytes.with_label_values(&[method, route]);
    response.map(|body| Body::new(Counted::new(body, sent)))
}

/// Continues the trace of the caller, if it has one.
fn span_of(request: &Request<Body>, method: &'static str, route: &str) -> Span {
    let span = tracing::trace_span!(
        target: telemetry::SPAN,
        "request",
        otel.name = format!("{method} {route}"),
        otel.kind = "server",
        otel.status_code = Empty,
        http.request.method = method,
        http.route = route,
        http.response.status_code = Empty,
    );
    telemetry::continue_trace(&span, |name| request.headers().get(name)?.to_str().ok());
    span
}

fn is_grpc(response: &Response<Body>) -> bool {
    let content_type = response.headers().get(header::CONTENT_TYPE);
    content_type.is_some_and(|text| text.as_bytes().starts_with(b"application/grpc"))
}

/// A handler may see no more than a body that ends early; what it was is said here.
fn refused_memory(error: &StatusError, response: Response<Body>) -> Response<Body> {
    if !is_grpc(&response) {
        return HttpError::from(error.clone()).into_response();
    }
    let mut refused = connect::error_response(error, response.headers());
    // As the request spelled it.
    if let Some(content_type) = response.headers().get(header::CONTENT_TYPE) {
        refused.headers_mut().insert(header::CONTENT_TYPE, content_type.clone());
    }
    refused.extensions_mut().insert(error.code);
    refused
}

/// A body that could not be read is not our failure, whatever the handler made of it.
fn fault_of_client(fault: BodyFault, mut response: Response<Body>) -> Response<Body> {
    if is_grpc(&response) {
        // What it says stands in its trailers; it is counted as a call that its client gave up.
        response.extensions_mut().insert(ErrorCode::Canceled);
        return response;
    }
    let error = match fault {
        _ if !response.status().is_server_error() => return response,
        BodyFault::Slow => {
            let text = "the body did not come in time: send it again";
            HttpError {
                status: StatusCode::REQUEST_TIMEOUT,
                error: StatusError::new(ErrorCode::DeadlineExceeded, text),
            }
        }
        BodyFault::Broken => {
            HttpError::from(StatusError::invalid_argument("the request body is incomplete or malformed"))
        }
    };
    error.into_response()
}

/// gRPC answers 200 to everything; its failures are counted by the status that Connect would have used.
pub(crate) fn outcome(response: &Response<Body>) -> StatusCode {
    match response.extensions().get::<ErrorCode>() {
        Some(code) if response.status().is_success() => crate::code::http_status(*code),
        _ => response.status(),
    }
}

/// Methods are any text that a client likes; labels must not be.
fn method_label(method: &Method) -> &'static str {
    match *method {
        Method::GET => "GET",
        Method::POST => "POST",
        Method::PUT => "PUT",
        Method::DELETE => "DELETE",
        Method::HEAD => "HEAD",
        Method::OPTIONS => "OPTIONS",
        Method::PATCH => "PATCH",
        _ => "other",
    }
}

/// A body that tells its size to a histogram when it is over.
struct Counted {
    body: Body,
    bytes: usize,
    histogram: Histogram,
}

impl Counted {
    fn new(body: Body, histogram: Histogram) -> Self {
        Self { body, bytes: 0, histogram }
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.histogram.observe(self.bytes as f64);
    }
}

impl http_body::Body for Counted {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        let frame = std::task::ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(Ok(frame)) = &frame {
            self.bytes += frame.data_ref().map_or(0, Bytes::len);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
