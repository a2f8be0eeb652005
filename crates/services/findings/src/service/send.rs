//! Brings each receiver up to date with the findings (docs/design/life.md#sending).
//!
//! `receiver` lists where a tenant's findings go, `filter` which of them, and `notification` what is pending for each receiver. Each address has a
//! `queue`, which is emptied in the way of a `chat` or of an `alertmanager`. Both `post` over HTTP, and store a `receipt`.

mod receiver;
mod own_store;
mod own_receivers;
mod filter;
mod notification;
mod queue;
mod round;
mod chat;
mod message;
mod alertmanager;
mod row;
mod answer;
mod post;
mod receipt;
mod diagnosis;

use std::time::Duration;

use flamelake_detection::finding::Finding;
use flamelake_model::TenantId;
use reqwest::Url;

pub(crate) use self::alertmanager::ALERT_NAME;
pub(crate) use self::answer::{describe_ranking, shorten_names};
use self::queue::Queues;
use self::receiver::Receiver;
pub(crate) use self::row::shorten;
use crate::config::{FindingsConfig, parse_url};
use crate::error::FindingsConfigError;

/// The usual pause between two messages to a chat, and between two repeats of an alert. Prometheus repeats its alerts as often.
const PACE: Duration = Duration::from_secs(60);

/// What all senders of a process share.
#[derive(Debug)]
pub(crate) struct Outbox {
    /// The receivers of `findings.webhook-url` at startup.
    webhook: Vec<Receiver>,
    config: FindingsConfig,
    link: Option<Url>,
    /// Whether a link must name its tenant.
    has_tenants: bool,
    pace: Duration,
    queues: Queues,
}

impl Outbox {
    pub(crate) fn new(config: &FindingsConfig, has_tenants: bool) -> Result<Self, FindingsConfigError> {
        let webhook =
            Receiver::from_webhook("findings.webhook-url", config.webhook_url.expose(), &config.webhook_format)?;
        if webhook.iter().any(|receiver| receiver.address.url.scheme() == "https") {
            post::check_ca_certificates().map_err(FindingsConfigError::Client)?;
        }
        let link = parse_url("findings.link-url", &config.link_url)?;
        Ok(Self {
            webhook,
            config: config.clone(),
            link,
            has_tenants,
            pace: PACE.min(config.interval),
            queues: Queues::default(),
        })
    }

    /// Returns the receivers of `findings.webhook-url`, whose file may have changed.
    fn list_webhook(&self) -> Vec<Receiver> {
        let urls = self.config.webhook_url.latest();
        Receiver::from_webhook("findings.webhook-url", urls.expose(), &self.config.webhook_format)
            .unwrap_or_else(|_| self.webhook.clone())
    }

    /// Returns the URL at which the web UI shows the profiles behind a finding.
    pub(crate) fn link_to(&self, tenant: &TenantId, finding: &Finding) -> Option<Url> {
        self.link_with(tenant, &[("view", "finding"), ("service", &finding.service), ("finding", &finding.id)])
    }

    fn link_with(&self, tenant: &TenantId, parameters: &[(&str, &str)]) -> Option<Url> {
        let mut link = self.link.clone()?;
        link.query_pairs_mut()
            .extend_pairs(parameters)
            .extend_pairs(self.has_tenants.then_some(("tenant", tenant.as_str())));
        Some(link)
    }
}
