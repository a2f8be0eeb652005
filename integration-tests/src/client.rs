//! A client for every public protocol, so that a test can send the same request over each of them.

use std::io::{Read as _, Write as _};
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use flate2::Compression;
use prost::Message;
use reqwest::header::{CONTENT_ENCODING, CONTENT_TYPE};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tonic::codec::CompressionEncoding;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;

/// The protocol and encoding of an RPC call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Connect unary with JSON.
    ConnectJson,
    /// Connect unary with gzip-compressed JSON.
    ConnectJsonGzip,
    /// Connect unary with binary protobuf.
    ConnectProto,
    /// Connect unary with gzip-compressed binary protobuf.
    ConnectProtoGzip,
    /// gRPC over cleartext HTTP/2.
    Grpc,
    /// gRPC over cleartext HTTP/2, with gzip in both directions.
    GrpcGzip,
    /// gRPC-Web over HTTP/1.1.
    GrpcWeb,
}

impl Protocol {
    /// Every protocol, for tests that loop over them.
    pub const ALL: [Self; 7] = [
        Self::ConnectJson,
        Self::ConnectJsonGzip,
        Self::ConnectProto,
        Self::ConnectProtoGzip,
        Self::Grpc,
        Self::GrpcGzip,
        Self::GrpcWeb,
    ];
}

/// An error that the server returned. gRPC status codes are translated to their Connect names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RpcError {
    /// The Connect code, such as `invalid_argument`.
    pub code: String,
    /// The server's error message.
    pub message: String,
}

impl std::fmt::Display for RpcError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.code, self.message)
    }
}

impl std::error::Error for RpcError {}

/// The result of an RPC call. The outer error means that the server did not respond or violated the protocol. The inner one is an error
/// that the server returned.
pub type RpcResult<T> = anyhow::Result<Result<T, RpcError>>;

/// A client for one server, with an optional tenant and credentials. Cloning it is cheap.
#[derive(Clone, Debug)]
pub struct Client {
    http: reqwest::Client,
    base: String,
    tenant: Option<String>,
    authorization: Option<String>,
}

impl Client {
    /// Creates a client for plain HTTP that sends no tenant. `base` is the server's URL without a trailing slash.
    pub fn new(base: &str) -> Self {
        Self::with_builder(base, plain_http_builder())
    }

    /// Creates a client for HTTPS that trusts only the CA certificates in the PEM file `authorities`. gRPC over TLS is not supported.
    pub fn with_ca_certificates(base: &str, authorities: &Path) -> anyhow::Result<Self> {
        let authorities = reqwest::Certificate::from_pem_bundle(&std::fs::read(authorities)?)?;
        Ok(Self::with_builder(base, reqwest::Client::builder().tls_certs_only(authorities)))
    }

    fn with_builder(base: &str, http: reqwest::ClientBuilder) -> Self {
        let http =
            http.timeout(Duration::from_secs(120)).no_proxy().build().expect("a client without proxies can be built");
        Self { http, base: base.to_owned(), tenant: None, authorization: None }
    }

    /// Sends `tenant` in the `X-Scope-OrgID` header of every request.
    pub fn with_tenant(mut self, tenant: &str) -> Self {
        self.tenant = Some(tenant.to_owned());
        self
    }

    /// Sends `value` in the `Authorization` header of every request.
    pub fn with_authorization(mut self, value: &str) -> Self {
        self.authorization = Some(value.to_owned());
        self
    }

    /// Sends a GET request and returns the status.
    pub async fn get_status(&self, path: &str) -> anyhow::Result<u16> {
        Ok(self.request(reqwest::Method::GET, path).send().await?.status().as_u16())
    }

    /// Sends a GET request and returns the body as text, whatever the status.
    pub async fn get_text(&self, path: &str) -> anyhow::Result<String> {
        Ok(self.request(reqwest::Method::GET, path).send().await?.text().await?)
    }

    /// Sends a GET request and returns the body. Fails on an error status.
    pub async fn get_bytes(&self, path: &str) -> anyhow::Result<Vec<u8>> {
        Ok(self.request(reqwest::Method::GET, path).send().await?.error_for_status()?.bytes().await?.to_vec())
    }

