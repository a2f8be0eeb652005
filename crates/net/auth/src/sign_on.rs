//! Single sign-on through an OpenID Connect provider, using the authorization code flow with PKCE.
//!
//! The user gets a session. The web UI keeps it in a cookie, and the command line sends it in place of a request token. The server stores
//! nothing between the steps of a sign-in, because the browser carries that state in encrypted form.

mod claims;
mod id_token;
mod provider;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use flamelake_model::{ErrorCode, StatusError};
use flamelake_runtime::boxed;
use flamelake_runtime::clock::SharedClock;
use flamelake_wire::admin::{CreateSessionRequest, CreatedSessionToken};
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use serde::{Deserialize, Serialize};
use tracing::{info, warn};

use crate::credentials::{SESSION_COOKIE, cookies};
use crate::{ExpiringCookieCipher, SignOnConfig, SignedInUser, TokensFile, pkce_challenge, random_url_safe_text};
use provider::{AuthorizationRequest, Provider};

/// How long a user may take to sign in at the provider.
const SIGN_IN_LIFETIME: Duration = Duration::from_secs(15 * 60);
/// How long the command line may take to fetch its session.
const CODE_LIFETIME: Duration = Duration::from_secs(60);
/// The name prefix of the cookies that hold an encrypted [`PendingSignIn`]. Each sign-in has its own cookie, so that browser tabs do not
/// interfere.
const SIGN_IN_COOKIE_PREFIX: &str = "flamelake_sign_in";
/// The maximum total size of the cookies of pending sign-ins, which is enough for ten. By default, nginx refuses a header above 8 kB.
const SIGN_IN_COOKIES_BYTES_MAX: usize = 5000;
/// The cookie that holds the user's name. Unlike the other cookies, it can be read by the scripts of the web UI.
const USER_COOKIE: &str = "flamelake_person";
/// The strings that are passed as `purpose` when a [`PendingSignIn`] or a [`SessionCode`] is encrypted. Decryption requires the same
/// string, so a client cannot pass off one kind of value as the other.
const SIGN_IN_PURPOSE: &str = "sign-in";
const FETCH_PURPOSE: &str = "fetch";
/// The maximum length of an encrypted session. Browsers limit a cookie to 4096 bytes, including its name and attributes.
const SESSION_BYTES_MAX: usize = 3800;
/// The maximum length of the path to open after signing in. With a longer path, a [`PendingSignIn`] would not fit into a cookie.
const RETURN_PATH_BYTES_MAX: usize = 2000;

/// The steps of single sign-on, with one method per route below `/auth`. Cheap to clone.
#[derive(Clone, Debug)]
pub struct SingleSignOnService {
    provider: Arc<Provider>,
    sealer: Arc<ExpiringCookieCipher>,
    tokens: Arc<TokensFile>,
    session_lifetime: Duration,
    /// Whether browsers reach the server over HTTPS, so that cookies are marked `Secure`.
    is_secure: bool,
    /// The path prefix under which browsers see the server, without a trailing slash.
    path: String,
    /// The URL at which a browser starts a sign-in: `auth.oidc.external-url` followed by `/auth/login`.
    login_url: String,
}

/// The state of a sign-in while the user is at the provider.
#[derive(Serialize, Deserialize)]
struct PendingSignIn {
    state: String,
    nonce: String,
    verifier: String,
    /// The page to open after signing in.
    to: String,
    command: Option<WaitingCommand>,
}

/// A `flamelake login` command that waits on a loopback port of the user's machine for the sign-in to finish. `challenge` is its PKCE
/// challenge. Only this command knows the matching verifier, so only it can fetch the session.
#[derive(Clone, Serialize, Deserialize)]
struct WaitingCommand {
    port: u16,
    challenge: String,
}

/// The decrypted content of the sign-in code that the browser passes to `flamelake login`. The command sends that code back to the server.
/// It gets the session only if it also sends the PKCE verifier that matches `challenge`.
#[derive(Serialize, Deserialize)]
struct SessionCode {
    session: String,
    challenge: String,
}

/// The query parameters of `GET /auth/login`.
#[derive(Debug, Deserialize)]
pub struct LoginParams {
    /// The path of the page to open after signing in.
    #[serde(default)]
    to: String,
    /// The loopback port on which `flamelake login` waits.
    port: Option<u16>,
    /// The PKCE challenge of `flamelake login`.
    challenge: Option<String>,
}

/// The query parameters with which the provider redirects to `GET /auth/callback`.
#[derive(Deserialize)]
pub struct CallbackParams {
    code: Option<String>,
    #[serde(default)]
    state: String,
    #[serde(default)]
    error: String,
    #[serde(default)]
    error_description: String,
}

