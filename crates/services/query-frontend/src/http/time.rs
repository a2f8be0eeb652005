//! Parses times in the query strings and bodies of the plain HTTP routes.

use flamelake_model::{StatusError, TimestampMs};
use flamelake_wire::moment::{TimeError, parse_time_to_unix_ms};

/// How many bytes of a text an error message quotes.
const QUOTED_BYTES_MAX: usize = 80;

/// Parses a time, with UTC as the time zone. `name` is the parameter to mention in the error message.
pub fn parse(name: &str, text: &str, now: TimestampMs) -> Result<TimestampMs, StatusError> {
    parse_time_to_unix_ms(text, now.0).map(TimestampMs).map_err(|cause| refuse(name, text, &cause))
}

/// Returns the error for the parameter `name`, whose `text` is not a time.
pub fn refuse(name: &str, text: &str, cause: &TimeError) -> StatusError {
    StatusError::invalid_argument(format!("{name} {} {cause}", quote(text)))
}

/// Quotes the start of a text for an error message.
pub fn quote(text: &str) -> String {
    format!("{:?}", &text[..text.floor_char_boundary(QUOTED_BYTES_MAX)])
}
