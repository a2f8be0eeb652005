//! The protocol engine: the crate `connectrpc`, used through its byte-level [`Dispatcher`]. No other file refers to that crate.
//!
//! The engine handles framing, decompression, the negotiation of response encodings, and deadlines. Messages are still encoded with prost
//! and pbjson (`crate::codec`). Where the engine's behaviour differs from the public API, [`crate::service`] adjusts the request
//! beforehand.

use std::any::Any;
use std::collections::HashMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use bytes::Bytes;
use connectrpc::compression::{CompressionPolicy, CompressionProvider, CompressionRegistry, GzipProvider};
use connectrpc::dispatcher::{
    Dispatcher, MethodDescriptor, RequestStream, StreamingResult, UnaryResult, unimplemented_streaming,
    unimplemented_unary,
};
use connectrpc::{
    CodecFormat, ConnectError, ConnectRpcBody, ConnectRpcService, EncodedResponse, ErrorDetail, Limits, Payload,
};
use flamelake_model::{ErrorCode, StatusError};
use futures::FutureExt as _;
use http::{HeaderMap, HeaderName, Request, Response, header};
use prost::Message as _;
use tonic_types::{RetryInfo, pb};
use tower::Service as _;
use tracing::error;

use crate::accept::Capabilities;
use crate::codec::Codec;
use crate::content_encoding::{BodyDecompressionError, ContentEncoding};
use crate::metrics::ServerMetrics;
use crate::router::{HeaderCheck, Route, RpcRouter};
use crate::{
    HttpError, RequestContext, RequestMemoryAccount, RequestTenants, RpcError, TenancyMode, large_answers, small_gzip,
};

const DIAGNOSTICS_HEADER: HeaderName = HeaderName::from_static("x-pyroscope-collect-diagnostics");

/// Extra bytes that a request body may have beyond the message size limit. They leave room for gRPC's framing, so that a message of the
/// maximum size is accepted in every protocol.
const FRAMING_BYTES_MAX: usize = 1024;

/// Maximum length of an error message in gRPC. gRPC sends an error message twice in its trailers, in percent-encoding and in base64. Many
/// clients accept only 8 KiB of trailers, and otherwise replace the error by one of their own, which they do not retry.
const GRPC_MESSAGE_BYTES_MAX: usize = 1536;

/// Passes the error code of a call from its handler to the middleware around the `connectrpc` library. The HTTP status cannot do that,
/// because gRPC responds with 200 even to failed calls. 0 means `ok`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outcome(Arc<AtomicU8>);

impl Outcome {
    pub(crate) fn code(&self) -> Option<ErrorCode> {
        crate::code::error_code_from_grpc_number(self.0.load(Ordering::Relaxed))
    }
}

/// Serves all RPC methods of a port.
#[derive(Clone)]
pub(crate) struct Engine {
    /// The service of the `connectrpc` library. It is in an `Arc` because each middleware clones this struct for each request.
    service: Arc<ConnectRpcService<Methods>>,
}

impl std::fmt::Debug for Engine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Engine").field(&self.service.dispatcher().routes.len()).finish()
    }
}

impl Engine {
    pub(crate) fn new(router: RpcRouter, tenancy: TenancyMode, body_bytes_max: usize, metrics: ServerMetrics) -> Self {
        let compression = CompressionRegistry::new()
            .register(Gzip(GzipProvider::default()))
            .register(OtherEncoding(ContentEncoding::Deflate))
            .register(OtherEncoding(ContentEncoding::Zstd));
        let methods = Methods {
            routes: router.routes.into_iter().map(|(path, route)| (strip_leading_slash(path), route)).collect(),
            limits: router
                .body_bytes_max
                .into_iter()
                .map(|(path, bytes)| (strip_leading_slash(path), message_limit(bytes)))
                .collect(),
            checks: router.header_checks.into_iter().map(|(path, check)| (strip_leading_slash(path), check)).collect(),
            advice: router.advice.into_iter().map(|(path, advice)| (strip_leading_slash(path), advice)).collect(),
            tenancy,
            metrics,
        };
        let service = ConnectRpcService::new(methods)
            .with_limits(message_limit(body_bytes_max))
            .with_compression(compression)
            .with_compression_policy(CompressionPolicy::default().with_min_size(0));
        Self { service: Arc::new(service) }
    }

