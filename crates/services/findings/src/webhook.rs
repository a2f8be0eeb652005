//! Posts findings to Slack or to an Alertmanager. Only the operator sets the URL, and names from profiles are sent as plain text.

use std::fmt;
use std::sync::OnceLock;
use std::time::Duration;

use chrono::{DateTime, SecondsFormat};
use flamelake_detection::finding::{Finding, FindingState};
use flamelake_model::{HOUR_MS, TenantId};
use flamelake_outgoing::HttpOptions;
use flamelake_runtime::format_error_chain;
use reqwest::Url;
use serde_json::{Value, json};
use tracing::warn;

use crate::config::FindingsConfig;
use crate::error::FindingsConfigError;

/// The timeout of a webhook request. It is longer than the connect timeout, so that an unreachable receiver is reported as a failure to
/// connect. Only that kind of failure proves that the findings did not arrive.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum length of a line in a message. Function names with generic types can be many kilobytes long.
const LINE_CHARS_MAX: usize = 500;
/// How long an alert stays open in Alertmanager without being sent again, as a multiple of `findings.interval`. At least an hour applies.
/// The alert therefore stays open while another querier takes over the tenant.
const ALERT_ROUNDS: u32 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WebhookFormat {
    Slack,
    Alertmanager,
}

/// How posting findings to a webhook failed, which determines whether the receiver may have got them anyway.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DeliveryFailure {
    /// The outcome is unknown, as after a timeout. The receiver may have accepted the findings.
    Unknown,
    /// The receiver has not accepted the findings, so they can be posted again.
    Failed,
}

/// The URLs of a webhook receiver's replicas, and the format that they expect.
#[derive(Clone)]
pub(crate) struct Destination {
    urls: Vec<Url>,
    pub(crate) format: WebhookFormat,
}

impl Destination {
    /// Parses a list of URLs, or returns `None` if it is empty. URLs are separated by whitespace, or by a comma that is
    /// followed by a space or another URL.
    fn parse(key: &'static str, urls: &str, format: &str) -> Result<Option<Self>, FindingsConfigError> {
        let urls = urls.replace(",http", " http").replace(", ", " ");
        let urls: Vec<Url> =
            urls.split_whitespace().filter_map(|url| parse_url(key, url).transpose()).collect::<Result<_, _>>()?;
        let format = match &*format.trim().to_ascii_lowercase() {
            "alertmanager" => WebhookFormat::Alertmanager,
            "" if urls.iter().any(|url| url.path().trim_end_matches('/').ends_with("/api/v2/alerts")) => {
                WebhookFormat::Alertmanager
            }
            "" | "slack" => WebhookFormat::Slack,
            _ => return Err(FindingsConfigError::Format { format: format.to_owned() }),
        };
        Ok((!urls.is_empty()).then_some(Self { urls, format }))
    }
}

/// Posts findings to the webhooks of all tenants.
pub(crate) struct Webhook {
    /// The HTTP client. It is created on first use, because creating it reads the system's CA certificates.
    http: OnceLock<reqwest::Client>,
    common: Option<Destination>,
    link: Option<Url>,
    alert_ms: i64,
}

impl fmt::Debug for Webhook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Webhook").finish_non_exhaustive()
    }
}

impl Webhook {
    pub(crate) fn new(config: &FindingsConfig) -> Result<Self, FindingsConfigError> {
        let webhook = Self {
            http: OnceLock::new(),
            link: parse_url("findings.link-url", &config.link_url)?,
            common: Destination::parse("findings.webhook-url", config.webhook_url.expose(), &config.webhook_format)?,
            alert_ms: (config.interval.saturating_mul(ALERT_ROUNDS).as_millis() as i64).max(HOUR_MS),
        };
        if webhook.common.is_some() {
            webhook.client().map_err(FindingsConfigError::Client)?;
        }
        Ok(webhook)
    }

    /// Returns the destination for a tenant: its own webhook URL `own` if that is set, and otherwise the globally
    /// configured one.
    pub(crate) fn choose(&self, own: &str) -> Result<Option<Destination>, FindingsConfigError> {
        Ok(Destination::parse("findings.tenant-webhook-url", own, "")?.or_else(|| self.common.clone()))
    }

    pub(crate) fn client(&self) -> reqwest::Result<&reqwest::Client> {
        if let Some(client) = self.http.get() {
            return Ok(client);
        }
        let needs_tls = self.common.iter().flat_map(|to| &to.urls).any(|url| url.scheme() == "https");
        let client = HttpOptions { needs_tls, ..HttpOptions::new(TIMEOUT) }.build_client()?;
        Ok(self.http.get_or_init(|| client))
    }

