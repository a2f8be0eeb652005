//! Formats an error and its causes as one line.

use std::error::Error;

/// Formats an error with its chain of sources, as `error: cause: root cause`.
pub fn format_error_chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text.push_str(&format!(": {error}"));
        cause = error.source();
    }
    text
}
