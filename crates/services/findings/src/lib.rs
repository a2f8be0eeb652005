//! Finds what is wrong with each tenant's services, and tells people once (docs/design/life.md). The `service` does that in four steps:
//!
//! 1. `check` reads profiles, and gives *verdicts*. Its rules are pure functions in `flamelake_detection`.
//! 2. `keep` applies verdicts and dismissals to the stored *findings*.
//! 3. `send` brings chats and Alertmanagers up to date with the findings.
//! 4. `serve` answers the HTTP API.

mod config;
mod service;
mod scope;
mod client;
mod error;
mod metrics;
#[cfg(test)]
mod tests;

pub use self::config::FindingsConfig;
pub use self::error::FindingsConfigError;
pub use self::service::check::minute::MinuteCheck;
pub use self::service::keep::store::FindingStore;
pub use self::service::peer_handler::PeerHandler;
pub use self::service::{
    FindingsPeers, FindingsService, FindingsServiceDeps, ListTenantsFn, ReadArrivalsFn, ShouldCheckServiceFn,
    ShouldCheckTenantFn,
};
