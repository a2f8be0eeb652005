//! The *watch*: a background service that checks each tenant's profiles for regressions, leaks, outliers and known
//! waste. It stores the findings and posts them to a webhook (docs/design/findings.md).
//!
//! The rules are pure functions in `flamelake_analysis`. This crate does not depend on the querier: it reads profiles through
//! [`ProfileQueryRunner`].

mod config;
mod error;
mod metrics;
mod document;
mod store;
mod expiry;
mod reader;
mod requests;
mod inspection;
mod webhook;
mod service;
mod delivery;
mod round;
mod newcomers;
mod watch;
mod answers;
mod joined;
mod http;
#[cfg(test)]
mod tests;

#[cfg(doc)]
use flamelake_api::roles::ProfileQueryRunner;

pub use self::config::FindingsConfig;
pub use self::error::FindingsConfigError;
pub use self::service::{FindingsService, FindingsServiceDeps, ShouldCheckTenantFn};
pub use self::store::FindingStore;