    /// Sends a GET request with extra headers and returns the body. Fails on an error status.
    pub async fn get_with_headers(&self, path: &str, headers: &[(&str, &str)]) -> anyhow::Result<Vec<u8>> {
        let mut request = self.request(reqwest::Method::GET, path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        Ok(request.send().await?.error_for_status()?.bytes().await?.to_vec())
    }

    /// Sends a POST request without a body and returns the status.
    pub async fn post_status(&self, path: &str) -> anyhow::Result<u16> {
        Ok(self.request(reqwest::Method::POST, path).send().await?.status().as_u16())
    }

    /// Calls a Connect method with untyped JSON. Returns the status, the `x-flamelake-partial` header and the response body. That header
    /// describes the data that is missing from a partial result.
    pub async fn json_with_partial_note(
        &self,
        method: &str,
        request: &Value,
    ) -> anyhow::Result<(u16, Option<String>, Value)> {
        let request = self.request(reqwest::Method::POST, &format!("/{method}")).json(request);
        let response = request.send().await?;
        let partial = response.headers().get("x-flamelake-partial").and_then(|value| value.to_str().ok());
        let partial = partial.map(str::to_owned);
        Ok((response.status().as_u16(), partial, response.json().await?))
    }

    /// Sends a POST request and returns the status, the content type and the decompressed body.
    pub async fn post(
        &self,
        path: &str,
        headers: &[(&str, &str)],
        body: Vec<u8>,
    ) -> anyhow::Result<(u16, String, Vec<u8>)> {
        let mut request = self.request(reqwest::Method::POST, path).body(body);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let response = request.send().await?;
        let header = |name| response.headers().get(name).and_then(|v| v.to_str().ok()).unwrap_or_default().to_owned();
        let status = response.status().as_u16();
        let content_type = header(CONTENT_TYPE);
        let encoding = header(CONTENT_ENCODING);
        let body = response.bytes().await?.to_vec();
        let body = if encoding == "gzip" { gunzip(&body)? } else { body };
        Ok((status, content_type, body))
    }

    /// Calls a Connect method with untyped JSON, and returns the status and the response body.
    pub async fn json(&self, method: &str, request: &Value) -> anyhow::Result<(u16, Value)> {
        let body = request.to_string().into_bytes();
        let (status, _, body) = self.post(&format!("/{method}"), &[("content-type", "application/json")], body).await?;
        Ok((
            status,
            serde_json::from_slice(&body)
                .with_context(|| format!("{method}: the response with status {status} is not JSON"))?,
        ))
    }

    /// Calls a unary method, such as `querier.v1.QuerierService/Series`, over the given protocol.
    pub async fn call<Req, Resp>(&self, protocol: Protocol, method: &str, request: &Req) -> RpcResult<Resp>
    where
        Req: Message + Serialize + Clone + 'static,
        Resp: Message + DeserializeOwned + Default + 'static,
    {
        let path = format!("/{method}");
        match protocol {
            Protocol::ConnectJson => self.connect_json(&path, request, false).await,
            Protocol::ConnectJsonGzip => self.connect_json(&path, request, true).await,
            Protocol::ConnectProto => self.connect_proto(&path, request, false).await,
            Protocol::ConnectProtoGzip => self.connect_proto(&path, request, true).await,
            Protocol::Grpc => self.grpc(&path, request, false).await,
            Protocol::GrpcGzip => self.grpc(&path, request, true).await,
            Protocol::GrpcWeb => self.grpc_web(&path, request).await,
        }
    }

    async fn connect_json<Req: Serialize, Resp: DeserializeOwned>(
        &self,
        path: &str,
        request: &Req,
        zip: bool,
    ) -> RpcResult<Resp> {
        let (status, body) = self.connect(path, "application/json", serde_json::to_vec(request)?, zip).await?;
        if status != 200 {
            return Ok(Err(connect_error(&body)?));
        }
        Ok(Ok(serde_json::from_slice(&body).context("decode the response as JSON")?))
    }

    async fn connect_proto<Req: Message, Resp: Message + Default>(
        &self,
        path: &str,
        request: &Req,
        zip: bool,
    ) -> RpcResult<Resp> {
        let (status, body) = self.connect(path, "application/proto", request.encode_to_vec(), zip).await?;
        if status != 200 {
            return Ok(Err(connect_error(&body)?));
        }
        Ok(Ok(Resp::decode(body.as_slice()).context("decode the response as protobuf")?))
    }

    async fn connect(
        &self,
        path: &str,
        content_type: &str,
        body: Vec<u8>,
        zip: bool,
    ) -> anyhow::Result<(u16, Vec<u8>)> {
        let plain = [("content-type", content_type)];
        let zipped = [plain[0], ("content-encoding", "gzip"), ("accept-encoding", "gzip")];
        let (status, _, body) =
            if zip { self.post(path, &zipped, gzip(&body)).await? } else { self.post(path, &plain, body).await? };
        Ok((status, body))
    }

    async fn grpc<Req, Resp>(&self, path: &str, request: &Req, zip: bool) -> RpcResult<Resp>
    where
        Req: Message + Clone + 'static,
        Resp: Message + Default + 'static,
    {
        let channel = Channel::from_shared(self.base.clone())?.connect().await?;
        let mut grpc =
            tonic::client::Grpc::new(channel).max_decoding_message_size(1 << 30).max_encoding_message_size(1 << 30);
        if zip {
            grpc = grpc.send_compressed(CompressionEncoding::Gzip).accept_compressed(CompressionEncoding::Gzip);
        }
        let mut message = tonic::Request::new(request.clone());
        if let Some(tenant) = &self.tenant {
            message.metadata_mut().insert("x-scope-orgid", tenant.parse()?);
        }
        if let Some(authorization) = &self.authorization {
            message.metadata_mut().insert("authorization", authorization.parse()?);
        }
        grpc.ready().await?;
        let codec = tonic_prost::ProstCodec::<Req, Resp>::default();
        Ok(match grpc.unary(message, PathAndQuery::try_from(path)?, codec).await {
            Ok(response) => Ok(response.into_inner()),
            Err(status) => {
                Err(RpcError { code: grpc_code(status.code() as i32), message: status.message().to_owned() })
            }
        })
    }

    async fn grpc_web<Req: Message, Resp: Message + Default>(&self, path: &str, request: &Req) -> RpcResult<Resp> {
        let message = request.encode_to_vec();
        // A gRPC-Web frame consists of one flag byte, the length as four big-endian bytes, and the content.
        let mut body = vec![0];
        body.extend((message.len() as u32).to_be_bytes());
        body.extend(message);
        let request = self
            .request(reqwest::Method::POST, path)
            .header(CONTENT_TYPE, "application/grpc-web+proto")
            .header("x-grpc-web", "1")
            .body(body);
        let response = request.send().await?;
        let header = |name: &str| response.headers().get(name).and_then(|v| v.to_str().ok()).map(str::to_owned);
        // A response without a message can carry its status in the HTTP headers instead of a trailer frame.
        let mut trailers = [header("grpc-status"), header("grpc-message")];
        let body = response.bytes().await?;
        let mut rest = &body[..];
        let mut answer = None;
        while rest.len() >= 5 {
            let flag = rest[0];
            let length = u32::from_be_bytes([rest[1], rest[2], rest[3], rest[4]]) as usize;
            let frame = rest.get(5..5 + length).context("a gRPC-Web frame is truncated")?;
            rest = &rest[5 + length..];
            // The highest bit of the flag marks the frame that contains the trailers.
            if flag & 0x80 == 0 {
                answer = Some(Resp::decode(frame)?);
                continue;
            }
            for line in std::str::from_utf8(frame)?.lines() {
                let (name, value) = line.split_once(':').context("a gRPC-Web trailer line has no colon")?;
                match name {
                    "grpc-status" => trailers[0] = Some(value.trim().to_owned()),
                    "grpc-message" => trailers[1] = Some(value.trim().to_owned()),
                    _ => {}
                }
            }
        }
        let [status, text] = trailers;
        match status.context("the gRPC-Web response has no grpc-status")?.parse()? {
            0 => Ok(Ok(answer.context("the gRPC-Web response reports success but has no message")?)),
            code => Ok(Err(RpcError { code: grpc_code(code), message: percent_decoded(&text.unwrap_or_default()) })),
        }
    }

    /// Starts building a request that has the client's tenant and credentials.
    pub fn request(&self, method: reqwest::Method, path: &str) -> reqwest::RequestBuilder {
        let request = self.http.request(method, format!("{}{path}", self.base));
        let request = match &self.tenant {
            Some(tenant) => request.header("x-scope-orgid", tenant),
            None => request,
        };
        match &self.authorization {
            Some(value) => request.header("authorization", value),
            None => request,
        }
    }
}

/// Starts building a client for plain HTTP without a proxy. By default, reqwest would read and parse all CA certificates of the machine for
/// each client, which costs more than most requests.
pub fn plain_http_builder() -> reqwest::ClientBuilder {
    reqwest::Client::builder().no_proxy().tls_certs_only([])
}

fn connect_error(body: &[u8]) -> anyhow::Result<RpcError> {
    let body: Value = serde_json::from_slice(body).context("decode the error response as JSON")?;
    let text = |key: &str| body.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
    Ok(RpcError { code: text("code"), message: text("message") })
}

/// Translates a gRPC status code to its Connect name (docs/compatibility/wire.md#errors).
fn grpc_code(code: i32) -> String {
    const NAMES: [&str; 17] = [
        "ok",
        "canceled",
        "unknown",
        "invalid_argument",
        "deadline_exceeded",
        "not_found",
        "already_exists",
        "permission_denied",
        "resource_exhausted",
        "failed_precondition",
        "aborted",
        "out_of_range",
        "unimplemented",
        "internal",
        "unavailable",
        "data_loss",
        "unauthenticated",
    ];
    usize::try_from(code).ok().and_then(|code| NAMES.get(code)).map_or_else(|| code.to_string(), |n| (*n).to_owned())
}

fn percent_decoded(text: &str) -> String {
    let bytes = text.as_bytes();
    let mut out = Vec::with_capacity(bytes.len());
    let mut at = 0;
    while at < bytes.len() {
        let hex = text.get(at + 1..at + 3).filter(|_| bytes[at] == b'%').and_then(|h| u8::from_str_radix(h, 16).ok());
        out.push(hex.unwrap_or(bytes[at]));
        at += if hex.is_some() { 3 } else { 1 };
    }
    String::from_utf8_lossy(&out).into_owned()
}

/// Compresses with gzip at the default level.
pub fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(bytes).expect("writing to a Vec cannot fail");
    encoder.finish().expect("writing to a Vec cannot fail")
}

fn gunzip(bytes: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut out = Vec::new();
    flate2::read::GzDecoder::new(bytes).read_to_end(&mut out)?;
    Ok(out)
}
