//! Times in queries and bodies of plain routes.

use flamelake_analysis::moment::{MOMENTS, moment_ms};
use flamelake_model::{StatusError, TimestampMs};

/// The moment that a text names, in UTC; `name` is the parameter that has it.
pub(super) fn parse(name: &str, text: &str, now: TimestampMs) -> Result<TimestampMs, StatusError> {
    let moment = moment_ms(text, now.0, |_| 0).map(TimestampMs);
    moment.ok_or_else(|| StatusError::invalid_argument(format!("{name} {text:?} is not a time: write {MOMENTS}")))
}
