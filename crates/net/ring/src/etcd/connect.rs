//! Connection settings for etcd: endpoints, TLS and credentials.

use std::time::Duration;

use etcd_client::{Certificate, Client, ConnectOptions, Error, Identity, TlsOptions};
use flamelake_config::Secret;
use flamelake_outgoing::HttpClientCertificates;

use crate::config::EtcdConfig;
use crate::error::MemberStoreError;

/// The keep-alive interval. Etcd closes connections that ping more often than every 5 s.
const PING_EVERY: Duration = Duration::from_secs(10);

/// Validated connection settings. Each new connection reads the password and the TLS files again, so that they can be renewed.
#[derive(Clone)]
pub(super) struct Settings {
    endpoints: Vec<String>,
    user: Option<(String, Secret)>,
    /// The TLS files as they were at startup.
    tls: Option<TlsOptions>,
    config: EtcdConfig,
    timeout: Duration,
}

impl Settings {
    pub(super) fn new(config: &EtcdConfig) -> Result<Self, MemberStoreError> {
        let invalid = |message: &str| Err(MemberStoreError::Config(message.to_owned()));
        if config.endpoints.is_empty() {
            return invalid("ring.etcd.endpoints is empty");
        }
        if config.timeout.is_zero() {
            return invalid("ring.etcd.timeout must be greater than 0");
        }
        if config.tls_cert_path.is_empty() != config.tls_key_path.is_empty() {
            return invalid("ring.etcd.tls-cert-path and ring.etcd.tls-key-path must be set together");
        }
        if config.username.is_empty() && !config.password.is_empty() {
            return invalid("ring.etcd.password is given without ring.etcd.username");
        }
        let user = (!config.username.is_empty()).then(|| (config.username.clone(), config.password.clone()));
        let tls = uses_tls(config).then(|| tls(config)).transpose()?;
        if tls.is_some() && config.endpoints.iter().any(|endpoint| endpoint.starts_with("http://")) {
            return invalid("ring.etcd.endpoints has an http:// URL, but ring.etcd.tls-* asks for TLS: use https://");
        }
        Ok(Self { endpoints: config.endpoints.clone(), user, tls, config: config.clone(), timeout: config.timeout })
    }

    /// Whether a user name is configured.
    pub(super) fn has_user(&self) -> bool {
        self.user.is_some()
    }

    /// The number of endpoints, which is at least one.
    pub(super) fn endpoint_count(&self) -> usize {
        self.endpoints.len()
    }

    /// The URL of each endpoint, without a final slash.
    pub(super) fn endpoint_urls(&self) -> Vec<String> {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let addresses =
            self.endpoints.iter().map(|text| text.split_once("://").map_or(&**text, |(_, address)| address));
        addresses.map(|address| format!("{scheme}://{}", address.trim_end_matches('/'))).collect()
    }

    /// The certificates for requests to those URLs. `None` if the HTTP client cannot use them.
    pub(super) fn http_certificates(&self) -> Option<HttpClientCertificates> {
        http_certificates(&self.config)
    }

    /// The timeout for one request, and for connecting.
    pub(super) fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Creates a client for one endpoint. If a user is configured, it logs in now; otherwise it connects on first use.
    pub(super) async fn connect(&self, endpoint: usize) -> Result<Client, Error> {
        let mut options = ConnectOptions::new()
            .with_timeout(self.timeout)
            .with_connect_timeout(self.timeout)
            .with_keep_alive(PING_EVERY, self.timeout)
            .with_keep_alive_while_idle(false)
            // An etcd node that has lost contact with the majority may have stale data, so it must not answer requests.
            .with_require_leader(true)
            .with_auto_token_refresh(true);
        if let Some(at_startup) = &self.tls {
            options = options.with_tls(tls(&self.config).unwrap_or_else(|_| at_startup.clone()));
        }
        let endpoint = [&self.endpoints[endpoint]];
        let Some((name, password)) = &self.user else { return Client::connect(endpoint, Some(options)).await };
        let log_in =
            |password: &Secret| Client::connect(endpoint, Some(options.clone().with_user(name, password.expose())));
        let latest = password.latest();
        let mut connected = log_in(&latest).await;
        // A new password may not be valid yet, or belong to a new user, whose name needs a restart.
        if connected.is_err() && latest != *password {
            connected = log_in(password).await;
        }
        match connected {
            // Authentication is disabled in etcd, or not enabled yet, so connect without credentials.
            Err(error) if super::has_message(&error, "authentication is not enabled") => {
                Client::connect(endpoint, Some(options)).await
            }
            connected => connected,
        }
    }
}

