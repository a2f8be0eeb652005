//! The errors of requests, with hints that name the command-line flag to use.

use serde::Deserialize;

/// The JSON body of an error response.
#[derive(Debug, Deserialize)]
pub struct ServerError {
    /// The Connect error code, such as `invalid_argument`.
    pub code: String,
    /// The server's explanation, which may be empty.
    #[serde(default)]
    pub message: String,
}

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The server rejected the request.
    #[error("{message} ({code})")]
    Refused {
        /// The Connect error code.
        code: String,
        /// The server's explanation, followed by a hint if authentication failed.
        message: String,
    },
    /// The server could not be reached, or its response does not follow the API.
    #[error(transparent)]
    Other(#[from] anyhow::Error),
}

/// A query that the user has to correct, for example because its profile type is ambiguous. Repeating it does not help.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct UsageError(pub String);

impl From<ServerError> for CallError {
    fn from(ServerError { code, message }: ServerError) -> Self {
        let hint = if code == "unauthenticated" { hint(&message) } else { "" };
        Self::Refused { code, message: message + hint }
    }
}

impl CallError {
    /// Whether the same request may succeed a moment later.
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Refused { code, .. } if code == "unavailable" || code == "resource_exhausted")
    }
}

/// Names the flags that fix an authentication error, because the server's message only mentions headers.
pub(crate) fn hint(message: &str) -> &'static str {
    if message.contains("no org id") {
        "; specify the tenant with --tenant or FLAMELAKE_TENANT"
    } else {
        "; specify a token with --token-file, --token or FLAMELAKE_TOKEN, or sign in with flamelake login"
    }
}
