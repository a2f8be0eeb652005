//! The configuration keys of findings. Settings that can differ between tenants are defined as limits instead.

use std::time::Duration;

use flamelake_config::Secret;
use reqwest::Url;

use crate::error::FindingsConfigError;

flamelake_config::section! {
    /// Findings: incidents, regressions, leaks and outliers that queriers find by themselves.
    pub struct FindingsConfig {
        /// How often queriers check new releases for regressions. Incidents are checked every minute. A value below one minute
        /// also shortens the pause between two messages to a chat, and between two repeats of an alert.
        "findings.interval" => pub interval: Duration = Duration::from_secs(300),
        /// URL to which the findings of all tenants are posted, except advice. Incidents need `findings.notify-incidents`. Separate the replicas of an Alertmanager with spaces. Empty:
        /// no webhook.
        "findings.webhook-url" => pub webhook_url: Secret = Secret::default(),
        /// Body of the webhook: `slack` or `alertmanager`. Empty: `alertmanager` if the URL ends with `/api/v2/alerts`, and otherwise
        /// `slack`.
        "findings.webhook-format" => pub webhook_format: String = String::new(),
        /// URL of the Prometheus that answers `findings.requests-query`, without `/api/v1`.
        "findings.prometheus-url" => pub prometheus_url: Secret = Secret::default(),
        /// Bearer token for the Prometheus at `findings.prometheus-url`. Empty: no token.
        "findings.prometheus-bearer-token" => pub prometheus_bearer_token: Secret = Secret::default(),
        /// Value of the header `X-Scope-OrgID` in requests to `findings.prometheus-url`. `$tenant` is replaced by the tenant that is being
        /// checked. Empty: no header.
        "findings.prometheus-tenant" => pub prometheus_tenant: String = "$tenant".to_owned(),
        /// URL of the web UI, to which the webhook's messages and the Markdown of failed releases link. Empty: no link.
        "findings.link-url" => pub link_url: String = String::new(),
    }
}

/// Parses the HTTP URL that is the value of `key`. Returns `None` if the value is empty.
pub(crate) fn parse_url(key: &'static str, text: &str) -> Result<Option<Url>, FindingsConfigError> {
    let url = Url::parse(text.trim()).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    if url.is_none() && !text.trim().is_empty() { Err(FindingsConfigError::Url { key }) } else { Ok(url) }
}