impl CallbackParams {
    /// Builds the message for a sign-in that the identity provider refused. The provider's error text arrives in the URL, where anyone can
    /// change it. So it is cut to 500 characters, and control characters are removed.
    fn refusal(&self) -> String {
        let text = format!("{} {}", self.error, self.error_description);
        let text: String = text.trim().chars().filter(|char| !char.is_control()).take(500).collect();
        let advice = match self.error.as_str() {
            "invalid_scope" => "; allow these scopes for the client at the provider, or set auth.oidc.scopes",
            _ => "",
        };
        format!("the provider refused the sign-in: {text}{advice}")
    }
}

/// Omits the code, which is a credential.
impl fmt::Debug for CallbackParams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CallbackParams").field("error", &self.error).finish_non_exhaustive()
    }
}

impl SingleSignOnService {
    /// Checks the configuration. Returns `None` if single sign-on is disabled.
    pub fn new_if_enabled(
        config: &SignOnConfig,
        tokens_file: Option<&Arc<TokensFile>>,
        clock: &SharedClock,
    ) -> anyhow::Result<Option<Self>> {
        config.validate(tokens_file.is_some())?;
        let Some(tokens_file) = tokens_file.filter(|_| !config.issuer_url.is_empty()) else { return Ok(None) };
        let seal = ExpiringCookieCipher::new(&config.session_secret, Arc::clone(clock));
        Ok(Some(Self {
            provider: Arc::new(Provider::new(config.clone(), Arc::clone(clock))?),
            sealer: Arc::new(seal.map_err(anyhow::Error::msg)?),
            tokens: Arc::clone(tokens_file),
            session_lifetime: config.session_lifetime,
            is_secure: config.external_url.starts_with("https://"),
            path: url::Url::parse(&config.external_url)?.path().trim_end_matches('/').to_owned(),
            login_url: format!("{}/auth/login", config.external_url.trim_end_matches('/')),
        }))
    }

    /// Returns the cipher for the sessions of signed-in users. The access check needs it to decrypt the session that comes with a request.
    pub fn session_cipher(&self) -> Arc<ExpiringCookieCipher> {
        Arc::clone(&self.sealer)
    }

    /// Starts a sign-in by redirecting the browser to the provider.
    #[boxed]
    pub async fn login(&self, params: LoginParams, headers: &HeaderMap) -> Result<Response<()>, StatusError> {
        // Accept only a path on this server, so that a crafted link cannot redirect the user to another site.
        let is_own = params.to.starts_with('/')
            && !params.to.starts_with("//")
            && !params.to.contains(|char: char| char == '\\' || char.is_control());
        let command = params.port.zip(params.challenge).map(|(port, challenge)| WaitingCommand { port, challenge });
        let new = || random_url_safe_text().map_err(|error| StatusError::internal(error.to_string()));
        let state = new()?;
        let nonce = new()?;
        let verifier = new()?;
        let to = if is_own && params.to.len() <= RETURN_PATH_BYTES_MAX { params.to } else { format!("{}/", self.path) };
        let sign_in = PendingSignIn { state, nonce, verifier, to, command };
        let request = AuthorizationRequest {
            state: &sign_in.state,
            nonce: &sign_in.nonce,
            challenge: &pkce_challenge(&sign_in.verifier),
        };
        let address = self.provider.authorization_url(&request).await.map_err(|error| {
            warn!(error = format!("{error:#}"), "single sign-on does not work");
            StatusError::new(ErrorCode::Unavailable, format!("single sign-on does not work: {error:#}"))
        })?;
        let sealed = self
            .sealer
            .encrypt_with_expiry(SIGN_IN_PURPOSE, &sign_in, SIGN_IN_LIFETIME)
            .ok_or_else(|| StatusError::internal("cannot encrypt the sign-in cookie"))?;
        let name = format!("{SIGN_IN_COOKIE_PREFIX}_{}", &sign_in.state[..8]);
        let mut response = redirect(&address)?;
        for old in surplus_sign_ins(headers, name.len() + sealed.len()) {
            response.headers_mut().append(header::SET_COOKIE, self.cookie(old, "", "/auth", Duration::ZERO));
        }
        response.headers_mut().append(header::SET_COOKIE, self.cookie(&name, &sealed, "/auth", SIGN_IN_LIFETIME));
        Ok(response)
    }

