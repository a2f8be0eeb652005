//! Errors of plain HTTP routes: a status and `{"code","message"}` (docs/compatibility/wire.md#errors).

use axum::response::{IntoResponse, Response};
use flamelake_model::{ErrorCode, StatusError};
use flamelake_wire::ApiErrorBody;
use http::{StatusCode, header};

use crate::code;

/// The error response of a plain HTTP route. `?` converts a [`StatusError`] to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpError {
    /// The HTTP status.
    pub status: StatusCode,
    /// The code and the message for the response body.
    pub error: StatusError,
}

impl HttpError {
    /// Creates an error with an explicit status, and derives the error code from that status.
    pub fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, error: StatusError::new(code::error_code_from_http_status(status), message) }
    }
}

impl From<StatusError> for HttpError {
    fn from(error: StatusError) -> Self {
        Self { status: code::error_code_to_http_status(error.code), error }
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        let body = ApiErrorBody { code: self.error.code.name().to_owned(), message: self.error.message };
        let text = serde_json::to_string(&body).unwrap_or_else(|_| format!(r#"{{"code":"{}"}}"#, ErrorCode::Internal));
        let mut response = (self.status, [(header::CONTENT_TYPE, "application/json")], text).into_response();
        response.extensions_mut().insert(self.error.code);
        response
    }
}
