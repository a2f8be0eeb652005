//! Fetches profiles from a program that serves `/debug/pprof`, for `flamelake scrape`, `ui` and `push`.
//!
//! A profiled program has its own credentials. The Flamelake server's token and tenant are never sent to it.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use axum::http::StatusCode;
use bytes::Bytes;
use clap::Args;
use flamelake_client::ClientOptions;
use flamelake_config::{Secret, format_duration};
use flamelake_outgoing::read_body_within_limit;
use url::{Position, Url};

use crate::output::terminal::escape_line_breaks;
use crate::target::{secret, token_or_file};

/// Maximum size of a response, and of a profile after decompression.
pub(crate) const RESPONSE_BYTES_MAX: usize = 256 << 20;
/// How long a program may take to answer, in addition to the duration of a CPU profile.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The default base path of Go's `net/http/pprof` handlers.
const USUAL_FOLDER: &str = "/debug/pprof";
/// Maximum number of bytes of an error response to include in a message.
const QUOTED_BYTES_MAX: usize = 200;

/// The token and TLS files for connecting to a profiled program.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Profiled program")]
pub(crate) struct Credentials {
    /// Bearer token for the profiled program. Prefer the environment variable, because other users of this machine can see command lines.
    #[arg(long, env = "FLAMELAKE_TARGET_TOKEN", hide_env_values = true, value_parser = secret, value_name = "TOKEN")]
    pub(crate) target_token: Option<Secret>,
    /// File that contains the bearer token for the profiled program.
    #[arg(long, value_name = "FILE")]
    pub(crate) target_token_file: Option<PathBuf>,
    /// PEM file with the CA certificates that signed the program's certificate. Default: the CA certificates of this machine.
    #[arg(long, value_name = "FILE")]
    pub(crate) target_tls_ca: Option<PathBuf>,
    /// PEM file with a client certificate for the program. It may also contain the private key.
    #[arg(long, value_name = "FILE")]
    pub(crate) target_tls_cert: Option<PathBuf>,
    /// PEM file with the private key of --target-tls-cert.
    #[arg(long, value_name = "FILE", requires = "target_tls_cert")]
    pub(crate) target_tls_key: Option<PathBuf>,
}

/// Why fetching a profile from a profiled program failed. Each message is printed after the program's address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FetchError {
    #[error("the program to be profiled cannot be reached ({0}): check that it is running and listens on this address")]
    Down(String),
    #[error("the program to be profiled did not answer within {0}: check whether it is overloaded or hanging")]
    Slow(String),
    #[error("the program to be profiled does not serve a pprof profile at this URL (result of the request: {0})")]
    Missing(String),
    #[error(
        "the program to be profiled denied access ({0}). Specify a bearer token that it accepts with --target-token-file, or with token_file in the targets file of flamelake scrape"
    )]
    Denied(StatusCode),
    /// A Go program can take only one CPU profile at a time.
    #[error(
        "the program is already being profiled by another tool, and a Go program can record only one CPU profile at a time: stop that tool, or wait until it has finished"
    )]
    Busy,
    /// The program or a proxy does not allow a CPU profile of the requested duration. Before Go 1.23, the duration must be shorter than the
    /// `WriteTimeout` of the program's HTTP server.
    #[error(
        "the duration of the CPU profile exceeds a timeout: the `WriteTimeout` of the program's HTTP server, or the timeout of a proxy. Raise that timeout, or request a shorter profile"
    )]
    TooLong,
    #[error("{0}")]
    Failed(String),
}

/// A program that serves profiles.
#[derive(Clone, Debug)]
pub(crate) struct Endpoint {
    url: Url,
    client: reqwest::Client,
    credentials: Credentials,
}

/// Whether a command-line argument is a network address rather than a file: `http://shop:6060`, or `shop:6060` if no
/// such file exists.
pub(crate) fn is_address(argument: &std::path::Path) -> bool {
    let text = argument.to_string_lossy().to_ascii_lowercase();
    let host = text.split('/').next().unwrap_or_default();
    let has_port = host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    text.starts_with("http://") || text.starts_with("https://") || (has_port && !argument.exists())
}