    /// Completes a sign-in when the identity provider redirects the browser back. For the web UI, it sets the session cookie. For
    /// `flamelake login`, it redirects the browser to that command's local port, with a code that the command exchanges for the session.
    #[boxed]
    pub async fn handle_provider_callback(
        &self,
        params: CallbackParams,
        headers: &HeaderMap,
    ) -> Result<Response<()>, StatusError> {
        let (sign_in_cookie, sign_in) = sign_in_cookies(headers)
            .filter_map(|(name, sealed)| Some((name, self.sealer.decrypt_unless_expired::<PendingSignIn>(SIGN_IN_PURPOSE, sealed)?)))
            .find(|(_, sign_in)| sign_in.state == params.state)
            .ok_or_else(|| {
                let why = format!(
                    "this sign-in has expired, or was started in another browser or at another address than auth.oidc.external-url: open {}",
                    self.login_url
                );
                StatusError::new(ErrorCode::FailedPrecondition, why)
            })?;
        let person = self.identify(params, &sign_in).await.map_err(|error| {
            let why = format!("{error:#}");
            warn!(audit = "sign-in-refused", reason = why, "a sign-in was refused");
            // After a refused sign-in, the operator may reconfigure the identity provider, for example by adding a scope. Clear its cached
            // metadata, so that the next attempt sees the change.
            self.provider.clear_cache();
            StatusError::new(ErrorCode::PermissionDenied, why)
        })?;
        let session =
            self.sealer.issue_session(&person, self.session_lifetime).filter(|text| text.len() <= SESSION_BYTES_MAX);
        let session = session.ok_or_else(|| {
            StatusError::internal("cannot create the session: the user's list of groups is too large for a cookie")
        })?;
        info!(audit = "sign-in", person = person.name, groups = person.groups.join(","), "a person signed in");
        let mut response = match sign_in.command {
            Some(WaitingCommand { port, challenge }) => {
                let sealed =
                    self.sealer.encrypt_with_expiry(FETCH_PURPOSE, &SessionCode { session, challenge }, CODE_LIFETIME);
                let sealed =
                    sealed.ok_or_else(|| StatusError::internal("sign-in failed, because the server could not encrypt the session for the command line: run `flamelake login` again, and report a bug if it fails again"))?;
                redirect(&format!("http://127.0.0.1:{port}/?code={sealed}"))?
            }
            None => {
                let mut response = redirect(&sign_in.to)?;
                let name: String = url::form_urlencoded::byte_serialize(person.name.as_bytes()).collect();
                for (cookie, value) in [(SESSION_COOKIE, &session), (USER_COOKIE, &name)] {
                    let cookie = self.cookie(cookie, value, "/", self.session_lifetime);
                    response.headers_mut().append(header::SET_COOKIE, cookie);
                }
                response
            }
        };
        response.headers_mut().append(header::SET_COOKIE, self.cookie(sign_in_cookie, "", "/auth", Duration::ZERO));
        Ok(response)
    }

    /// Returns the person whom the provider has signed in, with those of their groups that have a line in the tokens file.
    async fn identify(&self, params: CallbackParams, sign_in: &PendingSignIn) -> anyhow::Result<SignedInUser> {
        let Some(code) = &params.code else { anyhow::bail!(params.refusal()) };
        let claims = self.provider.fetch_claims(code, &sign_in.verifier, &sign_in.nonce).await;
        let claims = claims.context("the sign-in failed at the OpenID Connect provider")?;
        let name = claims.name();
        let claim = self.provider.groups_claim();
        let mut listed = self.tokens.groups();
        let has_rights = |group: &&str| self.tokens.find_group_grant(group).is_some();
        listed.extend(claims.list_sent_groups(claim).into_iter().filter(has_rights).map(str::to_owned));
        listed.sort_unstable();
        listed.dedup();
        let groups = claims.groups(claim, &listed);
        let groups = groups.with_context(|| {
            format!("{name} is signed in at the provider, but has no permissions on this Flamelake server")
        })?;
        Ok(SignedInUser { name, groups })
    }

    /// Exchanges the sign-in code that `flamelake login` received from the browser for the user's session.
    pub fn redeem_login_code(&self, request: &CreateSessionRequest) -> Result<CreatedSessionToken, StatusError> {
        let fetched = self.sealer.decrypt_unless_expired::<SessionCode>(FETCH_PURPOSE, &request.code);
        let fetched = fetched.filter(|fetched| fetched.challenge == pkce_challenge(&request.verifier));
        let fetched = fetched.ok_or_else(|| {
            StatusError::new(
                ErrorCode::PermissionDenied,
                "the sign-in code has expired or belongs to another login command: run flamelake login again",
            )
        })?;
        Ok(CreatedSessionToken { token: fetched.session, expires_in: self.session_lifetime.as_secs() })
    }

    /// Deletes the session cookies from this browser.
    pub fn logout(&self) -> Response<()> {
        let mut response = empty_response(StatusCode::NO_CONTENT);
        for name in [SESSION_COOKIE, USER_COOKIE] {
            response.headers_mut().append(header::SET_COOKIE, self.cookie(name, "", "/", Duration::ZERO));
        }
        response
    }