    /// Serves a request to one of the router's paths.
    pub(crate) async fn call(&self, request: Request<Body>) -> Response<Body> {
        let call = ConnectRpcService::clone(&self.service).call(request);
        match large_answers::drive(call).await {
            Ok(Ok(response)) => response.map(into_axum),
            Ok(Err(never)) => match never {},
            Err(error) => error_response(&error, &HeaderMap::new()),
        }
    }
}

/// Builds an error response in the request's protocol, for errors that occur outside the engine (the `connectrpc` library).
pub(crate) fn error_response(error: &StatusError, request_headers: &HeaderMap) -> Response<Body> {
    connect_error(error).into_http_response(request_headers).map(into_axum)
}

/// Like [`error_response`], but uses the HTTP status of `refused`. gRPC ignores that status, because it reports errors with status 200.
pub(crate) fn refusal(refused: &HttpError, request_headers: &HeaderMap) -> Response<Body> {
    connect_error(&refused.error).with_http_status(refused.status).into_http_response(request_headers).map(into_axum)
}

fn into_axum(body: ConnectRpcBody) -> Body {
    match body {
        // Take the inner body out of the library's wrapper, because the wrapper does not report the body's length. Without a length, every
        // response would use chunked encoding.
        ConnectRpcBody::Full(body) => Body::new(body),
        body => Body::new(body),
    }
}

/// Turns a URL path into the method name that the `connectrpc` library uses, by removing the leading slash.
fn strip_leading_slash(path: &'static str) -> &'static str {
    path.strip_prefix('/').unwrap_or(path)
}

fn message_limit(bytes_max: usize) -> Limits {
    Limits::unlimited()
        .with_max_request_body_size(bytes_max.saturating_add(FRAMING_BYTES_MAX))
        .with_max_message_size(bytes_max)
}

struct Methods {
    routes: HashMap<&'static str, Route>,
    limits: HashMap<&'static str, Limits>,
    checks: HashMap<&'static str, HeaderCheck>,
    advice: HashMap<&'static str, String>,
    tenancy: TenancyMode,
    metrics: ServerMetrics,
}

impl Methods {
    fn context(&self, route: &Route, mut context: connectrpc::RequestContext) -> Result<RequestContext, StatusError> {
        let deadline = context.deadline().map(tokio::time::Instant::from_std);
        let headers = std::mem::take(context.headers_mut());
        let tenants = if route.wants_tenant { self.tenancy.tenants(&headers)? } else { RequestTenants::none() };
        let capabilities = Capabilities::from_headers(&headers).map_err(StatusError::invalid_argument)?;
        let diagnostics = headers.get(DIAGNOSTICS_HEADER);
        Ok(RequestContext {
            tenants,
            tenant_permit: context.extensions().get().cloned(),
            deadline,
            utf8_label_names: capabilities.utf8_label_names,
            collect_diagnostics: diagnostics.is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"true")),
            headers,
        })
    }
}

impl Dispatcher for Methods {
    fn lookup(&self, path: &str) -> Option<MethodDescriptor> {
        let descriptor = MethodDescriptor::unary(self.routes.get(path)?.idempotent);
        Some(match self.limits.get(path) {
            Some(limits) => descriptor.with_limits(*limits),
            None => descriptor,
        })
    }

