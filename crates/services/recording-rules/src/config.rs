//! The configuration keys of recording rules. `tenant-settings.recording-rules.enabled` has the same name as in Grafana
//! Pyroscope.

use std::time::Duration;

use flamelake_config::Secret;

flamelake_config::section! {
    /// Recording rules: metrics from profiles, written to a Prometheus.
    pub struct RecordingRulesConfig {
        /// If true, tenants can have recording rules, and queriers evaluate them. Requires `recording-rules.remote-write-url`. If false,
        /// the methods for recording rules do not exist.
        "tenant-settings.recording-rules.enabled" => pub enabled: bool = false,
        /// URL to which samples are written with Prometheus remote write 1.0, for example `http://prometheus:9090/api/v1/write`.
        "recording-rules.remote-write-url" => pub url: String = String::new(),
        /// User name for basic authentication. Empty: no basic authentication.
        "recording-rules.remote-write-username" => pub username: String = String::new(),
        /// Password for basic authentication.
        "recording-rules.remote-write-password" => pub password: Secret = Secret::default(),
        /// Bearer token. Empty: no token.
        "recording-rules.remote-write-bearer-token" => pub bearer_token: Secret = Secret::default(),
        /// Additional headers of each request, one `Name: value` per line.
        "recording-rules.remote-write-headers" => pub headers: Secret = Secret::default(),
        /// How long to wait for an answer of the receiver.
        "recording-rules.remote-write-timeout" => pub timeout: Duration = Duration::from_secs(30),
        /// Header that names the tenant, for receivers with tenants. Empty: no header.
        "recording-rules.tenant-header" => pub tenant_header: String = "X-Scope-OrgID".to_owned(),
        /// Label that names the tenant in all metrics, for receivers without tenants. Empty: no label.
        "recording-rules.tenant-label" => pub tenant_label: String = String::new(),
        /// Length of a window. Each rule produces one value per window. From 1s to 1d, in whole seconds.
        "recording-rules.interval" => pub interval: Duration = Duration::from_secs(60),
        /// How long to wait after the end of a window before evaluating it. Profiles that arrive later are not counted.
        "recording-rules.delay" => pub delay: Duration = Duration::from_secs(60),
        /// Maximum age of a missed window (one `recording-rules.interval`) that is still evaluated after downtime. Older windows are
        /// skipped.
        "recording-rules.catch-up" => pub catch_up: Duration = Duration::from_secs(3600),
        /// Maximum number of series per rule and window. A rule with more series fails.
        "recording-rules.max-series-per-rule" => pub series_max: usize = 1000,
    }
}
