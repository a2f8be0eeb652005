//! The background checks of each tenant's profiles: every minute for incidents, and less often for regressions, leaks, outliers and
//! known waste. This crate stores the findings and posts them to a webhook (docs/design/findings.md).
//!
//! The rules are pure functions in `flamelake_detection`. This crate does not depend on the querier: it reads profiles through
//! [`ProfileQueryRunner`].

mod config;
mod error;
mod metrics;
mod document;
mod incidents;
mod store;
mod expiry;
mod reader;
mod requests;
mod inspection;
mod webhook;
mod service;
mod waves;
mod delivery;
mod round;
mod newcomers;
mod watch;
mod incident_job;
mod answers;
mod joined;
mod http;
#[cfg(test)]
mod tests;

#[cfg(doc)]
use flamelake_api::roles::ProfileQueryRunner;

pub use self::config::FindingsConfig;
pub use self::error::FindingsConfigError;
pub use self::service::{FindingsService, FindingsServiceDeps, IncidentFinder, ListTenantsFn, ShouldCheckTenantFn};
pub use self::store::FindingStore;
