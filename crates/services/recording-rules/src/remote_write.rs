//! Sends samples to a Prometheus with remote write 1.0 (<https://prometheus.io/docs/specs/prw/remote_write_spec/>).

use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_api::flamelake::prometheus::v1::{Label, Sample, TimeSeries, WriteRequest};
use flamelake_config::mask_url_credentials;
use flamelake_model::TenantId;
use flamelake_outgoing::HttpOptions;
use flamelake_runtime::format_error_chain;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use prost::Message as _;

use crate::RulesConfigError;
use crate::config::RecordingRulesConfig;
use crate::window::{Labels, Window};

/// Maximum number of samples per request.
const SAMPLES_MAX: usize = 2000;
/// How much of an error response's body is read.
const ERROR_BODY_BYTES_MAX: usize = 512;
const VERSION: HeaderName = HeaderName::from_static("x-prometheus-remote-write-version");

/// The destination of samples. It is a trait so that tests can inspect and reject requests.
#[async_trait]
pub(crate) trait Receiver: fmt::Debug + Send + Sync {
    /// Writes one encoded request.
    async fn write(&self, tenant: &TenantId, body: Bytes) -> Result<(), WriteError>;
}

/// Why the receiver did not accept a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum WriteError {
    /// The same request may succeed later.
    #[error("{why}")]
    Retryable { why: String, after: Option<Duration> },
    /// The same request will never succeed.
    #[error("{why}")]
    Permanent { why: String },
}

/// The special NaN that marks the end of a series (<https://prometheus.io/docs/specs/prw/remote_write_spec/#stale-markers>).
const STALE_MARKER: u64 = 0x7ff0_0000_0000_0002;

/// An encoded remote write request. It holds either samples of one recording rule, or stale markers, which tell Prometheus that series have
/// ended.
#[derive(Debug)]
pub(crate) struct EncodedRequest<'a> {
    /// The id of the rule; `None` for stale markers.
    pub(crate) rule: Option<&'a str>,
    pub(crate) samples: usize,
    pub(crate) body: Bytes,
}

/// Encodes the results of one time window as remote write requests. They hold all samples, and a stale marker for each series that has
/// ended.
pub(crate) fn encode_requests(window: &Window) -> impl Iterator<Item = EncodedRequest<'_>> {
    let of_rules = window.rules.iter().map(|outcome| {
        let series = outcome.series.iter().map(|series| (&series.labels, series.value as f64));
        (Some(outcome.id.as_str()), series.collect::<Vec<_>>())
    });
    let ended = window.ended.iter().map(|labels| (labels, f64::from_bits(STALE_MARKER))).collect();
    let end_ms = window.end_ms;
    of_rules.chain([(None, ended)]).flat_map(move |(rule, samples)| {
        let piece = |some: &[_]| EncodedRequest { rule, samples: some.len(), body: request(some, end_ms) };
        samples.chunks(SAMPLES_MAX).map(piece).collect::<Vec<_>>()
    })
}

fn request(samples: &[(&Labels, f64)], at_ms: i64) -> Bytes {
    let label = |(name, value): (&String, &String)| Label { name: name.clone(), value: value.clone() };
    let timeseries = samples.iter().map(|(labels, value)| TimeSeries {
        labels: labels.iter().map(label).collect(),
        samples: vec![Sample { value: *value, timestamp: at_ms }],
    });
    let message = WriteRequest { timeseries: timeseries.collect() }.encode_to_vec();
    let compressed = snap::raw::Encoder::new().compress_vec(&message);
    compressed.expect("a request of a few thousand samples is below Snappy's limit of 4 GiB").into()
}

/// The HTTP client for a remote write endpoint.
pub(crate) struct RemoteWrite {
    http: reqwest::Client,
    url: reqwest::Url,
    config: RecordingRulesConfig,
    /// The headers at startup, which are used while a credential's file is invalid.
    headers: HeaderMap,
    tenant_header: Option<HeaderName>,
    timeout: Duration,
}

impl fmt::Debug for RemoteWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RemoteWrite({}{})", self.url.host_str().unwrap_or_default(), self.url.path())
    }
}