    fn call_unary(
        &self,
        path: &str,
        context: connectrpc::RequestContext,
        request: Payload,
        format: CodecFormat,
    ) -> UnaryResult {
        let Some(route) = self.routes.get(path) else { return unimplemented_unary(path) };
        let outcome = context.extensions().get::<Outcome>().cloned();
        let Some(handler) = route.handler.clone() else {
            let advice = self.advice.get(path).cloned();
            let message = advice.unwrap_or_else(|| format!("{path} is not implemented, or is disabled on this server"));
            return failed_call(StatusError::unimplemented(message), outcome);
        };
        let checked = self.checks.get(path).map_or(Ok(()), |check| check(context.headers()));
        let context = match checked.and_then(|()| self.context(route, context)) {
            Ok(context) => context,
            Err(error) => return failed_call(error, outcome),
        };
        let codec = codec(format);
        let body = request.bytes().clone();
        let path = path.to_owned();
        let panics = self.metrics.panics();
        Box::pin(async move {
            // Call the handler inside `catch_unwind`, because decoding and any code before its first await can panic too.
            match AssertUnwindSafe(async move { handler(context, body, codec).await }).catch_unwind().await {
                Ok(Ok((body, headers))) => Ok(encoded_response(body, headers)),
                Ok(Err(error)) => Err(record_outcome(error, outcome)),
                Err(panic) => {
                    panics.inc();
                    error!(
                        path,
                        panic = panic_text(&*panic),
                        "a request handler panicked, which is a bug; please report this"
                    );
                    Err(record_outcome(panicked().into(), outcome))
                }
            }
        })
    }

    fn call_server_streaming(
        &self,
        path: &str,
        _: connectrpc::RequestContext,
        _: Bytes,
        _: CodecFormat,
    ) -> StreamingResult {
        unimplemented_streaming(path)
    }

    fn call_client_streaming(
        &self,
        path: &str,
        _: connectrpc::RequestContext,
        _: RequestStream,
        _: CodecFormat,
    ) -> UnaryResult {
        unimplemented_unary(path)
    }

    fn call_bidi_streaming(
        &self,
        path: &str,
        _: connectrpc::RequestContext,
        _: RequestStream,
        _: CodecFormat,
    ) -> StreamingResult {
        unimplemented_streaming(path)
    }
}

fn codec(format: CodecFormat) -> Codec {
    match format {
        CodecFormat::Json => Codec::Json,
        _ => Codec::Proto,
    }
}

fn encoded_response(body: Bytes, headers: HeaderMap) -> EncodedResponse {
    let mut response = EncodedResponse::new(body.into());
    response.headers = headers;
    response
}

fn failed_call(error: StatusError, outcome: Option<Outcome>) -> UnaryResult {
    Box::pin(std::future::ready(Err(record_outcome(error.into(), outcome))))
}

/// Converts a handler's error to the error type of the `connectrpc` library, and stores its code in `outcome`. Only gRPC and gRPC-Web calls
/// have an `outcome`.
fn record_outcome(error: RpcError, outcome: Option<Outcome>) -> ConnectError {
    let RpcError { mut status, retry_after } = error;
    if let Some(outcome) = &outcome {
        outcome.0.store(status.code as u8, Ordering::Relaxed);
        status.message = crate::code::shorten(status.message, GRPC_MESSAGE_BYTES_MAX);
    }
    let mut converted = connect_error(&status);
    if let Some(delay) = retry_after {
        // Round up to whole seconds, as the HTTP header `Retry-After` requires. The gRPC detail `RetryInfo` must state the same delay.
        let seconds = delay.as_secs().saturating_add(u64::from(delay.subsec_nanos() > 0));
        converted = converted.with_detail(retry_info(Duration::from_secs(seconds)));
        if outcome.is_none() {
            converted.response_headers_mut().insert(header::RETRY_AFTER, seconds.into());
        }
    }
    converted
}

