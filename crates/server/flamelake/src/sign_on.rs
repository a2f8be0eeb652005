//! Single sign-on: people sign in at an OpenID Connect provider, by an authorization code with PKCE, and get a session for the web UI (a cookie)
//! or for the command line (in place of a request token). Nothing is kept here: what must be remembered on the way, the browser carries sealed.

mod jwt;
mod provider;

use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use flamelake_auth::{Person, SESSION_COOKIE, Seal, Tokens, challenge_of, random_text};
use flamelake_model::{ErrorCode, StatusError};
use flamelake_rpc::HttpError;
use flamelake_runtime::clock::SharedClock;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tracing::{info, warn};

use crate::config::SignOnConfig;
use provider::{Provider, Request};

/// How long somebody may take to sign in.
const SIGN_IN: Duration = Duration::from_secs(15 * 60);
/// How long the command line may take to fetch its session.
const FETCH: Duration = Duration::from_secs(60);
/// What a sign-in is about, until the person is back.
const SIGN_IN_COOKIE: &str = "flamelake_sign_in";
/// The name of who signed in, which the page may read.
const PERSON_COOKIE: &str = "flamelake_person";
/// Browsers keep 4096 bytes of a cookie.
const SESSION_BYTES_MAX: usize = 3800;

/// The routes' state.
#[derive(Clone)]
pub(crate) struct SignOn {
    provider: Arc<Provider>,
    seal: Arc<Seal>,
    tokens: Arc<Tokens>,
    session_lifetime: Duration,
    /// The page is on HTTPS.
    is_secure: bool,
    /// Path below which browsers see the server, without a slash at its end.
    path: String,
}

/// What the browser carries to the provider and back.
#[derive(Serialize, Deserialize)]
struct SignIn {
    state: String,
    nonce: String,
    verifier: String,
    /// Page to go on with.
    to: String,
    command: Option<Command>,
}

/// A command line that waits on this machine's port for who proves to have begun.
#[derive(Clone, Serialize, Deserialize)]
struct Command {
    port: u16,
    challenge: String,
}

/// What the command line gets by way of the browser: of no use without its verifier.
#[derive(Serialize, Deserialize)]
struct Fetched {
    session: String,
    challenge: String,
}

/// Whether the keys fit together; nothing is asked.
pub(crate) fn check(config: &SignOnConfig, has_tokens: bool) -> anyhow::Result<()> {
    if config.issuer_url.is_empty() {
        return Ok(());
    }
    ensure!(has_tokens, "auth.oidc.issuer-url needs auth.tokens-file, which says what each group may do");
    ensure!(!config.client_id.is_empty(), "auth.oidc.issuer-url needs auth.oidc.client-id");
    for (key, text) in [("issuer-url", &config.issuer_url), ("external-url", &config.external_url)] {
        let is_url = url::Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https") && url.has_host());
        ensure!(is_url, "auth.oidc.{key} is not an http or https address");
    }
    Ok(())
}

impl SignOn {
    /// `None`: it is not configured.
    pub(crate) fn new(
        config: &SignOnConfig,
        tokens: Option<&Arc<Tokens>>,
        clock: &SharedClock,
    ) -> anyhow::Result<Option<Self>> {
        check(config, tokens.is_some())?;
        let Some(tokens) = tokens.filter(|_| !config.issuer_url.is_empty()) else { return Ok(None) };
        let seal = Seal::new(&config.session_secret, Arc::clone(clock));
        Ok(Some(Self {
            provider: Arc::new(Provider::new(config.clone(), Arc::clone(clock))?),
            seal: Arc::new(seal.map_err(|problem| anyhow::anyhow!("auth.oidc.session-secret {problem}"))?),
            tokens: Arc::clone(tokens),
            session_lifetime: config.session_lifetime,
            is_secure: config.external_url.starts_with("https://"),
            path: url::Url::parse(&config.external_url)?.path().trim_end_matches('/').to_owned(),
        }))
    }

    /// Opens sessions.
    pub(crate) fn seal(&self) -> Arc<Seal> {
        Arc::clone(&self.seal)
    }