impl RemoteWrite {
    pub(crate) fn new(config: &RecordingRulesConfig) -> Result<Self, RulesConfigError> {
        let url = reqwest::Url::parse(&config.url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or_else(|| RulesConfigError::Url { url: mask_url_credentials(&config.url) })?;
        let tenant_header = Some(&config.tenant_header).filter(|name| !name.is_empty());
        let tenant_header = tenant_header.map(|name| header_name("recording-rules.tenant-header", name)).transpose()?;
        let options = HttpOptions { needs_tls: url.scheme() == "https", ..HttpOptions::new(config.timeout) };
        let http = options.build_client().map_err(RulesConfigError::Client)?;
        Ok(Self {
            http,
            url,
            config: config.clone(),
            headers: headers(config)?,
            tenant_header,
            timeout: config.timeout,
        })
    }
}

fn headers(config: &RecordingRulesConfig) -> Result<HeaderMap, RulesConfigError> {
    const KEY: &str = "recording-rules.remote-write-headers";
    let mut headers = HeaderMap::new();
    for line in config.headers.latest().expose().lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (name, value) = line.split_once(':').ok_or(RulesConfigError::Header { key: KEY })?;
        let value = HeaderValue::from_str(value.trim()).map_err(|_| RulesConfigError::Header { key: KEY })?;
        headers.append(header_name(KEY, name.trim())?, secret(value));
    }
    let authorization = match (config.username.is_empty(), config.bearer_token.is_empty()) {
        (true, true) => None,
        (false, true) => {
            use base64::Engine as _;
            let pair = format!("{}:{}", config.username, config.password.latest().expose());
            Some(format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(pair)))
        }
        (true, false) => Some(format!("Bearer {}", config.bearer_token.latest().expose())),
        (false, false) => return Err(RulesConfigError::ConflictingCredentials),
    };
    if let Some(authorization) = authorization {
        let key = "recording-rules.remote-write-bearer-token";
        let value = HeaderValue::from_str(&authorization).map_err(|_| RulesConfigError::Header { key })?;
        headers.insert(header::AUTHORIZATION, secret(value));
    }
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/x-protobuf"));
    headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("snappy"));
    headers.insert(VERSION, HeaderValue::from_static("0.1.0"));
    Ok(headers)
}

fn header_name(key: &'static str, name: &str) -> Result<HeaderName, RulesConfigError> {
    HeaderName::from_bytes(name.as_bytes()).map_err(|_| RulesConfigError::Header { key })
}

fn secret(mut value: HeaderValue) -> HeaderValue {
    value.set_sensitive(true);
    value
}

#[async_trait]
impl Receiver for RemoteWrite {
    async fn write(&self, tenant: &TenantId, body: Bytes) -> Result<(), WriteError> {
        let mut headers = headers(&self.config).unwrap_or_else(|_| self.headers.clone());
        if let Some(name) = &self.tenant_header {
            let value = HeaderValue::from_str(tenant.as_str()).expect("a tenant id is plain ASCII");
            headers.insert(name.clone(), value);
        }
        let request = self.http.post(self.url.clone()).headers(headers).body(body);
        let response = request.send().await.map_err(|error| {
            // Remove the URL from the error, because it may contain a password.
            let why = format!("cannot reach the remote write endpoint: {}", format_error_chain(&error.without_url()));
            WriteError::Retryable { why, after: None }
        })?;
        let status = response.status();
        if status.is_success() {
            return Ok(());
        }
        let after = retry_after(response.headers(), self.timeout);
        let why = format!("the remote write endpoint responded with {status}: {}", read_error_body(response).await);
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
            Err(WriteError::Retryable { why, after })
        } else {
            Err(WriteError::Permanent { why })
        }
    }
}

/// The `Retry-After` header in seconds, capped at `max`.
fn retry_after(headers: &HeaderMap, max: Duration) -> Option<Duration> {
    let seconds = headers.get(header::RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_secs(seconds).min(max))
}

async fn read_error_body(mut response: reqwest::Response) -> String {
    let mut text = Vec::new();
    while text.len() < ERROR_BODY_BYTES_MAX {
        let Ok(Some(chunk)) = response.chunk().await else { break };
        text.extend_from_slice(&chunk);
    }
    text.truncate(ERROR_BODY_BYTES_MAX);
    String::from_utf8_lossy(&text).trim().to_owned()
}

