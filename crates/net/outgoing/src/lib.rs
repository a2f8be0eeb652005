//! Builds the HTTP clients of the server and of the commands, so that all handle proxies, certificates and timeouts in
//! the same way.
//!
//! The object store client is the exception, because its library builds its own HTTP client.

mod certificates;

use std::time::Duration;

use reqwest::header::HeaderMap;
use reqwest::redirect::{Attempt, Policy};
use reqwest::{Client, ClientBuilder, NoProxy, Proxy, Response, StatusCode};

pub use certificates::HttpClientCertificates;

/// Maximum time to connect, including the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of redirects within one origin.
const REDIRECTS_MAX: usize = 3;
/// Local addresses, which always bypass proxies. A proxy would resolve them to its own host, and must not see requests
/// that are meant for this machine.
const THIS_MACHINE: &str = "localhost,localhost.,127.0.0.0/8,::1,::ffff:127.0.0.0/104,0.0.0.0,::";

/// The settings of an outgoing HTTP client.
#[derive(Clone, Debug)]
pub struct HttpOptions {
    /// Maximum time of a request, up to the end of the response's body.
    pub timeout: Duration,
    /// Which redirects are followed.
    pub redirects: RedirectPolicy,
    /// The trusted CA certificates and the client certificate.
    pub certificates: HttpClientCertificates,
    /// Decides what happens on a machine without CA certificates. If true, building the client fails. If false, the client is built but
    /// supports only plain HTTP.
    pub needs_tls: bool,
    /// Default headers, which are added to each request that does not set a header of the same name.
    pub headers: HeaderMap,
}

/// Which redirects a client follows. A redirect that is not followed is returned as the response.
#[derive(Clone, Copy, Debug)]
pub enum RedirectPolicy {
    /// Follow no redirects, so that credentials and data go only to the configured URL.
    Never,
    /// Follow redirects within the same origin, so that a server cannot send the client to another server.
    SameOrigin,
    /// Like [`Self::Anywhere`], but only with the statuses 307 and 308. After the others, a POST would be repeated as a GET without its
    /// body.
    KeepingMethod,
    /// Follow all redirects. This is for URLs that a user gives to a command. Credentials are not forwarded to another
    /// host.
    Anywhere,
}

impl HttpOptions {
    /// The options of a client that trusts the CA certificates of this machine, and follows no redirect.
    pub fn new(timeout: Duration) -> Self {
        let certificates = HttpClientCertificates::default();
        let headers = HeaderMap::new();
        Self { timeout, redirects: RedirectPolicy::Never, certificates, needs_tls: false, headers }
    }

    /// Builds the client. This reads the environment and the machine's CA certificates, but does not connect yet.
    pub fn build_client(&self) -> reqwest::Result<Client> {
        match self.builder().build() {
            // Building fails on a machine without CA certificates, but plain HTTP does not need any.
            Err(_) if !self.needs_tls => self.builder().tls_certs_only([]).build(),
            built => built,
        }
    }

    fn builder(&self) -> ClientBuilder {
        let redirects = match self.redirects {
            RedirectPolicy::Never => Policy::none(),
            RedirectPolicy::SameOrigin => Policy::custom(|attempt: Attempt<'_>| {
                let is_same = attempt.previous().first().is_some_and(|first| first.origin() == attempt.url().origin());
                if is_same && attempt.previous().len() <= REDIRECTS_MAX { attempt.follow() } else { attempt.stop() }
            }),
            RedirectPolicy::KeepingMethod => Policy::custom(|attempt: Attempt<'_>| match attempt.status() {
                StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT => Policy::default().redirect(attempt),
                _ => attempt.stop(),
            }),
            RedirectPolicy::Anywhere => Policy::default(),
        };
        let builder = Client::builder()
            .timeout(self.timeout)
            .connect_timeout(self.timeout.min(CONNECT_TIMEOUT))
            .redirect(redirects)
            .user_agent(concat!("flamelake/", env!("CARGO_PKG_VERSION")))
            .default_headers(self.headers.clone());
        self.certificates.apply(with_proxies(builder))
    }
}

/// Applies the proxy environment variables. reqwest would read the same variables, but offers no way to add entries to
/// `NO_PROXY`.
fn with_proxies(builder: ClientBuilder) -> ClientBuilder {
    let read = |name: &str| std::env::var(name).or_else(|_| std::env::var(name.to_ascii_lowercase())).ok();
    let address = |name| read(name).filter(|url| !url.is_empty()).or_else(|| read("ALL_PROXY"));
    let direct = NoProxy::from_string(&format!("{THIS_MACHINE},{}", read("NO_PROXY").unwrap_or_default()));
    let proxies = [address("HTTP_PROXY").map(Proxy::http), address("HTTPS_PROXY").map(Proxy::https)];
    // Skip proxy URLs that are unset or invalid. Failing on an invalid one would also break requests to localhost, which use no proxy.
    let proxies = proxies.into_iter().flatten().flatten();
    proxies.fold(builder.no_proxy(), |builder, proxy| builder.proxy(proxy.no_proxy(direct.clone())))
}

/// Reads the body of a response. Returns `None`, and stops reading, as soon as it is known to exceed `bytes_max`.
pub async fn read_body_within_limit(response: &mut Response, bytes_max: usize) -> reqwest::Result<Option<Vec<u8>>> {
    if response.content_length().is_some_and(|bytes| bytes > bytes_max as u64) {
        return Ok(None);
    }
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > bytes_max {
            return Ok(None);
        }
        body.extend_from_slice(&chunk);
    }
    Ok(Some(body))
}
