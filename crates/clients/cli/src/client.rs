//! Connect unary calls with protobuf bodies.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use bytes::Bytes;
use prost::Message;
use reqwest::header;
use serde::Deserialize;

use flamelake_config::Secret;
use flamelake_runtime::Backoff;
use flamelake_runtime::clock::SystemClock;

use super::Target;

/// Longest wait for one answer.
const TIMEOUT: Duration = Duration::from_secs(300);

/// A request is tried so often while the server says that it cannot take it just now.
const ATTEMPTS_MAX: u32 = 6;
const FIRST_WAIT: Duration = Duration::from_millis(250);

const UPLOAD_OFFSET: &str = "upload-offset";

/// A server, seen from outside.
#[derive(Clone, Debug)]
pub(super) struct Client {
    base: String,
    tenant: Option<String>,
    basic: Option<(String, Secret)>,
    http: reqwest::Client,
}

/// An error as the server words it.
#[derive(Debug, Deserialize)]
struct ServerError {
    code: String,
    #[serde(default)]
    message: String,
}

impl From<ServerError> for CallError {
    fn from(ServerError { code, message }: ServerError) -> Self {
        let hint = if code == "unauthenticated" { hint(&message) } else { "" };
        Self::Refused { code, message: message + hint }
    }
}

/// What of the command line is missing, where the server speaks of headers.
fn hint(message: &str) -> &'static str {
    if message.contains("no org id") {
        "; specify the tenant with --tenant or FLAMELAKE_TENANT"
    } else {
        "; specify a token with --token-file, --token or FLAMELAKE_TOKEN, or sign in with flamelake login"
    }
}

/// What a call came to.
#[derive(Debug, thiserror::Error)]
pub(super) enum CallError {
    /// The server said no.
    #[error("{message} ({code})")]
    Refused {
        /// Of Connect.
        code: String,
        /// Its words.
        message: String,
    },
    /// The server was not reached, or answered something else than its API.
    #[error(transparent)]
    Other(#[from] anyhow::Error),
}

impl CallError {
    /// May the same request succeed a moment later?
    pub(super) fn is_passing(&self) -> bool {
        matches!(self, Self::Refused { code, .. } if code == "unavailable" || code == "resource_exhausted")
    }
}

/// Repeats a call while the server says that it cannot take it just now.
pub(super) async fn patiently<T>(call: impl AsyncFn() -> Result<T, CallError>) -> Result<T, CallError> {
    let (clock, mut backoff) = (SystemClock::shared(), Backoff::new(FIRST_WAIT, Duration::MAX));
    for _ in 1..ATTEMPTS_MAX {
        match call().await {
            Err(error) if error.is_passing() => clock.sleep(backoff.next_pause()).await,
            other => return other,
        }
    }
    call().await
}

/// What all requests have in common: credentials, authorities, a time limit.
fn builder(target: &Target) -> anyhow::Result<reqwest::ClientBuilder> {
    let mut headers = header::HeaderMap::new();
    if let Some(token) = &target.token {
        let value = header::HeaderValue::from_str(&format!("Bearer {}", token.expose()));
        let mut value = value.map_err(|_| anyhow!("--token contains characters that are not allowed in a token"))?;
        value.set_sensitive(true);
        headers.insert(header::AUTHORIZATION, value);
    }
    let mut http = reqwest::Client::builder().timeout(TIMEOUT).default_headers(headers);
    if let Some(file) = &target.tls_ca {
        let pem = std::fs::read(file).with_context(|| format!("--tls-ca {}", file.display()))?;
        let authorities = reqwest::Certificate::from_pem_bundle(&pem);
        http = http.tls_certs_only(authorities.with_context(|| format!("--tls-ca {}", file.display()))?);
    }
    if let Some(file) = &target.tls_cert {
        http = http.identity(identity(file, target.tls_key.as_deref())?);
    }
    Ok(http)
}

/// A certificate and its key, from one file or two.
fn identity(cert: &Path, key: Option<&Path>) -> anyhow::Result<reqwest::Identity> {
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
    reqwest::Identity::from_pem(&pem).with_context(|| format!("--tls-cert {}", cert.display()))
}

impl Client {
    pub(super) fn new(target: &Target) -> anyhow::Result<Self> {
        let url = &target.url;
        let base = if url.contains("://") { url.clone() } else { format!("http://{url}") };
        let is_plain = base.starts_with("http://") && target.tls_ca.is_none();
        let http = match builder(target)?.build() {
            // A machine without any authority can still talk to its own server.
            Err(_) if is_plain => builder(target)?.tls_certs_only([]).build()?,
            built => built.context(
                "TLS cannot be set up: install the package ca-certificates, or specify the server's CA certificate with --tls-ca",
            )?,
        };
        Ok(Self { base: base.trim_end_matches('/').to_owned(), tenant: target.tenant.clone(), basic: None, http })
    }

    /// The same with basic authentication.
    pub(super) fn with_basic(self, user: String, password: Secret) -> Self {
        Self { basic: Some((user, password)), ..self }
    }

    /// Calls `package.Service/Method`.
    pub(super) async fn call<Answer: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Result<Answer, CallError> {
        let bytes = self.call_raw(method, request.encode_to_vec()).await?;
        let answer = Answer::decode(bytes).with_context(|| format!("cannot read the server's response to {method}"));
        Ok(answer?)
    }