fn uses_tls(config: &EtcdConfig) -> bool {
    let named = [&config.tls_ca_path, &config.tls_cert_path, &config.tls_server_name];
    config.tls_enabled
        || named.iter().any(|text| !text.is_empty())
        || config.endpoints.iter().any(|endpoint| endpoint.starts_with("https://"))
}

fn tls(config: &EtcdConfig) -> Result<TlsOptions, MemberStoreError> {
    let mut tls = TlsOptions::new();
    tls = match config.tls_ca_path.as_str() {
        "" => tls.with_native_roots(),
        path => tls.ca_certificate(Certificate::from_pem(read_file("ring.etcd.tls-ca-path", path)?)),
    };
    if !config.tls_cert_path.is_empty() {
        let certificate = read_file("ring.etcd.tls-cert-path", &config.tls_cert_path)?;
        tls = tls.identity(Identity::from_pem(certificate, read_file("ring.etcd.tls-key-path", &config.tls_key_path)?));
    }
    if !config.tls_server_name.is_empty() {
        tls = tls.domain_name(&config.tls_server_name);
    }
    Ok(tls)
}

fn http_certificates(config: &EtcdConfig) -> Option<HttpClientCertificates> {
    // `tls` has reported the files that are configured and cannot be read.
    let [authority, certificate, key] =
        [&config.tls_ca_path, &config.tls_cert_path, &config.tls_key_path].map(|path| std::fs::read(path).ok());
    let identity = certificate.zip(key).map(|(certificate, key)| [certificate, key].join(&b'\n'));
    HttpClientCertificates::from_pem(authority.as_deref(), identity.as_deref()).ok()
}

fn read_file(key: &str, path: &str) -> Result<Vec<u8>, MemberStoreError> {
    std::fs::read(path).map_err(|error| MemberStoreError::Config(format!("{key}: cannot read {path}: {error}. This setting must name a readable PEM file for the TLS connection to etcd")))
}

impl std::fmt::Debug for Settings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Settings").field("endpoints", &self.endpoints).field("tls", &self.tls.is_some()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_cannot_be_is_told_by_its_key() {
        let base = EtcdConfig { endpoints: vec!["a:1".to_owned()], ..EtcdConfig::default() };
        let error = |config: EtcdConfig| Settings::new(&config).unwrap_err().to_string();
        assert!(Settings::new(&base).unwrap().tls.is_none());
        assert_eq!(error(EtcdConfig::default()), "ring.etcd.endpoints is empty");
        assert!(error(EtcdConfig { timeout: Duration::ZERO, ..base.clone() }).contains("ring.etcd.timeout"));
        assert!(error(EtcdConfig { tls_cert_path: "x".to_owned(), ..base.clone() }).contains("tls-key-path"));
        assert!(error(EtcdConfig { password: Secret::new("x"), ..base.clone() }).contains("username"));
        assert!(
            error(EtcdConfig { tls_ca_path: "no/such".to_owned(), ..base.clone() })
                .contains("tls-ca-path: cannot read")
        );
        let mixed = vec!["http://a:1".to_owned(), "https://b:1".to_owned()];
        assert!(error(EtcdConfig { endpoints: mixed, ..base }).contains("use https://"));
    }
}