    /// For everybody: who comes here wants to say who they are.
    pub(crate) fn routes(self) -> Router {
        Router::new()
            .route("/auth/login", get(login))
            .route("/auth/callback", get(callback))
            .route("/auth/token", post(token))
            .route("/auth/logout", post(logout))
            .with_state(self)
    }

    /// A cookie for our own pages; an empty value deletes it.
    fn cookie(&self, name: &str, value: &str, path: &str, lifetime: Duration) -> HeaderValue {
        let seconds = if value.is_empty() { 0 } else { lifetime.as_secs() };
        // `Lax`: the provider sends people back by a link.
        let hidden = if name == PERSON_COOKIE { "" } else { "; HttpOnly" };
        let secure = if self.is_secure { "; Secure" } else { "" };
        let text = format!("{name}={value}; Path={}{path}; Max-Age={seconds}; SameSite=Lax{hidden}{secure}", self.path);
        HeaderValue::from_str(&text).unwrap_or_else(|_| HeaderValue::from_static(""))
    }

    fn person(&self, config_claim: &str, claims: &Map<String, Value>) -> Person {
        let text = |name: &str| claims.get(name).and_then(Value::as_str).filter(|text| !text.is_empty());
        let name = ["preferred_username", "email", "name", "sub"].into_iter().find_map(text).unwrap_or("somebody");
        let groups = match claims.get(config_claim) {
            Some(Value::Array(groups)) => groups.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
            Some(Value::String(group)) => vec![group.clone()],
            _ => Vec::new(),
        };
        let name = name.chars().filter(|char| !char.is_control()).take(100).collect();
        Person { name, groups: self.tokens.known_groups(groups) }
    }
}

fn refused(code: ErrorCode, message: impl Into<String>) -> HttpError {
    StatusError::new(code, message).into()
}

fn internal(what: &str) -> HttpError {
    refused(ErrorCode::Internal, what)
}

fn found(to: &str) -> Result<Response, HttpError> {
    let to = HeaderValue::from_str(to).map_err(|_| internal("an address does not fit into a header"))?;
    Ok((StatusCode::FOUND, [(header::LOCATION, to), (header::CACHE_CONTROL, HeaderValue::from_static("no-store"))])
        .into_response())
}

#[derive(Deserialize)]
struct Login {
    #[serde(default)]
    to: String,
    /// Of a command line.
    port: Option<u16>,
    challenge: Option<String>,
}

/// Sends the browser to the provider.
async fn login(State(sign_on): State<SignOn>, Query(asked): Query<Login>) -> Result<Response, HttpError> {
    // A page of ours, whatever a link says.
    let is_own =
        asked.to.starts_with('/') && !asked.to.starts_with("//") && !asked.to.contains(['\\', '\r', '\n', '\t']);
    let command = asked.port.zip(asked.challenge).map(|(port, challenge)| Command { port, challenge });
    let new = || random_text().map_err(|error| internal(&error.to_string()));
    let (state, nonce, verifier) = (new()?, new()?, new()?);
    let to = if is_own { asked.to } else { format!("{}/", sign_on.path) };
    let sign_in = SignIn { state, nonce, verifier, to, command };
    let request = Request { state: &sign_in.state, nonce: &sign_in.nonce, challenge: &challenge_of(&sign_in.verifier) };
    let address = sign_on.provider.address(&request).await.map_err(|error| {
        warn!(error = format!("{error:#}"), "single sign-on does not work");
        refused(ErrorCode::Unavailable, format!("single sign-on does not work: {error:#}"))
    })?;
    let sealed = sign_on.seal.seal("sign-in", &sign_in, SIGN_IN).ok_or_else(|| internal("seal a sign-in"))?;
    let mut response = found(&address)?;
    response.headers_mut().append(header::SET_COOKIE, sign_on.cookie(SIGN_IN_COOKIE, &sealed, "/auth", SIGN_IN));
    Ok(response)
}

#[derive(Deserialize)]
struct Callback {
    code: Option<String>,
    #[serde(default)]
    state: String,
    #[serde(default)]
    error: String,
    #[serde(default)]
    error_description: String,
}

