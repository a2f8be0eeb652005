//! The client of the OpenID Connect provider. It discovers the endpoints and keys, and exchanges an authorization code for verified claims.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use flamelake_outgoing::{HttpOptions, read_body_within_limit};
use flamelake_runtime::clock::SharedClock;
use parking_lot::Mutex;
use reqwest::header;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use url::Url;
use url::form_urlencoded::Serializer;

use super::claims::Claims;
use super::id_token::{ExpectedClaims, KeySet};
use crate::config::SignOnConfig;

const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// How long the provider's metadata and keys are cached. They are fetched earlier after a failed sign-in, or if they do not match an ID
/// token.
const CACHE_LIFETIME: Duration = Duration::from_secs(3600);

#[derive(Debug)]
pub(super) struct Provider {
    /// The client, and the contents of `auth.oidc.tls-ca-path` with which it was built.
    http: Mutex<(reqwest::Client, Option<Vec<u8>>)>,
    config: SignOnConfig,
    clock: SharedClock,
    cache: Mutex<Option<(Duration, Arc<ProviderInfo>)>>,
}

/// The provider's discovery document and signing keys.
#[derive(Debug)]
struct ProviderInfo {
    metadata: Metadata,
    keys: KeySet,
}

#[derive(Debug, Deserialize)]
struct Metadata {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    #[serde(default)]
    scopes_supported: Vec<String>,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
}

#[derive(Deserialize)]
struct TokenResponse {
    id_token: String,
    #[serde(default)]
    access_token: String,
}

/// The values that tie the provider's response to one sign-in.
pub(super) struct AuthorizationRequest<'a> {
    pub(super) state: &'a str,
    pub(super) nonce: &'a str,
    /// The PKCE challenge: the SHA-256 of the verifier, in base64.
    pub(super) challenge: &'a str,
}

fn build_client(config: &SignOnConfig) -> anyhow::Result<reqwest::Client> {
    let certificates = config.read_ca_certificates()?;
    let needs_tls = config.issuer_url.starts_with("https:");
    HttpOptions { certificates, needs_tls, ..HttpOptions::new(TIMEOUT) }.build_client().context(
        "cannot set up TLS for single sign-on: install the package ca-certificates, or check auth.oidc.tls-ca-path",
    )
}

impl Provider {
    pub(super) fn new(config: SignOnConfig, clock: SharedClock) -> anyhow::Result<Self> {
        let authorities = std::fs::read(&config.tls_ca_path).ok();
        let http = Mutex::new((build_client(&config)?, authorities));
        Ok(Self { http, config, clock, cache: Mutex::default() })
    }

    /// Returns a client with the newest valid CA certificates.
    fn http(&self) -> reqwest::Client {
        let authorities = std::fs::read(&self.config.tls_ca_path).ok();
        let mut http = self.http.lock();
        if http.1 != authorities {
            match build_client(&self.config) {
                Ok(client) => *http = (client, authorities),
                Err(error) => {
                    tracing::warn!(error = format!("{error:#}"), "the last valid CA certificates stay in use")
                }
            }
        }
        http.0.clone()
    }

    pub(super) fn groups_claim(&self) -> &str {
        &self.config.groups_claim
    }

    fn redirect_url(&self) -> String {
        format!("{}/auth/callback", self.config.external_url.trim_end_matches('/'))
    }

    /// Returns the provider's URL to which the browser is redirected to sign in.
    pub(super) async fn authorization_url(&self, request: &AuthorizationRequest<'_>) -> anyhow::Result<String> {
        let info = self.discover().await?;
        let mut url = Url::parse(&info.metadata.authorization_endpoint)
            .context("the provider's authorization_endpoint is not a valid URL")?;
        url.query_pairs_mut()
            .append_pair("response_type", "code")
            .append_pair("client_id", &self.config.client_id)
            .append_pair("redirect_uri", &self.redirect_url())
            .append_pair("scope", &choose_scopes(&self.config.scopes, &info.metadata.scopes_supported))
            .append_pair("state", request.state)
            .append_pair("nonce", request.nonce)
            .append_pair("code_challenge", request.challenge)
            .append_pair("code_challenge_method", "S256");
        Ok(url.into())
    }

