//! The error of an RPC method, with an optional delay after which the client should retry.

use std::time::Duration;

use flamelake_model::StatusError;

/// Why a call failed. `?` converts a [`StatusError`] to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RpcError {
    /// The code and the message.
    pub status: StatusError,
    /// How long the client should wait before it repeats the call. It is sent as a `RetryInfo` detail and, outside of gRPC, as
    /// `Retry-After`. OTLP clients repeat `resource_exhausted` only if it is set.
    pub retry_after: Option<Duration>,
}

impl From<StatusError> for RpcError {
    fn from(status: StatusError) -> Self {
        Self { status, retry_after: None }
    }
}