#[cfg(test)]
mod tests {
    use flamelake_config::Secret;

    use super::*;
    use crate::window::{RuleOutcome, Series};

    fn series(pairs: &[(&str, &str)], value: i64) -> Series {
        let labels = pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Series { labels, value }
    }

    /// A window that ends at second 1, with the series of one rule and the series that have ended.
    fn window(series: Vec<Series>, ended: Vec<Labels>) -> Window {
        let outcome = RuleOutcome { id: "r".to_owned(), generation: 1, series, failed: None, waiting: Vec::new() };
        Window { start_ms: 0, end_ms: 1000, rules: vec![outcome], ended }
    }

    #[test]
    fn a_request_is_that_of_the_specification() {
        let one = series(&[("__name__", "m"), ("a", "b")], 3);
        let ended = vec![one.labels.clone()];
        let window = window(vec![one], ended);
        let [value, end] = &encode_requests(&window).collect::<Vec<_>>()[..] else { panic!("two requests") };
        assert_eq!([(value.rule, value.samples), (end.rule, end.samples)], [(Some("r"), 1), (None, 1)]);
        let plain = |request: &EncodedRequest<'_>| snap::raw::Decoder::new().decompress_vec(&request.body).unwrap();
        let expected = [
            &[0x0a, 37][..],
            &[0x0a, 13, 0x0a, 8],
            b"__name__",
            &[0x12, 1],
            b"m",
            &[0x0a, 6, 0x0a, 1],
            b"a",
            &[0x12, 1],
            b"b",
            &[0x12, 12, 0x09, 0, 0, 0, 0, 0, 0, 8, 0x40, 0x10, 0xe8, 7],
        ];
        assert_eq!(hex::encode(plain(value)), hex::encode(expected.concat()));
        // A stale marker differs only in its value.
        let mut stale = expected.concat();
        let at = stale.len() - 11;
        stale[at..at + 8].copy_from_slice(&0x7ff0_0000_0000_0002_u64.to_le_bytes());
        assert_eq!(hex::encode(plain(end)), hex::encode(stale));
    }

    #[test]
    fn requests_are_bounded() {
        let many = window(vec![series(&[("__name__", "m")], 1); SAMPLES_MAX + 1], Vec::new());
        assert_eq!(encode_requests(&many).map(|request| request.samples).collect::<Vec<_>>(), [SAMPLES_MAX, 1]);
        assert_eq!(encode_requests(&window(Vec::new(), Vec::new())).count(), 0);
    }

    #[test]
    fn credentials_are_headers_that_no_log_shows() {
        let config = RecordingRulesConfig {
            url: "http://p/api/v1/write".to_owned(),
            headers: Secret::new("X-A: 1\n\n X-B:2:3 \n"),
            bearer_token: Secret::new("top-secret"),
            ..RecordingRulesConfig::default()
        };
        let headers = super::headers(&config).unwrap();
        assert_eq!(
            (&headers["x-a"], &headers["x-b"], &headers["authorization"]),
            (
                &HeaderValue::from_static("1"),
                &HeaderValue::from_static("2:3"),
                &HeaderValue::from_static("Bearer top-secret")
            )
        );
        assert!(!format!("{headers:?}").contains("top-secret"));
        let basic = RecordingRulesConfig {
            bearer_token: Secret::default(),
            username: "u".to_owned(),
            password: Secret::new("p"),
            ..config.clone()
        };
        assert_eq!(super::headers(&basic).unwrap()["authorization"], "Basic dTpw");
        for wrong in [
            RecordingRulesConfig { username: "u".to_owned(), ..config.clone() },
            RecordingRulesConfig { headers: Secret::new("no colon"), ..config.clone() },
            RecordingRulesConfig { url: "prometheus:9090".to_owned(), ..config.clone() },
            RecordingRulesConfig { tenant_header: "a b".to_owned(), ..config.clone() },
        ] {
            let error = RemoteWrite::new(&wrong).unwrap_err().to_string();
            assert!(error.contains("recording-rules."), "{error}");
        }
    }
}
