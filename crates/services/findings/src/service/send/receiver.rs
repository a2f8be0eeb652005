//! Lists the receivers of a tenant. The operator configures its webhook and `findings.receivers`, and the tenant can add its own.

use std::fmt;
use std::path::Path;

use flamelake_config::{Limits, ReceiverConfig, read_text};
use flamelake_model::{StatusError, TenantId};
use flamelake_rpc::large_answers::run_blocking;
use reqwest::Url;

use super::filter::ReceiverFilter;
use super::own_store::StoredReceiver;
use crate::config::parse_url;
use crate::error::FindingsConfigError;
use crate::service::FindingsService;

pub(super) const ALERTS_PATH: &str = "/api/v2/alerts";
/// The name of the receiver that `findings.webhook-url` or the tenant's own URL sets.
const WEBHOOK: &str = "webhook";

/// One chat, or one replica of an Alertmanager.
#[derive(Clone, Debug)]
pub(super) struct Receiver {
    /// The name under which findings log their notifications. The replicas of an Alertmanager share it.
    pub(super) name: String,
    /// The name for people. It has the number of the URL, if there are several.
    pub(super) title: String,
    pub(super) filter: ReceiverFilter,
    pub(super) address: Address,
}

/// Where and how requests are posted. The tenants that share an address share its queue.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Address {
    pub(super) url: Url,
    pub(super) format: Format,
    pub(super) credentials: Credentials,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Format {
    Slack,
    Alertmanager,
}

/// The fields of a [`ReceiverConfig`] with these names. The files are read for each request, so they can be renewed.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Credentials {
    pub(super) tenant: String,
    pub(super) token_file: String,
    pub(super) ca_file: String,
    pub(super) cert_file: String,
    pub(super) key_file: String,
}

/// The receivers of one tenant. One that is set wrongly does not keep the others from working.
#[derive(Debug, Default)]
pub(super) struct Receivers {
    pub(super) valid: Vec<Receiver>,
    pub(super) mistakes: Vec<String>,
    /// Why the tenant's own receivers could not be read. They are then missing from `valid`, but have not been removed.
    pub(super) read_error: Option<StatusError>,
}

impl Format {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Slack => "slack",
            Self::Alertmanager => "alertmanager",
        }
    }
}

/// Leaves out the URL, which is a secret.
impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Address").field("format", &self.format).finish_non_exhaustive()
    }
}

impl FindingsService {
    pub(super) async fn list_receivers(&self, tenant: &TenantId) -> Receivers {
        let mut all = self.list_configured_receivers(tenant).await;
        let limits = self.deps.limits.for_tenant(tenant);
        // Most installations allow no hosts, and need no request to the bucket.
        if limits.findings_receiver_hosts.is_empty() {
            return all;
        }
        match self.read_own_receivers(tenant).await {
            Ok(own) => {
                for (name, stored) in own.receivers {
                    let admitted = all.admit_own(&name, &stored, &limits, tenant).map(|receiver| vec![receiver]);
                    all.add(admitted.map_err(|problem| format!("the receiver {name:?} is not used: {problem}")));
                }
            }
            Err(error) => {
                all.mistakes.push(format!("the tenant's own receivers cannot be read: {}", error.message));
                all.read_error = Some(error);
            }
        }
        all
    }

    /// Returns the tenant's receiver at `address`, or `None` if it no longer has one.
    pub(super) async fn find_receiver(
        &self,
        tenant: &TenantId,
        address: &Address,
    ) -> Result<Option<Receiver>, StatusError> {
        let Receivers { valid, read_error, .. } = self.list_receivers(tenant).await;
        match (valid.into_iter().find(|receiver| receiver.address == *address), read_error) {
            (None, Some(error)) => Err(error),
            (found, _) => Ok(found),
        }
    }

    /// Lists only the receivers that the operator has set.
    pub(super) async fn list_configured_receivers(&self, tenant: &TenantId) -> Receivers {
        let limits = self.deps.limits.for_tenant(tenant);
        let reads_files = limits.findings_receivers.iter().any(|config| !config.url_file.is_empty());
        let webhook = self.outbox.list_webhook();
        let tenant = tenant.clone();
        let list = move || Receivers::list(&limits, webhook, &tenant);
        if !reads_files {
            return list();
        }
        run_blocking(list)
            .await
            .unwrap_or_else(|error| Receivers { mistakes: vec![error.message], ..Receivers::default() })
    }
}

impl Receivers {
    /// `webhook` applies unless the tenant has its own.
    pub(super) fn list(limits: &Limits, webhook: Vec<Receiver>, tenant: &TenantId) -> Self {
        let mut all = Self::default();
        all.add(match limits.findings_webhook_url.expose().trim() {
            "" => Ok(webhook),
            own => Receiver::from_webhook("findings.tenant-webhook-url", own, ""),
        });
        for config in &limits.findings_receivers {
            let name = config.name.trim();
            let parsed = match name.is_empty() || name == "*" || all.valid.iter().any(|known| known.name == name) {
                true => Err("give it a name that no other receiver of the tenant has".to_owned()),
                false => Receiver::from_config(config, tenant),
            };
            all.add(parsed.map_err(|problem| FindingsConfigError::Receiver { name: name.to_owned(), problem }));
        }
        all
    }

