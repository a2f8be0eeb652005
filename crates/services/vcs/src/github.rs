//! The client for GitHub's REST API and login (<https://docs.github.com/rest>). Every response is limited in size and time, and redirects
//! to other hosts are not followed.

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_model::{ErrorCode, StatusError};
use flamelake_outgoing::{HttpOptions, RedirectPolicy, read_body_within_limit};
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::format_error_chain;
use http::{HeaderMap, StatusCode, header};
use prometheus::IntCounterVec;
use reqwest::{RequestBuilder, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;

use crate::config::VcsConfig;
use crate::error::VcsError;
use crate::repository::Repository;
use crate::session::Session;
use crate::source_path::FileLocation;

/// The maximum number of concurrent requests to GitHub, for all users together. Further requests wait.
const REQUESTS_MAX: usize = 16;
/// The maximum size of a JSON response. It is generous because a commit lists its files.
const JSON_BYTES_MAX: usize = 8 << 20;
/// Error messages from GitHub are truncated to this many characters.
const MESSAGE_CHARS_MAX: usize = 500;

/// A GitHub client that acts with the token of a user's session. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Github {
    http: reqwest::Client,
    pub(crate) url: Url,
    api_url: Url,
    client_id: String,
    client_secret: flamelake_config::Secret,
    callback_url: String,
    file_bytes_max: usize,
    clock: SharedClock,
    permits: Arc<Semaphore>,
    requests: IntCounterVec,
}

/// The details of a commit that are shown to users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Commit {
    pub(crate) sha: String,
    pub(crate) message: String,
    pub(crate) date: String,
    pub(crate) url: String,
    pub(crate) login: String,
    pub(crate) avatar_url: String,
}

#[derive(Deserialize)]
struct TokenResponse {
    #[serde(default)]
    access_token: String,
    expires_in: Option<i64>,
    #[serde(default)]
    refresh_token: String,
    refresh_token_expires_in: Option<i64>,
    #[serde(default)]
    error: String,
    #[serde(default)]
    error_description: String,
}

#[derive(Deserialize)]
struct CommitResponse {
    sha: String,
    #[serde(default)]
    html_url: String,
    commit: CommitDetail,
    author: Option<Account>,
}

#[derive(Deserialize)]
struct CommitDetail {
    #[serde(default)]
    message: String,
    author: Option<Signature>,
}

