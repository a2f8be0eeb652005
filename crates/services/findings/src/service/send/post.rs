//! Posts one request to a receiver, and puts its answer into words that have no secrets.

use std::time::Duration;

use flamelake_outgoing::{HttpClientCertificates, HttpOptions};
use flamelake_rpc::large_answers::run_blocking;
use flamelake_runtime::format_error_chain;
use jiff::fmt::rfc2822;
use reqwest::header::RETRY_AFTER;
use reqwest::{RequestBuilder, Response, StatusCode};
use serde_json::Value;

use super::receiver::{ALERTS_PATH, Address, Credentials, Format, ends_with, read_file};
use super::row::{shorten, to_one_line};
use crate::client::{SharedClient, TIMEOUT};
use crate::service::FindingsService;

/// A receiver cannot put its findings off for longer than this. Alerts would expire meanwhile.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(30 * 60);
/// Maximum number of characters that are shown of an answer.
const ANSWER_CHARS_MAX: usize = 200;
/// A shorter part of a URL, such as `api`, is not a secret.
const SECRET_CHARS_MIN: usize = 8;

/// Why a receiver has not accepted a request.
#[derive(Clone, Debug, Default)]
pub(super) struct Failure {
    pub(super) reason: String,
    /// Whether another body might be accepted.
    pub(super) blames_body: bool,
    pub(super) retry_after: Duration,
    /// Whether the request may have been accepted all the same, as after a timeout.
    is_unknown: bool,
}

/// Fails on a machine that cannot make HTTPS requests.
pub(super) fn check_ca_certificates() -> reqwest::Result<()> {
    HttpOptions { needs_tls: true, ..HttpOptions::new(TIMEOUT) }.build_client().map(drop)
}

impl FindingsService {
    /// Posts a body that has `count` findings, and counts them in the metrics.
    pub(super) async fn post_findings(&self, address: &Address, body: &Value, count: usize) -> Result<(), Failure> {
        let result = Box::pin(self.post(address, body)).await;
        let outcome = match &result {
            Ok(_) => "sent",
            Err(failure) if failure.is_unknown => "unknown",
            Err(_) => "failed",
        };
        self.metrics.notifications.with_label_values(&[outcome]).inc_by(count as u64);
        result.map(drop)
    }

    /// Returns the answer of a receiver that has accepted the `body`.
    pub(super) async fn post(&self, address: &Address, body: &Value) -> Result<String, Failure> {
        let own = address.clone();
        let http = self.http.clone();
        let prepared =
            run_blocking(move || own.prepare_request(&http)).await.unwrap_or_else(|error| Err(error.message));
        let (request, token) = prepared.map_err(|reason| Failure { reason, ..Failure::default() })?;
        let mut response = request.json(body).send().await.map_err(|error| Failure {
            is_unknown: !error.is_connect() && !error.is_builder(),
            reason: describe_error(error),
            ..Failure::default()
        })?;

        let status = response.status();
        let start = response.chunk().await.ok().flatten().unwrap_or_default();
        let text = to_one_line(&address.hide_secrets(&String::from_utf8_lossy(&start), &token));
        let mut answer = match text.trim() {
            "" => status.to_string(),
            text => format!("{status}: {}", shorten(text, ANSWER_CHARS_MAX)),
        };
        if status.is_success() {
            return Ok(answer);
        }
        if address.format == Format::Alertmanager && !ends_with(&address.url, ALERTS_PATH) {
            answer += &format!(" (the URL of an Alertmanager ends with {ALERTS_PATH})");
        }
        if status.is_redirection() {
            // The body usually names the new address, which is as secret as the old one.
            answer = format!("{status} (redirects are not followed: give the receiver its final URL)");
        }
        Err(Failure {
            reason: answer,
            blames_body: matches!(status, StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE),
            retry_after: read_retry_after(&response, self.now_ms()).unwrap_or_default().min(RETRY_AFTER_MAX),
            is_unknown: false,
        })
    }
}

impl Address {
    /// Reads the files of the credentials. Returns a request without a body, and its token.
    pub(super) fn prepare_request(&self, http: &SharedClient) -> Result<(RequestBuilder, String), String> {
        let Credentials { tenant, token_file, ca_file, cert_file, key_file } = &self.credentials;
        let read = |field: &str, path: &str| (!path.is_empty()).then(|| read_file(field, path)).transpose();
        let trusted = read("ca_file", ca_file)?;
        let identity = [read("cert_file", cert_file)?, read("key_file", key_file)?]
            .into_iter()
            .flatten()
            .reduce(|cert, key| cert + "\n" + &key);
        let client = match [&trusted, &identity].map(|pem| pem.as_deref().map(str::as_bytes)) {
            [None, None] => http.open().cloned(),
            [trusted, identity] => {
                let certificates = HttpClientCertificates::from_pem(trusted, identity)
                    .map_err(|error| format!("cannot use ca_file, cert_file and key_file: {error:#}"))?;
                HttpOptions { certificates, ..HttpOptions::new(TIMEOUT) }.build_client()
            }
        };
        let mut request = client.map_err(describe_error)?.post(self.url.clone());
        let token = read("token_file", token_file)?.unwrap_or_default().trim().to_owned();
        if !token.is_empty() {
            request = request.bearer_auth(&token);
        }
        if !tenant.is_empty() {
            request = request.header("x-scope-orgid", tenant);
        }
        Ok((request, token))
    }

    /// The tenant's users see the answer, and an error page may repeat the request.
    fn hide_secrets(&self, answer: &str, token: &str) -> String {
        let parts = self.url.as_str().split(['/', '?', '&', '=', ':', '@']).chain([self.url.path(), token]);
        let secrets = parts.filter(|part| part.len() >= SECRET_CHARS_MIN);
        secrets.fold(answer.to_owned(), |answer, secret| answer.replace(secret, "********"))
    }
}

fn describe_error(error: reqwest::Error) -> String {
    format_error_chain(&error.without_url())
}

/// The header has a number of seconds, or a date.
fn read_retry_after(response: &Response, now_ms: i64) -> Option<Duration> {
    let text = response.headers().get(RETRY_AFTER)?.to_str().ok()?.trim();
    let until_date = || Some((rfc2822::parse(text).ok()?.timestamp().as_millisecond() - now_ms) as f64 / 1000.0);
    Duration::try_from_secs_f64(text.parse().ok().or_else(until_date)?).ok()
}