fn retry_info(delay: Duration) -> ErrorDetail {
    let message = pb::RetryInfo::from(RetryInfo::new(Some(delay))).encode_to_vec();
    ErrorDetail {
        type_url: "google.rpc.RetryInfo".to_owned(),
        value: Some(STANDARD_NO_PAD.encode(message)),
        debug: None,
    }
}

fn connect_error(error: &StatusError) -> ConnectError {
    let code =
        connectrpc::ErrorCode::from_grpc_code(u32::from(error.code as u8)).unwrap_or(connectrpc::ErrorCode::Unknown);
    let mut converted = ConnectError::new(code, error.message.clone())
        .with_http_status(crate::code::error_code_to_http_status(error.code));
    converted.message = converted.message.filter(|message| !message.is_empty());
    converted
}

/// The error that a client receives when a handler has panicked. The details are only in the server logs.
pub(crate) fn panicked() -> StatusError {
    StatusError::new(ErrorCode::Internal, "a bug in the server stopped this request; its log has the details")
}

/// Returns the message of a panic, or a placeholder if it has no message.
pub(crate) fn panic_text(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("the panic has no message")
}

/// A gzip codec that also reads concatenated gzip streams. The reader of the `connectrpc` library stops after the first stream and silently
/// loses the rest. Small responses are put into the gzip format without being compressed. Larger ones are compressed by the library's
/// codec, which reuses its state.
struct Gzip(GzipProvider);

impl CompressionProvider for Gzip {
    fn name(&self) -> &'static str {
        ContentEncoding::Gzip.name()
    }

    fn compress(&self, data: &[u8]) -> Result<Bytes, ConnectError> {
        small_gzip::wrap(data).map_or_else(|| self.0.compress(data), Ok)
    }

    fn decompressor<'a>(&self, _: &'a [u8]) -> Result<Box<dyn std::io::Read + 'a>, ConnectError> {
        Err(streaming_unsupported())
    }

    fn decompress_with_limit(&self, data: &[u8], max_size: usize) -> Result<Bytes, ConnectError> {
        crate::gunzip(data, max_size, &RequestMemoryAccount::current()).map_err(|error| connect_error(&error))
    }
}

/// The deflate or zstd codec for the `connectrpc` library. These encodings are meant for requests. A response uses them only if the client
/// accepts nothing else.
struct OtherEncoding(ContentEncoding);

impl CompressionProvider for OtherEncoding {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn compress(&self, data: &[u8]) -> Result<Bytes, ConnectError> {
        self.0.pack(data).map_err(|error| ConnectError::internal(format!("cannot compress the response: {error}")))
    }

    fn decompressor<'a>(&self, _: &'a [u8]) -> Result<Box<dyn std::io::Read + 'a>, ConnectError> {
        Err(streaming_unsupported())
    }

    fn decompress_with_limit(&self, data: &[u8], bytes_max: usize) -> Result<Bytes, ConnectError> {
        unpack(self.0, data, bytes_max)
    }
}

/// The error returned if the engine (the `connectrpc` library) requests a streaming decompressor. That should not happen, because every
/// codec here implements `decompress_with_limit`.
fn streaming_unsupported() -> ConnectError {
    ConnectError::internal(
        "internal error: the server failed to decompress the request. Send it uncompressed, and please report this bug",
    )
}

/// Decompresses a message, and then counts its size against the request's memory limit. The memory that is not yet counted stays bounded,
/// because each thread decompresses one message of at most `bytes_max` bytes at a time.
fn unpack(encoding: ContentEncoding, data: &[u8], bytes_max: usize) -> Result<Bytes, ConnectError> {
    let plain = encoding.decompress(data, bytes_max).map_err(|error| match error {
        BodyDecompressionError::TooLarge(_) => ConnectError::resource_exhausted(error.to_string()),
        _ => ConnectError::invalid_argument(error.to_string()),
    })?;
    RequestMemoryAccount::current().reserve_bytes(plain.len()).map_err(|error| connect_error(&error))?;
    Ok(plain)
}
