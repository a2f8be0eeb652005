//! What all drawings share: the screen, the unit of the values, and the colours of shares.

use flamelake_analysis::amount::{cores, value};

use super::terminal::Screen;

/// What values are, and what they are drawn on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Canvas<'a> {
    pub(crate) screen: Screen,
    pub(crate) unit: &'a str,
    /// Length of the range if values are CPU time: their sum is a number of cores then.
    pub(crate) cpu_ms: Option<i64>,
}

impl Canvas<'_> {
    pub(super) fn value(&self, number: f64) -> String {
        value(number, self.unit).replace('µ', self.screen.sign("µ", "u"))
    }

    /// `, 0.028 cores`, if it is CPU time.
    pub(super) fn cores(&self, number: f64) -> String {
        self.cpu_ms.map_or_else(String::new, |ms| format!(", {}", cores(number, ms)))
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