    /// The same with bytes.
    pub(super) async fn call_raw(&self, method: &str, body: Vec<u8>) -> Result<Bytes, CallError> {
        let mut request = self
            .http
            .post(format!("{}/{method}", self.base))
            .header(header::CONTENT_TYPE, "application/proto")
            .header("connect-protocol-version", "1")
            // Names of labels with dots and dashes too.
            .header(header::ACCEPT, "*/*;allow-utf8-labelnames=true")
            .body(body);
        if let Some((user, password)) = &self.basic {
            request = request.basic_auth(user, Some(password.expose()));
        }
        if let Some(tenant) = &self.tenant {
            request = request.header("x-scope-orgid", tenant);
        }
        let response = request.send().await.map_err(|error| self.unreachable(error))?;
        let status = response.status();
        let is_proto = response.headers().get(header::CONTENT_TYPE).is_some_and(|kind| kind == "application/proto");
        let bytes = response.bytes().await.with_context(|| format!("the response of {} is incomplete", self.base))?;
        match serde_json::from_slice::<ServerError>(&bytes) {
            _ if status.is_success() && is_proto => Ok(bytes),
            Ok(refusal) => Err(refusal.into()),
            Err(_) => {
                Err(anyhow!("{} returned {status}: check that it is the public port of a Flamelake server", self.base)
                    .into())
            }
        }
    }

    /// Posts a body of any kind; a refusal is told as that of a call.
    pub(super) async fn post_body(&self, path: &str, content_type: &str, body: Bytes) -> Result<Bytes, CallError> {
        let request =
            self.http.post(format!("{}/{path}", self.base)).header(header::CONTENT_TYPE, content_type).body(body);
        self.posted(request).await
    }

    /// Posts bytes of an upload from this offset on.
    pub(super) async fn post_at(&self, path: &str, offset: u64, body: Bytes) -> Result<Bytes, CallError> {
        self.posted(self.http.post(format!("{}/{path}", self.base)).header(UPLOAD_OFFSET, offset).body(body)).await
    }

    /// How far an upload has come; `None` if none is under way.
    pub(super) async fn upload_offset(&self, path: &str) -> Result<Option<u64>, CallError> {
        let mut request = self.http.head(format!("{}/{path}", self.base));
        if let Some(tenant) = &self.tenant {
            request = request.header("x-scope-orgid", tenant);
        }
        let response = request.send().await.map_err(|error| self.unreachable(error))?;
        Ok(response.headers().get(UPLOAD_OFFSET).and_then(|offset| offset.to_str().ok()?.parse().ok()))
    }

    async fn posted(&self, mut request: reqwest::RequestBuilder) -> Result<Bytes, CallError> {
        if let Some(tenant) = &self.tenant {
            request = request.header("x-scope-orgid", tenant);
        }
        let response = request.send().await.map_err(|error| self.unreachable(error))?;
        let status = response.status();
        let bytes = response.bytes().await.with_context(|| format!("the response of {} is incomplete", self.base))?;
        match serde_json::from_slice::<ServerError>(&bytes) {
            _ if status.is_success() => Ok(bytes),
            Ok(refusal) => Err(refusal.into()),
            Err(_) => {
                Err(anyhow!("{} returned {status}: check that it is the public port of a Flamelake server", self.base)
                    .into())
            }
        }
    }

    /// A request to a path that begins with a slash, as whoever gave the command.
    pub(super) fn request(&self, method: reqwest::Method, path: &str) -> reqwest::RequestBuilder {
        let request = self.http.request(method, format!("{}{path}", self.base));
        match &self.tenant {
            Some(tenant) => request.header("x-scope-orgid", tenant),
            None => request,
        }
    }

    /// The server's address, without a slash at its end.
    pub(super) fn base(&self) -> &str {
        &self.base
    }

    /// A plain page; the error carries what the server said.
    pub(super) async fn get_text(&self, path: &str) -> anyhow::Result<String> {
        self.plain(self.http.get(format!("{}/{path}", self.base))).await
    }

    /// Posts a form that is encoded already.
    pub(super) async fn post_form(&self, path: &str, form: &str) -> anyhow::Result<String> {
        let request = self.http.post(format!("{}/{path}", self.base));
        self.plain(request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded").body(form.to_owned()))
            .await
    }

    /// Posts JSON.
    pub(super) async fn post_json(&self, path: &str, json: String) -> anyhow::Result<String> {
        let request = self.http.post(format!("{}/{path}", self.base));
        self.plain(request.header(header::CONTENT_TYPE, "application/json").body(json)).await
    }

    async fn plain(&self, mut request: reqwest::RequestBuilder) -> anyhow::Result<String> {
        if let Some(tenant) = &self.tenant {
            request = request.header("x-scope-orgid", tenant);
        }
        let response = request.send().await.map_err(|error| self.unreachable(error))?;
        let status = response.status();
        let text = response.text().await.with_context(|| format!("the response of {} is incomplete", self.base))?;
        let hint = if status == reqwest::StatusCode::UNAUTHORIZED { hint(&text) } else { "" };
        if status.is_success() { Ok(text) } else { bail!("{}{hint} ({status})", text.trim()) }
    }

    pub(super) fn unreachable(&self, error: reqwest::Error) -> anyhow::Error {
        let mut cause: &dyn std::error::Error = &error;
        while let Some(deeper) = cause.source() {
            cause = deeper;
        }
        anyhow!("cannot reach {}: {cause}; specify another server with --url", self.base)
    }
}