/// The person is back.
async fn callback(
    State(sign_on): State<SignOn>,
    Query(told): Query<Callback>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    let again = || {
        refused(ErrorCode::FailedPrecondition, "this sign-in is over or was begun in another browser: open /auth/login")
    };
    let sign_in = cookie_of(&headers, SIGN_IN_COOKIE).and_then(|sealed| sign_on.seal.open::<SignIn>("sign-in", sealed));
    let sign_in = sign_in.filter(|sign_in| sign_in.state == told.state).ok_or_else(again)?;
    let Some(code) = told.code else {
        let why = format!("the provider did not sign you in: {} {}", told.error, told.error_description);
        return Err(refused(ErrorCode::PermissionDenied, why.trim_end()));
    };
    let claims = sign_on.provider.claims(&code, &sign_in.verifier, &sign_in.nonce).await.map_err(|error| {
        warn!(error = format!("{error:#}"), "a sign-in failed");
        refused(ErrorCode::PermissionDenied, format!("the sign-in failed: {error:#}"))
    })?;
    let person = sign_on.person(sign_on.provider.groups_claim(), &claims);
    info!(audit = "sign-in", person = person.name, groups = person.groups.join(","), "a person signed in");
    if person.groups.is_empty() {
        let why = format!("{} is signed in, but none of their groups has a line in auth.tokens-file", person.name);
        return Err(refused(ErrorCode::PermissionDenied, why));
    }
    let session =
        sign_on.seal.session(&person, sign_on.session_lifetime).filter(|text| text.len() <= SESSION_BYTES_MAX);
    let session = session.ok_or_else(|| internal("this person has too many groups for a cookie"))?;
    let mut response = match sign_in.command {
        Some(Command { port, challenge }) => {
            let sealed = sign_on.seal.seal("fetch", &Fetched { session, challenge }, FETCH);
            let sealed = sealed.ok_or_else(|| internal("seal a session"))?;
            found(&format!("http://127.0.0.1:{port}/?code={sealed}"))?
        }
        None => {
            let mut response = found(&sign_in.to)?;
            let name: String = url::form_urlencoded::byte_serialize(person.name.as_bytes()).collect();
            for (cookie, value) in [(SESSION_COOKIE, &session), (PERSON_COOKIE, &name)] {
                let cookie = sign_on.cookie(cookie, value, "/", sign_on.session_lifetime);
                response.headers_mut().append(header::SET_COOKIE, cookie);
            }
            response
        }
    };
    response.headers_mut().append(header::SET_COOKIE, sign_on.cookie(SIGN_IN_COOKIE, "", "/auth", SIGN_IN));
    Ok(response)
}

#[derive(Deserialize)]
struct Fetch {
    code: String,
    verifier: String,
}

/// The command line fetches its session.
async fn token(State(sign_on): State<SignOn>, Json(fetch): Json<Fetch>) -> Result<Response, HttpError> {
    let fetched = sign_on.seal.open::<Fetched>("fetch", &fetch.code);
    let fetched = fetched.filter(|fetched| fetched.challenge == challenge_of(&fetch.verifier));
    let fetched =
        fetched.ok_or_else(|| refused(ErrorCode::PermissionDenied, "this code is over, or of another command"))?;
    let answer = json!({ "token": fetched.session, "expires_in": sign_on.session_lifetime.as_secs() });
    Ok(([(header::CACHE_CONTROL, "no-store")], Json(answer)).into_response())
}

/// Forgets the session in this browser.
async fn logout(State(sign_on): State<SignOn>) -> Response {
    let mut response = StatusCode::NO_CONTENT.into_response();
    for name in [SESSION_COOKIE, PERSON_COOKIE] {
        response.headers_mut().append(header::SET_COOKIE, sign_on.cookie(name, "", "/", Duration::ZERO));
    }
    response
}

fn cookie_of<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let values = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut pairs = values.flat_map(|value| value.split(';')).filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(known, _)| *known == name).map(|(_, value)| value)
}
