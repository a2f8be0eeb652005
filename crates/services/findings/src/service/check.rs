//! The two checks, which read profiles and give verdicts (docs/design/findings.md).
//!
//! `minute` looks for incidents, and `hearing` knows when an absence is not one.
//! A `round` makes an `inspection` of each service for regressions, leaks, outliers and known waste.

pub(crate) mod minute_schedule;
pub(crate) mod minute;
pub(crate) mod hearing;
pub(crate) mod round_schedule;
mod round;
mod inspection;
pub(crate) mod newcomers;
pub(crate) mod reader;
pub(crate) mod requests;
