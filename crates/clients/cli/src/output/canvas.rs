//! Helpers that all tables and charts share: formatting values, and colouring percentages.

use super::terminal::Screen;

/// Minimum width of a column of values.
const VALUE_COLUMNS_MIN: usize = 9;

/// Prepares a value such as `12 µs`, which the server has formatted, for display on the screen. The text is escaped, because its unit comes
/// from a profile and is untrusted.
pub(super) fn value_text(text: &str, screen: &Screen) -> String {
    screen.escape_name(&text.replace('µ', screen.symbol("µ", "u"))).into_owned()
}

/// The width of a column of values that has room for all but the longest units.
pub(super) const VALUE_COLUMNS: usize = 13;

/// The width of a column that holds these values.
pub(super) fn value_columns<'a>(texts: impl IntoIterator<Item = &'a String>) -> usize {
    texts.into_iter().map(|text| text.chars().count()).fold(VALUE_COLUMNS_MIN, usize::max)
}

pub(super) fn colour(percent: f64) -> &'static str {
    match percent {
        50.0.. => "\x1b[31m",
        10.0.. => "\x1b[33m",
        2.0.. => "\x1b[32m",
        _ => "\x1b[2m",
    }
}