    /// Builds a `Set-Cookie` value for `path` below the server's prefix. An empty value deletes the cookie.
    fn cookie(&self, name: &str, value: &str, path: &str, lifetime: Duration) -> HeaderValue {
        let seconds = if value.is_empty() { 0 } else { lifetime.as_secs() };
        // `SameSite` is `Lax` because users return from the provider by a cross-site navigation, on which `Strict` cookies are not sent.
        let hidden = if name == USER_COOKIE { "" } else { "; HttpOnly" };
        let secure = if self.is_secure { "; Secure" } else { "" };
        let text = format!("{name}={value}; Path={}{path}; Max-Age={seconds}; SameSite=Lax{hidden}{secure}", self.path);
        HeaderValue::from_str(&text).unwrap_or_else(|_| HeaderValue::from_static(""))
    }
}

fn sign_in_cookies(headers: &HeaderMap) -> impl Iterator<Item = (&str, &str)> {
    cookies(headers).filter(|(name, _)| name.starts_with(SIGN_IN_COOKIE_PREFIX))
}

/// Returns the cookies of unfinished sign-ins that must be deleted to make room for a new one. Browsers send the oldest first.
fn surplus_sign_ins(headers: &HeaderMap, new_bytes: usize) -> Vec<&str> {
    let mut bytes = new_bytes;
    let oldest_first: Vec<_> = sign_in_cookies(headers).collect();
    let surplus = oldest_first.into_iter().rev().filter_map(|(name, sealed)| {
        bytes += name.len() + sealed.len();
        (bytes > SIGN_IN_COOKIES_BYTES_MAX).then_some(name)
    });
    surplus.collect()
}

fn redirect(to: &str) -> Result<Response<()>, StatusError> {
    let to = HeaderValue::from_str(to).map_err(|_| {
        StatusError::internal("sign-in cannot redirect the browser, because the target URL contains characters that are not valid in an HTTP header: open Flamelake's start page and sign in from there")
    })?;
    let mut response = empty_response(StatusCode::FOUND);
    response.headers_mut().insert(header::LOCATION, to);
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

fn empty_response(status: StatusCode) -> Response<()> {
    let mut response = Response::new(());
    *response.status_mut() = status;
    response
}

#[cfg(test)]
mod tests {
    use flamelake_config::Secret;
    use flamelake_testkit::FakeClock;

    use super::*;

    /// Both texts were recorded from a running server. During a rolling upgrade, a sign-in can start on one version and finish on the next.
    #[test]
    fn a_sign_in_in_progress_stays_valid() {
        const COOKIE: &str = "AXo7XvosxaaRQs1vOfypAzoHMwv5EEZJwVP9GQv3Bxw4zrm59eTx9xmf3UsDagV5S6Dh4062hB874_9sa8o87lIXJIuzwIzQi556vpyDSfUbep\
        rKMrIIYjl-JA59Hhffc5QCn1Z1NFXDxaZRxhF4ak7xDh2zsL4S5t2tNb1lnLRBjAqYHu1XkB0oH7NVGcVfZzLWelA6BMHmhhJZIyAE5CHcvMf4\
        QDPA97wRtmuRiSnCWJOSmTXKAo1d0TX4VM6tDzTbKU4mjWAqb6htkXXeG2MTcUkSe_3pwRJb_-9P_iHZYru1_ujkTHkKoOQk_LDmi8Nevc4dTJ\
        NMbA";
        const CODE: &str = "AXlk1ptcKGa2MgB1fFaNoqdTRKoF9d7x8y7aOzsjxExt313h8IaBwOLazHO0LdXQgjPhZYs21fSgQHuLGfZdJjcjRr7tBp0z43tMJzXv7u-R91\
        5gaKMEItxmtDKHxmJXBLjSQaWUpXMRbyFMY_4u4G53rye1pFgQmSYEA2bssf6KS2kRNrIqZzlMlTIa5tDjXwfxMwtxYa3qrFZVzTW5RiwI6JzJ\
        0mn4rOIQdCMj8XHY_2epLAuPey3JC58HXRXVClopXtxaPQnWF95jQhGEeMAP1BvmF_VK8inw_aAaWk3CZh2Gr-J9FvActLC2yXEWk51Z0YQ";
        let clock = FakeClock::at_unix_nanos(1_798_252_616_000_000_000);
        let seal = ExpiringCookieCipher::new(&Secret::new("a".repeat(32)), clock.to_shared_clock()).unwrap();
        let sign_in: PendingSignIn = seal.decrypt_unless_expired(SIGN_IN_PURPOSE, COOKIE).unwrap();
        assert_eq!(sign_in.to, "/explore");
        assert_eq!(pkce_challenge(&sign_in.verifier), "KzOqHJXkz_A8MwDrs6OAw8XVBmvUHwGbnAu0GqVsFno");
        let fetched: SessionCode = seal.decrypt_unless_expired(FETCH_PURPOSE, CODE).unwrap();
        assert_eq!(seal.open_session(&fetched.session).unwrap().name, "ann");
    }
}
