//! The entry point of an RPC path. It checks the method, content type, encodings and timeout by the rules of the public API
//! (docs/compatibility/wire.md). Then it calls the *engine*, which implements Connect, gRPC and gRPC-Web (`connect.rs`).

use axum::body::Body;
use axum::response::IntoResponse as _;
use flamelake_model::{ErrorCode, StatusError};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, header};

use crate::HttpError;
use crate::connect::{self, Engine, Outcome};
use crate::content_encoding::{ACCEPTED_ENCODINGS, ContentEncoding};
use crate::content_type::{ACCEPT_POST, ContentType, Protocol};
use crate::large_answers::accepts_gzip;

const PROTOCOL_VERSION: HeaderName = HeaderName::from_static("connect-protocol-version");
const TIMEOUT: HeaderName = HeaderName::from_static("connect-timeout-ms");
const TIMEOUT_CHARS_MAX: usize = 10;

/// Serves a request to an RPC method. `get` says whether Connect GET is allowed, and `otlp` whether the protobuf content types of OTLP over
/// HTTP are accepted.
pub(crate) async fn serve(engine: Engine, get: bool, otlp: bool, request: Request<Body>) -> Response<Body> {
    match *request.method() {
        Method::POST => post(engine, otlp, request).await,
        Method::GET if get => engine.call(request).await,
        _ => {
            let allow = if get { "GET, POST" } else { "POST" };
            (StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, allow)]).into_response()
        }
    }
}

async fn post(engine: Engine, otlp: bool, mut request: Request<Body>) -> Response<Body> {
    let parse = if otlp { ContentType::parse_otlp } else { ContentType::parse };
    let Some(content_type) = parse(request.headers()) else {
        let accept_post = (HeaderName::from_static("accept-post"), ACCEPT_POST);
        return (StatusCode::UNSUPPORTED_MEDIA_TYPE, [accept_post]).into_response();
    };
    // Clients spell content types in several ways. The engine (the `connectrpc` library) gets the spelling that it knows, and the response
    // gets the canonical one.
    let canonical = HeaderValue::from_static(content_type.canonical);
    request.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type.engine));
    match content_type.protocol {
        Protocol::Connect => connect_unary(engine, request, canonical).await,
        Protocol::Grpc | Protocol::GrpcWeb => grpc(engine, otlp, request, canonical).await,
    }
}

async fn connect_unary(engine: Engine, mut request: Request<Body>, canonical: HeaderValue) -> Response<Body> {
    if let Err(refused) = check_connect_headers(request.headers_mut()) {
        let mut response = connect::refusal(&refused, request.headers());
        if refused.status == StatusCode::UNSUPPORTED_MEDIA_TYPE {
            response.headers_mut().insert(header::ACCEPT_ENCODING, HeaderValue::from_static(ACCEPTED_ENCODINGS));
        }
        return response;
    }
    let mut response = engine.call(request).await;
    if response.status() == StatusCode::OK {
        response.headers_mut().insert(header::CONTENT_TYPE, canonical);
    }
    response
}

async fn grpc(engine: Engine, otlp: bool, mut request: Request<Body>, canonical: HeaderValue) -> Response<Body> {
    let outcome = Outcome::default();
    request.extensions_mut().insert(outcome.clone());
    let mut response = engine.call(request).await;
    response.headers_mut().insert(header::CONTENT_TYPE, canonical);
    // gRPC reports errors with HTTP status 200, so attach the code for the outer layers, such as the metrics.
    if let Some(code) = outcome.code().or_else(|| grpc_status(response.headers())) {
        response.extensions_mut().insert(code);
    }
    // The `connectrpc` library copies the gRPC status from the trailers into the headers, but without its details. Clients such as tonic
    // would take the status from the headers, and miss the `RetryInfo` in the trailers.
    if otlp && outcome.code().is_some() {
        response.headers_mut().remove("grpc-status");
        response.headers_mut().remove("grpc-message");
    }
    response
}

/// Reads the error code from the `grpc-status` header of a response. The `connectrpc` library reports an error there if it refuses a call
/// without running the handler.
fn grpc_status(headers: &HeaderMap) -> Option<ErrorCode> {
    crate::code::error_code_from_grpc_number(headers.get("grpc-status")?.to_str().ok()?.parse().ok()?)
}

fn check_connect_headers(headers: &mut HeaderMap) -> Result<(), HttpError> {
    check_version(headers)?;
    check_timeout(headers)?;
    let gzip_request = check_encoding(headers)?;
    // Without `Accept-Encoding`, assume that the client accepts the encoding that it sent.
    let gzip_reply = if headers.contains_key(header::ACCEPT_ENCODING) { accepts_gzip(headers) } else { gzip_request };
    // The `connectrpc` library would choose the response encoding by different rules, so offer it only the encoding chosen here.
    headers.insert(header::ACCEPT_ENCODING, HeaderValue::from_static(if gzip_reply { "gzip" } else { "identity" }));
    Ok(())
}

fn check_version(headers: &HeaderMap) -> Result<(), StatusError> {
    match headers.get(PROTOCOL_VERSION) {
        Some(version) if version != "1" => Err(StatusError::invalid_argument(format!(
            "connect-protocol-version must be \"1\": got {:?}",
            String::from_utf8_lossy(version.as_bytes())
        ))),
        _ => Ok(()),
    }
}

fn check_timeout(headers: &HeaderMap) -> Result<(), StatusError> {
    let Some(timeout) = headers.get(TIMEOUT) else { return Ok(()) };
    let text = timeout.to_str().unwrap_or_default();
    let millis = (text.len() <= TIMEOUT_CHARS_MAX).then(|| text.parse::<i64>().ok()).flatten();
    match millis {
        Some(millis) if millis > 0 => Ok(()),
        Some(_) => Err(StatusError::new(
            ErrorCode::DeadlineExceeded,
            "the request has already timed out: connect-timeout-ms must be greater than 0",
        )),
        None => Err(StatusError::invalid_argument(format!(
            "the HTTP header `connect-timeout-ms` has the invalid value {text:?}. Set it to the timeout in milliseconds, as a whole number of at most {TIMEOUT_CHARS_MAX} digits, or leave it out"
        ))),
    }
}

/// Validates the request's `Content-Encoding` header, and rewrites it in the spelling that the `connectrpc` library accepts. Returns
/// whether the encoding is gzip.
fn check_encoding(headers: &mut HeaderMap) -> Result<bool, HttpError> {
    let encoding = ContentEncoding::from_headers(headers)?;
    headers.remove(header::CONTENT_ENCODING);
    if let Some(encoding) = encoding {
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static(encoding.name()));
    }
    Ok(encoding == Some(ContentEncoding::Gzip))
}
