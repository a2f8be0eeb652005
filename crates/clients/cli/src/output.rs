//! Turns results into text: tables and charts for people, and JSON and CSV for programs.
//!
//! All output goes through [`terminal`]. The other modules take values and return text, except that [`comparison::show_notes`] and
//! [`receivers::report_test`] print.

pub mod terminal;
pub(crate) mod rows;
pub(crate) mod canvas;
pub(crate) mod flamegraph;
pub(crate) mod top;
pub(crate) mod series;
pub(crate) mod functions;
pub(crate) mod share_changes;
pub(crate) mod comparison;
pub(crate) mod findings;
pub(crate) mod receivers;
pub(crate) mod overview;
pub(crate) mod html;
pub(crate) mod lines;
pub(crate) mod ring;

#[cfg(test)]
mod tests;
