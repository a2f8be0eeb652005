//! What all drawings share: the screen, the unit of the values, and the colours of shares.

use flamelake_analysis::amount::{format_cores, format_value};

use super::terminal::Screen;

/// The screen to draw on, and the unit of the values.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Canvas<'a> {
    pub(crate) screen: Screen,
    pub(crate) unit: &'a str,
    /// The length of the range if the values are CPU time, which is then also shown as a number of cores.
    pub(crate) cpu_ms: Option<i64>,
}

impl Canvas<'_> {
    pub(super) fn value(&self, number: f64) -> String {
        format_value(number, self.unit).replace('µ', self.screen.sign("µ", "u"))
    }

    /// Returns a suffix such as `, 0.028 cores` for CPU time, and otherwise an empty string.
    pub(super) fn cores(&self, number: f64) -> String {
        self.cpu_ms.map_or_else(String::new, |ms| format!(", {}", format_cores(number, ms)))
    }
}

pub(super) fn percent(part: i64, whole: i64) -> f64 {
    if whole == 0 { 0.0 } else { part as f64 * 100.0 / whole as f64 }
}

pub(super) fn colour(percent: f64) -> &'static str {
    match percent {
        50.0.. => "\x1b[31m",
        10.0.. => "\x1b[33m",
        2.0.. => "\x1b[32m",
        _ => "\x1b[2m",
    }
}
