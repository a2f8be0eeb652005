//! The layer that records metrics and a tracing span for every request of a port.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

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

use crate::bounded_body::{BodyFault, BodyReservation};
use crate::metrics::{DURATION_SECONDS, GaugeGuard, ServerMetrics};
use crate::{HttpError, connect};

/// Runs `next` in a span and records its metrics. Also replaces the response if reading the body failed or memory was refused.
pub(crate) async fn measure<F: Future<Output = Response<Body>>>(
    metrics: &ServerMetrics,
    request: Request<Body>,
    next: impl FnOnce(Request<Body>) -> F,
) -> Response<Body> {
    let method = method_label(request.method());
    let route = request.extensions().get::<MatchedPath>().cloned();
    let route = route.as_ref().map_or("other", MatchedPath::as_str);
    let inflight = GaugeGuard::new(metrics.values.inflight.with_label_values(&[method, route]));
    let received = metrics.values.request_bytes.with_label_values(&[method, route]);
    let mut timer = RequestTimer { metrics, method, route, started: Some(metrics.clock.monotonic()) };
    let span = request_span(&request, method, route);
    let share = request.extensions().get::<Arc<BodyReservation>>().cloned();

    let response = next(request.map(|body| Body::new(CountedBody::new(body, received)))).instrument(span.clone()).await;
    let response = match share.as_ref().map(|share| (share.memory().first_reservation_error(), share.fault())) {
        Some((Some(error), _)) => replace_with_memory_error(&error, response),
        Some((None, Some(fault))) => replace_with_client_error(fault, response),
        Some((None, None)) | None => response,
    };

    drop(inflight);
    let status = outcome(&response);
    let elapsed = timer.stop(status);
    if let Some(trace) = telemetry::ids_of_span_if_sampled(&span) {
        span.record("http.response.status_code", status.as_u16());
        if status.is_server_error() {
            span.record("otel.status_code", "ERROR");
        }
        let labels = [("method", method), ("route", route), ("status_code", status.as_str())];
        let unix_seconds = metrics.clock.unix_nanos() as f64 / 1e9;
        let name = "flamelake_request_duration_seconds";
        metrics.exemplars.record_exemplar(name, &labels, &DURATION_SECONDS, elapsed, trace, unix_seconds);
    }
    let sent = metrics.values.response_bytes.with_label_values(&[method, route]);
    response.map(|body| Body::new(CountedBody::new(body, sent)))
}

/// Records the duration of a request. If the client disconnects first, the timer is dropped, and the request counts with status 499.
struct RequestTimer<'a> {
    metrics: &'a ServerMetrics,
    method: &'static str,
    route: &'a str,
    /// `None` once the request is recorded.
    started: Option<Duration>,
}

impl RequestTimer<'_> {
    /// Records the request once, and returns its duration in seconds.
    fn stop(&mut self, status: StatusCode) -> f64 {
        let Some(started) = self.started.take() else { return 0.0 };
        let elapsed = self.metrics.clock.monotonic().saturating_sub(started).as_secs_f64();
        self.metrics.values.duration.with_label_values(&[self.method, self.route, status.as_str()]).observe(elapsed);
        elapsed
    }
}

impl Drop for RequestTimer<'_> {
    fn drop(&mut self) {
        self.stop(crate::code::error_code_to_http_status(ErrorCode::Canceled));
    }
}

/// Creates the request's span. It continues the caller's trace, if there is one.
fn request_span(request: &Request<Body>, method: &'static str, route: &str) -> Span {
    let span = tracing::trace_span!(
        target: telemetry::EXPORTED_SPAN_TARGET,
        "request",
        otel.name = format!("{method} {route}"),
        otel.kind = "server",
        otel.status_code = Empty,
        http.request.method = method,
        http.route = route,
        http.response.status_code = Empty,
    );
    telemetry::continue_trace_from_headers(&span, |name| request.headers().get(name)?.to_str().ok());
    span
}

fn is_grpc(response: &Response<Body>) -> bool {
    let content_type = response.headers().get(header::CONTENT_TYPE);
    content_type.is_some_and(|text| text.as_bytes().starts_with(b"application/grpc"))
}

/// Replaces the response with the error that explains why the request was refused memory. The handler may have seen only a body that ended
/// early, and not the real cause.
fn replace_with_memory_error(error: &StatusError, response: Response<Body>) -> Response<Body> {
    if !is_grpc(&response) {
        return HttpError::from(error.clone()).into_response();
    }
    let mut refused = connect::error_response(error, response.headers());
    // Copy the content type of the original response, which matches the content type of the request.
    if let Some(content_type) = response.headers().get(header::CONTENT_TYPE) {
        refused.headers_mut().insert(header::CONTENT_TYPE, content_type.clone());
    }
    refused.extensions_mut().insert(error.code);
    refused
}

/// A body that could not be read is the client's fault, so this replaces a 5xx from the handler with a client error.
fn replace_with_client_error(fault: BodyFault, mut response: Response<Body>) -> Response<Body> {
    if is_grpc(&response) {
        // A gRPC response has its status in the trailers, which are not changed here. Only tell the metrics to count the call as cancelled
        // by the client.
        response.extensions_mut().insert(ErrorCode::Canceled);
        return response;
    }
    let error = match fault {
        _ if !response.status().is_server_error() => return response,
        BodyFault::Slow => {
            let text = "timed out while reading the request body: send the request again";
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

/// Returns the HTTP status to record in metrics and server logs. gRPC responds with 200 even to failed calls. For such a call, this returns
/// the status that the Connect protocol uses for the same error.
pub(crate) fn outcome(response: &Response<Body>) -> StatusCode {
    match response.extensions().get::<ErrorCode>() {
        Some(code) if response.status().is_success() => crate::code::error_code_to_http_status(*code),
        _ => response.status(),
    }
}

/// Maps the method to a fixed set of label values, because a client can send any text as a method.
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

/// A body that records its size in a histogram when it is dropped.
struct CountedBody {
    body: Body,
    bytes: usize,
    histogram: Histogram,
}

impl CountedBody {
    fn new(body: Body, histogram: Histogram) -> Self {
        Self { body, bytes: 0, histogram }
    }
}

impl Drop for CountedBody {
    fn drop(&mut self) {
        self.histogram.observe(self.bytes as f64);
    }
}

impl http_body::Body for CountedBody {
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
