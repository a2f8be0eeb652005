//! Sends requests through balancers that redirect them, and names the redirect when a request cannot arrive.
//!
//! After the statuses 301, 302 and 303, HTTP clients repeat a POST as a GET. A push or a delete would be lost, and the answer to the GET
//! could pass for a success. So only requests that read follow these redirects.

use std::sync::OnceLock;

use anyhow::anyhow;
use flamelake_outgoing::RedirectPolicy;
use reqwest::header::{CONTENT_TYPE, LOCATION};
use reqwest::{Method, Response, StatusCode, Url};
use url::Position;

use crate::options::ClientOptions;

/// The HTTP clients for one server. reqwest's redirect policy cannot see the method of a request, so each policy needs its own client.
#[derive(Debug)]
pub(crate) struct HttpClients {
    options: ClientOptions,
    keeping_method: reqwest::Client,
    /// Built when the first request that reads is redirected, because building a client reads all CA certificates.
    following_all: OnceLock<reqwest::Client>,
}

impl HttpClients {
    pub(crate) fn new(options: &ClientOptions) -> anyhow::Result<Self> {
        let keeping_method = options.http_client_with(RedirectPolicy::KeepingMethod)?;
        Ok(Self { options: options.clone(), keeping_method, following_all: OnceLock::new() })
    }

    /// Whether each request gets a bearer token.
    pub(crate) fn has_token(&self) -> bool {
        self.options.token.is_some()
    }

    /// The client for the first attempt of a request.
    pub(crate) fn first(&self) -> &reqwest::Client {
        &self.keeping_method
    }

    /// Returns the client with which to repeat a request, if `response` is a redirect that the request can follow without loss.
    pub(crate) fn for_second_attempt(
        &self,
        method: &Method,
        response: &Response,
    ) -> anyhow::Result<Option<&reqwest::Client>> {
        if !method.is_safe() || find_location(response).is_none() {
            return Ok(None);
        }
        if self.following_all.get().is_none() {
            // If another task was quicker, its client is as good.
            let _ = self.following_all.set(self.options.http_client()?);
        }
        Ok(self.following_all.get())
    }
}

/// Returns an error if a redirect has kept the request to `requested` from arriving. `path` is its part after the server's address.
pub(crate) fn check_arrival(
    requested: &Url,
    path: &str,
    had_credentials: bool,
    response: &Response,
) -> anyhow::Result<()> {
    let status = response.status();
    let server = show_server(requested, path);
    if let Some(location) = find_location(response) {
        let target = show_server(&location, path);
        return Err(anyhow!(
            "{server} answered with a redirect ({status}) to {target}, which would drop the body of the request. If that is the Flamelake server, specify it with --url"
        ));
    }
    if response.url() == requested {
        return Ok(());
    }
    let target = show_server(response.url(), path);
    if had_credentials && status == StatusCode::UNAUTHORIZED && response.url().origin() != requested.origin() {
        return Err(anyhow!(
            "{server} redirects to {target}, which answered {status}. Credentials do not follow a redirect to another address: specify that address with --url"
        ));
    }
    if response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/html")) {
        return Err(anyhow!(
            "{server} redirects to {target}, which answered {status} with a web page. If it is the sign-in page of a proxy, use an address or credentials that the proxy accepts from programs"
        ));
    }
    Ok(())
}

fn find_location(response: &Response) -> Option<Url> {
    let location = response.headers().get(LOCATION).filter(|_| response.status().is_redirection())?;
    response.url().join(location.to_str().ok()?).ok()
}

/// Formats a URL as a value for `--url`: without the request's `path`, and without credentials and parameters, which may be secret.
fn show_server(url: &Url, path: &str) -> String {
    let route = path.split('?').next().unwrap_or_default();
    let prefix = url.path().strip_suffix(route).unwrap_or(url.path()).trim_end_matches('/');
    format!("{}://{}{prefix}", url.scheme(), &url[Position::BeforeHost..Position::AfterPort])
}
