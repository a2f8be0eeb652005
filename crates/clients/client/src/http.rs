//! The HTTP client: unary Connect calls with protobuf bodies, and requests to the other routes of the public port.

use std::sync::{Arc, OnceLock};

use anyhow::{Context as _, anyhow, bail, ensure};
use axum::Router;
use axum::http::{Method, Request, Response, StatusCode, header};
use bytes::Bytes;
use flamelake_config::Secret;
use flamelake_runtime::boxed;
use flamelake_wire::ApiErrorBody;
use prost::Message;
use serde::de::DeserializeOwned;
use tower::ServiceExt as _;

use crate::error::{CallError, hint, parse_error};
use crate::options::ClientOptions;
use crate::redirects::{HttpClients, check_arrival};

/// The content types of requests.
pub(crate) const FORM_TYPE: &str = "application/x-www-form-urlencoded";
pub(crate) const JSON_TYPE: &str = "application/json";
const PROTO_TYPE: &str = "application/proto";
/// The route that returns cost reports: the total cost of the selected profiles, and tables such as the cost per function.
pub(crate) const READINGS_PATH: &str = "api/v1/readings";
const UPLOAD_OFFSET: &str = "upload-offset";
/// Maximum size of a response from an in-process route. It protects the server's memory, which all tenants share.
const IN_PROCESS_BYTES_MAX: usize = 256 << 20;

/// A client of one server, with the tenant and credentials to use. Clones share their connections and their warnings.
#[derive(Clone, Debug)]
pub struct Client {
    base: String,
    tenant: Option<String>,
    /// The headers in which the access check has recorded its results. Only a client within the server has any.
    access_headers: Vec<(&'static str, String)>,
    basic: Option<(String, Secret)>,
    transport: Transport,
    warnings: Arc<Warnings>,
}

#[derive(Clone, Debug)]
enum Transport {
    Network(Arc<HttpClients>),
    InProcess(Router),
}

/// The warnings about incomplete results that the server has sent in response headers. Only the first warning of each kind is kept.
#[derive(Debug, Default)]
struct Warnings {
    range_cut: OnceLock<String>,
    partial: OnceLock<String>,
    /// Whether to also record the warning headers in responses of `/api/v1/readings`. False by default, because the body of those responses
    /// already contains the same warnings.
    includes_reports: bool,
}

impl Client {
    /// Creates a client. This reads the TLS files, but does not connect yet.
    pub fn new(options: &ClientOptions) -> anyhow::Result<Self> {
        let url = &options.url;
        let base = if url.contains("://") { url.clone() } else { format!("http://{url}") };
        let base = base.trim_end_matches('/').to_owned();
        let transport = Transport::Network(Arc::new(HttpClients::new(options)?));
        Ok(Self {
            base,
            tenant: options.tenant.clone(),
            access_headers: Vec::new(),
            basic: None,
            transport,
            warnings: Arc::default(),
        })
    }

    /// Creates a client that calls the given routes in this process. It sends no credentials, so the caller must have
    /// checked that access to `tenant` is allowed.
    pub fn in_process(routes: Router, tenant: Option<String>) -> Self {
        let transport = Transport::InProcess(routes);
        Self {
            base: "the server".to_owned(),
            tenant,
            access_headers: Vec::new(),
            basic: None,
            transport,
            warnings: Arc::default(),
        }
    }

