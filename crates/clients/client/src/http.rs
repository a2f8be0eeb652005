//! The HTTP client: unary Connect calls with protobuf bodies, and requests to the other routes of the public port.

use std::sync::{Arc, OnceLock};

use anyhow::{Context as _, anyhow, bail};
use bytes::Bytes;
use flamelake_config::Secret;
use flamelake_runtime::boxed;
use prost::Message;
use reqwest::header;

use crate::error::{CallError, ServerError, hint};
use crate::options::{ClientOptions, builder};

const UPLOAD_OFFSET: &str = "upload-offset";
/// The response header in which the server names the damaged or missing data that a result omits.
pub const PARTIAL_HEADER: &str = "x-flamelake-partial";
/// The response header in which the server says that a limit has cut the range of a query.
pub const RANGE_CUT_HEADER: &str = "x-flamelake-range-cut";

/// The first value of each header that qualifies a result.
#[derive(Debug, Default)]
struct Warnings {
    range_cut: OnceLock<String>,
    partial: OnceLock<String>,
}

/// A client of one server, with the tenant and credentials to use. Clones share their connections.
#[derive(Clone, Debug)]
pub struct Client {
    base: String,
    tenant: Option<String>,
    basic: Option<(String, Secret)>,
    http: reqwest::Client,
    warnings: Arc<Warnings>,
}

impl Client {
    /// Creates a client. This reads the TLS files, but does not connect yet.
    pub fn new(options: &ClientOptions) -> anyhow::Result<Self> {
        let url = &options.url;
        let base = if url.contains("://") { url.clone() } else { format!("http://{url}") };
        let is_plain = base.starts_with("http://") && options.tls_ca.is_none();
        let http = match builder(options)?.build() {
            // Building fails on a machine without CA certificates, but plain HTTP does not need any.
            Err(_) if is_plain => builder(options)?.tls_certs_only([]).build()?,
            built => built.context(
                "TLS cannot be set up: install the package ca-certificates, or specify the server's CA certificate with --tls-ca",
            )?,
        };
        let base = base.trim_end_matches('/').to_owned();
        Ok(Self { base, tenant: options.tenant.clone(), basic: None, http, warnings: Arc::default() })
    }

    /// Returns a sentence for each way in which the responses so far were incomplete. Clones share them. Reports are not included, because
    /// they have notes of their own.
    pub fn warnings(&self) -> Vec<String> {
        let partial = self.warnings.partial.get().map(|what| format!("The server could not read all data ({what})."));
        self.warnings.range_cut.get().cloned().into_iter().chain(partial).collect()
    }

    fn record_warnings(&self, response: &reqwest::Response) {
        for (name, first) in [(RANGE_CUT_HEADER, &self.warnings.range_cut), (PARTIAL_HEADER, &self.warnings.partial)] {
            if let Some(text) = response.headers().get(name) {
                first.get_or_init(|| String::from_utf8_lossy(text.as_bytes()).into_owned());
            }
        }
    }

    /// Adds basic authentication to Connect calls.
    pub fn with_basic_auth(self, user: String, password: Secret) -> Self {
        Self { basic: Some((user, password)), ..self }
    }

    /// Calls a Connect method, written as `package.Service/Method`.
    pub async fn call<Answer: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Result<Answer, CallError> {
        let bytes = self.call_raw(method, request.encode_to_vec()).await?;
        let answer = Answer::decode(bytes).with_context(|| format!("cannot read the server's response to {method}"));
        Ok(answer?)
    }

