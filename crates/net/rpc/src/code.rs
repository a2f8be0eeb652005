//! The single mapping between [`ErrorCode`] and the statuses of HTTP, gRPC and Connect (docs/compatibility/wire.md#errors).

use flamelake_model::{ErrorCode, StatusError};
use http::StatusCode;

/// Returns the HTTP status for a code, according to the current table of the Connect protocol.
pub(crate) fn error_code_to_http_status(code: ErrorCode) -> StatusCode {
    match code {
        ErrorCode::InvalidArgument | ErrorCode::FailedPrecondition | ErrorCode::OutOfRange => StatusCode::BAD_REQUEST,
        ErrorCode::Unauthenticated => StatusCode::UNAUTHORIZED,
        ErrorCode::PermissionDenied => StatusCode::FORBIDDEN,
        ErrorCode::NotFound => StatusCode::NOT_FOUND,
        ErrorCode::AlreadyExists | ErrorCode::Aborted => StatusCode::CONFLICT,
        ErrorCode::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        ErrorCode::Canceled => StatusCode::from_u16(499).expect("499 is a valid status number"),
        ErrorCode::Unknown | ErrorCode::Internal | ErrorCode::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
        ErrorCode::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        ErrorCode::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        ErrorCode::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
    }
}

/// Returns the error code that matches an HTTP status. It serves plain HTTP handlers, which specify their errors by status.
pub(crate) fn error_code_from_http_status(status: StatusCode) -> ErrorCode {
    match status.as_u16() {
        400 | 413 => ErrorCode::InvalidArgument,
        401 => ErrorCode::Unauthenticated,
        403 => ErrorCode::PermissionDenied,
        404 => ErrorCode::Unimplemented,
        412 => ErrorCode::FailedPrecondition,
        429 | 431 => ErrorCode::ResourceExhausted,
        499 => ErrorCode::Canceled,
        502 | 503 => ErrorCode::Unavailable,
        504 => ErrorCode::DeadlineExceeded,
        _ => ErrorCode::Unknown,
    }
}

/// Returns the gRPC code. [`ErrorCode`] is defined with the same numbers.
pub(crate) fn error_code_to_grpc_code(code: ErrorCode) -> tonic::Code {
    tonic::Code::from_i32(i32::from(code as u8))
}

/// Returns the code with this gRPC number, or `None` for 0 (`ok`) and for unknown numbers.
pub fn error_code_from_grpc_number(number: u8) -> Option<ErrorCode> {
    Some(match number {
        1 => ErrorCode::Canceled,
        2 => ErrorCode::Unknown,
        3 => ErrorCode::InvalidArgument,
        4 => ErrorCode::DeadlineExceeded,
        5 => ErrorCode::NotFound,
        6 => ErrorCode::AlreadyExists,
        7 => ErrorCode::PermissionDenied,
        8 => ErrorCode::ResourceExhausted,
        9 => ErrorCode::FailedPrecondition,
        10 => ErrorCode::Aborted,
        11 => ErrorCode::OutOfRange,
        12 => ErrorCode::Unimplemented,
        13 => ErrorCode::Internal,
        14 => ErrorCode::Unavailable,
        15 => ErrorCode::DataLoss,
        16 => ErrorCode::Unauthenticated,
        _ => return None,
    })
}

/// Returns the code with this Connect name, such as `invalid_argument`.
pub(crate) fn from_name(name: &str) -> Option<ErrorCode> {
    (1..).map_while(error_code_from_grpc_number).find(|code| code.name() == name)
}

/// Cuts a message to at most `bytes_max` bytes, and marks the cut with an ellipsis.
pub(crate) fn shorten(mut message: String, bytes_max: usize) -> String {
    if message.len() > bytes_max {
        message.truncate(message.floor_char_boundary(bytes_max - '…'.len_utf8()));
        message.push('…');
    }
    message
}

/// Converts an error to the status that a tonic handler returns.
pub fn to_grpc_status(error: &StatusError) -> tonic::Status {
    tonic::Status::new(error_code_to_grpc_code(error.code), error.message.clone())
}

/// Converts a status that a tonic client received. The code `ok` is not an error code, so it becomes `unknown`.
pub(crate) fn from_grpc_status(status: &tonic::Status) -> StatusError {
    let number = u8::try_from(i32::from(status.code())).unwrap_or_default();
    StatusError::new(error_code_from_grpc_number(number).unwrap_or(ErrorCode::Unknown), status.message())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_names_and_statuses_follow_the_contract() {
        let table = [
            (1, "canceled", 499),
            (2, "unknown", 500),
            (3, "invalid_argument", 400),
            (4, "deadline_exceeded", 504),
            (5, "not_found", 404),
            (6, "already_exists", 409),
            (7, "permission_denied", 403),
            (8, "resource_exhausted", 429),
            (9, "failed_precondition", 400),
            (10, "aborted", 409),
            (11, "out_of_range", 400),
            (12, "unimplemented", 501),
            (13, "internal", 500),
            (14, "unavailable", 503),
            (15, "data_loss", 500),
            (16, "unauthenticated", 401),
        ];
        for (number, name, status) in table {
            let code = error_code_from_grpc_number(number).unwrap();
            assert_eq!(
                (code.name(), error_code_to_http_status(code).as_u16(), error_code_to_grpc_code(code) as u8),
                (name, status, number)
            );
        }
        assert_eq!(error_code_from_grpc_number(0), None);
        assert_eq!(error_code_from_grpc_number(17), None);
    }
}
