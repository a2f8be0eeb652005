//! Posts findings to Slack or to an Alertmanager. Only the operator sets the URL, and names from profiles are sent as plain text.

use std::fmt;
use std::time::Duration;

use chrono::{DateTime, SecondsFormat};
use flamelake_analysis::finding::Finding;
use flamelake_model::{DAY_MS, TenantId};
use flamelake_runtime::with_causes;
use reqwest::Url;
use serde_json::{Value, json};

use crate::config::FindingsConfig;
use crate::error::FindingsConfigError;

const TIMEOUT: Duration = Duration::from_secs(15);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// A longer line is cut, because generic types make names of many kilobytes.
const LINE_CHARS_MAX: usize = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Slack,
    Alertmanager,
}

/// Why findings may not have arrived.
#[derive(Debug)]
pub(crate) enum Undelivered {
    /// The receiver has not accepted them, so they can be posted again.
    Failed(String),
    /// The receiver may have accepted them.
    Unknown(String),
}

/// The client of the webhook.
pub(crate) struct Webhook {
    http: reqwest::Client,
    url: Url,
    format: Format,
    link: Option<Url>,
}

impl fmt::Debug for Webhook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Webhook({})", self.url.host_str().unwrap_or_default())
    }
}

impl Webhook {
    /// Returns `None` if no URL is configured.
    pub(crate) fn new(config: &FindingsConfig) -> Result<Option<Self>, FindingsConfigError> {
        let link = parse_url("findings.link-url", &config.link_url)?;
        let url = parse_url("findings.webhook-url", config.webhook_url.expose())?;
        let is_alertmanager =
            url.as_ref().is_some_and(|url| url.path().trim_end_matches('/').ends_with("/api/v2/alerts"));
        let format = match &*config.webhook_format.trim().to_ascii_lowercase() {
            "alertmanager" => Format::Alertmanager,
            "" if is_alertmanager => Format::Alertmanager,
            "" | "slack" => Format::Slack,
            _ => return Err(FindingsConfigError::Format { format: config.webhook_format.clone() }),
        };
        let Some(url) = url else { return Ok(None) };
        // Redirects are not followed, so that names go only to the configured URL.
        let builder = reqwest::Client::builder().redirect(reqwest::redirect::Policy::none());
        let http =
            builder.timeout(TIMEOUT).connect_timeout(CONNECT_TIMEOUT).build().map_err(FindingsConfigError::Client)?;
        Ok(Some(Self { http, url, format, link }))
    }

    /// Posts the findings in one request.
    pub(crate) async fn post(&self, tenant: &TenantId, findings: &[Finding], now_ms: i64) -> Result<(), Undelivered> {
        let body = match self.format {
            Format::Slack => self.to_message(tenant, findings),
            Format::Alertmanager => findings.iter().map(|finding| self.to_alert(tenant, finding, now_ms)).collect(),
        };
        match self.http.post(self.url.clone()).json(&body).send().await {
            Ok(response) if response.status().is_success() => Ok(()),
            Ok(response) => {
                Err(Undelivered::Failed(format!("the receiver answered with status {}", response.status())))
            }
            Err(error) if error.is_connect() => Err(Undelivered::Failed(with_causes(&error.without_url()))),
            Err(error) => Err(Undelivered::Unknown(with_causes(&error.without_url()))),
        }
    }

    fn to_message(&self, tenant: &TenantId, findings: &[Finding]) -> Value {
        // In Slack, these three characters make mentions and links.
        let escape = |line: String| line.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        let line = |finding: &Finding| {
            let link = self.link_to(tenant, finding).map(|link| format!(" <{}|Evidence>", escape(link.into())));
            format!("• {}{}", escape(to_line(finding)), link.unwrap_or_default())
        };
        let heading = escape(format!("Flamelake found something in tenant {tenant}:"));
        let lines: Vec<String> = std::iter::once(heading).chain(findings.iter().map(line)).collect();
        json!({"text": lines.join("\n"), "mrkdwn": false, "unfurl_links": false, "unfurl_media": false})
    }

    /// The address of a finding's evidence in the web UI.
    fn link_to(&self, tenant: &TenantId, finding: &Finding) -> Option<Url> {
        let (mut link, tenant) = (self.link.clone()?, tenant.to_string());
        let pairs = [("view", "finding"), ("service", &finding.service), ("finding", &finding.id), ("tenant", &tenant)];
        link.query_pairs_mut().extend_pairs(pairs);
        Some(link)
    }

    fn to_alert(&self, tenant: &TenantId, finding: &Finding, now_ms: i64) -> Value {
        let mut alert = json!({
            "labels": {
                "alertname": "FlamelakeFinding",
                "severity": "info",
                "tenant": tenant.to_string(),
                "kind": finding.kind.name(),
                "service": finding.service,
                "finding": finding.id,
            },
            "annotations": {"summary": to_line(finding)},
            "startsAt": format_time(now_ms),
            // The alert is posted only once. Without an end, Alertmanager would resolve it after five minutes.
            "endsAt": format_time(now_ms + DAY_MS),
        });
        if let Some(link) = self.link_to(tenant, finding) {
            alert["generatorURL"] = link.as_str().into();
        }
        alert
    }
}

fn parse_url(key: &'static str, text: &str) -> Result<Option<Url>, FindingsConfigError> {
    let url = Url::parse(text.trim()).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    if url.is_none() && !text.trim().is_empty() { Err(FindingsConfigError::Url { key }) } else { Ok(url) }
}

fn to_line(finding: &Finding) -> String {
    let Finding { title, summary, cost_text, .. } = finding;
    let line = format!("{title}: {summary}{}{cost_text}", if cost_text.is_empty() { "" } else { ", " });
    line.chars().map(|char| if char.is_control() { ' ' } else { char }).take(LINE_CHARS_MAX).collect()
}

fn format_time(unix_ms: i64) -> String {
    DateTime::from_timestamp_millis(unix_ms).unwrap_or_default().to_rfc3339_opts(SecondsFormat::Secs, true)
}