impl Endpoint {
    /// Accepts a URL, `host:port`, or `:port` for this machine. It reads the CA file, but does not connect yet.
    pub(crate) fn new(address: &str, credentials: &Credentials) -> anyhow::Result<Self> {
        let url = parse_address(address)?;
        let options = ClientOptions {
            url: url[..Position::BeforePath].to_owned(),
            tls_ca: credentials.target_tls_ca.clone(),
            tls_cert: credentials.target_tls_cert.clone(),
            tls_key: credentials.target_tls_key.clone(),
            ..ClientOptions::default()
        };
        let client = options
            .http_client()
            .with_context(|| format!("the target {}", &url[Position::BeforeHost..Position::AfterPort]))?;
        let endpoint = Self { url, client, credentials: credentials.clone() };
        endpoint.token()?;
        Ok(endpoint)
    }

    /// Returns the bearer token. The token file is reread for each request, because tokens may be rotated.
    fn token(&self) -> anyhow::Result<Option<Secret>> {
        let Credentials { target_token, target_token_file, .. } = &self.credentials;
        token_or_file(target_token.clone(), target_token_file.as_deref(), "the target's token file")
    }

    /// Returns `host:port`, which is the value of the `instance` label.
    pub(crate) fn instance(&self) -> String {
        format!("{}:{}", self.url.host_str().unwrap_or_default(), self.url.port_or_known_default().unwrap_or_default())
    }

    /// Formats the URL of a path for messages. The password and query parameters are omitted, because they may be
    /// secret.
    pub(crate) fn show(&self, path: &str) -> String {
        format!("{}://{}{path}", self.url.scheme(), &self.url[Position::BeforeHost..Position::AfterPort])
    }

    /// The path that the user gave, without a trailing slash.
    pub(crate) fn path(&self) -> &str {
        self.url.path().trim_end_matches('/')
    }

    /// Lists the base paths under which the program may serve its profiles, the most likely one first.
    pub(crate) fn folders(&self) -> Vec<String> {
        match self.path() {
            "" => vec![USUAL_FOLDER.to_owned()],
            path => match path.find(USUAL_FOLDER) {
                Some(at) => vec![path[..at + USUAL_FOLDER.len()].to_owned()],
                None => vec![format!("{path}{USUAL_FOLDER}"), path.to_owned()],
            },
        }
    }

    /// Returns the `seconds` parameter of the URL that the user gave, if any.
    pub(crate) fn seconds(&self) -> Option<u64> {
        self.url.query_pairs().find(|(name, _)| name == "seconds").and_then(|(_, value)| value.parse().ok())
    }

    /// Returns the program's executable name from its `cmdline` endpoint, or else its host and port.
    pub(crate) async fn program_name(&self, folder: &str) -> String {
        let line = self.fetch(&format!("{folder}/cmdline"), None, false).await.unwrap_or_default();
        let program = line.split(|byte| *byte == 0).next().and_then(|first| std::str::from_utf8(first).ok());
        let name =
            program.and_then(|path| path.rsplit(['/', '\\']).next()).unwrap_or_default().trim_end_matches(".exe");
        // Check that the result looks like a file name, because some servers return an HTML page for every path.
        let is_name =
            (1..=100).contains(&name.len()) && name.chars().all(|c| c.is_alphanumeric() || "._-+@ ".contains(c));
        if is_name { name.to_owned() } else { self.instance() }
    }