    /// Checks a receiver that the tenant has set. This runs again before each message, so a host that the operator takes off the list gets
    /// no further one. The client follows no redirects, so the checked URL is the only one that is requested.
    pub(super) fn admit_own(
        &self,
        name: &str,
        stored: &StoredReceiver,
        limits: &Limits,
        tenant: &TenantId,
    ) -> Result<Receiver, String> {
        if self.valid.iter().any(|known| known.name == name || known.title == name) {
            return Err("the operator has set a receiver of that name, so choose another name".to_owned());
        }
        let receivers = Receiver::from_config(&stored.to_config(name), tenant)?;
        let Ok([receiver]) = <[Receiver; 1]>::try_from(receivers) else {
            return Err("it has several URLs, so set one receiver for each".to_owned());
        };
        let hosts = &limits.findings_receiver_hosts;
        let url = &receiver.address.url;
        match url.host_str().zip(url.port_or_known_default()) {
            Some((host, port)) if hosts.allows(host, port) => Ok(receiver),
            _ if hosts.is_empty() => Err("no host is allowed, so ask the operator to allow yours".to_owned()),
            _ => Err(format!(
                "its host is not allowed, so ask the operator to allow it, or use one of {}",
                hosts.list().join(", ")
            )),
        }
    }

    fn add(&mut self, parsed: Result<Vec<Receiver>, impl ToString>) {
        let parsed = parsed.inspect_err(|error| self.mistakes.push(error.to_string()));
        for new in parsed.unwrap_or_default() {
            // An address that is listed twice gets each finding once.
            match self.valid.iter_mut().find(|known| known.address == new.address) {
                Some(known) => known.filter.add(new.filter),
                None => self.valid.push(new),
            }
        }
    }
}

impl Receiver {
    pub(super) fn from_webhook(key: &'static str, urls: &str, format: &str) -> Result<Vec<Self>, FindingsConfigError> {
        Ok(Self::from_urls(WEBHOOK, parse_urls(key, urls)?, parse_format("findings.webhook-format", format)?))
    }

    fn from_config(config: &ReceiverConfig, tenant: &TenantId) -> Result<Vec<Self>, String> {
        let ReceiverConfig { name, url, url_file, format, kinds, token_file, ca_file, cert_file, key_file, .. } =
            config.clone();
        let urls = match (url.is_empty(), url_file.is_empty()) {
            (false, true) => url.expose().to_owned(),
            (true, false) => read_file("url_file", &url_file)?,
            _ => return Err("set either url or url_file".to_owned()),
        };
        let mut urls = parse_urls("url", &urls).map_err(|error| error.to_string())?;
        if urls.is_empty() {
            return Err("its URL is empty".to_owned());
        }
        let format = parse_format("format", &format).map_err(|error| error.to_string())?;
        // Prometheus, Loki and Thanos take the address of an Alertmanager without this path.
        for url in urls.iter_mut().filter(|url| format == Some(Format::Alertmanager) && !ends_with(url, "/alerts")) {
            url.set_path(&format!("{}{ALERTS_PATH}", url.path().trim_end_matches('/')));
        }
        let filter = ReceiverFilter::parse(&kinds)?;
        let tenant = config.tenant.trim().replace("$tenant", tenant.as_str());
        let credentials = Credentials { tenant, token_file, ca_file, cert_file, key_file };
        let mut receivers = Self::from_urls(name.trim(), urls, format);
        for receiver in &mut receivers {
            receiver.filter = filter.clone();
            receiver.address.credentials = credentials.clone();
        }
        Ok(receivers)
    }

    /// Without a `format`, each URL shows its own.
    fn from_urls(name: &str, urls: Vec<Url>, format: Option<Format>) -> Vec<Self> {
        let is_single = urls.len() == 1;
        let has_alertmanager = urls.iter().any(|url| ends_with(url, ALERTS_PATH));
        let to_receiver = |(number, url): (usize, Url)| {
            let shown =
                if has_alertmanager && ends_with(&url, "/alerts") { Format::Alertmanager } else { Format::Slack };
            let format = format.unwrap_or(shown);
            let title = if is_single { name.to_owned() } else { format!("{name} {number}") };
            let name = if format == Format::Slack { title.clone() } else { name.to_owned() };
            let address = Address { url, format, credentials: Credentials::default() };
            Self { name, title, filter: ReceiverFilter::default(), address }
        };
        (1..).zip(urls).map(to_receiver).collect()
    }
}

pub(super) fn ends_with(url: &Url, path: &str) -> bool {
    url.path().trim_end_matches('/').ends_with(path)
}

/// The error has the field's name and not the path. Tenants see it, and the secret itself may be written there by mistake.
pub(super) fn read_file(field: &str, path: &str) -> Result<String, String> {
    read_text(Path::new(path)).map_err(|error| format!("cannot read the file that {field} names: {error}"))
}

/// URLs are separated by whitespace, or by a comma that is followed by a space or another URL.
fn parse_urls(key: &'static str, urls: &str) -> Result<Vec<Url>, FindingsConfigError> {
    let urls = urls.replace(",http", " http").replace(", ", " ");
    urls.split_whitespace().filter_map(|url| parse_url(key, url).transpose()).collect()
}

fn parse_format(key: &'static str, format: &str) -> Result<Option<Format>, FindingsConfigError> {
    match &*format.trim().to_ascii_lowercase() {
        "" => Ok(None),
        "slack" => Ok(Some(Format::Slack)),
        "alertmanager" => Ok(Some(Format::Alertmanager)),
        _ => Err(FindingsConfigError::Format { key, format: format.to_owned() }),
    }
}
