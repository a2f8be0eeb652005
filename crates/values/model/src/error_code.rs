//! The fixed set of error codes that clients see, and the one error type that is passed between server roles such as querier and ingester.
//!
//! Only the crate `rpc` maps a code to gRPC, Connect and HTTP (docs/compatibility/wire.md#errors).

use std::fmt;

use crate::excerpt::excerpt;
use crate::private_details::{error_for_client, private, text_for_client};

/// The sixteen error codes of gRPC and Connect, with their gRPC numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum ErrorCode {
    /// The caller cancelled the request or disconnected.
    Canceled = 1,
    /// An error that no other code describes.
    Unknown = 2,
    /// The request is invalid, regardless of the system's state.
    InvalidArgument = 3,
    /// The deadline passed before the request completed.
    DeadlineExceeded = 4,
    /// The requested resource does not exist.
    NotFound = 5,
    /// The resource to create already exists.
    AlreadyExists = 6,
    /// The caller is authenticated but lacks the permission.
    PermissionDenied = 7,
    /// A limit or quota is reached; the message names it.
    ResourceExhausted = 8,
    /// The system's current state does not allow the request. It may succeed after the caller refreshes its view of that state.
    FailedPrecondition = 9,
    /// The request conflicted with a concurrent change.
    Aborted = 10,
    /// A value is outside the valid range.
    OutOfRange = 11,
    /// The feature is not implemented, or is disabled.
    Unimplemented = 12,
    /// An internal invariant is broken.
    Internal = 13,
    /// A temporary failure. The caller should retry.
    Unavailable = 14,
    /// Stored data is damaged or missing.
    DataLoss = 15,
    /// The request has no valid credentials or tenant.
    Unauthenticated = 16,
}

impl ErrorCode {
    /// The snake-case name that Connect uses, such as `invalid_argument`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Canceled => "canceled",
            Self::Unknown => "unknown",
            Self::InvalidArgument => "invalid_argument",
            Self::DeadlineExceeded => "deadline_exceeded",
            Self::NotFound => "not_found",
            Self::AlreadyExists => "already_exists",
            Self::PermissionDenied => "permission_denied",
            Self::ResourceExhausted => "resource_exhausted",
            Self::FailedPrecondition => "failed_precondition",
            Self::Aborted => "aborted",
            Self::OutOfRange => "out_of_range",
            Self::Unimplemented => "unimplemented",
            Self::Internal => "internal",
            Self::Unavailable => "unavailable",
            Self::DataLoss => "data_loss",
            Self::Unauthenticated => "unauthenticated",
        }
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// An error that maps to an [`ErrorCode`], so that it can be reported to a caller.
pub trait HasErrorCode {
    /// The code to report to the caller.
    fn code(&self) -> ErrorCode;
}

/// An error that a server component returns to another component or to a client. It has a code, and a message that says what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct StatusError {
    /// The kind of failure.
    pub code: ErrorCode,
    /// The message for the user: one sentence in lower case, without a full stop.
    pub message: String,
}

impl StatusError {
    /// Creates an error. Any quoted text in the message, such as an invalid input, is truncated to 200 characters.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: excerpt(message.into()) }
    }

    /// Creates an error with the code `invalid_argument`.
    pub fn invalid_argument(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::InvalidArgument, message)
    }

    /// Creates an error with the code `unimplemented`.
    pub fn unimplemented(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::Unimplemented, message)
    }

    /// Creates an error with the code `unavailable`.
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::Unavailable, message)
    }

    /// Creates an error with the code `internal`.
    pub fn internal(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::Internal, message)
    }

    /// Creates an error with the code `resource_exhausted`.
    pub fn resource_exhausted(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::ResourceExhausted, message)
    }

    /// Creates an error with the code `data_loss`, for the object `key` that cannot be decoded.
    pub fn damaged_object(key: &str, why: impl fmt::Display) -> Self {
        let text = text_for_client(format_args!("{}: {why}", private(key, "a stored object cannot be used")));
        Self::new(ErrorCode::DataLoss, text)
    }

    /// Converts any error that has an error code, and appends the messages of its source errors. A server leaves out what is [`private`].
    pub fn from_error_with_code<E: HasErrorCode + std::error::Error>(error: &E) -> Self {
        Self::new(error.code(), error_for_client(error))
    }
}

impl HasErrorCode for StatusError {
    fn code(&self) -> ErrorCode {
        self.code
    }
}