    /// Redeems the authorization code and returns the verified claims about the user.
    pub(super) async fn fetch_claims(&self, code: &str, verifier: &str, nonce: &str) -> anyhow::Result<Claims> {
        let info = self.discover().await?;
        let tokens = self.exchange(&info.metadata, code, verifier).await?;
        let mut claims = Claims(self.verify_id_token(&info, &tokens.id_token, nonce).await?);
        let claim = &self.config.groups_claim;
        if claims.is_incomplete(claim)
            && let Some(url) = info.metadata.userinfo_endpoint.as_ref().filter(|_| !tokens.access_token.is_empty())
        {
            let more = self.fetch_json(self.http().get(url).bearer_auth(&tokens.access_token)).await;
            let more: Map<String, Value> = more.with_context(|| {
                format!("the ID token lacks the claim {claim} or its verification, and the request to the userinfo endpoint failed")
            })?;
            ensure!(more.get("sub") == claims.0.get("sub"), "the provider returned the information of another user");
            claims.0.extend(more);
        }
        Ok(claims)
    }

    async fn exchange(&self, metadata: &Metadata, code: &str, verifier: &str) -> anyhow::Result<TokenResponse> {
        let secret = self.config.client_secret.latest();
        let secret = secret.expose();
        let methods = &metadata.token_endpoint_auth_methods_supported;
        let by_header = methods.is_empty() || methods.iter().any(|method| method == "client_secret_basic");
        let by_header = by_header && !secret.is_empty();
        let mut request = self.http().post(&metadata.token_endpoint);
        if by_header {
            let encoded = |text: &str| url::form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
            request = request.basic_auth(encoded(&self.config.client_id), Some(encoded(secret)));
        }
        let form = self.token_form(code, verifier, (!by_header).then_some(secret));
        let request = request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded").body(form);
        self.fetch_json(request).await.context("cannot exchange the authorization code for an ID token")
    }

    fn token_form(&self, code: &str, verifier: &str, client_secret: Option<&str>) -> String {
        let mut form = Serializer::new(String::new());
        form.append_pair("grant_type", "authorization_code")
            .append_pair("code", code)
            .append_pair("redirect_uri", &self.redirect_url())
            .append_pair("code_verifier", verifier);
        if let Some(secret) = client_secret {
            form.append_pair("client_id", &self.config.client_id);
            if !secret.is_empty() {
                form.append_pair("client_secret", secret);
            }
        }
        form.finish()
    }

    /// Verifies the ID token with the identity provider's signing keys in `cached`. If that fails, it fetches the current keys and tries
    /// again.
    ///
    /// These fetches need no rate limit, because a client cannot submit tokens of its own. Each token comes from the provider itself, in
    /// exchange for a code that is valid once.
    async fn verify_id_token(
        &self,
        cached: &ProviderInfo,
        token: &str,
        nonce: &str,
    ) -> anyhow::Result<Map<String, Value>> {
        let verify = |info: &ProviderInfo| {
            let expected = ExpectedClaims {
                issuer: &info.metadata.issuer,
                client_id: &self.config.client_id,
                nonce,
                unix_seconds: self.clock.unix_nanos() / 1_000_000_000,
            };
            info.keys.verify(token, expected)
        };
        if let Ok(claims) = verify(cached) {
            return Ok(claims);
        }
        let current = self.fetch_info().await?;
        verify(&current).context("Flamelake rejected the ID token from the OpenID Connect provider")
    }

    /// Makes the next sign-in fetch the metadata and keys again.
    pub(super) fn clear_cache(&self) {
        *self.cache.lock() = None;
    }

    /// Returns the metadata and keys, from the cache if possible.
    async fn discover(&self) -> anyhow::Result<Arc<ProviderInfo>> {
        if let Some((at, info)) = &*self.cache.lock()
            && self.clock.monotonic().saturating_sub(*at) < CACHE_LIFETIME
        {
            return Ok(Arc::clone(info));
        }
        self.fetch_info().await
    }

