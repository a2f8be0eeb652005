//! The OpenID Connect provider: where it is asked, what it says of a person, and whether it was it that said so.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use flamelake_runtime::clock::SharedClock;
use parking_lot::Mutex;
use reqwest::header;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use url::Url;
use url::form_urlencoded::Serializer;

use super::id_token::{ExpectedClaims, KeySet};
use crate::config::SignOnConfig;

const TIMEOUT: Duration = Duration::from_secs(10);
const ANSWER_BYTES_MAX: usize = 1 << 20;
/// Providers change their keys every few weeks, and name the new ones some time before.
const KEEP: Duration = Duration::from_secs(3600);
#[derive(Debug)]
pub(super) struct Provider {
    http: reqwest::Client,
    config: SignOnConfig,
    clock: SharedClock,
    known: Mutex<Option<(Duration, Arc<Known>)>>,
}

/// What the provider says of itself.
#[derive(Debug)]
struct Known {
    about: About,
    keys: KeySet,
}

#[derive(Debug, Deserialize)]
struct About {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
}

#[derive(Deserialize)]
struct Tokens {
    id_token: String,
    #[serde(default)]
    access_token: String,
}

/// What a sign-in is bound to.
pub(super) struct Request<'a> {
    pub(super) state: &'a str,
    pub(super) nonce: &'a str,
    /// SHA-256 of the verifier, in base64 (PKCE).
    pub(super) challenge: &'a str,
}

impl Provider {
    pub(super) fn new(config: SignOnConfig, clock: SharedClock) -> anyhow::Result<Self> {
        let http = reqwest::Client::builder().timeout(TIMEOUT).redirect(reqwest::redirect::Policy::none()).build()?;
        Ok(Self { http, config, clock, known: Mutex::default() })
    }

    pub(super) fn groups_claim(&self) -> &str {
        &self.config.groups_claim
    }

    fn redirect_url(&self) -> String {
        format!("{}/auth/callback", self.config.external_url.trim_end_matches('/'))
    }

    /// Where the browser goes to sign in.
    pub(super) async fn address(&self, request: &Request<'_>) -> anyhow::Result<String> {
        let known = self.known(false).await?;
        let mut url =
            Url::parse(&known.about.authorization_endpoint).context("authorization_endpoint of the provider")?;
        url.query_pairs_mut()
            .append_pair("response_type", "code")
            .append_pair("client_id", &self.config.client_id)
            .append_pair("redirect_uri", &self.redirect_url())
            .append_pair("scope", &self.config.scopes.join(" "))
            .append_pair("state", request.state)
            .append_pair("nonce", request.nonce)
            .append_pair("code_challenge", request.challenge)
            .append_pair("code_challenge_method", "S256");
        Ok(url.into())
    }

    /// What the provider says of the person who came back with this code.
    pub(super) async fn claims(&self, code: &str, verifier: &str, nonce: &str) -> anyhow::Result<Map<String, Value>> {
        let known = self.known(false).await?;
        let tokens = self.exchange(&known.about, code, verifier).await?;
        let mut claims = self.verified(&tokens.id_token, nonce).await?;
        // Many providers say only there what a person belongs to.
        if !claims.contains_key(&self.config.groups_claim)
            && let Some(url) = known.about.userinfo_endpoint.as_ref().filter(|_| !tokens.access_token.is_empty())
        {
            let more: Map<String, Value> = self.json(self.http.get(url).bearer_auth(&tokens.access_token)).await?;
            ensure!(more.get("sub") == claims.get("sub"), "the provider returned the information of another user");
            claims.extend(more);
        }
        Ok(claims)
    }

    async fn exchange(&self, about: &About, code: &str, verifier: &str) -> anyhow::Result<Tokens> {
        let secret = self.config.client_secret.expose();
        let methods = &about.token_endpoint_auth_methods_supported;
        let by_header = methods.is_empty() || methods.iter().any(|method| method == "client_secret_basic");
        let by_header = by_header && !secret.is_empty();
        let mut request = self.http.post(&about.token_endpoint);
        if by_header {
            let encoded = |text: &str| url::form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
            request = request.basic_auth(encoded(&self.config.client_id), Some(encoded(secret)));
        }
        let form = self.form(code, verifier, !by_header);
        let request = request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded").body(form);
        self.json(request).await.context("exchange the code for an ID token")
    }

    fn form(&self, code: &str, verifier: &str, with_client: bool) -> String {
        let mut form = Serializer::new(String::new());
        form.append_pair("grant_type", "authorization_code")
            .append_pair("code", code)
            .append_pair("redirect_uri", &self.redirect_url())
            .append_pair("code_verifier", verifier);
        if with_client {
            form.append_pair("client_id", &self.config.client_id);
            let secret = self.config.client_secret.expose();
            if !secret.is_empty() {
                form.append_pair("client_secret", secret);
            }
        }
        form.finish()
    }

    async fn verified(&self, token: &str, nonce: &str) -> anyhow::Result<Map<String, Value>> {
        let mut known = self.known(false).await?;
        if !known.keys.has_key_for(token) {
            // It may be new.
            known = self.known(true).await?;
        }
        let expected = ExpectedClaims {
            issuer: &known.about.issuer,
            client_id: &self.config.client_id,
            nonce,
            unix_seconds: self.clock.unix_nanos() / 1_000_000_000,
        };
        known.keys.verify(token, expected).context("the provider's ID token is not accepted")
    }

    /// From memory for an hour, or for a minute where something `is_missing`.
    async fn known(&self, is_missing: bool) -> anyhow::Result<Arc<Known>> {
        let now = self.clock.monotonic();
        let keep = if is_missing { KEEP / 60 } else { KEEP };
        if let Some((at, known)) = &*self.known.lock()
            && now.saturating_sub(*at) < keep
        {
            return Ok(Arc::clone(known));
        }
        let issuer = self.config.issuer_url.trim_end_matches('/');
        let about: About = self.json(self.http.get(format!("{issuer}/.well-known/openid-configuration"))).await?;
        ensure!(
            about.issuer.trim_end_matches('/') == issuer,
            "the provider calls itself {}, and auth.oidc.issuer-url is {issuer}",
            about.issuer
        );
        let keys = self.json(self.http.get(&about.jwks_uri)).await?;
        let known = Arc::new(Known { about, keys });
        *self.known.lock() = Some((now, Arc::clone(&known)));
        Ok(known)
    }

    async fn json<T: DeserializeOwned>(&self, request: reqwest::RequestBuilder) -> anyhow::Result<T> {
        let request = request.header(header::ACCEPT, "application/json");
        let answer = request.send().await.map_err(reqwest::Error::without_url);
        let mut answer = answer.context("the OpenID Connect provider cannot be reached")?;
        let (status, mut body) = (answer.status(), Vec::new());
        while let Some(chunk) = answer.chunk().await.map_err(reqwest::Error::without_url)? {
            body.extend_from_slice(&chunk);
            ensure!(body.len() <= ANSWER_BYTES_MAX, "the provider's answer is larger than {ANSWER_BYTES_MAX} bytes");
        }
        if !status.is_success() {
            #[derive(Deserialize)]
            struct Refusal {
                error: String,
                #[serde(default)]
                error_description: String,
            }
            match serde_json::from_slice::<Refusal>(&body) {
                Ok(Refusal { error, error_description }) => {
                    bail!("the provider answers {status}: {error} {error_description}")
                }
                Err(_) => bail!("the provider answers {status}"),
            }
        }
        serde_json::from_slice(&body).map_err(|error| anyhow!("the provider's answer is not understood: {error}"))
    }
}
