//! The errors of requests, with hints that name the command-line flag to use.

use flamelake_model::ErrorCode;
use flamelake_wire::ApiErrorBody;
use prost::Message as _;
use serde::Deserialize;
use tonic_types::pb::Status;

/// The JSON form of `google.rpc.Status`.
#[derive(Deserialize)]
struct JsonStatus {
    code: i32,
    message: String,
}

/// Parses the body of an error response, which is usually a Connect error in JSON. The OTLP route sends a `google.rpc.Status` instead, as
/// protobuf or JSON to match the request.
pub(crate) fn parse_error(content_type: &[u8], body: &[u8]) -> Option<ApiErrorBody> {
    if content_type == b"application/x-protobuf" {
        return Status::decode(body).ok().map(|status| from_status(status.code, status.message));
    }
    let status = || serde_json::from_slice(body).map(|JsonStatus { code, message }| from_status(code, message));
    serde_json::from_slice(body).or_else(|_| status()).ok()
}

fn from_status(number: i32, message: String) -> ApiErrorBody {
    let codes_of_pushes = [
        ErrorCode::InvalidArgument,
        ErrorCode::DeadlineExceeded,
        ErrorCode::PermissionDenied,
        ErrorCode::ResourceExhausted,
        ErrorCode::Unimplemented,
        ErrorCode::Internal,
        ErrorCode::Unavailable,
        ErrorCode::Unauthenticated,
    ];
    let code = codes_of_pushes.into_iter().find(|code| i32::from(*code as u8) == number);
    ApiErrorBody { code: code.unwrap_or(ErrorCode::Unknown).name().to_owned(), message }
}

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The server rejected the request.
    #[error("{message}{} ({code})", if code == "unauthenticated" { hint(message) } else { "" })]
    Refused {
        /// The Connect error code.
        code: String,
        /// The server's explanation, which may be empty.
        message: String,
    },
    /// The server could not be reached, or its response does not follow the API.
    #[error(transparent)]
    Other(#[from] anyhow::Error),
}

/// An error in the user's query, such as an ambiguous profile type. Retrying does not help.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidQueryError(pub String);

impl From<ApiErrorBody> for CallError {
    fn from(ApiErrorBody { code, message }: ApiErrorBody) -> Self {
        Self::Refused { code, message }
    }
}

impl CallError {
    /// Whether the same request may succeed a moment later.
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Refused { code, .. } if code == "unavailable" || code == "resource_exhausted")
    }
}

/// Returns advice to append to the server's authentication error `message`. The advice names the command-line flags to set, because the
/// server's message only mentions HTTP headers.
pub(crate) fn hint(message: &str) -> &'static str {
    if message.contains("no org id") {
        "; specify the tenant with --tenant or FLAMELAKE_TENANT"
    } else {
        "; specify a token with --token-file, --token or FLAMELAKE_TOKEN, or sign in with flamelake login"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_connect_and_of_otlp_are_read() {
        let status = Status { code: 8, message: "slow down".to_owned(), details: Vec::new() }.encode_to_vec();
        for (content_type, body) in [
            ("application/json", &br#"{"code":"resource_exhausted","message":"slow down"}"#[..]),
            ("application/json", br#"{"code":8,"message":"slow down"}"#),
            ("application/x-protobuf", &status),
        ] {
            let error = CallError::from(parse_error(content_type.as_bytes(), body).unwrap());
            assert!(error.is_transient());
            assert_eq!(error.to_string(), "slow down (resource_exhausted)");
        }
        assert!(parse_error(b"text/html", b"<html>").is_none());
    }
}
