//! The two checks, which read profiles and give verdicts (docs/design/findings.md).
//!
//! `minute` looks for incidents, and `ingestion_health` knows when an absence is not one. The queriers do this by `sharing` the services, and
//! tell each other their `progress`.
//! A `round` makes an `inspection` of each service for regressions, leaks, outliers and known waste.

pub(crate) mod minute_schedule;
pub(crate) mod minute;
pub(crate) mod ingestion_health;
pub(crate) mod sharing;
pub(crate) mod progress;
pub(crate) mod tenants;
mod turn;
pub(crate) mod round_schedule;
mod round;
mod inspection;
pub(crate) mod new_services;
pub(crate) mod reader;
pub(crate) mod requests;
