//! Rewrites the errors of OTLP over HTTP as its specification requires (docs/compatibility/ingest.md#otlp-errors).
//!
//! This is the outermost middleware, so that it also rewrites the errors of authentication and of the memory limits. The metrics are
//! recorded further inside, so they count the HTTP status from before the rewrite.

use std::collections::HashSet;

use axum::body::Body;
use axum::extract::MatchedPath;
use flamelake_model::ErrorCode;
use http::{HeaderValue, Request, Response, StatusCode, header};
use prost::Message as _;
use serde::Deserialize;
use tonic_types::pb::Status;

use crate::code;
use crate::content_type::{ContentType, Protocol};

/// Maximum size of an error response that this middleware reads in order to rewrite it. The limit is generous, because error messages are
/// already shortened where they are created.
const ERROR_BYTES_MAX: usize = 1 << 20;
/// Maximum length of the message in an OTLP error response. OTLP clients read at most 64 KiB of an error, and cannot decode a `Status` that
/// is cut short.
const MESSAGE_BYTES_MAX: usize = 16 << 10;

/// Phrases that identify an error about an oversized body. Connect has no error code for that case, so the message must be matched.
const TOO_LARGE: [&str; 3] = ["exceeds limit", "the body is larger", "(ingestion_body_limit_mb)"];

/// The content type of an OTLP request over HTTP, which its errors must have too.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OtlpContentType(&'static str);

/// The JSON body of an error response, as both the Connect protocol and the plain HTTP routes write it.
#[derive(Deserialize)]
struct ErrorBody {
    code: String,
    #[serde(default)]
    message: String,
}

impl OtlpContentType {
    /// Returns the content type of a request to one of the `otlp_paths`. Returns `None` for other paths. It also returns `None` for gRPC
    /// and for Connect with binary protobuf, which have error formats of their own.
    pub(crate) fn from_request(request: &Request<Body>, otlp_paths: &HashSet<&'static str>) -> Option<Self> {
        request.extensions().get::<MatchedPath>().filter(|path| otlp_paths.contains(path.as_str()))?;
        let ContentType { protocol, canonical, .. } = ContentType::parse_otlp(request.headers())?;
        (protocol == Protocol::Connect && canonical != "application/proto").then_some(Self(canonical))
    }

    /// Replaces the body of an error by a `google.rpc.Status`. Other responses stay as they are.
    pub(crate) async fn rewrite_error(self, response: Response<Body>) -> Response<Body> {
        if response.status().is_success() {
            return response;
        }
        let (mut parts, body) = response.into_parts();
        let body = axum::body::to_bytes(body, ERROR_BYTES_MAX).await.unwrap_or_default();
        let (code, message) = match serde_json::from_slice::<ErrorBody>(&body) {
            Ok(ErrorBody { code, message }) => (code::from_name(&code), message),
            Err(_) => (None, String::from_utf8_lossy(&body).into_owned()),
        };
        let code = code.unwrap_or_else(|| code::error_code_from_http_status(parts.status));
        parts.status = http_status(parts.status, code, parts.headers.contains_key(header::RETRY_AFTER));
        if parts.status == StatusCode::BAD_REQUEST && TOO_LARGE.iter().any(|words| message.contains(words)) {
            parts.status = StatusCode::PAYLOAD_TOO_LARGE;
        }
        parts.headers.remove(header::CONTENT_LENGTH);
        parts.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(self.0));
        Response::from_parts(parts, self.encode(code, code::shorten(message, MESSAGE_BYTES_MAX)))
    }

    fn encode(self, code: ErrorCode, message: String) -> Body {
        let code = i32::from(code as u8);
        if self.0.starts_with("application/json") {
            serde_json::json!({ "code": code, "message": message }).to_string().into()
        } else {
            Status { code, message, details: Vec::new() }.encode_to_vec().into()
        }
    }
}

/// Chooses the HTTP status so that an OTLP client retries over HTTP in exactly the cases in which it would retry over gRPC. Over HTTP, OTLP
/// clients retry on 429, 502, 503 and 504.
fn http_status(usual: StatusCode, code: ErrorCode, has_retry_delay: bool) -> StatusCode {
    use ErrorCode::{Aborted, Canceled, DataLoss, DeadlineExceeded, OutOfRange, ResourceExhausted, Unavailable};
    let is_repeated = match code {
        Canceled | DeadlineExceeded | Aborted | OutOfRange | Unavailable | DataLoss => true,
        ResourceExhausted => has_retry_delay,
        _ => false,
    };
    match (is_repeated, matches!(usual.as_u16(), 429 | 502..=504)) {
        (true, false) => StatusCode::SERVICE_UNAVAILABLE,
        (false, true) => StatusCode::BAD_REQUEST,
        _ => usual,
    }
}

#[cfg(test)]
mod tests {
    use axum::response::IntoResponse as _;
    use flamelake_model::StatusError;

    use super::*;
    use crate::HttpError;

    async fn rewritten(response: Response<Body>) -> (u16, Status) {
        let (parts, body) = OtlpContentType("application/x-protobuf").rewrite_error(response).await.into_parts();
        (parts.status.as_u16(), Status::decode(axum::body::to_bytes(body, usize::MAX).await.unwrap()).unwrap())
    }

    #[tokio::test]
    async fn http_repeats_the_codes_that_grpc_repeats() {
        let mut repeated = Vec::new();
        for number in 1..=16 {
            let error = StatusError::new(code::error_code_from_grpc_number(number).unwrap(), "why");
            let (http, status) = rewritten(HttpError::from(error).into_response()).await;
            assert_eq!((status.code, &status.message[..]), (number.into(), "why"));
            repeated.extend([429, 502, 503, 504].contains(&http).then_some(number));
        }
        assert_eq!(repeated, [1, 4, 10, 11, 14, 15]);
        assert_eq!(http_status(StatusCode::TOO_MANY_REQUESTS, ErrorCode::ResourceExhausted, true), 429);
        assert_eq!(http_status(StatusCode::REQUEST_TIMEOUT, ErrorCode::DeadlineExceeded, false), 503);
    }

    #[tokio::test]
    async fn plain_text_becomes_a_status_of_bounded_size() {
        let (http, status) = rewritten((StatusCode::BAD_REQUEST, "ö".repeat(100_000)).into_response()).await;
        assert_eq!((http, status.code), (400, 3));
        assert!(status.message.ends_with("ö…") && status.message.len() <= MESSAGE_BYTES_MAX);
    }
}