    /// Passes the headers that the access check has set, such as the caller's name, on to the routes of this process.
    pub fn with_access_headers(self, access_headers: Vec<(&'static str, String)>) -> Self {
        Self { access_headers, ..self }
    }

    /// Adds basic authentication.
    pub fn with_basic_auth(self, user: String, password: Secret) -> Self {
        Self { basic: Some((user, password)), ..self }
    }

    /// Returns a client with its own empty list of server warnings, which the existing clones do not share. Unlike other clients, it also
    /// records the warnings of `/api/v1/readings`.
    pub fn with_fresh_warning_list(self) -> Self {
        Self { warnings: Arc::new(Warnings { includes_reports: true, ..Warnings::default() }), ..self }
    }

    /// The server's address, without a trailing slash.
    pub fn base_url(&self) -> &str {
        &self.base
    }

    /// Returns the server's description of data that it left out of a response because it was damaged or missing. Only the first such
    /// warning is kept.
    pub fn missing_data_warning(&self) -> Option<&str> {
        self.warnings.partial.get().map(String::as_str)
    }

    /// Returns the server's warning about the first time range that it shortened because of a limit.
    pub fn shortened_range_warning(&self) -> Option<&str> {
        self.warnings.range_cut.get().map(String::as_str)
    }

    /// Returns a sentence for each way in which the responses so far were incomplete.
    pub fn warnings(&self) -> Vec<String> {
        let partial = self.missing_data_warning().map(|what| format!("The server could not read all data ({what})."));
        self.shortened_range_warning().map(str::to_owned).into_iter().chain(partial).collect()
    }

    /// Calls a Connect method, written as `package.Service/Method`.
    pub async fn call_connect_method<Answer: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Result<Answer, CallError> {
        let bytes = self.call_connect_method_with_bytes(method, request.encode_to_vec()).await?;
        let answer = Answer::decode(bytes).with_context(|| {
            format!("cannot read the server's response to {method}: check that it runs the same release")
        });
        Ok(answer?)
    }

    /// Calls a Connect method with a request that is already encoded as protobuf, and returns the response undecoded.
    /// [`Self::call_connect_method`] does the encoding and decoding for you.
    #[boxed]
    pub(crate) async fn call_connect_method_with_bytes(&self, method: &str, body: Vec<u8>) -> Result<Bytes, CallError> {
        // The `accept` header tells the server that label names in the response may contain dots and dashes.
        let headers = [
            ("content-type", PROTO_TYPE),
            ("connect-protocol-version", "1"),
            ("accept", "*/*;allow-utf8-labelnames=true"),
        ];
        let response = self.send(Method::POST, method, &headers, body.into()).await?;
        // Check the content type as well, because a program that is not Flamelake may return a web page with status 200
        // for every path.
        if content_type(&response) == PROTO_TYPE.as_bytes() {
            self.read_body(response)
        } else {
            Err(self.to_error(&response))
        }
    }

    /// Posts a body of any content type, and returns the response body. For an error status, the error holds the server's error code and
    /// message, if the response contains them.
    #[boxed]
    pub async fn post_body(&self, path: &str, content_type: &str, body: Bytes) -> Result<Bytes, CallError> {
        self.read_body(self.send(Method::POST, path, &[("content-type", content_type)], body).await?)
    }

    /// Posts the part of a resumable upload that starts at `offset`.
    pub async fn post_upload_part(&self, path: &str, offset: u64, body: Bytes) -> Result<Bytes, CallError> {
        self.read_body(self.send(Method::POST, path, &[(UPLOAD_OFFSET, &offset.to_string())], body).await?)
    }

    /// Returns how many bytes of an upload the server has, or `None` if no upload is in progress.
    pub async fn fetch_uploaded_byte_count(&self, path: &str) -> Result<Option<u64>, CallError> {
        let response = self.send(Method::HEAD, path, &[], Bytes::new()).await?;
        Ok(response.headers().get(UPLOAD_OFFSET).and_then(|offset| offset.to_str().ok()?.parse().ok()))
    }

    pub(crate) async fn get_json<T: DeserializeOwned>(&self, path: &str) -> Result<T, CallError> {
        self.decode_json_response(self.send(Method::GET, path, &[], Bytes::new()).await?)
    }

    /// Fetches a path as text. If the request fails, the error contains the response body.
    pub async fn get_text(&self, path: &str) -> anyhow::Result<String> {
        read_text(&self.send(Method::GET, path, &[], Bytes::new()).await?)
    }

    /// Posts a form that is already URL-encoded, and returns the response as text.
    pub async fn post_form(&self, path: &str, form: &str) -> anyhow::Result<String> {
        read_text(&self.send(Method::POST, path, &[("content-type", FORM_TYPE)], form.to_owned().into()).await?)
    }

    /// Posts JSON, and returns the response as text.
    pub async fn post_json(&self, path: &str, json: String) -> anyhow::Result<String> {
        read_text(&self.send(Method::POST, path, &[("content-type", JSON_TYPE)], json.into()).await?)
    }

    /// Sends a request with the client's tenant and credentials, and returns the response whatever its status. `path` has no leading slash.
    #[boxed]
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> anyhow::Result<Response<Bytes>> {
        let headers = headers.iter().copied().chain(self.tenant.as_deref().map(|tenant| ("x-scope-orgid", tenant)));
        let headers = headers.chain(self.access_headers.iter().map(|(name, value)| (*name, value.as_str())));
        // Remove in 0.10.0: without this header, a server of 0.8.0 hides incidents from our commands.
        let headers = headers.chain([("x-flamelake-knows", "incidents")]);
        let response = match &self.transport {
            Transport::Network(http) => {
                let request = http.first().request(method, format!("{}/{path}", self.base)).body(body);
                let request = headers.fold(request, |request, (name, value)| request.header(name, value));
                self.send_over_network(http, path, request).await?
            }
            Transport::InProcess(routes) => {
                let request = Request::builder().method(method).uri(format!("/{path}"));
                let request = headers.fold(request, |request, (name, value)| request.header(name, value));
                let request = request
                    .body(axum::body::Body::from(body))
                    .context("the query is too long for a URL: shorten its selector or filter")?;
                let (parts, body) = routes.clone().oneshot(request).await?.into_parts();
                let body = axum::body::to_bytes(body, IN_PROCESS_BYTES_MAX).await;
                Response::from_parts(
                    parts,
                    body.context("the query result is too large: select fewer series or a shorter time range")?,
                )
            }
        };
        let Warnings { range_cut, partial, includes_reports } = &*self.warnings;
        for (name, first) in [("x-flamelake-range-cut", range_cut), ("x-flamelake-partial", partial)] {
            if let Some(text) = response.headers().get(name).filter(|_| *includes_reports || path != READINGS_PATH) {
                first.get_or_init(|| String::from_utf8_lossy(text.as_bytes()).into_owned());
            }
        }
        Ok(response)
    }

    async fn send_over_network(
        &self,
        http: &HttpClients,
        path: &str,
        mut request: reqwest::RequestBuilder,
    ) -> anyhow::Result<Response<Bytes>> {
        if let Some((user, password)) = &self.basic {
            request = request.basic_auth(user, Some(password.expose()));
        }
        let request = request.build().map_err(|error| self.connection_error(&error))?;
        let requested = request.url().clone();
        let has_credentials = http.has_token() || request.headers().contains_key(header::AUTHORIZATION);
        let copy = request.try_clone();
        let mut received = http.first().execute(request).await.map_err(|error| self.connection_error(&error))?;
        if let Some(request) = copy
            && let Some(second) = http.for_second_attempt(request.method(), &received)?
        {
            received = second.execute(request).await.map_err(|error| self.connection_error(&error))?;
        }
        check_arrival(&requested, path, has_credentials, &received)?;
        let mut response = Response::new(Bytes::new());
        *response.status_mut() = received.status();
        *response.headers_mut() = received.headers().clone();
        *response.body_mut() = received
            .bytes()
            .await
            .with_context(|| format!("the response of {} is incomplete: try again", self.base))?;
        Ok(response)
    }

    /// Decodes the JSON body of a successful response. For an error status, it returns a `CallError` with the server's error code and
    /// message, if the body contains them.
    pub fn decode_json_response<T: DeserializeOwned>(&self, response: Response<Bytes>) -> Result<T, CallError> {
        let decoded = serde_json::from_slice(&self.read_body(response)?);
        Ok(decoded.context("cannot read the server's response: check that it runs the same release")?)
    }

    fn read_body(&self, response: Response<Bytes>) -> Result<Bytes, CallError> {
        if response.status().is_success() { Ok(response.into_body()) } else { Err(self.to_error(&response)) }
    }

    fn to_error(&self, response: &Response<Bytes>) -> CallError {
        let base = &self.base;
        let status = response.status();
        match parse_error(content_type(response), response.body()) {
            Some(refusal) => refusal.into(),
            None => anyhow!("{base} returned {status} without a Flamelake error message: check that this URL points to the public port of a Flamelake server (4040 by default)").into(),
        }
    }

    /// Turns a transport error into a message that names the server and the root cause.
    fn connection_error(&self, error: &reqwest::Error) -> anyhow::Error {
        let mut cause: &dyn std::error::Error = error;
        while let Some(deeper) = cause.source() {
            cause = deeper;
        }
        if !error.is_connect() && ["Broken pipe", "reset by peer"].iter().any(|words| cause.to_string().contains(words))
        {
            return anyhow!(
                "the server at {} closed the connection during the request. Check that the server is still running, and that the request does not exceed the size limit of the server or of a proxy",
                self.base
            );
        }
        anyhow!("cannot reach {}: {cause}; specify another server with --url", self.base)
    }
}

fn read_text(response: &Response<Bytes>) -> anyhow::Result<String> {
    let status = response.status();
    let text = String::from_utf8_lossy(response.body());
    if status == StatusCode::UNAUTHORIZED {
        let message =
            serde_json::from_str::<ApiErrorBody>(&text).map_or_else(|_| text.trim().to_owned(), |body| body.message);
        bail!("{message}{} ({status})", hint(&message));
    }
    ensure!(status.is_success(), "{} ({status})", text.trim());
    Ok(text.into_owned())
}

pub(crate) fn content_type(response: &Response<Bytes>) -> &[u8] {
    response.headers().get(header::CONTENT_TYPE).map_or(&[], header::HeaderValue::as_bytes)
}

/// Whether a response has the content type JSON. This tells two kinds of 404 apart. With JSON, the requested object was not found; without
/// JSON, the route does not exist.
pub fn has_json_content_type(response: &Response<Bytes>) -> bool {
    content_type(response).starts_with(JSON_TYPE.as_bytes())
}
