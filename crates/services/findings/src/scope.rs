//! The services and the times for which a tenant has findings.

use std::time::Duration;

use flamelake_config::Limits;

/// Whether the tenant's limits enable findings for a service.
pub(crate) fn is_watched(limits: &Limits, service: &str) -> bool {
    let ignores = |name: &String| name.strip_suffix('*').map_or(name == service, |start| service.starts_with(start));
    limits.findings_enabled && !limits.findings_ignored_services.iter().any(ignores)
}

/// The time that is `age` before `now_ms`. An age of 0 means no limit.
pub(crate) fn oldest_ms(now_ms: i64, age: Duration) -> i64 {
    if age.is_zero() { i64::MIN } else { now_ms.saturating_sub(i64::try_from(age.as_millis()).unwrap_or(i64::MAX)) }
}
