//! The address, tenant, credentials and TLS files of a client, and the HTTP settings that follow from them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use flamelake_config::Secret;
use flamelake_outgoing::{HttpClientCertificates, HttpOptions, RedirectPolicy};
use reqwest::header;

/// Maximum time to wait for one response.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Which server a client talks to, and with which identity.
#[derive(Clone, Debug, Default)]
pub struct ClientOptions {
    /// Address of the server's public port. Without a scheme, `http://` is assumed.
    pub url: String,
    /// The tenant, which is sent in the `X-Scope-OrgID` header.
    pub tenant: Option<String>,
    /// The request token, which is sent as a bearer token.
    pub token: Option<Secret>,
    /// PEM file with the CA certificates to trust instead of those of this machine.
    pub tls_ca: Option<PathBuf>,
    /// PEM file with a client certificate. It may also contain the private key.
    pub tls_cert: Option<PathBuf>,
    /// PEM file with the private key of `tls_cert`.
    pub tls_key: Option<PathBuf>,
}

impl ClientOptions {
    /// Builds an HTTP client with the token and the certificates. This reads the TLS files, but does not connect yet.
    pub fn http_client(&self) -> anyhow::Result<reqwest::Client> {
        self.http_client_with(RedirectPolicy::Anywhere)
    }

    pub(crate) fn http_client_with(&self, redirects: RedirectPolicy) -> anyhow::Result<reqwest::Client> {
        let mut options = HttpOptions { redirects, ..HttpOptions::new(TIMEOUT) };
        if let Some(token) = &self.token {
            let value = header::HeaderValue::from_str(&format!("Bearer {}", token.expose()));
            let mut value = value.map_err(|_| {
                anyhow!(
                    "--token contains characters that are not allowed in a token, such as a line break: copy it again"
                )
            })?;
            value.set_sensitive(true);
            options.headers.insert(header::AUTHORIZATION, value);
        }
        let identity = self.tls_cert.as_ref().map(|file| identity(file, self.tls_key.as_deref())).transpose()?;
        let ca_file = self.tls_ca.as_deref();
        let read = || {
            HttpClientCertificates::from_pem(ca_file.map(std::fs::read).transpose()?.as_deref(), identity.as_deref())
        };
        // Name the `--tls-ca` file in any error here. The client certificate cannot be the cause, because it has already been validated.
        options.certificates =
            read().with_context(|| format!("--tls-ca {}", ca_file.unwrap_or_else(|| Path::new("")).display()))?;
        options.needs_tls = self.url.starts_with("https:");
        options.build_client().context(
            "TLS cannot be set up: install the package ca-certificates, or specify the server's CA certificate with --tls-ca",
        )
    }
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
    HttpClientCertificates::from_pem(None, Some(&pem)).with_context(|| format!("--tls-cert {}", cert.display()))?;
    Ok(pem)
}