    /// Fetches the metadata and keys, and caches them.
    async fn fetch_info(&self) -> anyhow::Result<Arc<ProviderInfo>> {
        let now = self.clock.monotonic();
        let issuer = self.config.issuer_url.trim_end_matches('/');
        let metadata: Metadata =
            self.fetch_json(self.http().get(format!("{issuer}/.well-known/openid-configuration"))).await?;
        ensure!(
            metadata.issuer.trim_end_matches('/') == issuer,
            "the OpenID Connect sign-on provider reports its issuer URL as {}, but auth.oidc.issuer-url is {issuer}. The two must match: check the reported URL, and set auth.oidc.issuer-url to it",
            metadata.issuer
        );
        let keys = self.fetch_json(self.http().get(&metadata.jwks_uri)).await?;
        let info = Arc::new(ProviderInfo { metadata, keys });
        *self.cache.lock() = Some((now, Arc::clone(&info)));
        Ok(info)
    }

    async fn fetch_json<T: DeserializeOwned>(&self, request: reqwest::RequestBuilder) -> anyhow::Result<T> {
        let request = request.header(header::ACCEPT, "application/json");
        let mut answer = request.send().await.map_err(explain_unreachable)?;
        let body =
            read_body_within_limit(&mut answer, RESPONSE_BYTES_MAX).await.map_err(reqwest::Error::without_url)?;
        let body = body.with_context(|| format!("the response of the OpenID Connect provider is larger than {RESPONSE_BYTES_MAX} bytes, which is the limit"))?;
        let status = answer.status();
        if !status.is_success() {
            #[derive(Deserialize)]
            struct ErrorResponse {
                error: String,
                #[serde(default)]
                error_description: String,
            }
            match serde_json::from_slice::<ErrorResponse>(&body) {
                Ok(ErrorResponse { error, error_description }) => {
                    bail!("the OpenID Connect provider returned {status}: {error} {error_description}")
                }
                Err(_) => bail!("the OpenID Connect provider returned {status}"),
            }
        }
        serde_json::from_slice(&body)
            .map_err(|error| anyhow!("cannot parse the response of the OpenID Connect provider: {error}"))
    }
}

fn explain_unreachable(error: reqwest::Error) -> anyhow::Error {
    let error = anyhow::Error::from(error.without_url());
    // Detect an untrusted CA by the error's text. The TLS error cannot be matched by type, because it is wrapped in I/O errors.
    if format!("{error:#}").contains("UnknownIssuer") {
        return error.context(
            "the OpenID Connect provider's TLS certificate is signed by an unknown certificate authority (CA): set auth.oidc.tls-ca-path to a PEM file with that CA's certificate",
        );
    }
    error.context("the OpenID Connect provider cannot be reached")
}

/// Returns the `scope` parameter of the authorization request: `openid` and the `configured` scopes. If none are configured, it adds
/// `profile` and `email`, and also `groups` if that is among the provider's `supported` scopes. Most providers refuse a scope that they do
/// not know.
///
/// Configured scopes are always sent, because a provider need not advertise every scope that it supports.
fn choose_scopes(configured: &[String], supported: &[String]) -> String {
    let mut scopes = vec!["openid"];
    if configured.is_empty() {
        scopes.extend(["profile", "email"]);
        scopes.extend(supported.iter().map(String::as_str).find(|scope| *scope == "groups"));
    }
    scopes.extend(configured.iter().map(String::as_str).filter(|scope| *scope != "openid"));
    scopes.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scope_groups_is_requested_if_it_is_listed_or_configured() {
        let split = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        for (configured, supported, expected) in [
            ("", "", "openid profile email"),
            ("", "openid email roles", "openid profile email"),
            ("", "openid groups", "openid profile email groups"),
            ("openid groups", "openid", "openid groups"),
            ("roles", "openid groups", "openid roles"),
        ] {
            assert_eq!(choose_scopes(&split(configured), &split(supported)), expected);
        }
    }
}
