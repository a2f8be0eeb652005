//! The address, tenant, credentials and TLS files of a client, and the HTTP settings that follow from them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use flamelake_config::Secret;
use reqwest::header;

/// Maximum time to wait for one response.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Which server a client talks to, and with which identity.
#[derive(Clone, Debug, Default)]
pub struct ClientOptions {
    /// Address of the server's public port. Without a scheme, `http://` is assumed.
    pub url: String,
    /// Sent in the header `X-Scope-OrgID`.
    pub tenant: Option<String>,
    /// Sent as a bearer token.
    pub token: Option<Secret>,
    /// PEM file with the CA certificates to trust instead of those of this machine.
    pub tls_ca: Option<PathBuf>,
    /// PEM file with a client certificate. It may also contain the private key.
    pub tls_cert: Option<PathBuf>,
    /// PEM file with the private key of `tls_cert`.
    pub tls_key: Option<PathBuf>,
}

/// Configures what all requests have in common: the token, the certificates and the timeout.
pub(crate) fn builder(options: &ClientOptions) -> anyhow::Result<reqwest::ClientBuilder> {
    let mut headers = header::HeaderMap::new();
    if let Some(token) = &options.token {
        let value = header::HeaderValue::from_str(&format!("Bearer {}", token.expose()));
        let mut value = value.map_err(|_| anyhow!("--token contains characters that are not allowed in a token"))?;
        value.set_sensitive(true);
        headers.insert(header::AUTHORIZATION, value);
    }
    let mut http = reqwest::Client::builder().timeout(TIMEOUT).default_headers(headers);
    let identity = options.tls_cert.as_ref().map(|file| identity(file, options.tls_key.as_deref())).transpose()?;
    if let Some(file) = &options.tls_ca {
        let configure = || crate::trust::configure(&std::fs::read(file)?, identity.as_deref());
        http = http.tls_backend_preconfigured(configure().with_context(|| format!("--tls-ca {}", file.display()))?);
    } else if let Some(pem) = &identity {
        http = http.identity(reqwest::Identity::from_pem(pem)?);
    }
    Ok(if is_this_machine(&options.url) { http.no_proxy() } else { http })
}

/// A proxy would take such an address for its own, and must not get the user's files.
fn is_this_machine(address: &str) -> bool {
    let url = url::Url::parse(&format!("http://{}", address.split_once("://").map_or(address, |(_, rest)| rest)));
    let host = url.as_ref().ok().and_then(url::Url::host_str).unwrap_or_default().trim_matches(['[', ']', '.']);
    host.rsplit('.').next() == Some("localhost")
        || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.to_canonical().is_loopback() || ip.is_unspecified())
}

/// Reads a client certificate and its private key, from one file or from two.
fn identity(cert: &Path, key: Option<&Path>) -> anyhow::Result<Vec<u8>> {
    let mut pem = std::fs::read(cert).with_context(|| format!("--tls-cert {}", cert.display()))?;
    if let Some(key) = key {
        pem.push(b'\n');
        pem.extend(std::fs::read(key).with_context(|| format!("--tls-key {}", key.display()))?);
    }
    let has = |what: &str| pem.windows(what.len()).any(|part| part == what.as_bytes());
    ensure!(has("-----BEGIN CERTIFICATE-----"), "--tls-cert {}: the file contains no PEM certificate", cert.display());
    ensure!(
        has("PRIVATE KEY-----"),
        "--tls-cert {}: the private key is missing: append it to this file, or specify its file with --tls-key",
        cert.display()
    );
    reqwest::Identity::from_pem(&pem).with_context(|| format!("--tls-cert {}", cert.display()))?;
    Ok(pem)
}