    /// Fetches a path from the profiled program, with the query parameters of the URL that the user gave. The argument `seconds` replaces
    /// the query parameter `seconds`. The query parameter `debug` is removed unless `keeps_debug` is true.
    pub(crate) async fn fetch(&self, path: &str, seconds: Option<u64>, keeps_debug: bool) -> Result<Bytes, FetchError> {
        let mut url = self.url.clone();
        url.set_path(path);
        let kept = self.url.query_pairs().filter(|(name, _)| name != "seconds" && (keeps_debug || name != "debug"));
        url.query_pairs_mut().clear().extend_pairs(kept).extend_pairs(seconds.map(|own| ("seconds", own.to_string())));
        let timeout = TIMEOUT.saturating_add(Duration::from_secs(seconds.unwrap_or_default().min(86_400)));
        let target = url[..Position::AfterQuery].trim_end_matches('?');
        let mut request = self.client.get(target).timeout(timeout);
        if let Some(token) = self.token().map_err(|error| {
            FetchError::Failed(format!(
                "cannot read the bearer token for the program to be profiled, so no profile was requested: {error:#}"
            ))
        })? {
            request = request.bearer_auth(token.expose());
        }
        let failure = |error: reqwest::Error| match error.is_timeout() && !error.is_connect() {
            true => FetchError::Slow(format_duration(timeout)),
            false => FetchError::Down(root_cause(&error)),
        };
        let mut response = request.send().await.map_err(failure)?;
        let body = read_body_within_limit(&mut response, RESPONSE_BYTES_MAX).await.map_err(failure)?;
        let body = body.ok_or_else(|| {
            FetchError::Failed(format!(
                "the program sent more than {RESPONSE_BYTES_MAX} bytes, which is the size limit of a profile"
            ))
        })?;
        if response.status().is_success() { Ok(body.into()) } else { Err(refusal(response.status(), &body)) }
    }
}

fn parse_address(address: &str) -> anyhow::Result<Url> {
    let address = address.trim();
    let whole = match address {
        _ if address.contains("://") => address.to_owned(),
        _ if address.starts_with(':') => format!("http://localhost{address}"),
        _ if address.parse::<u16>().is_ok() => format!("http://localhost:{address}"),
        _ => format!("http://{address}"),
    };
    let invalid = || {
        format!("{:?} is not an address such as http://localhost:6060", flamelake_config::mask_url_credentials(&whole))
    };
    let url = Url::parse(&whole).with_context(invalid)?;
    ensure!(matches!(url.scheme(), "http" | "https"), invalid());
    Ok(url)
}

fn root_cause(mut error: &dyn std::error::Error) -> String {
    while let Some(deeper) = error.source() {
        error = deeper;
    }
    let cause = error.to_string();
    if cause.contains("CertificateRequired") || cause.contains("BadCertificate") {
        format!("{cause}; specify a client certificate with --target-tls-cert")
    } else if cause.contains("UnknownIssuer") || cause.contains("CaUsedAsEndEntity") {
        format!("{cause}; specify its CA certificate with --target-tls-ca")
    } else {
        cause
    }
}

fn refusal(status: StatusCode, body: &[u8]) -> FetchError {
    let text = String::from_utf8_lossy(&body[..body.len().min(QUOTED_BYTES_MAX)]);
    match status.as_u16() {
        _ if text.contains("already in use") => FetchError::Busy,
        _ if text.contains("WriteTimeout") => FetchError::TooLong,
        404 | 405 | 501 => FetchError::Missing(status.to_string()),
        401 | 403 => FetchError::Denied(status),
        // These statuses usually come from a proxy in front of a program that is down.
        408 | 502..=504 | 524 => FetchError::Down(status.to_string()),
        _ => FetchError::Failed(format!("answered {status}: {}", escape_line_breaks(text.trim()))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_people_write_them() {
        for (address, instance, folders) in [
            ("http://localhost:6060", "localhost:6060", "/debug/pprof"),
            (":6060", "localhost:6060", "/debug/pprof"),
            (" Shop:6060/debug/pprof/ ", "shop:6060", "/debug/pprof"),
            ("HTTPS://me:secret@shop/a/debug/pprof/heap?debug=1", "shop:443", "/a/debug/pprof"),
            ("http://[::1]:6060/admin/", "[::1]:6060", "/admin/debug/pprof /admin"),
        ] {
            let endpoint = Endpoint::new(address, &Credentials::default()).unwrap();
            assert_eq!((endpoint.instance().as_str(), endpoint.folders().join(" ").as_str()), (instance, folders));
            assert!(!endpoint.show("/").contains("secret"));
        }
        for address in ["ftp://shop", "http://", "shop:port"] {
            assert!(parse_address(address).unwrap_err().to_string().contains("is not an address"), "{address}");
        }
        let arguments = ["http://shop", "shop:6060/debug/pprof/heap", "cpu.pb", "2026-11-22T10:30.pb", "a/b:1"];
        assert_eq!(arguments.map(|own| is_address(own.as_ref())), [true, true, false, false, false]);
    }
}