#[derive(Deserialize)]
struct Signature {
    #[serde(default)]
    name: String,
    #[serde(default)]
    date: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Account {
    login: String,
    avatar_url: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ErrorResponse {
    message: String,
}

impl Github {
    pub(crate) fn new(config: &VcsConfig, clock: SharedClock, requests: IntCounterVec) -> Result<Self, VcsError> {
        // GitHub responds with a redirect for a renamed repository.
        let redirects = RedirectPolicy::SameOrigin;
        let needs_tls = config.api_url.starts_with("https:");
        let options = HttpOptions { redirects, needs_tls, ..HttpOptions::new(config.timeout) };
        Ok(Self {
            http: options.build_client().map_err(VcsError::Client)?,
            url: url("vcs.github.url", &config.url)?,
            api_url: url("vcs.github.api-url", &config.api_url)?,
            client_id: config.client_id.clone(),
            client_secret: config.client_secret.clone(),
            callback_url: config.callback_url.clone(),
            file_bytes_max: config.file_bytes_max.as_usize(),
            clock,
            permits: Arc::new(Semaphore::new(REQUESTS_MAX)),
            requests,
        })
    }

    /// The client ID of the GitHub App.
    pub(crate) fn client_id(&self) -> &str {
        &self.client_id
    }

    pub(crate) fn callback_url(&self) -> &str {
        &self.callback_url
    }

    /// Completes a login, and returns the user's session. `code` is the OAuth authorization code that GitHub passed when it redirected the
    /// user back.
    pub(crate) async fn log_in(&self, code: &str) -> Result<Session, StatusError> {
        let mut form = vec![("code", code)];
        if !self.callback_url.is_empty() {
            form.push(("redirect_uri", self.callback_url.as_str()));
        }
        self.token("log_in", &form).await
    }

    /// Exchanges the refresh token of an expiring session for a new session.
    pub(crate) async fn renew(&self, session: &Session) -> Result<Session, StatusError> {
        if session.refresh_token.is_empty() {
            return Err(StatusError::new(
                ErrorCode::FailedPrecondition,
                "the session cannot be renewed, because GitHub issued no refresh token: log in again",
            ));
        }
        self.token("renew", &[("grant_type", "refresh_token"), ("refresh_token", session.refresh_token.as_str())]).await
    }

    async fn token(&self, operation: &'static str, form: &[(&str, &str)]) -> Result<Session, StatusError> {
        let url = join_segments(&self.url, &["login", "oauth", "access_token"]);
        let secret = self.client_secret.latest();
        let own = [("client_id", self.client_id.as_str()), ("client_secret", secret.expose())];
        // GitHub accepts these form parameters as JSON too.
        let parameters: BTreeMap<&str, &str> = own.into_iter().chain(form.iter().copied()).collect();
        let request = self.http.post(url).header(header::ACCEPT, "application/json").json(&parameters);
        let answer: TokenResponse = self.json(operation, request).await?;
        // GitHub reports a refused login with status 200.
        if !answer.error.is_empty() || answer.access_token.is_empty() {
            let why =
                truncate(if answer.error_description.is_empty() { &answer.error } else { &answer.error_description });
            return Err(StatusError::new(ErrorCode::Unauthenticated, format!("GitHub rejected the login: {why}")));
        }
        let now_ms = self.clock.unix_nanos() / 1_000_000;
        let at =
            |seconds: Option<i64>| seconds.map_or(0, |seconds| now_ms.saturating_add(seconds.saturating_mul(1000)));
        Ok(Session {
            access_token: answer.access_token,
            expires_at_ms: at(answer.expires_in),
            refresh_token: answer.refresh_token,
            refresh_expires_at_ms: at(answer.refresh_token_expires_in),
        })
    }

    /// Returns the content of the file and the URL of its page on GitHub.
    pub(crate) async fn file(
        &self,
        session: &Session,
        location: &FileLocation,
    ) -> Result<(Vec<u8>, String), StatusError> {
        let FileLocation { repository: Repository { owner, name }, reference, path } = location;
        let mut segments = vec!["repos", owner, name, "contents"];
        segments.extend(path.iter().map(String::as_str));
        let mut url = join_segments(&self.api_url, &segments);
        url.query_pairs_mut().append_pair("ref", reference);
        let request = self.api(session, url, "application/vnd.github.raw+json");
        let (headers, content) = self.bytes("file", request, self.file_bytes_max).await?;
        let media_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
        // A folder has no raw form, so GitHub returns it as ordinary JSON.
        if media_type.starts_with("application/json") {
            return Err(StatusError::new(
                ErrorCode::NotFound,
                format!("{} is a folder, not a source file", path.join("/")),
            ));
        }
        let mut segments = vec![owner.as_str(), name, "blob"];
        segments.extend(reference.split('/'));
        segments.extend(path.iter().map(String::as_str));
        Ok((content, join_segments(&self.url, &segments).to_string()))
    }

    pub(crate) async fn commit(
        &self,
        session: &Session,
        repository: &Repository,
        reference: &str,
    ) -> Result<Commit, StatusError> {
        let mut segments = vec!["repos", &repository.owner, &repository.name, "commits"];
        segments.extend(reference.split('/'));
        let mut url = join_segments(&self.api_url, &segments);
        // The response lists the commit's files, which are not needed, so request as few as possible.
        url.query_pairs_mut().append_pair("per_page", "1");
        let request = self.api(session, url, "application/vnd.github+json");
        let CommitResponse { sha, html_url, commit, author } = self.json("commit", request).await?;
        let signature = commit.author.unwrap_or(Signature { name: String::new(), date: String::new() });
        // For an author without a GitHub account, use the name in the commit.
        let account = author.unwrap_or_default();
        let login = if account.login.is_empty() { signature.name } else { account.login };
        Ok(Commit {
            sha,
            message: commit.message,
            date: signature.date,
            url: html_url,
            login,
            avatar_url: account.avatar_url,
        })
    }

    fn api(&self, session: &Session, url: Url, accept: &str) -> RequestBuilder {
        self.http
            .get(url)
            .bearer_auth(&session.access_token)
            .header(header::ACCEPT, accept)
            .header("x-github-api-version", "2022-11-28")
    }

    async fn json<T: DeserializeOwned>(
        &self,
        operation: &'static str,
        request: RequestBuilder,
    ) -> Result<T, StatusError> {
        let (_, bytes) = self.bytes(operation, request, JSON_BYTES_MAX).await?;
        serde_json::from_slice(&bytes)
            .map_err(|error| StatusError::unavailable(format!("cannot parse GitHub's response: {error}")))
    }

    async fn bytes(
        &self,
        operation: &'static str,
        request: RequestBuilder,
        bytes_max: usize,
    ) -> Result<(HeaderMap, Vec<u8>), StatusError> {
        // This cannot fail, because the semaphore is never closed.
        let _permit = self.permits.acquire().await;
        let answer = read(request, bytes_max).await;
        let outcome = answer.as_ref().map_or_else(|error| error.code.name(), |_| "ok");
        self.requests.with_label_values(&[operation, outcome]).inc();
        answer
    }
}

async fn read(request: RequestBuilder, bytes_max: usize) -> Result<(HeaderMap, Vec<u8>), StatusError> {
    let unreachable = |error: reqwest::Error| {
        StatusError::unavailable(format!("GitHub cannot be reached: {}", format_error_chain(&error.without_url())))
    };
    let mut response = request.send().await.map_err(unreachable)?;
    let status = response.status();
    let headers = response.headers().clone();
    let body = read_body_within_limit(&mut response, bytes_max).await.map_err(unreachable)?;
    if !status.is_success() {
        return Err(to_client_error(status, &headers, &body.unwrap_or_default()));
    }
    let why = || {
        format!(
            "GitHub's response is larger than {bytes_max} bytes: for source files, ask the operator for a higher vcs.github.file-bytes-max"
        )
    };
    Ok((headers, body.ok_or_else(|| StatusError::resource_exhausted(why()))?))
}

/// Converts an error response from GitHub to an error for the user.
fn to_client_error(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> StatusError {
    let message = serde_json::from_slice::<ErrorResponse>(body).unwrap_or_default().message;
    let message = truncate(&message);
    // GitHub's secondary rate limit can be recognised only by its message. The header `x-ratelimit-remaining` counts only the primary
    // limit, and `retry-after` may be absent.
    let is_used_up = headers.get("x-ratelimit-remaining").is_some_and(|left| left == "0")
        || headers.contains_key(header::RETRY_AFTER)
        || message.to_ascii_lowercase().contains("rate limit");
    let (code, what) = match status.as_u16() {
        401 => (ErrorCode::Unauthenticated, "GitHub no longer accepts the session, log in again"),
        403 | 429 if is_used_up || status.as_u16() == 429 => {
            (ErrorCode::ResourceExhausted, "GitHub's rate limit is exceeded, try again later")
        }
        403 => (ErrorCode::PermissionDenied, "GitHub denied access to the repository"),
        404 | 422 => {
            (ErrorCode::NotFound, "the file or commit does not exist on GitHub, or the logged-in user cannot access it")
        }
        300..=399 => (ErrorCode::NotFound, "GitHub redirects to another host, which is not followed"),
        500.. => (ErrorCode::Unavailable, "GitHub returned a server error, try again later"),
        _ => (ErrorCode::Unknown, "GitHub rejected the request"),
    };
    StatusError::new(code, format!("{what} ({status}): {message}"))
}

fn url(key: &'static str, text: &str) -> Result<Url, VcsError> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https") && url.has_host());
    url.ok_or_else(|| VcsError::Url { key, url: text.to_owned() })
}

/// Appends path segments. Each one is escaped, so a slash inside it does not start another segment.
fn join_segments(base: &Url, segments: &[&str]) -> Url {
    let mut url = base.clone();
    url.path_segments_mut().expect("http URLs have paths").pop_if_empty().extend(segments);
    url
}

fn truncate(text: &str) -> String {
    text.chars().take(MESSAGE_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_no_lack_of_rights() {
        let code = |status: u16, message: &str| {
            let body = format!(r#"{{"message":"{message}"}}"#);
            to_client_error(StatusCode::from_u16(status).unwrap(), &HeaderMap::new(), body.as_bytes()).code
        };
        assert_eq!(code(403, "You have exceeded a secondary rate limit."), ErrorCode::ResourceExhausted);
        assert_eq!(code(403, "Resource not accessible by integration"), ErrorCode::PermissionDenied);
        assert_eq!(code(429, ""), ErrorCode::ResourceExhausted);
    }
}
