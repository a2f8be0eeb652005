//! Parses times in the query strings and bodies of the plain HTTP routes.

use flamelake_analysis::moment::{TIME_EXAMPLES, parse_time_to_unix_ms};
use flamelake_model::{StatusError, TimestampMs};

/// Parses a time, with UTC as the time zone. `name` is the parameter to mention in the error message.
pub(super) fn parse(name: &str, text: &str, now: TimestampMs) -> Result<TimestampMs, StatusError> {
    let moment = parse_time_to_unix_ms(text, now.0, |_| 0).map(TimestampMs);
    moment.ok_or_else(|| StatusError::invalid_argument(format!("{name} {text:?} is not a time: write {TIME_EXAMPLES}")))
}