    /// Posts the findings to each replica of the webhook receiver, in one request per replica. Succeeds if any replica accepts them.
    /// Otherwise an unknown outcome takes precedence over a certain failure.
    pub(crate) async fn post(
        &self,
        to: &Destination,
        tenant: &TenantId,
        findings: &[Finding],
        now_ms: i64,
    ) -> Result<(), DeliveryFailure> {
        let body = match to.format {
            WebhookFormat::Slack => self.to_message(tenant, findings),
            WebhookFormat::Alertmanager => {
                findings.iter().map(|finding| self.to_alert(tenant, finding, now_ms)).collect()
            }
        };
        let mut best = Err(DeliveryFailure::Failed);
        for url in &to.urls {
            let (failure, why) = match async { self.client()?.post(url.clone()).json(&body).send().await }.await {
                Ok(response) if response.status().is_success() => {
                    best = Ok(());
                    continue;
                }
                Ok(response) => {
                    (DeliveryFailure::Failed, format!("the receiver answered with status {}", response.status()))
                }
                Err(error) if error.is_connect() || error.is_builder() => {
                    (DeliveryFailure::Failed, format_error_chain(&error.without_url()))
                }
                Err(error) => (DeliveryFailure::Unknown, format_error_chain(&error.without_url())),
            };
            warn!(%tenant, host = url.host_str(), why, "cannot deliver findings: the webhook rejected the request or did not respond");
            best = best.min(Err(failure));
        }
        best
    }

    fn to_message(&self, tenant: &TenantId, findings: &[Finding]) -> Value {
        // Escape these three characters, because Slack uses them for mentions and links.
        let escape = |line: String| line.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        let line = |finding: &Finding| {
            let link = self.link_to(tenant, finding).map(|link| format!(" <{}|Evidence>", escape(link.into())));
            let details = to_details(finding).map(|details| format!("\n   {}", escape(details))).unwrap_or_default();
            format!("• {}{}{details}", escape(to_line(finding)), link.unwrap_or_default())
        };
        let heading = escape(format!("Flamelake found something in tenant {tenant}:"));
        let lines: Vec<String> = std::iter::once(heading).chain(findings.iter().map(line)).collect();
        json!({"text": lines.join("\n"), "mrkdwn": false, "unfurl_links": false, "unfurl_media": false})
    }

    /// Returns the URL at which the web UI shows the profiles behind a finding.
    pub(crate) fn link_to(&self, tenant: &TenantId, finding: &Finding) -> Option<Url> {
        let mut link = self.link.clone()?;
        let tenant = tenant.to_string();
        let pairs = [("view", "finding"), ("service", &finding.service), ("finding", &finding.id), ("tenant", &tenant)];
        link.query_pairs_mut().extend_pairs(pairs);
        Some(link)
    }

    fn to_alert(&self, tenant: &TenantId, finding: &Finding, now_ms: i64) -> Value {
        let mut alert = json!({
            "labels": {
                "alertname": "FlamelakeFinding",
                "severity": if finding.kind.is_incident() { "warning" } else { "info" },
                "tenant": tenant.to_string(),
                "kind": finding.kind.name(),
                "service": finding.service,
                "finding": finding.id,
            },
            "annotations": {"summary": to_line(finding)},
            "startsAt": format_time(finding.found_ms.min(now_ms)),
            "endsAt": format_time(if finding.state == FindingState::Open { now_ms + self.alert_ms } else { now_ms }),
        });
        if let Some(details) = to_details(finding) {
            alert["annotations"]["description"] = details.into();
        }
        for (name, value) in &finding.labels {
            alert["labels"][name.replace('.', "_")] = value.as_str().into();
        }
        if let Some(link) = self.link_to(tenant, finding) {
            alert["generatorURL"] = link.as_str().into();
        }
        alert
    }
}

pub(crate) fn parse_url(key: &'static str, text: &str) -> Result<Option<Url>, FindingsConfigError> {
    let url = Url::parse(text.trim()).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    if url.is_none() && !text.trim().is_empty() { Err(FindingsConfigError::Url { key }) } else { Ok(url) }
}

/// Returns the row of a finding. One that an older release has stored has only a sentence.
fn to_line(finding: &Finding) -> String {
    let Finding { title, summary, change, cost_text, since_ms, .. } = finding;
    let since = DateTime::from_timestamp_millis(*since_ms).unwrap_or_default().format("%Y-%m-%d %H:%M UTC");
    let line =
        if change.is_empty() { format!("{title}: {summary}") } else { finding.write_row(title, &since.to_string()) };
    to_plain_line(&format!("{line}{}{cost_text}", if cost_text.is_empty() { "" } else { ", " }))
}

/// Returns the sentences below the row.
fn to_details(finding: &Finding) -> Option<String> {
    (!finding.change.is_empty()).then(|| to_plain_line(&finding.summary))
}

fn to_plain_line(text: &str) -> String {
    text.chars().map(|char| if char.is_control() { ' ' } else { char }).take(LINE_CHARS_MAX).collect()
}

fn format_time(unix_ms: i64) -> String {
    DateTime::from_timestamp_millis(unix_ms).unwrap_or_default().to_rfc3339_opts(SecondsFormat::Secs, true)
}