    /// Like [`Self::call`], with an encoded request and response.
    #[boxed]
    pub async fn call_raw(&self, method: &str, body: Vec<u8>) -> Result<Bytes, CallError> {
        let mut request = self
            .http
            .post(format!("{}/{method}", self.base))
            .header(header::CONTENT_TYPE, "application/proto")
            .header("connect-protocol-version", "1")
            // Allow label names with dots and dashes in the response.
            .header(header::ACCEPT, "*/*;allow-utf8-labelnames=true")
            .body(body);
        if let Some((user, password)) = &self.basic {
            request = request.basic_auth(user, Some(password.expose()));
        }
        if let Some(tenant) = &self.tenant {
            request = request.header("x-scope-orgid", tenant);
        }
        let response = request.send().await.map_err(|error| self.connection_error(error))?;
        self.record_warnings(&response);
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

    /// Posts a body of any content type. Errors are reported as for a Connect call.
    #[boxed]
    pub async fn post_body(&self, path: &str, content_type: &str, body: Bytes) -> Result<Bytes, CallError> {
        let request =
            self.http.post(format!("{}/{path}", self.base)).header(header::CONTENT_TYPE, content_type).body(body);
        self.send_for_bytes(request).await
    }

    /// Posts the part of a resumable upload that starts at `offset`.
    pub async fn post_at(&self, path: &str, offset: u64, body: Bytes) -> Result<Bytes, CallError> {
        self.send_for_bytes(self.http.post(format!("{}/{path}", self.base)).header(UPLOAD_OFFSET, offset).body(body))
            .await
    }

    /// Returns how many bytes of an upload the server has, or `None` if no upload is in progress.
    pub async fn upload_offset(&self, path: &str) -> Result<Option<u64>, CallError> {
        let mut request = self.http.head(format!("{}/{path}", self.base));
        if let Some(tenant) = &self.tenant {
            request = request.header("x-scope-orgid", tenant);
        }
        let response = request.send().await.map_err(|error| self.connection_error(error))?;
        Ok(response.headers().get(UPLOAD_OFFSET).and_then(|offset| offset.to_str().ok()?.parse().ok()))
    }

    async fn send_for_bytes(&self, mut request: reqwest::RequestBuilder) -> Result<Bytes, CallError> {
        if let Some(tenant) = &self.tenant {
            request = request.header("x-scope-orgid", tenant);
        }
        let response = request.send().await.map_err(|error| self.connection_error(error))?;
        self.read_body(response).await
    }

    /// Returns the body of a successful response. Errors are reported as for a Connect call.
    pub async fn read_body(&self, response: reqwest::Response) -> Result<Bytes, CallError> {
        let status = response.status();
        let content_type = response.headers().get(header::CONTENT_TYPE).cloned();
        let bytes = response.bytes().await.with_context(|| format!("the response of {} is incomplete", self.base))?;
        if status.is_success() {
            return Ok(bytes);
        }
        match ServerError::parse(content_type.as_ref().map_or(&[][..], header::HeaderValue::as_bytes), &bytes) {
            Some(refusal) => Err(refusal.into()),
            None => {
                Err(anyhow!("{} returned {status}: check that it is the public port of a Flamelake server", self.base)
                    .into())
            }
        }
    }

    /// Starts a request with the client's token and tenant. The path must begin with a slash.
    pub fn request(&self, method: reqwest::Method, path: &str) -> reqwest::RequestBuilder {
        let request = self.http.request(method, format!("{}{path}", self.base));
        match &self.tenant {
            Some(tenant) => request.header("x-scope-orgid", tenant),
            None => request,
        }
    }

    /// The server's address, without a trailing slash.
    pub fn base(&self) -> &str {
        &self.base
    }

    /// Fetches a path as text. If the request fails, the error contains the response body.
    #[boxed]
    pub async fn get_text(&self, path: &str) -> anyhow::Result<String> {
        self.send_for_text(self.http.get(format!("{}/{path}", self.base))).await
    }

    /// Posts a form that is already URL-encoded, and returns the response as text.
    #[boxed]
    pub async fn post_form(&self, path: &str, form: &str) -> anyhow::Result<String> {
        let request = self.http.post(format!("{}/{path}", self.base));
        self.send_for_text(
            request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded").body(form.to_owned()),
        )
        .await
    }

    /// Posts JSON, and returns the response as text.
    #[boxed]
    pub async fn post_json(&self, path: &str, json: String) -> anyhow::Result<String> {
        let request = self.http.post(format!("{}/{path}", self.base));
        self.send_for_text(request.header(header::CONTENT_TYPE, "application/json").body(json)).await
    }

    async fn send_for_text(&self, mut request: reqwest::RequestBuilder) -> anyhow::Result<String> {
        if let Some(tenant) = &self.tenant {
            request = request.header("x-scope-orgid", tenant);
        }
        let response = request.send().await.map_err(|error| self.connection_error(error))?;
        self.record_warnings(&response);
        let status = response.status();
        let text = response.text().await.with_context(|| format!("the response of {} is incomplete", self.base))?;
        let hint = if status == reqwest::StatusCode::UNAUTHORIZED { hint(&text) } else { "" };
        if status.is_success() { Ok(text) } else { bail!("{}{hint} ({status})", text.trim()) }
    }

    /// Turns a transport error into a message that names the server and the root cause.
    pub fn connection_error(&self, error: reqwest::Error) -> anyhow::Error {
        let mut cause: &dyn std::error::Error = &error;
        while let Some(deeper) = cause.source() {
            cause = deeper;
        }
        if !error.is_connect() && ["Broken pipe", "reset by peer"].iter().any(|words| cause.to_string().contains(words))
        {
            return anyhow!(
                "{} closed the connection: it has stopped, or the request is larger than its limit or that of a proxy",
                self.base
            );
        }
        anyhow!("cannot reach {}: {cause}; specify another server with --url", self.base)
    }
}
